//! Distinguishes a service that is down from one that is starting, drained or stopped.

use std::collections::BTreeSet;

use muster_swim::{App, Ending, Endpoint, EndpointState, Node, State};
use rustix::process::Signal;

use super::Snapshot;

/// A shell exits with this plus the number of the signal that terminated its command.
const SIGNAL_STATUS: u8 = 128;

impl Snapshot {
    /// The services that have no listed endpoint because of a failure: a failing check or report, a
    /// crash, or a member that is unreachable or dead.
    pub(crate) fn services_down(&self) -> BTreeSet<&str> {
        let endpoints = || self.services().flat_map(|entry| &entry.listing.endpoints);
        let failing = endpoints().filter(|of| !of.is_listed && of.state != EndpointState::Starting);
        let failed = failing.chain(self.lost()).filter(|of| !is_standing_by(of));
        let names = failed.map(|endpoint| &endpoint.service.name);
        let mut down: BTreeSet<&str> = names.chain(&self.crashed).map(String::as_str).collect();
        for endpoint in endpoints().filter(|endpoint| endpoint.is_listed) {
            down.remove(endpoint.service.name.as_str());
        }
        down
    }
}

/// Whether an endpoint is not meant to serve at the moment.
pub(super) fn is_standing_by(endpoint: &Endpoint) -> bool {
    matches!(
        endpoint.state,
        EndpointState::Draining | EndpointState::MemberDraining | EndpointState::NotHolder
    )
}

/// Whether the app of an endpoint that has vanished ended with a failure, on a member that stays.
pub(super) fn has_crashed(endpoint: &Endpoint, node: &Node) -> bool {
    let member = node.member(endpoint.member.as_str());
    let member = member.filter(|member| !matches!(member.state, State::Left | State::Dead));
    let ending = member.and_then(|member| member.apps.get(&endpoint.app).and_then(App::ending));
    ending.is_some_and(is_failure)
}

fn is_failure(ending: Ending) -> bool {
    let is_stop = |signal: u8| {
        [Signal::TERM, Signal::INT]
            .map(Signal::as_raw)
            .contains(&signal.into())
    };
    match ending {
        Ending::Detached | Ending::Exited { status: 0 } => false,
        Ending::Exited { status } => !status.checked_sub(SIGNAL_STATUS).is_some_and(is_stop),
        Ending::Signalled { signal } => !is_stop(signal),
        Ending::Lost => true,
    }
}

#[cfg(test)]
mod tests;
