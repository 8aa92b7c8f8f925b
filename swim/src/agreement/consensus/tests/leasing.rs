//! Tests that try to make two leases overlap. The harness checks for that at every step.

use std::cell::RefCell;
use std::rc::Rc;

use omnipaxos::ballot_leader_election::Ballot;
use omnipaxos::messages::sequence_paxos::PaxosMsg;

use super::*;
use crate::agreement::consensus::lease::Leases;
use crate::agreement::longest_loan;

const LIFE: Instance = Instance(1);

fn is_prepare(message: &ConsensusMessage) -> bool {
    matches!(message, ConsensusMessage::Log(PaxosMsg::Prepare(_)))
}

fn ballot(n: u32, pid: u64) -> Ballot {
    Ballot::with(1, n, 0, pid)
}

/// Makes a voter campaign as early as it may, until it can decide.
fn campaign(table: &mut Table, number: u64) {
    campaign_among(table, number, &[number]);
}

/// Makes a voter campaign until any voter of `side` can decide.
fn campaign_among(table: &mut Table, number: u64, side: &[u64]) {
    let end = table.now + 2 * LEASE;
    while !table.leader().is_some_and(|leader| side.contains(&leader)) {
        assert!(table.now < end, "{number} never became the leader");
        table.campaign(number);
        // Allow two exchanges: the promises, and the grants.
        let next = table.now + 6 * WAY;
        while table.next().is_some_and(|at| at <= next) {
            table.step();
        }
        table.now = next;
        table.check();
    }
}

#[test]
fn a_grant_blocks_other_candidates_until_it_expires() {
    let now = Time::from_nanos(1_000_000_000);
    let (end, promised) = (now + LEASE, ballot(5, 2));
    let mut leases = Leases::new(LEASE, 3, Duration::ZERO, now);
    assert!(
        leases.lets(ballot(6, 3), promised, now),
        "nothing is granted"
    );
    assert_eq!(leases.on_ask((promised, LIFE), true, now), Some(LEASE));
    let last = Time::from_nanos(end.as_nanos() - 1);
    assert!(
        !leases.lets(ballot(6, 3), promised, last),
        "another voter's ballot"
    );
    assert!(
        leases.lets(ballot(6, 2), promised, last),
        "a higher ballot of the same voter"
    );
    assert!(leases.lets(promised, promised, last), "the same");
    assert_eq!(leases.holder(last), Some(2));
    assert!(leases.granted_to_other(1, last) && !leases.granted_to_other(2, last));
    assert!(leases.lets(ballot(6, 3), promised, end), "it has ended");
    assert_eq!(leases.holder(end), None);
}

#[test]
fn a_grant_ends_with_the_process_that_it_was_given_to() {
    let now = Time::from_nanos(1_000_000_000);
    let promised = ballot(5, 2);
    let newer = Instance(LIFE.0 + 1);
    let mut leases = Leases::new(LEASE, 3, Duration::ZERO, now);
    assert_eq!(leases.on_ask((promised, newer), true, now), Some(LEASE));
    let soon = now + ms(5);
    assert!(
        !leases.release(2, LIFE, soon),
        "a newer instance holds the grant"
    );
    assert!(!leases.release(3, newer, soon), "another voter");
    assert!(!leases.lets(ballot(6, 3), promised, soon));
    assert!(leases.release(2, newer, soon));
    let late = leases.on_ask((promised, newer), true, soon + ms(1));
    assert_eq!(late, None, "a delayed request of the dead process");
    assert!(leases.lets(ballot(6, 3), promised, soon));
    assert_eq!(leases.holder(soon), None);
}

#[test]
fn a_shorter_grant_does_not_cut_an_earlier_one_short() {
    let now = Time::from_nanos(1_000_000_000);
    let promised = ballot(5, 2);
    let mut leases = Leases::new(LEASE, 3, Duration::ZERO, now);
    leases.on_ask((promised, LIFE), true, now);
    leases.set_lasts(LEASE / 4);
    let soon = now + ms(5);
    assert_eq!(leases.on_ask((promised, LIFE), true, soon), Some(LEASE / 4));
    assert!(!leases.lets(ballot(6, 3), promised, soon + LEASE / 2));
    assert!(leases.lets(ballot(6, 3), promised, now + LEASE));
}

#[test]
fn an_election_starts_immediately_when_the_leaders_process_exits() {
    for count in [3, 5] {
        let mut table = Table::new(count);
        let old = table.elect();
        table.run_for(LEASE * 2);
        let life = Instance(table.seat(old).life);
        table.crash(old);
        let others: Vec<u64> = table.numbers().filter(|number| *number != old).collect();
        for other in others {
            table.tell_gone(other, (old, life));
        }
        table.until(LEASE / 4, |table| table.leader().is_some());
    }
}

/// Such a candidate may be unable to receive answers, and its requests would block all elections.
#[test]
fn a_candidate_gets_one_grant_and_then_others_have_their_turn() {
    let now = Time::from_nanos(1_000_000_000);
    let mut leases = Leases::new(LEASE, 3, Duration::ZERO, now);
    let mut ask = |held, at| leases.on_ask((ballot(5, 2), LIFE), held, at);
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
    assert_eq!(ask(false, held + ms(100)), None, "it has lost it");
}

/// Each voter starts timing when it first sees the ballot.
#[test]
fn grants_overlap_even_if_the_voters_are_out_of_phase() {
    let (now, step) = (Time::from_nanos(1_000_000_000), LEASE / 16);
    for late in (0..32).flat_map(|second| (0..32).map(move |third| [0, second, third])) {
        let new = |from| (from, Leases::new(LEASE, 7, Duration::ZERO, now));
        let mut voters = late.map(new);
        let together = (0..128).any(|round| {
            let granted = voters.each_mut().map(|(from, leases)| {
                round >= *from
                    && leases
                        .on_ask((ballot(5, 2), LIFE), false, now + step * round)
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
        let mut table = Table::new(count);
        let deaf = table.elect();
        table.run_for(LEASE * 2);
        let others = table.numbers().filter(|number| *number != deaf);
        table.apart = others.map(|other| (other, deaf)).collect();
        let replaced = |table: &Table| table.leader().is_some_and(|leader| leader != deaf);
        table.until(LEASE * 3, replaced);
        // The old leader keeps trying, and must not depose its successor.
        table.run_for(LEASE * 10);
        assert!(replaced(&table), "{count} voters");
    }
}

/// It still grants to the promised voter, so that two restarts in quick succession do not cost a
/// coordinator its lease.
#[test]
fn a_restarted_voter_supports_only_the_voter_that_it_promised() {
    let now = Time::from_nanos(1_000_000_000);
    let promised = ballot(5, 2);
    let mut leases = Leases::new(LEASE, 3, LEASE, now);
    let last = Time::from_nanos((now + LEASE).as_nanos() - 1);
    assert!(!leases.lets(ballot(6, 3), promised, last));
    assert!(leases.lets(ballot(6, 3), promised, now + LEASE));
    assert!(
        leases.lets(promised, promised, last),
        "that was promised before"
    );
    assert!(
        leases.lets(ballot(7, 2), promised, last),
        "a higher ballot of the same voter"
    );
    assert_eq!(leases.on_ask((promised, LIFE), true, now), Some(LEASE));
}

#[test]
fn a_lease_counts_from_its_request_and_lasts_as_long_as_the_shortest_grant() {
    let now = Time::from_nanos(1_000_000_000);
    let mut leases = Leases::new(LEASE, 5, Duration::ZERO, now);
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
    let mut table = Table::new(3);
    // Voter 1 campaigns. Its messages to 2 are held back, and 3 receives none.
    table.separate(&[1], &[3]);
    table.delays = Box::new(|from, _, message| from == 1 && is_prepare(message));
    for _ in 0..3 {
        table.campaign(1);
        table.run_for(ms(200));
    }
    assert!(!table.late.is_empty());
    table.separate(&[1], &[2]);
    // Voter 3 leads with a lower ballot and the grant of 2.
    table.until(ms(20_000), |table| table.leader() == Some(3));
    table.apart.clear();
    table.separate(&[1], &[3]);
    table.let_go();
    table.run_for(LEASE / 2);
    assert_eq!(table.leader(), Some(3));
}

#[test]
fn clocks_that_differ_by_one_percent_do_not_let_two_decide() {
    // The leader's clock is slow. The others' clocks are fast, and they campaign immediately.
    for after in 0..40 {
        let mut table = Table::new(3);
        assert_eq!(table.elect(), 3, "the highest number");
        table.seat(3).rate = 990;
        table.seat(1).rate = 1010;
        table.seat(2).rate = 1010;
        table.run_for(3 * LEASE + ms(after * 20));
        table.until(ms(20_000), |table| table.leader().is_some());
        let old = table.leader().expect("there is a leader");
        let others: Vec<u64> = table.numbers().filter(|number| *number != old).collect();
        table.separate(&[old], &others);
        campaign(&mut table, others[0]);
    }
}

#[test]
fn voters_that_restart_let_an_old_lease_run_out() {
    for after in 0..40 {
        let mut table = Table::new(5);
        let old = table.elect();
        table.run_for(2 * LEASE + ms(after * 20));
        let others: Vec<u64> = table.numbers().filter(|number| *number != old).collect();
        table.separate(&[old], &others);
        for number in &others {
            // This must hold even if they restart twice, with a shorter `lease` setting.
            table.seat(*number).lease = LEASE / 4;
            table.restart(*number);
            table.restart(*number);
        }
        campaign_among(&mut table, others[0], &others);
    }
}

#[test]
fn different_lease_settings_do_not_let_two_decide() {
    for after in 0..40 {
        let mut table = Table::new(3);
        for number in [1, 2] {
            table.crash(number);
            table.seat(number).lease = LEASE / 4;
            table.start(number, false);
        }
        assert_eq!(table.elect(), 3);
        let end = table.now + 2 * LEASE + ms(after * 20);
        while table.now < end {
            table.step();
            assert_eq!(
                table.leader(),
                Some(3),
                "it renews in time for the shorter leases"
            );
        }
        table.separate(&[3], &[1, 2]);
        campaign(&mut table, 1);
    }
}

/// A second leader decides a cut and crashes. The remaining follower has the cut in its log without
/// knowing that it is decided, and voter 3, which now reconnects, has never seen it.
fn led_again(cut: &Cut) -> Table {
    let mut table = Table::new(3);
    assert_eq!(table.elect(), 3, "the highest number");
    table.separate(&[3], &[1, 2]);
    table.until(ms(20_000), |table| {
        table.leader().is_some_and(|new| new != 3)
    });
    let new = table.leader().expect("there is a leader");
    table.loses =
        Box::new(|_, _, message| matches!(message, ConsensusMessage::Log(PaxosMsg::Decide(_))));
    table.commit(new, cut.clone(), &[new]);
    table.crash(new);
    table.apart.clear();
    // The next leader cannot get the inherited cut decided.
    table.loses =
        Box::new(|_, _, message| matches!(message, ConsensusMessage::Log(PaxosMsg::Accepted(_))));
    table
}

#[test]
fn a_new_leader_decides_only_after_its_inherited_cuts_are_committed() {
    // This includes a configuration's last cut, because the next configuration may have a leader.
    for cut in [cut(9), last_cut(2, 3)] {
        let mut table = led_again(&cut);
        let old = table
            .seats
            .iter()
            .position(|seat| !seat.committed.is_empty());
        let old = old.expect("one committed it") as u64 + 1;
        let end = table.now + 6 * LEASE;
        let mut held = false;
        while table.now < end {
            table.step();
            for number in table.numbers().filter(|number| *number != old) {
                let now = table.now;
                let consensus = table.consensus(number);
                held |= consensus.leases.left(now).is_some();
                assert!(!consensus.leads(now), "{number} decides without {cut:?}");
            }
        }
        assert!(held, "one of them had the lease meanwhile");
        table.loses = Box::new(|_, _, _| false);
        table.until(ms(20_000), |table| {
            let others = table.numbers().filter(|number| *number != old);
            others
                .into_iter()
                .all(|number| table.committed(number) == [cut.clone()])
        });
    }
}

#[test]
fn a_new_leader_decides_only_after_its_inherited_cuts_are_saved() {
    let mut table = led_again(&cut(9));
    let up: Vec<u64> = table
        .numbers()
        .filter(|number| table.seats[place(*number)].consensus.is_some())
        .filter(|number| table.seats[place(*number)].committed.is_empty())
        .collect();
    let held = |table: &Table| {
        let mut up = up
            .iter()
            .filter_map(|number| table.seats[place(*number)].consensus.as_ref());
        up.any(|consensus| consensus.leases.left(table.now).is_some())
    };
    table.until(ms(20_000), held);
    for number in &up {
        let now = table.now;
        let leads = table.consensus(*number).leases.left(now).is_some();
        table.seat(*number).hangs = leads;
    }
    table.loses = Box::new(|_, _, _| false);
    table.run_for(LEASE / 2);
    assert_eq!(table.leader(), None);
    assert!(held(&table));
}

#[test]
fn an_outbid_leader_continues_with_a_higher_ballot() {
    let mut table = Table::new(3);
    assert_eq!(table.elect(), 3);
    table.run_for(LEASE);
    // Voter 1 is cut off, and raises its ballot repeatedly without any support.
    table.separate(&[1], &[2, 3]);
    table.until(ms(20_000), |table| {
        let consensus = table.seats[0].consensus.as_ref();
        let leases = consensus.map(|consensus| &consensus.leases);
        leases.is_some_and(|leases| !leases.granted_to_other(1, table.now))
    });
    for _ in 0..3 {
        table.campaign(1);
        table.run_for(ms(10));
        let now = table.now;
        let paxos = table.consensus(1).paxos.as_mut().expect("of three");
        paxos.try_become_leader();
        table.consensus(1).collect(now);
        table.drain(1);
    }
    assert_eq!(table.leader(), Some(3));
    table.apart.clear();
    // Voter 3 raises its ballot step by step, while the grant of 2 blocks other candidates.
    table.until(ms(20_000), |table| {
        let consensus = table.seats[0].consensus.as_ref();
        let paxos = consensus.and_then(|consensus| consensus.paxos.as_ref());
        let follows = paxos.is_some_and(|paxos| paxos.get_promise().pid == 3);
        assert!(table.leader().is_none_or(|leader| leader == 3));
        follows && table.leader() == Some(3)
    });
    table.commit(3, cut(1), &[1, 2, 3]);
}

/// Records the recipients of lease requests from now on, and drops the first `lost` to `deaf`.
fn watch_requests(table: &mut Table, deaf: u64, lost: usize) -> Rc<RefCell<Vec<u64>>> {
    let asked = Rc::new(RefCell::new(Vec::new()));
    let seen = Rc::clone(&asked);
    table.loses = Box::new(move |_, to, message| {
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
    let mut table = Table::new(5);
    table.elect();
    table.run_for(2 * LEASE);
    let asked = watch_requests(&mut table, 0, 0);
    table.run_for(10 * LEASE);
    let asked = asked.borrow().len();
    assert!(
        (76..=84).contains(&asked),
        "{asked} requests to four voters"
    );
}

#[test]
fn a_lost_request_is_resent_only_to_its_recipient() {
    let mut table = Table::new(5);
    let leader = table.elect();
    table.run_for(2 * LEASE);
    let deaf = if leader == 5 { 4 } else { 5 };
    let asked = watch_requests(&mut table, deaf, 2);
    table.until(LEASE, |_| asked.borrow().len() >= 4);
    table.run_for(LEASE / 4);
    let repeated = asked.borrow()[4..].to_vec();
    assert_eq!(repeated, [deaf, deaf], "until it arrives");
    // A voter that never answers gets a bounded number of requests.
    let asked = watch_requests(&mut table, deaf, usize::MAX);
    table.run_for(10 * LEASE);
    let asked = asked.borrow().iter().filter(|of| **of == deaf).count();
    assert!((72..=88).contains(&asked), "{asked} requests to one");
}

/// The next leader has not seen the old leader's requests itself. It leads as early as it may,
/// which is immediately if the old process is known to have exited.
#[test]
fn the_next_leader_knows_when_all_lock_leases_expire() {
    for after in 0..40 {
        let mut table = Table::new(3);
        let old = table.elect();
        let next = if old == 1 { 2 } else { 1 };
        table.separate(&[old], &[next]);
        table.run_for(4 * LEASE + ms(after * 20));
        let ends = table.loans_end(old).expect("it lends");
        let longest = longest_loan(LEASE);
        assert!((longest / 2..=longest).contains(&ends.since(table.now)));
        let (died, gone) = (table.now, Instance(table.seat(old).life));
        table.crash(old);
        if after % 2 == 0 {
            for other in table.numbers().filter(|other| *other != old) {
                table.tell_gone(other, (old, gone));
            }
        }
        campaign(&mut table, next);
        let known = table.consensus(next).former_loans_end();
        assert!(known >= ends, "{known:?}, {ends:?}");
        assert!(known <= died + longest / 20 * 21, "{known:?}, {died:?}");
    }
}
