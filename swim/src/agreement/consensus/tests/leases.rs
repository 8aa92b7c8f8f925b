//! Tests that try to make two leases overlap. The harness checks for that at every step.

use std::cell::RefCell;
use std::rc::Rc;

use omnipaxos::ballot_leader_election::Ballot;
use omnipaxos::messages::sequence_paxos::PaxosMsg;

use super::*;
use crate::agreement::consensus::lease::Leases;
use crate::agreement::consensus::lock_leases::LockLeases;

const INSTANCE: Instance = Instance(1);

fn leases_of(voters: usize, silence: Duration, now: Time) -> Leases {
    let lock_leases = LockLeases::new(settings(LEASE).locks, Duration::ZERO, now);
    Leases::new((LEASE, silence), voters, lock_leases, now)
}

fn is_prepare(message: &ConsensusMessage) -> bool {
    matches!(message, ConsensusMessage::Log(PaxosMsg::Prepare(_)))
}

fn ballot(n: u32, pid: u64) -> Ballot {
    Ballot::with(1, n, 0, pid)
}

/// Makes a voter campaign as early as it may, until it can decide.
fn campaign(cluster: &mut Cluster, number: u64) {
    campaign_among(cluster, number, &[number]);
}

/// Makes a voter campaign until any voter of `side` can decide.
fn campaign_among(cluster: &mut Cluster, number: u64, side: &[u64]) {
    let end = cluster.now + 2 * LEASE;
    while !cluster
        .leader()
        .is_some_and(|leader| side.contains(&leader))
    {
        assert!(cluster.now < end, "{number} never became the leader");
        cluster.campaign(number);
        // Allow two exchanges: the promises, and the grants.
        let next = cluster.now + 6 * LATENCY;
        while cluster.next().is_some_and(|at| at <= next) {
            cluster.step();
        }
        cluster.now = next;
        cluster.check();
    }
}

#[test]
fn a_grant_blocks_other_candidates_until_it_expires() {
    let now = Time::from_nanos(1_000_000_000);
    let (end, promised) = (now + LEASE, ballot(5, 2));
    let mut leases = leases_of(3, Duration::ZERO, now);
    assert!(
        leases.may_promise(ballot(6, 3), promised, now),
        "nothing is granted"
    );
    assert_eq!(leases.on_ask((promised, INSTANCE), true, now), Some(LEASE));
    let last = Time::from_nanos(end.as_nanos() - 1);
    assert!(
        !leases.may_promise(ballot(6, 3), promised, last),
        "another voter's ballot"
    );
    assert!(
        leases.may_promise(ballot(6, 2), promised, last),
        "a higher ballot of the same voter"
    );
    assert!(leases.may_promise(promised, promised, last), "the same");
    assert_eq!(leases.holder(last), Some(2));
    assert!(leases.granted_to_other(1, last) && !leases.granted_to_other(2, last));
    assert!(
        leases.may_promise(ballot(6, 3), promised, end),
        "it has ended"
    );
    assert_eq!(leases.holder(end), None);
}

#[test]
fn a_grant_ends_with_the_process_that_it_was_given_to() {
    let now = Time::from_nanos(1_000_000_000);
    let promised = ballot(5, 2);
    let newer = Instance(INSTANCE.0 + 1);
    let mut leases = leases_of(3, Duration::ZERO, now);
    assert_eq!(leases.on_ask((promised, newer), true, now), Some(LEASE));
    let soon = now + ms(5);
    assert!(
        !leases.release(2, INSTANCE, soon),
        "a newer instance holds the grant"
    );
    assert!(!leases.release(3, newer, soon), "another voter");
    assert!(!leases.may_promise(ballot(6, 3), promised, soon));
    assert!(leases.release(2, newer, soon));
    let late = leases.on_ask((promised, newer), true, soon + ms(1));
    assert_eq!(late, None, "a delayed request of the dead process");
    assert!(leases.may_promise(ballot(6, 3), promised, soon));
    assert_eq!(leases.holder(soon), None);
}

#[test]
fn a_shorter_grant_does_not_cut_an_earlier_one_short() {
    let now = Time::from_nanos(1_000_000_000);
    let promised = ballot(5, 2);
    let mut leases = leases_of(3, Duration::ZERO, now);
    leases.on_ask((promised, INSTANCE), true, now);
    leases.set_grant_length(LEASE / 4);
    let soon = now + ms(5);
    assert_eq!(
        leases.on_ask((promised, INSTANCE), true, soon),
        Some(LEASE / 4)
    );
    assert!(!leases.may_promise(ballot(6, 3), promised, soon + LEASE / 2));
    assert!(leases.may_promise(ballot(6, 3), promised, now + LEASE));
}

#[test]
fn an_election_starts_immediately_when_the_leaders_process_exits() {
    for count in [3, 5] {
        let mut cluster = Cluster::new(count);
        let old = cluster.elect();
        cluster.run_for(LEASE * 2);
        let instance = Instance(cluster.node(old).instance);
        cluster.crash(old);
        let others: Vec<u64> = cluster.numbers().filter(|number| *number != old).collect();
        for other in others {
            cluster.notify_exit(other, (old, instance));
        }
        cluster.until(LEASE / 4, |cluster| cluster.leader().is_some());
    }
}

/// Such a candidate may be unable to receive answers, and its requests would block all elections.
#[test]
fn a_candidate_gets_one_grant_and_then_others_have_their_turn() {
    let now = Time::from_nanos(1_000_000_000);
    let mut leases = leases_of(3, Duration::ZERO, now);
    let mut ask = |held, at| leases.on_ask((ballot(5, 2), INSTANCE), held, at);
    assert_eq!(ask(false, now), Some(LEASE));
    assert_eq!(
        ask(false, now + LEASE / 4),
        Some(LEASE / 4 * 3),
        "the grant is not extended"
    );
    assert_eq!(ask(false, now + LEASE), None);
    assert_eq!(ask(false, now + LEASE + LEASE / 4), None);
    assert_eq!(
        ask(false, now + LEASE + LEASE / 2),
        Some(LEASE),
        "nobody else wants it"
    );
    let held = now + LEASE * 2 + ms(100);
    assert_eq!(ask(true, held), Some(LEASE), "it holds the lease");
    let remainder = Some(LEASE - ms(100));
    assert_eq!(ask(false, held + ms(100)), remainder, "it has lost it");
    assert_eq!(ask(false, held + LEASE), None);
}

/// Each voter starts timing when it first sees the ballot.
#[test]
fn grants_overlap_even_if_the_voters_are_out_of_phase() {
    let (now, step) = (Time::from_nanos(1_000_000_000), LEASE / 16);
    for late in (0..32).flat_map(|second| (0..32).map(move |third| [0, second, third])) {
        let new = |from| (from, leases_of(7, Duration::ZERO, now));
        let mut voters = late.map(new);
        let together = (0..128).any(|round| {
            let granted = voters.each_mut().map(|(from, leases)| {
                round >= *from
                    && leases
                        .on_ask((ballot(5, 2), INSTANCE), false, now + step * round)
                        .is_some()
            });
            granted == [true; 3]
        });
        assert!(together, "{late:?}");
    }
}

#[test]
fn a_leader_that_hears_nobody_is_replaced() {
    for count in [3, 5] {
        let mut cluster = Cluster::new(count);
        let deaf = cluster.elect();
        cluster.run_for(LEASE * 2);
        let others = cluster.numbers().filter(|number| *number != deaf);
        cluster.apart = others.map(|other| (other, deaf)).collect();
        let replaced = |cluster: &Cluster| cluster.leader().is_some_and(|leader| leader != deaf);
        cluster.until(LEASE * 3, replaced);
        // The old leader keeps trying, and must not depose its successor.
        cluster.run_for(LEASE * 10);
        assert!(replaced(&cluster), "{count} voters");
    }
}

/// It still grants to the promised voter, so that two restarts in quick succession do not cost a
/// coordinator its lease.
#[test]
fn a_restarted_voter_supports_only_the_voter_that_it_promised() {
    let now = Time::from_nanos(1_000_000_000);
    let promised = ballot(5, 2);
    let mut leases = leases_of(3, LEASE, now);
    let last = Time::from_nanos((now + LEASE).as_nanos() - 1);
    assert!(!leases.may_promise(ballot(6, 3), promised, last));
    assert!(leases.may_promise(ballot(6, 3), promised, now + LEASE));
    assert!(
        leases.may_promise(promised, promised, last),
        "that was promised before"
    );
    assert!(
        leases.may_promise(ballot(7, 2), promised, last),
        "a higher ballot of the same voter"
    );
    assert_eq!(leases.on_ask((promised, INSTANCE), true, now), Some(LEASE));
}

#[test]
fn a_lease_counts_from_its_request_and_lasts_as_long_as_the_shortest_grant() {
    let now = Time::from_nanos(1_000_000_000);
    let mut leases = leases_of(5, Duration::ZERO, now);
    let round = leases.ask(1, ballot(5, 1), now);
    let later = now + ms(500);
    leases.on_grant(2, round, LEASE, later);
    leases.on_grant(2, round, LEASE, later);
    assert_eq!(leases.left(later), None, "two of five, one of them twice");
    leases.on_grant(3, round, LEASE / 2, later);
    let end = now + LEASE / 2 / 100 * 98;
    assert_eq!(leases.left(later), Some(end.since(later)));
    assert_eq!(leases.left(end), None);
    leases.on_grant(4, round.wrapping_add(1), LEASE, later);
    assert_eq!(leases.left(end), None, "no such round");
    leases.forget_own();
    assert_eq!(leases.left(later), None);
}

/// Withholding the promise is what prevents two leaders when election messages are delayed.
#[test]
fn a_voter_promises_no_other_candidate_while_its_grant_lasts() {
    let mut cluster = Cluster::new(3);
    // Voter 1 campaigns. Its messages to 2 are held back, and 3 receives none.
    cluster.separate(&[1], &[3]);
    cluster.delays = Box::new(|from, _, message| from == 1 && is_prepare(message));
    for _ in 0..3 {
        cluster.campaign(1);
        cluster.run_for(ms(200));
    }
    assert!(!cluster.late.is_empty());
    cluster.separate(&[1], &[2]);
    // Voter 3 leads with a lower ballot and the grant of 2.
    cluster.until(ms(20_000), |cluster| cluster.leader() == Some(3));
    cluster.apart.clear();
    cluster.separate(&[1], &[3]);
    cluster.release_delayed();
    cluster.run_for(LEASE / 2);
    assert_eq!(cluster.leader(), Some(3));
}

#[test]
fn clocks_that_differ_by_one_percent_do_not_let_two_decide() {
    // The leader's clock is slow. The others' clocks are fast, and they campaign immediately.
    for after in 0..40 {
        let mut cluster = Cluster::new(3);
        assert_eq!(cluster.elect(), 3, "the highest number");
        cluster.node(3).rate = 990;
        cluster.node(1).rate = 1010;
        cluster.node(2).rate = 1010;
        cluster.run_for(3 * LEASE + ms(after * 20));
        cluster.until(ms(20_000), |cluster| cluster.leader().is_some());
        let old = cluster.leader().expect("there is a leader");
        let others: Vec<u64> = cluster.numbers().filter(|number| *number != old).collect();
        cluster.separate(&[old], &others);
        campaign(&mut cluster, others[0]);
    }
}

#[test]
fn voters_that_restart_let_an_old_lease_run_out() {
    for after in 0..40 {
        let mut cluster = Cluster::new(5);
        let old = cluster.elect();
        cluster.run_for(2 * LEASE + ms(after * 20));
        let others: Vec<u64> = cluster.numbers().filter(|number| *number != old).collect();
        cluster.separate(&[old], &others);
        for number in &others {
            // This must hold even if they restart twice, with a shorter `lease` setting.
            cluster.node(*number).lease = LEASE / 4;
            cluster.restart(*number);
            cluster.restart(*number);
        }
        campaign_among(&mut cluster, others[0], &others);
    }
}

#[test]
fn different_lease_settings_do_not_let_two_decide() {
    for after in 0..40 {
        let mut cluster = Cluster::new(3);
        for number in [1, 2] {
            cluster.crash(number);
            cluster.node(number).lease = LEASE / 4;
            cluster.start(number, false);
        }
        assert_eq!(cluster.elect(), 3);
        let end = cluster.now + 2 * LEASE + ms(after * 20);
        while cluster.now < end {
            cluster.step();
            assert_eq!(
                cluster.leader(),
                Some(3),
                "it renews in time for the shorter leases"
            );
        }
        cluster.separate(&[3], &[1, 2]);
        campaign(&mut cluster, 1);
    }
}

/// A second leader decides a cut and crashes. The remaining follower has the cut in its log without
/// knowing that it is decided, and voter 3, which now reconnects, has never seen it.
fn led_again(cut: &Cut) -> Cluster {
    let mut cluster = Cluster::new(3);
    assert_eq!(cluster.elect(), 3, "the highest number");
    cluster.separate(&[3], &[1, 2]);
    cluster.until(ms(20_000), |cluster| {
        cluster.leader().is_some_and(|new| new != 3)
    });
    let new = cluster.leader().expect("there is a leader");
    cluster.loses =
        Box::new(|_, _, message| matches!(message, ConsensusMessage::Log(PaxosMsg::Decide(_))));
    cluster.commit(new, cut.clone(), &[new]);
    cluster.crash(new);
    cluster.apart.clear();
    // The next leader cannot get the inherited cut decided.
    cluster.loses =
        Box::new(|_, _, message| matches!(message, ConsensusMessage::Log(PaxosMsg::Accepted(_))));
    cluster
}

#[test]
fn a_new_leader_decides_only_after_its_inherited_cuts_are_committed() {
    // This includes a configuration's last cut, because the next configuration may have a leader.
    for cut in [cut(9), last_cut(2, 3)] {
        let mut cluster = led_again(&cut);
        let old = cluster
            .nodes
            .iter()
            .position(|node| !node.committed.is_empty());
        let old = old.expect("one committed it") as u64 + 1;
        let end = cluster.now + 6 * LEASE;
        let mut held = false;
        while cluster.now < end {
            cluster.step();
            for number in cluster.numbers().filter(|number| *number != old) {
                let now = cluster.now;
                let consensus = cluster.consensus(number);
                held |= consensus.leases.left(now).is_some();
                assert!(!consensus.leads(now), "{number} decides without {cut:?}");
            }
        }
        assert!(held, "one of them had the lease meanwhile");
        cluster.loses = Box::new(|_, _, _| false);
        cluster.until(ms(20_000), |cluster| {
            let others = cluster.numbers().filter(|number| *number != old);
            others
                .into_iter()
                .all(|number| cluster.committed(number) == [cut.clone()])
        });
    }
}

#[test]
fn a_new_leader_decides_only_after_its_inherited_cuts_are_saved() {
    let mut cluster = led_again(&cut(9));
    let up: Vec<u64> = cluster
        .numbers()
        .filter(|number| cluster.nodes[place(*number)].consensus.is_some())
        .filter(|number| cluster.nodes[place(*number)].committed.is_empty())
        .collect();
    let held = |cluster: &Cluster| {
        let mut up = up
            .iter()
            .filter_map(|number| cluster.nodes[place(*number)].consensus.as_ref());
        up.any(|consensus| consensus.leases.left(cluster.now).is_some())
    };
    let promise = |cluster: &Cluster, number: u64| {
        cluster.nodes[place(number)]
            .consensus
            .as_ref()
            .unwrap()
            .paxos
            .as_ref()
            .unwrap()
            .get_promise()
            .pid
    };
    cluster.until(ms(20_000), |cluster| {
        up.iter()
            .any(|next| up.iter().all(|of| promise(cluster, *of) == *next))
    });
    let next = promise(&cluster, up[0]);
    cluster.node(next).hangs = true;
    cluster.loses = Box::new(|_, _, _| false);
    cluster.until(ms(20_000), held);
    cluster.run_for(LEASE / 2);
    assert_eq!(
        cluster.consensus(next).committed(),
        1,
        "a majority has accepted it"
    );
    assert_eq!(cluster.leader(), None);
    assert!(held(&cluster));
}

#[test]
fn an_outbid_leader_continues_with_a_higher_ballot() {
    let mut cluster = Cluster::new(3);
    assert_eq!(cluster.elect(), 3);
    cluster.run_for(LEASE);
    // Voter 1 is cut off, and raises its ballot repeatedly without any support.
    cluster.separate(&[1], &[2, 3]);
    cluster.until(ms(20_000), |cluster| {
        let consensus = cluster.nodes[0].consensus.as_ref();
        let leases = consensus.map(|consensus| &consensus.leases);
        leases.is_some_and(|leases| !leases.granted_to_other(1, cluster.now))
    });
    for _ in 0..3 {
        cluster.campaign(1);
        cluster.run_for(ms(10));
        let now = cluster.now;
        let paxos = cluster.consensus(1).paxos.as_mut().expect("of three");
        paxos.try_become_leader();
        cluster.consensus(1).collect(now);
        cluster.drain(1);
    }
    assert_eq!(cluster.leader(), Some(3));
    cluster.apart.clear();
    // Voter 3 raises its ballot step by step, while the grant of 2 blocks other candidates.
    cluster.until(ms(20_000), |cluster| {
        let consensus = cluster.nodes[0].consensus.as_ref();
        let paxos = consensus.and_then(|consensus| consensus.paxos.as_ref());
        let follows = paxos.is_some_and(|paxos| paxos.get_promise().pid == 3);
        assert!(cluster.leader().is_none_or(|leader| leader == 3));
        follows && cluster.leader() == Some(3)
    });
    cluster.commit(3, cut(1), &[1, 2, 3]);
}

/// Records the recipients of lease requests from now on, and drops the first `lost` to `deaf`.
fn watch_requests(cluster: &mut Cluster, deaf: u64, lost: usize) -> Rc<RefCell<Vec<u64>>> {
    let asked = Rc::new(RefCell::new(Vec::new()));
    let seen = Rc::clone(&asked);
    cluster.loses = Box::new(move |_, to, message| {
        let asks = matches!(message, ConsensusMessage::Ask { .. });
        if asks {
            seen.borrow_mut().push(to);
        }
        let before = seen.borrow().iter().filter(|of| **of == deaf).count();
        asks && to == deaf && before <= lost
    });
    asked
}

#[test]
fn an_idle_leader_renews_twice_per_lease() {
    let mut cluster = Cluster::new(5);
    cluster.elect();
    cluster.run_for(2 * LEASE);
    let asked = watch_requests(&mut cluster, 0, 0);
    cluster.run_for(10 * LEASE);
    let asked = asked.borrow().len();
    assert!(
        (76..=84).contains(&asked),
        "{asked} requests to four voters"
    );
}

#[test]
fn a_lost_request_is_resent_only_to_its_recipient() {
    let mut cluster = Cluster::new(5);
    let leader = cluster.elect();
    cluster.run_for(2 * LEASE);
    let deaf = if leader == 5 { 4 } else { 5 };
    let asked = watch_requests(&mut cluster, deaf, 2);
    cluster.until(LEASE, |_| asked.borrow().len() >= 4);
    cluster.run_for(LEASE / 4);
    let repeated = asked.borrow()[4..].to_vec();
    assert_eq!(repeated, [deaf, deaf], "until it arrives");
    // A voter that never answers gets a bounded number of requests.
    let asked = watch_requests(&mut cluster, deaf, usize::MAX);
    cluster.run_for(10 * LEASE);
    let asked = asked.borrow().iter().filter(|of| **of == deaf).count();
    assert!((72..=88).contains(&asked), "{asked} requests to one");
}

/// The next leader has not seen the old leader's requests itself. It leads as early as it may,
/// which is immediately if the old process is known to have exited.
#[test]
fn the_next_leader_knows_when_all_lock_leases_expire() {
    for after in 0..40 {
        let mut cluster = Cluster::new(3);
        let old = cluster.elect();
        let next = if old == 1 { 2 } else { 1 };
        cluster.separate(&[old], &[next]);
        cluster.run_for(4 * LEASE + ms(after * 20));
        let ends = cluster.lock_deadline(old).expect("it lends");
        let longest = settings(LEASE).locks.longest();
        assert!((longest / 2..=longest).contains(&ends.since(cluster.now)));
        let (died, gone) = (cluster.now, Instance(cluster.node(old).instance));
        cluster.crash(old);
        if after % 2 == 0 {
            for other in cluster.numbers().filter(|other| *other != old) {
                cluster.notify_exit(other, (old, gone));
            }
        }
        campaign(&mut cluster, next);
        let known = cluster.consensus(next).earlier_locks_end();
        assert!(known >= ends, "{known:?}, {ends:?}");
        assert!(known <= died + longest / 20 * 21, "{known:?}, {died:?}");
    }
}

#[test]
fn a_grant_that_is_shorter_than_a_round_trip_causes_no_flood_of_requests() {
    let mut cluster = Cluster::new(3);
    let leader = cluster.elect();
    cluster.loses = Box::new(|_, _, message| matches!(message, ConsensusMessage::Grant { .. }));
    cluster.until(2 * LEASE, |cluster| !cluster.leads(leader));
    let now = cluster.clock(leader);
    let leases = &mut cluster.consensus(leader).leases;
    let round = leases.last_round();
    leases.on_grant(leader % 3 + 1, round, LATENCY / 10, now);
    cluster.run_for(LEASE / 8);
    let rounds = cluster.consensus(leader).leases.last_round() - round;
    assert!((1..20).contains(&rounds), "{rounds} rounds");
    cluster.loses = Box::new(|_, _, _| false);
    cluster.elect();
}

#[test]
fn a_grant_whose_time_is_not_stored_gives_no_lease() {
    let mut cluster = Cluster::new(3);
    let leader = cluster.elect();
    let end = cluster.now + 2 * LEASE;
    while cluster.now < end {
        for packet in &mut cluster.packets {
            let (message, mut trailer) = ConsensusMessage::read(&packet.message).unwrap();
            trailer.is_stored = false;
            packet.message = message.write(trailer);
        }
        cluster.step();
    }
    assert!(!cluster.leads(leader));
}

#[test]
fn a_leader_sends_a_cut_while_it_saves_it_but_publishes_no_decision() {
    let mut cluster = Cluster::new(3);
    let leader = cluster.elect();
    cluster.run_for(ms(100));
    let (follower, absent) = (leader % 3 + 1, (leader + 1) % 3 + 1);
    cluster.crash(absent);
    cluster.node(leader).hangs = true;
    cluster.propose(leader, cut(1));
    cluster.run_for(2 * LEASE);
    assert_eq!(
        cluster.consensus(follower).log.lock().entries,
        [cut(1).into()]
    );
    assert!(cluster.leads(leader) && cluster.agreed.is_empty());
}

#[test]
fn a_leader_that_resumes_in_the_same_process_waits_for_its_lease() {
    let mut cluster = Cluster::new(3);
    let leader = cluster.elect();
    let (now, mut former) = (cluster.now, cluster.node(leader).consensus.take().unwrap());
    former.handle_save_failed();
    cluster.restart(leader);
    assert!(cluster.consensus(leader).may_elect(now));
    cluster.consensus(leader).resume_after(&former);
    assert!(!cluster.consensus(leader).may_elect(now));
}
