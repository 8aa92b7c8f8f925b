//! Tests of elections, commits and restarts.

use super::*;
use crate::agreement::StoredError;

/// Commits the epoch after the last one that this voter knows.
fn take_the_lead(cluster: &mut Cluster, number: u64) -> Epoch {
    let last = cluster
        .committed(number)
        .last()
        .and_then(|cut| cut.leader.as_ref());
    let epoch = last.map_or(0, |leader| leader.epoch.0) + 1;
    let cut = Cut {
        leader: Some(leader(epoch, number)),
        ..Cut::default()
    };
    let all: Vec<u64> = cluster.numbers().collect();
    let up = |number: &u64| cluster.nodes[place(*number)].consensus.is_some();
    let up: Vec<u64> = all.into_iter().filter(up).collect();
    cluster.commit(number, cut, &up);
    Epoch(epoch)
}

#[test]
fn one_voter_leads_and_all_commit_its_proposals() {
    for count in [3, 5, 7] {
        let mut cluster = Cluster::new(count);
        let leader = cluster.elect();
        let all: Vec<u64> = cluster.numbers().collect();
        for epoch in 1..=20 {
            cluster.commit(leader, cut(epoch), &all);
        }
        cluster.run_for(LEASE);
        assert_eq!(cluster.leader(), Some(leader));
        for number in all {
            let known = cluster.consensus(number).committed();
            assert_eq!(known, 20);
            assert!(cluster.consensus(number).is_idle());
            let now = cluster.now;
            assert_eq!(
                cluster.consensus(number).leader(now),
                Some(VoterNumber(leader))
            );
        }
    }
}

#[test]
fn every_leader_gets_its_own_epoch() {
    let mut cluster = Cluster::new(5);
    let mut epochs = BTreeSet::new();
    for _ in 0..8 {
        let leader = cluster.elect();
        assert!(epochs.insert(take_the_lead(&mut cluster, leader)));
        cluster.crash(leader);
        cluster.until(ms(20_000), |cluster| {
            cluster.leader().is_some_and(|new| new != leader)
        });
        let next = cluster.leader().expect("there is a leader");
        assert!(epochs.insert(take_the_lead(&mut cluster, next)));
        cluster.restart(leader);
        let known = cluster.committed(next).to_vec();
        cluster.until(ms(20_000), |cluster| cluster.committed(leader) == known);
    }
    assert_eq!(epochs.last(), Some(&Epoch(16)), "epochs are consecutive");
}

#[test]
fn a_minority_neither_leads_nor_commits() {
    let mut cluster = Cluster::new(5);
    let leader = cluster.elect();
    let others: Vec<u64> = cluster
        .numbers()
        .filter(|number| *number != leader)
        .collect();
    cluster.separate(&[leader, others[0]], &others[1..]);
    cluster.propose(leader, cut(1));
    cluster.until(ms(20_000), |cluster| {
        cluster.leader().is_some_and(|new| new != leader)
    });
    let now = cluster.now;
    assert!(cluster.consensus(leader).propose(cut(2), now).is_err());
    let new = cluster.leader().expect("there is a leader");
    cluster.commit(new, cut(3), &others[1..]);
    assert_eq!(cluster.committed(leader), []);
    assert_eq!(cluster.committed(others[0]), []);
    // The entry that only the minority had in its log is overwritten.
    cluster.apart.clear();
    cluster.until(ms(20_000), |cluster| {
        cluster
            .numbers()
            .all(|of| cluster.committed(of) == [cut(3)])
    });
}

#[test]
fn nothing_committed_is_lost_with_a_minority_of_the_disks() {
    for lost in [[1, 2], [4, 5], [2, 4]] {
        let mut cluster = Cluster::new(5);
        let leader = cluster.elect();
        let all: Vec<u64> = cluster.numbers().collect();
        cluster.commit(leader, cut(1), &all);
        cluster.commit(leader, cut(2), &[leader]);
        for number in &all {
            cluster.crash(*number);
        }
        // The lost voters never return. Their replacements would belong to another configuration.
        for number in all.iter().filter(|number| !lost.contains(number)) {
            cluster.start(*number, true);
        }
        let leader = cluster.elect();
        cluster.until(ms(5_000), |cluster| cluster.committed(leader).len() == 2);
        assert_eq!(cluster.committed(leader), [cut(1), cut(2)]);
    }
}

#[test]
fn unsaved_state_is_neither_sent_nor_committed() {
    let mut cluster = Cluster::new(3);
    let leader = cluster.elect();
    for number in cluster.numbers() {
        cluster.node(number).hangs = number != leader;
    }
    cluster.propose(leader, cut(1));
    cluster.run_for(ms(1_000));
    assert_eq!(cluster.committed(leader), [], "no other disk has it");
    let others: Vec<u64> = cluster
        .numbers()
        .filter(|number| *number != leader)
        .collect();
    for number in others {
        cluster.node(number).hangs = false;
        cluster.restart(number);
    }
    cluster.crash(leader);
    let leader = cluster.elect();
    cluster.commit(leader, cut(2), &[leader]);
    assert_eq!(
        cluster.committed(leader),
        [cut(2)],
        "the first cut was never saved by a majority"
    );
}

#[test]
fn a_voter_stays_silent_after_a_failed_save() {
    let mut cluster = Cluster::new(3);
    let leader = cluster.elect();
    cluster.consensus(leader).handle_save_failed();
    cluster.drain(leader);
    let now = cluster.now;
    assert!(!cluster.consensus(leader).leads(now));
    assert_eq!(cluster.consensus(leader).poll_timeout(), None);
    let sent = cluster.packets.len();
    cluster.drain(leader);
    assert_eq!(cluster.packets.len(), sent);
    cluster.until(ms(20_000), |cluster| cluster.leader().is_some());
    assert_ne!(cluster.leader(), Some(leader));
}

#[test]
fn a_voter_catches_up_after_a_long_outage() {
    let mut cluster = Cluster::new(3);
    let leader = cluster.elect();
    let off = cluster
        .numbers()
        .find(|number| *number != leader)
        .expect("one of three");
    let other = 6 - leader - off;
    cluster.commit(leader, cut(1), &[off]);
    cluster.crash(off);
    for epoch in 2..=100 {
        cluster.commit(leader, cut(epoch), &[leader, other]);
    }
    cluster.start(off, true);
    cluster.until(ms(10_000), |cluster| cluster.committed(off).len() == 100);
}

#[test]
fn a_voter_outside_the_configuration_cannot_join_it() {
    let settings = settings(LEASE);
    let stranger = Voter {
        id: VoterId(77),
        ..voter(1)
    };
    let refused = Consensus::new(&voters(1, 3), &stranger, &[], false, settings, Time::ZERO);
    assert_eq!(
        refused.err(),
        Some(StoredError),
        "the same name with another voter id"
    );
}

/// The time from a leader's crash to the next leader, if one voter grants the longest leases.
fn failover_with_one_long_grant(count: u64, lease: Duration) -> Duration {
    let mut cluster = Cluster::new(count);
    for number in cluster.numbers() {
        cluster.node(number).lease = lease;
        cluster.restart(number);
    }
    // As in a new configuration, no election round precedes the first grants.
    cluster.campaign(count);
    let leader = cluster.elect();
    let unmeasured = leader % count + 1;
    for number in cluster.numbers().filter(|number| *number != unmeasured) {
        cluster
            .consensus(number)
            .note_peer(VoterNumber(leader), Some(ms(2)));
    }
    cluster.run_for(ms(120_000));
    cluster.until(ms(1_000), |cluster| {
        cluster.packets.iter().any(|of| of.from == leader)
    });
    cluster.crash(leader);
    let crashed = cluster.now;
    cluster.elect();
    cluster.now.since(crashed)
}

#[test]
fn one_long_grant_does_not_delay_a_majority_whose_grants_have_expired() {
    let took = failover_with_one_long_grant(5, ms(8_000));
    assert!(took < ms(1_200), "{took:?}");
}

/// The leases of locks allow this much time for it.
#[test]
fn an_election_follows_a_long_grant_within_300_ms() {
    let took = failover_with_one_long_grant(3, ms(8_000));
    assert!((ms(8_000)..ms(8_300)).contains(&took), "{took:?}");
}
