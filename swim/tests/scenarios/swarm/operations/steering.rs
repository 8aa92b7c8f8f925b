//! The operator decides who leads next, and pauses the failover during other work.

use muster_swim::sim::Dice;
use muster_swim::{Deferral, Failure, FailureKind, LockOptions, Name};

use super::Run;
use super::programs::LEADER;
use crate::support::*;

fn leader() -> Name {
    Name::new(LEADER).expect("a valid name")
}

impl Run {
    /// With one host, a restart that ends its lease would end the pause too.
    pub(super) fn begin_pause(&mut self, dice: &mut Dice) -> bool {
        let pauses = self.candidates().len() >= 2 && dice.chance(0.5);
        if pauses {
            self.set_pause(HOUR * 24);
        }
        pauses
    }

    pub(super) fn end_pause(&mut self) {
        let [(holder, token)] = self.holders()[..] else {
            return;
        };
        let (pid, failure) = (
            self.hosts[holder].pid,
            Failure::new(FailureKind::Stalled, "it hangs"),
        );
        let ticket = self
            .cluster
            .propose_failover(pid, (leader(), token), failure, HOUR);
        self.run(secs(1));
        let answer = self.cluster.take_deferral(pid, ticket);
        assert!(
            matches!(answer, Some(Ok(Some(Deferral::Paused { .. })))),
            "the pause has lasted: {answer:?}"
        );
        self.set_pause(secs(0));
        let pid = self.hosts[holder].pid;
        let paused = self
            .cluster
            .node(pid)
            .locks()
            .paused(self.cluster.clock(pid));
        assert!(paused.iter().all(|of| of.0 != leader()), "{paused:?}");
    }

    fn set_pause(&mut self, time: std::time::Duration) {
        self.log(format_args!("pause for {time:?}"));
        let pid = self.hosts[self.running()[0]].pid;
        let ticket = self.cluster.pause_lock(pid, leader(), time);
        self.run(secs(1));
        let answer = self.cluster.take_lock_answer(pid, ticket);
        assert!(
            matches!(answer, Some(Ok(_))),
            "the pause is accepted: {answer:?}"
        );
    }

    /// Gives the standbys distinct priorities, and may make the best one ineligible. Then the
    /// holder fails, alone or with its host, which may be the coordinator's.
    pub(super) fn steer(&mut self, dice: &mut Dice) {
        let (&[(holder, token)], 3..) = (&self.holders()[..], self.candidates().len()) else {
            return;
        };
        let mut standbys = self.candidates();
        standbys.retain(|at| *at != holder);
        let (standbys, expected) = (dice.sample(&standbys, standbys.len()), dice.number(0..2));
        self.log(format_args!(
            "steer from {holder} to number {expected} of {standbys:?}"
        ));
        for (rank, at) in standbys.iter().enumerate().rev() {
            let mut options = LockOptions::default();
            options.priority = 2 - rank as i16;
            options.ineligible = (rank < expected).then(|| "behind".to_owned());
            self.restart_candidate(*at, options);
            self.run(ms(500));
        }
        let loses_host = self.able().len() >= 3 && dice.chance(0.5);
        match loses_host {
            true => self.power_off(holder),
            false => self.restart_candidate(holder, LockOptions::default()),
        }
        self.within(
            self.longest_lease() * 2 + secs(20),
            "the next holder",
            |run| run.holders().iter().any(|of| of.1 > token),
        );
        assert_eq!(self.holders()[0].0, standbys[expected], "the next holder");
        if expected > 0 {
            self.restart_candidate(standbys[0], LockOptions::default());
        }
        if loses_host {
            self.settle();
            self.start(holder);
        }
        self.settle();
    }
}
