//! The harms that a user can see, and the causes that allow them.

use std::collections::BTreeSet;

use muster_swim::{CatalogState, Name, Time};

use super::Run;
use crate::support::*;

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Harm {
    Verdict(Name),
    TerminatedJob(Name),
    VacantLock,
    EmptyService,
    LostQuorum,
}

#[derive(Default)]
pub(super) struct Harms {
    allowed: BTreeSet<Harm>,
    next_listing: Time,
}

impl Harms {
    pub(super) fn allow(&mut self, harms: impl IntoIterator<Item = Harm>) {
        self.allowed.extend(harms);
    }

    pub(super) fn end_causes(&mut self) {
        self.allowed.clear();
    }

    pub(super) fn report(&self, harm: &Harm, detail: impl std::fmt::Debug) {
        assert!(
            self.allowed.contains(harm),
            "no cause for {harm:?}: {detail:?}"
        );
    }
}

impl Run {
    /// Allows what the loss of a host costs.
    pub(super) fn allow_loss_of(&mut self, at: usize) {
        let name = self.hosts[at].launch.name.clone();
        if self.holders().iter().any(|of| of.0 == at) {
            // A candidate that starts after the cause has ended must wait for the lease too.
            self.leadership.blocked_until = self.cluster.now() + self.longest_lease();
        }
        self.hosts[at].lost_instance =
            Some(self.cluster.node(self.hosts[at].pid).identity().instance);
        self.harms.allow([
            Harm::Verdict(name.clone()),
            Harm::TerminatedJob(name),
            Harm::VacantLock,
        ]);
    }

    /// Allows what a long time without a majority of the voters costs.
    pub(super) fn allow_standstill(&mut self) {
        let jobs = self
            .hosts
            .iter()
            .map(|of| Harm::TerminatedJob(of.launch.name.clone()));
        self.harms
            .allow(jobs.chain([Harm::VacantLock, Harm::LostQuorum, Harm::EmptyService]));
    }

    pub(super) fn observe(&mut self) {
        for at in self.running() {
            let events = self.cluster.events(self.hosts[at].pid);
            let seen = std::mem::replace(&mut self.hosts[at].events_seen, events.len());
            for event in &events[seen..] {
                let of = &event.member;
                // A member that starts later learns of earlier deaths and restarts.
                let is_past = self.hosts.iter().any(|host| {
                    host.launch.name == of.name && host.lost_instance >= Some(of.instance)
                });
                match event.kind.as_str() {
                    "member-dead" if !is_past => {
                        self.harms.report(&Harm::Verdict(of.name.clone()), event)
                    }
                    "quorum-lost" => self.harms.report(&Harm::LostQuorum, event),
                    _ => {}
                }
            }
        }
        if self.cluster.now() >= self.harms.next_listing {
            self.harms.next_listing = self.cluster.now() + ms(250);
            for at in self
                .running()
                .into_iter()
                .filter(|at| self.listed_at(*at) == Some(0))
            {
                self.harms.report(&Harm::EmptyService, at);
            }
        }
    }

    /// The number of endpoints with which a host answers, if it does.
    fn listed_at(&self, at: usize) -> Option<usize> {
        let node = self.cluster.node(self.hosts[at].pid);
        let endpoints = node
            .services()
            .get("web")
            .map(|of| of.endpoints)
            .unwrap_or_default();
        let count = endpoints.iter().filter(|one| one.is_listed).count();
        (count > 0 || node.services().catalog_state() == CatalogState::Complete).then_some(count)
    }

    pub(super) fn is_service_complete(&self) -> bool {
        let running = self.running();
        running
            .iter()
            .all(|at| self.listed_at(*at) >= Some(running.len()))
    }
}

#[test]
#[should_panic(expected = "no cause for LostQuorum")]
fn a_cause_that_has_ended_explains_nothing() {
    let mut harms = Harms::default();
    harms.allow([Harm::LostQuorum]);
    harms.end_causes();
    harms.report(&Harm::LostQuorum, ());
}
