//! Tests of changing from one configuration to the next.

use super::*;
use crate::wire::DropReason;

#[test]
fn the_last_cut_ends_a_configuration_for_all() {
    let mut cluster = Cluster::new(3);
    let leader = cluster.elect();
    cluster.commit(leader, cut(1), &[1, 2, 3]);
    let last = last_cut(2, 3);
    cluster.commit(leader, last.clone(), &[leader]);
    let now = cluster.now;
    assert!(
        !cluster.consensus(leader).leads(now),
        "the configuration has ended"
    );
    assert!(cluster.consensus(leader).propose(cut(2), now).is_err());
    cluster.until(ms(10_000), |cluster| {
        cluster
            .numbers()
            .all(|number| cluster.committed(number).last() == Some(&last))
    });
    cluster.run_for(ms(100));
    assert_eq!(cluster.next(), None, "no timers or messages are left");
    assert_eq!(cluster.leader(), None);
}

#[test]
fn the_next_configuration_begins_with_an_empty_log_and_no_lease() {
    let mut cluster = Cluster::new(3);
    let leader = cluster.elect();
    cluster.commit(leader, last_cut(2, 5), &[leader]);
    let mut next = Cluster::with(voters(2, 5));
    next.now = cluster.now;
    let leader = next.elect();
    next.commit(leader, cut(1), &[1, 2, 3, 4, 5]);
    for number in next.numbers() {
        assert_eq!(next.committed(number), [cut(1)]);
    }
}

#[test]
fn messages_of_another_configuration_are_refused() {
    let mut cluster = Cluster::new(3);
    let mut next = Cluster::with(voters(2, 3));
    next.loses = Box::new(|_, _, message| matches!(message, ConsensusMessage::Beat(_)));
    // Drop heartbeats: a request has no ballot, so it is valid in any configuration.
    cluster.loses = Box::new(|_, _, message| matches!(message, ConsensusMessage::Beat(_)));
    for cluster in [&mut cluster, &mut next] {
        cluster.campaign(3);
        cluster.run_for(ms(100));
    }
    let old = std::mem::take(&mut cluster.packets);
    assert!(old.is_empty(), "they have arrived");
    cluster.delays = Box::new(|_, _, _| true);
    cluster.campaign(3);
    cluster.run_for(LEASE);
    assert!(!cluster.late.is_empty());
    let now = next.now;
    for packet in std::mem::take(&mut cluster.late) {
        let from = VoterNumber(packet.from);
        let heard =
            next.consensus(packet.to)
                .handle_message(from, packet.message_id, &packet.message, now);
        assert_eq!(heard, Err(DropReason::Malformed));
    }
}

#[test]
fn a_voter_that_restarts_in_an_ended_configuration_only_replays_its_log() {
    let mut cluster = Cluster::new(3);
    let leader = cluster.elect();
    let last = last_cut(2, 3);
    cluster.commit(leader, cut(1), &[1, 2, 3]);
    cluster.commit(leader, last.clone(), &[1, 2, 3]);
    cluster.run_for(ms(100));
    for number in cluster.numbers() {
        cluster.restart(number);
        assert_eq!(cluster.committed(number), [cut(1), last.clone()]);
    }
    // Anything that a voter sent before it replayed its log gets no response.
    cluster.run_for(ms(100));
    assert_eq!(cluster.next(), None);
}

#[test]
fn a_stale_voter_cannot_revive_an_ended_configuration() {
    let mut cluster = Cluster::new(3);
    let leader = cluster.elect();
    let last = last_cut(2, 3);
    // One voter is down when the last cut is decided, and restarts with its old log.
    let away = if leader == 1 { 2 } else { 1 };
    cluster.crash(away);
    cluster.commit(leader, last, &[leader]);
    cluster.run_for(ms(100));
    cluster.start(away, true);
    cluster.run_for(10 * LEASE);
    assert_eq!(cluster.committed(away), []);
    assert_eq!(cluster.leader(), None);
}

#[test]
fn a_sole_voter_commits_as_soon_as_it_has_saved() {
    let mut cluster = Cluster::new(1);
    assert_eq!(cluster.leader(), Some(1));
    cluster.propose(1, cut(1));
    assert_eq!(cluster.committed(1), [cut(1)]);
    cluster.node(1).hangs = true;
    cluster.propose(1, cut(2));
    assert_eq!(cluster.committed(1), [cut(1)], "the save has not completed");
    cluster.node(1).hangs = false;
    cluster.restart(1);
    assert_eq!(cluster.committed(1), [cut(1)]);
    assert_eq!(cluster.leader(), Some(1));
    cluster.propose(1, last_cut(2, 3));
    assert_eq!(cluster.leader(), None);
}
