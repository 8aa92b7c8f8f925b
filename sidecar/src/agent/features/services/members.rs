//! Keeps the members in the shared catalog up to date, and confirms views for its readers.

use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use muster_swim::{Agreement, Name, Node, View};

use super::Services;
use crate::catalog::{MemberEntry, SharedCatalog, Snapshot};
use crate::settings::Settings;

#[derive(Default)]
pub(super) struct Members {
    /// Set if the catalog must have the members: how long their names resolve after they end.
    grace: Option<Duration>,
    /// Whether it must have their round-trip times, by which Consul's API can sort.
    has_round_trips: bool,
    /// Those that had an event since the shared catalog was updated.
    noted: BTreeSet<Name>,
    /// The voters of the view with which it was last updated.
    view: View,
    voters: Vec<Name>,
}

impl Members {
    pub(super) fn new(settings: &Settings) -> Members {
        let has_listener = settings.dns.is_some() || settings.consul_http.is_some();
        Members {
            grace: has_listener.then_some(settings.restart_grace),
            has_round_trips: settings.consul_http.is_some(),
            ..Members::default()
        }
    }

    pub(super) fn set_grace(&mut self, grace: Duration) {
        self.grace = self.grace.and(Some(grace));
    }

    /// No event says that a member has become a voter. Returns the coordinator's address, which can
    /// also become known without one.
    fn follow(&mut self, agreement: Agreement) -> Option<SocketAddr> {
        if std::mem::replace(&mut self.view, agreement.view) != agreement.view
            || self.voters.is_empty()
        {
            let earlier = std::mem::replace(&mut self.voters, agreement.voters);
            if earlier != self.voters {
                self.noted
                    .extend(earlier.into_iter().chain(self.voters.iter().cloned()));
            }
        }
        agreement.coordinator_addr
    }

    /// The entries that must be replaced or removed.
    fn changes(&self, snapshot: &Snapshot, node: &Node) -> Vec<(Name, Option<MemberEntry>)> {
        let change = |name: &Name| match (self.grace?, node.member(name.as_str())) {
            (grace, Some(member)) => Some((
                name.clone(),
                Some(snapshot.changed_member(&member, node, grace)?),
            )),
            (_, None) => snapshot
                .members
                .contains_key(name)
                .then(|| (name.clone(), None)),
        };
        self.noted.iter().filter_map(change).collect()
    }
}

impl Services {
    /// Notes that a member may have changed.
    pub(in crate::agent) fn note_member(&self, name: &Name) {
        self.state().members.noted.insert(name.clone());
    }

    /// Updates the members, their lost endpoints and the coordinator in the shared catalog.
    pub(in crate::agent) fn publish_members(&self) {
        let members = &mut self.state().members;
        members.noted.extend(std::iter::from_fn(|| {
            self.handle.change(Node::poll_member_change)
        }));
        if members.grace.is_none() && members.noted.is_empty() {
            return;
        }
        self.handle.read(|node| {
            let agreement = members
                .grace
                .map(|_| node.agreement(self.handle.clock().now()));
            let coordinator = agreement.and_then(|agreement| members.follow(agreement));
            let (catalog, snapshot) = (self.catalog(), self.catalog().snapshot());
            let changes = members.changes(&snapshot, node);
            let is_found =
                |name: &&Name| snapshot.has_lost(name) && !node.is_missing(name.as_str());
            let found: Vec<&Name> = members.noted.iter().filter(is_found).collect();
            let is_current =
                changes.is_empty() && found.is_empty() && coordinator == snapshot.coordinator;
            // Otherwise the update would copy it.
            drop(snapshot);
            if members.has_round_trips {
                publish_round_trips(&members.noted, catalog, node);
            }
            if !is_current {
                catalog.update(|snapshot| {
                    snapshot.coordinator = coordinator;
                    found.into_iter().for_each(|name| snapshot.drop_lost(name));
                    for (name, entry) in changes {
                        snapshot.set_member(name, entry);
                    }
                });
            }
        });
        members.noted.clear();
    }
}

fn publish_round_trips(names: &BTreeSet<Name>, catalog: &SharedCatalog, node: &Node) {
    for name in names {
        let mut all = catalog.round_trips();
        match node.member(name.as_str()).and_then(|member| member.rtt) {
            Some(measured) => Arc::make_mut(&mut all).insert(name.clone(), measured),
            None => Arc::make_mut(&mut all).remove(name),
        };
    }
}
