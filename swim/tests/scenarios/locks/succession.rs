//! Who gets a lock next: after a failure, a planned move, and a drain. And the holder's endpoint.

use muster_swim::sim::{Cluster, Launch, Pid};
use muster_swim::{
    Failure, FailureKind, LockAnswer, LockEnding, LockError, LockId, LockTicket, LockUpdate,
    LostCause, Name, NewLock, Registration, Service, Token,
};

use super::{ask, leads, new, read_for, until_held};
use crate::services::{GRACE, all_list, listed};
use crate::support::*;
use crate::verdicts::{agreed, agreed_with};

/// Five members. The first holds the lock, and the next two wait in that order.
struct Race {
    cluster: Cluster,
    pids: Vec<Pid>,
    ids: Vec<LockId>,
    token: Token,
}

impl Race {
    fn new() -> Race {
        let (mut cluster, mut pids) = agreed(1, 5);
        pids.rotate_left(1);
        let first = cluster
            .lock_resumably(pids[0], new(None), 7)
            .expect("there is room");
        let token = until_held(&mut cluster, pids[0], first, 5_000).expect("it is free");
        let ids = vec![first];
        let mut race = Race {
            cluster,
            pids,
            ids,
            token,
        };
        for at in 1..3 {
            let id = race.wait(at);
            race.ids.push(id);
        }
        race
    }

    fn wait(&mut self, at: usize) -> LockId {
        let id = self.cluster.lock(self.pids[at], new(None));
        self.run(100);
        id.expect("there is room")
    }

    fn run(&mut self, millis: u64) -> Vec<(Pid, LostCause)> {
        read_for(&mut self.cluster, &self.pids, millis)
    }

    fn answer(&mut self, ticket: LockTicket) -> Result<LockAnswer, LockError> {
        self.run(100);
        let answer = self.cluster.take_lock_answer(self.pids[4], ticket);
        answer.expect("the coordinator answers")
    }

    fn move_to(&mut self, to: Option<usize>, timeout: u64) -> Result<LockAnswer, LockError> {
        let to = to.map(|at| self.cluster.launched(self.pids[at]).name.clone());
        let held = (leads(), self.token);
        let ticket = self
            .cluster
            .move_lock(self.pids[4], held, to, secs(timeout));
        self.answer(ticket)
    }

    fn fail(&mut self) {
        let failure = Failure::new(FailureKind::CheckFailed, "HTTP 500");
        let ticket = self
            .cluster
            .fail_lock(self.pids[4], leads(), self.token, failure);
        assert_eq!(self.answer(ticket), Ok(LockAnswer::Done));
    }

    /// Releases the lock on this member, and returns where it is held next.
    fn release(&mut self, at: usize) -> Option<usize> {
        self.cluster.unlock(self.pids[at], self.ids[at]);
        self.run(100);
        let holder = ask(&mut self.cluster, self.pids[4]).holder?;
        self.token = holder.token;
        let mut pids = self.pids.iter();
        pids.position(|pid| self.cluster.launched(*pid).name == holder.member)
    }

    fn is_moving(&self, at: usize) -> bool {
        self.cluster
            .node(self.pids[at])
            .locks()
            .is_moving(self.ids[at])
    }

    fn publish(&mut self, at: usize, token: Token) {
        let mut service = Service::new("web", 80);
        let meta = [
            (Service::LOCK_KEY, "leads".to_owned()),
            (Service::TOKEN_KEY, token.0.to_string()),
        ];
        service
            .meta
            .extend(meta.map(|(key, value)| (key.to_owned(), value)));
        let attached =
            self.cluster
                .attach_service(self.pids[at], "web", &Registration::new(service));
        attached.expect("within the limits");
    }

    /// With the endpoint of the first holder, n1.
    fn serving() -> Race {
        let mut race = Race::new();
        for pid in &race.pids {
            race.cluster.open_catalog(*pid, GRACE);
        }
        race.publish(0, race.token);
        race.run(500);
        assert!(all_list(&race.cluster, "n1"));
        race
    }
}

#[test]
fn the_later_token_of_another_lock_does_not_unlist_the_holders_endpoint() {
    let mut race = Race::serving();
    let other = NewLock {
        name: Name::new("other").expect("a valid name"),
        app: None,
        value: String::new(),
        timeout: None,
    };
    race.cluster
        .lock(race.pids[3], other)
        .expect("there is room");
    race.run(500);
    let later = Token(race.token.0 + 1);
    let ticket = race
        .cluster
        .list_locks(race.pids[4], Name::new("other").ok());
    let Ok(LockAnswer::Locks(locks)) = race.answer(ticket) else {
        panic!("the coordinator answers");
    };
    assert_eq!(
        locks[0].holder.as_ref().map(|holder| holder.token),
        Some(later)
    );
    race.publish(3, later);
    race.run(500);
    assert!(all_list(&race.cluster, "n1"));
}

#[test]
fn a_member_that_has_failed_yields_to_later_waiters_and_all_learn_why() {
    let mut race = Race::new();
    let (watcher, first) = (race.pids[3], race.token);
    race.cluster
        .watch_locks(watcher, Some(std::time::Duration::ZERO));
    race.fail();
    assert_eq!(race.release(0), Some(1));
    for pid in [watcher, race.pids[4]] {
        let ending = race.cluster.node(pid).locks().ending(first);
        assert!(matches!(ending, Some(LockEnding::Failed(of)) if of.detail == "HTTP 500"));
    }
    race.ids[0] = race.wait(0);
    let late = race.wait(3);
    race.ids.push(late);
    race.fail();
    assert_eq!(race.release(1), Some(2));
    race.ids[1] = race.wait(1);
    assert_eq!(race.release(2), Some(3));
    assert_eq!(race.release(3), Some(0), "it has failed longest ago");
}

#[test]
fn a_moved_lock_is_renewed_until_its_release_and_goes_to_the_chosen_waiter() {
    let mut race = Race::new();
    assert_eq!(race.move_to(Some(3), 30), Err(LockError::Stale(leads())));
    assert!(race.run(1_000).is_empty() && !race.is_moving(0));
    assert_eq!(race.move_to(Some(2), 30), Ok(LockAnswer::Done));
    assert!(race.run(29_000).is_empty() && race.is_moving(0));
    assert_eq!(race.release(0), Some(2));

    assert_eq!(race.move_to(None, 5), Ok(LockAnswer::Done));
    assert_eq!(race.run(5_500), [(race.pids[2], LostCause::Taken)]);
    assert_eq!(race.release(2), Some(1));
}

#[test]
fn a_drained_member_gives_up_its_lock_and_is_passed_over_by_every_coordinator() {
    let mut race = Race::new();
    for at in 0..3 {
        race.cluster.drain_locks(race.pids[2 - at]);
        race.run(100);
    }
    assert!(
        race.run(40_000).is_empty() && !race.is_moving(0),
        "no waiter could take it"
    );
    race.cluster.set_draining(race.pids[2], false);
    assert!(race.run(1_000).is_empty() && race.is_moving(0));
    assert_eq!(race.release(0), Some(2));
    assert_eq!(race.release(2), None);

    race.cluster.crash_host(race.pids[4]);
    race.pids.pop();
    race.run(20_000);
    assert_eq!(ask(&mut race.cluster, race.pids[3]).holder, None);
    race.cluster.set_draining(race.pids[1], false);
    assert!(until_held(&mut race.cluster, race.pids[1], race.ids[1], 100).is_some());
}

#[test]
fn a_drain_stops_no_holder_for_a_program_that_does_not_wait() {
    let (mut cluster, pids) = agreed_with(1, 3, Launch::numbered);
    let held = cluster.lock(pids[1], new(None)).unwrap();
    until_held(&mut cluster, pids[1], held, 5_000).unwrap();
    cluster.drain_locks(pids[1]);
    for pid in [pids[0], pids[2]].repeat(3) {
        cluster.lock(pid, new(Some(0))).unwrap();
        assert_eq!(read_for(&mut cluster, &pids, 500), []);
        assert!(!cluster.node(pids[1]).locks().is_moving(held));
    }
}

#[test]
fn no_member_ever_lists_two_holders() {
    type Fault = fn(&mut Race);
    let faults: [Fault; 4] = [
        |race| race.cluster.crash(race.pids[0]),
        |race| race.cluster.crash_host(race.pids[0]),
        |race| race.cluster.unlock(race.pids[0], race.ids[0]),
        // The program stops reading.
        |_| (),
    ];
    for (number, fault) in faults.into_iter().enumerate() {
        let mut race = Race::serving();
        fault(&mut race);
        let mut has_published = false;
        for _ in 0..6_000 {
            race.cluster.run_for(ms(1));
            for (.., news) in race.cluster.take_lock_news(race.pids[1]) {
                if let LockUpdate::Held { lock, token, .. } = news {
                    race.cluster.note_lock_read(race.pids[1], lock);
                    if !std::mem::replace(&mut has_published, true) {
                        race.publish(1, token);
                    }
                }
            }
            for at in race.cluster.up() {
                assert_ne!(listed(&race.cluster, at), "n1 n2", "fault {number}");
            }
        }
        assert!(all_list(&race.cluster, "n2"), "fault {number}");
    }
}

#[test]
fn a_holder_is_retained_while_its_agent_could_resume_and_no_longer() {
    let mut race = Race::serving();
    race.cluster.crash(race.pids[0]);
    race.cluster.run_for(secs(2));
    assert!(all_list(&race.cluster, "n1"));
    race.cluster.run_for(ms(1_300));
    assert!(all_list(&race.cluster, ""));
}

#[test]
fn a_later_token_unlists_a_holder_whose_own_news_has_not_arrived() {
    let mut race = Race::serving();
    race.cluster.pause(race.pids[0]);
    let token = until_held(&mut race.cluster, race.pids[1], race.ids[1], 5_000);
    let token = token.expect("the lease expires");
    assert_eq!(listed(&race.cluster, race.pids[3]), "n1");
    race.publish(1, token);
    race.run(500);
    assert_eq!(listed(&race.cluster, race.pids[3]), "n2");
}

/// A member that has merged may still have an endpoint with a token of its former cluster.
#[test]
fn a_later_token_that_is_not_held_unlists_nobody() {
    let mut race = Race::serving();
    race.publish(1, Token(race.token.0 + 1));
    race.run(500);
    assert!(all_list(&race.cluster, "n1"));
}
