//! Keeps the members in the shared catalog up to date, and confirms views for its readers.

use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use muster_swim::{Agreement, Name, Node, View};
use smol::channel::{Sender, bounded};

use super::Services;
use crate::agent::command::Command;
use crate::agent::handle::Handle;
use crate::catalog::{MemberEntry, SharedCatalog, Snapshot};
use crate::settings::Settings;

/// How many requests for a confirmation can wait. Further ones wait to be queued.
const CONFIRMATIONS: usize = 1024;

#[derive(Default)]
pub(super) struct Members {
    /// Set if the catalog must have the members: how long their names resolve after they end.
    grace: Option<Duration>,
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

impl Handle {
    /// Notes that a member may have changed.
    pub(in crate::agent) fn note_member(&self, name: &Name) {
        self.feature::<Services>()
            .members
            .noted
            .insert(name.clone());
    }

    /// Updates the members, their lost endpoints and the coordinator in the shared catalog.
    pub(in crate::agent) fn publish_members(&self) {
        let members = &mut self.feature::<Services>().members;
        members
            .noted
            .extend(std::iter::from_fn(|| self.change(Node::poll_member_change)));
        if members.grace.is_none() && members.noted.is_empty() {
            return;
        }
        self.read(|node| {
            let agreement = members.grace.map(|_| node.agreement(self.clock().now()));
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
            if self.listeners().consul_http.is_some() {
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

    /// Lets another thread ask for the latest view. Each request is a channel for the answer:
    /// whether the coordinator has confirmed it. Requests that wait together cost one round trip.
    pub(crate) fn confirm_views(&self) -> Sender<Sender<bool>> {
        let (sender, requests) = bounded::<Sender<bool>>(CONFIRMATIONS);
        let handle = self.clone();
        let serve = async move {
            while let Ok(first) = requests.recv().await {
                let others = std::iter::from_fn(|| requests.try_recv().ok());
                let waiting: Vec<_> = others.take(CONFIRMATIONS).chain([first]).collect();
                let is_confirmed = handle.command(Command::ConfirmView).await.is_ok();
                for answer in waiting {
                    // Its client may have disconnected.
                    let _ = answer.try_send(is_confirmed);
                }
            }
        };
        if let Some(task) = self.spawn(serve) {
            task.detach();
        }
        sender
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
