//! Distinguishes a service that is down from one that is starting, drained or stopped.

use std::collections::BTreeMap;

use muster_swim::{
    App, AppDownCause, Ending, Endpoint, EndpointState, Event, EventKind, Node, State,
};

use super::{SharedCatalog, Snapshot};
use crate::history::is_crash;
use crate::shapes::status_and_signal;

/// A service has no listed endpoint because of what has happened to this one.
pub(crate) struct Outage<'a> {
    pub(crate) endpoint: &'a Endpoint,
    /// The reason of an endpoint, the way in which an app has ended, or `holder-failed`.
    pub(crate) cause: &'static str,
    pub(crate) ending: Option<Ending>,
}

impl SharedCatalog {
    /// Notes a crash that becomes known after its endpoint has vanished. That is the order for an
    /// app that does not fit into the record of another member.
    pub(crate) fn note_late_crash(&self, event: &Event) {
        let EventKind::AppDown {
            app,
            cause: AppDownCause::Ended(ending),
            ..
        } = &event.kind
        else {
            return;
        };
        if event.member.is_self || !is_failure(*ending) {
            return;
        }
        let is_it = |(of, known): &(Endpoint, Option<Ending>)| {
            known.is_none() && of.member == event.member.name && *of.app == **app
        };
        if self.snapshot().ended.values().any(is_it) {
            self.update(|snapshot| {
                for (_, known) in snapshot.ended.values_mut().filter(|of| is_it(of)) {
                    *known = Some(*ending);
                }
            });
        }
    }
}

impl Snapshot {
    pub(crate) fn serves(&self, service: &str) -> bool {
        self.named(service)
            .any(|of| of.name == service && of.listed > 0)
    }

    /// One for each service that is down. `has_failed` takes the name and the token of a lock.
    pub(crate) fn outages(
        &self,
        is_starting: &dyn Fn(&Endpoint) -> bool,
        has_failed: &dyn Fn(&str, u64) -> bool,
    ) -> Vec<Outage<'_>> {
        let ended = self.ended.values().filter_map(|(endpoint, ending)| {
            let is_failed_holder = endpoint
                .service
                .lock()
                .is_some_and(|(lock, token)| has_failed(lock, token.0));
            let crash = ending.filter(|ending| is_failure(*ending) && !is_standing_by(endpoint));
            let cause = crash
                .map(Ending::as_str)
                .or(is_failed_holder.then_some("holder-failed"))
                .or(endpoint.is_unreachable.then_some("member-unreachable"))?;
            Some(Outage {
                endpoint,
                cause,
                ending: crash,
            })
        });
        let empty = self
            .unserved
            .iter()
            .filter_map(|key| self.services.get(key));
        let unlisted = empty
            .flat_map(|entry| &entry.listing.endpoints)
            .chain(self.lost().take_while(|_| !self.unserved.is_empty()));
        let failing = unlisted
            .filter(|of| !is_standing_by(of))
            .filter_map(|endpoint| {
                let cause = match endpoint.state.is_ready() {
                    true => "member-unreachable",
                    false if is_starting(endpoint) => return None,
                    false => endpoint.state.as_str(),
                };
                Some(Outage {
                    endpoint,
                    cause,
                    ending: None,
                })
            });
        let all = ended
            .chain(failing)
            .filter(|outage| !self.serves(&outage.endpoint.service.name));
        let by_name: BTreeMap<_, _> = all
            .map(|outage| (&outage.endpoint.service.name, outage))
            .collect();
        by_name.into_values().collect()
    }
}

/// Whether an endpoint is not meant to serve at the moment.
pub(super) fn is_standing_by(endpoint: &Endpoint) -> bool {
    matches!(
        endpoint.state,
        EndpointState::Draining | EndpointState::MemberDraining | EndpointState::NotHolder
    )
}

/// Such a member is not missing, but a service that has lost its last endpoint with it is down.
pub(super) fn has_died_with_ephemeral_member(endpoint: &Endpoint, node: &Node) -> bool {
    let name = endpoint.member.as_str();
    let is_dead = node
        .member(name)
        .is_some_and(|member| member.state == State::Dead);
    is_dead && node.is_ephemeral(name) && !is_standing_by(endpoint)
}

/// How the app of an endpoint that has vanished has ended, on a member that stays.
pub(super) fn ending(endpoint: &Endpoint, node: &Node) -> Option<Ending> {
    let member = node.member(endpoint.member.as_str());
    let member = member.filter(|member| !matches!(member.state, State::Left | State::Dead))?;
    member.apps.get(&endpoint.app).and_then(App::ending)
}

pub(super) fn is_failure(ending: Ending) -> bool {
    let (status, signal) = status_and_signal(ending);
    ending != Ending::Detached && is_crash(status, signal.as_deref())
}

#[cfg(test)]
mod tests;
