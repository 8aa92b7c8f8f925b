//! Tests of elections, commits and restarts.

use super::*;
use crate::agreement::consensus::StoredError;

/// Commits the epoch after the last one that this voter knows.
fn take_the_lead(table: &mut Table, number: u64) -> Epoch {
    let last = table
        .committed(number)
        .last()
        .and_then(|cut| cut.leader.as_ref());
    let epoch = last.map_or(0, |leader| leader.epoch.0) + 1;
    let cut = Cut {
        leader: Some(leader(epoch, number)),
        ..Cut::default()
    };
    let all: Vec<u64> = table.numbers().collect();
    let up = |number: &u64| table.seats[place(*number)].consensus.is_some();
    let up: Vec<u64> = all.into_iter().filter(up).collect();
    table.commit(number, cut, &up);
    Epoch(epoch)
}

#[test]
fn one_voter_leads_and_all_commit_its_proposals() {
    for count in [3, 5, 7] {
        let mut table = Table::new(count);
        let leader = table.elect();
        let all: Vec<u64> = table.numbers().collect();
        for epoch in 1..=20 {
            table.commit(leader, cut(epoch), &all);
        }
        table.run_for(LEASE);
        assert_eq!(table.leader(), Some(leader));
        for number in all {
            let known = table.consensus(number).committed();
            assert_eq!(known, 20);
            assert!(table.consensus(number).is_idle());
            let now = table.now;
            assert_eq!(
                table.consensus(number).leader(now),
                Some(VoterNumber(leader))
            );
        }
    }
}

#[test]
fn every_leader_gets_its_own_epoch() {
    let mut table = Table::new(5);
    let mut epochs = BTreeSet::new();
    for _ in 0..8 {
        let leader = table.elect();
        assert!(epochs.insert(take_the_lead(&mut table, leader)));
        table.crash(leader);
        table.until(ms(20_000), |table| {
            table.leader().is_some_and(|new| new != leader)
        });
        let next = table.leader().expect("there is a leader");
        assert!(epochs.insert(take_the_lead(&mut table, next)));
        table.restart(leader);
        let known = table.committed(next).to_vec();
        table.until(ms(20_000), |table| table.committed(leader) == known);
    }
    assert_eq!(epochs.last(), Some(&Epoch(16)), "epochs are consecutive");
}

#[test]
fn a_minority_neither_leads_nor_commits() {
    let mut table = Table::new(5);
    let leader = table.elect();
    let others: Vec<u64> = table.numbers().filter(|number| *number != leader).collect();
    table.separate(&[leader, others[0]], &others[1..]);
    table.propose(leader, cut(1));
    table.until(ms(20_000), |table| {
        table.leader().is_some_and(|new| new != leader)
    });
    let now = table.now;
    assert!(table.consensus(leader).propose(cut(2), now).is_err());
    let new = table.leader().expect("there is a leader");
    table.commit(new, cut(3), &others[1..]);
    assert_eq!(table.committed(leader), []);
    assert_eq!(table.committed(others[0]), []);
    // The entry that only the minority had in its log is overwritten.
    table.apart.clear();
    table.until(ms(20_000), |table| {
        table.numbers().all(|of| table.committed(of) == [cut(3)])
    });
}

#[test]
fn nothing_committed_is_lost_with_a_minority_of_the_disks() {
    for lost in [[1, 2], [4, 5], [2, 4]] {
        let mut table = Table::new(5);
        let leader = table.elect();
        let all: Vec<u64> = table.numbers().collect();
        table.commit(leader, cut(1), &all);
        table.commit(leader, cut(2), &[leader]);
        for number in &all {
            table.crash(*number);
        }
        // The lost voters never return. Their replacements would belong to another configuration.
        for number in all.iter().filter(|number| !lost.contains(number)) {
            table.start(*number, true);
        }
        let leader = table.elect();
        table.until(ms(5_000), |table| table.committed(leader).len() == 2);
        assert_eq!(table.committed(leader), [cut(1), cut(2)]);
    }
}

#[test]
fn unsaved_state_is_neither_sent_nor_committed() {
    let mut table = Table::new(3);
    let leader = table.elect();
    for number in table.numbers() {
        table.seat(number).hangs = number != leader;
    }
    table.propose(leader, cut(1));
    table.run_for(ms(1_000));
    assert_eq!(table.committed(leader), [], "no other disk has it");
    let others: Vec<u64> = table.numbers().filter(|number| *number != leader).collect();
    for number in others {
        table.seat(number).hangs = false;
        table.restart(number);
    }
    table.crash(leader);
    let leader = table.elect();
    table.commit(leader, cut(2), &[leader]);
    assert_eq!(
        table.committed(leader),
        [cut(2)],
        "the first cut was never saved by a majority"
    );
}

#[test]
fn a_voter_stays_silent_after_a_failed_save() {
    let mut table = Table::new(3);
    let leader = table.elect();
    table.consensus(leader).handle_save_failed();
    table.drain(leader);
    let now = table.now;
    assert!(!table.consensus(leader).leads(now));
    assert_eq!(table.consensus(leader).poll_timeout(), None);
    let sent = table.posts.len();
    table.drain(leader);
    assert_eq!(table.posts.len(), sent);
    table.until(ms(20_000), |table| table.leader().is_some());
    assert_ne!(table.leader(), Some(leader));
}

#[test]
fn a_voter_catches_up_after_a_long_outage() {
    let mut table = Table::new(3);
    let leader = table.elect();
    let off = table
        .numbers()
        .find(|number| *number != leader)
        .expect("one of three");
    let other = 6 - leader - off;
    table.commit(leader, cut(1), &[off]);
    table.crash(off);
    for epoch in 2..=100 {
        table.commit(leader, cut(epoch), &[leader, other]);
    }
    table.start(off, true);
    table.until(ms(10_000), |table| table.committed(off).len() == 100);
}

#[test]
fn a_voter_outside_the_configuration_cannot_join_it() {
    let settings = ConsensusSettings {
        lease: LEASE,
        durable: true,
    };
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
