//! Keeps the members in the shared catalog up to date, and confirms views for its readers.

use std::sync::Arc;
use std::time::{Duration, Instant};

use muster_swim::{Name, Node};
use smol::channel::{Sender, bounded};

use super::Services;
use crate::agent::command::Command;
use crate::agent::handle::Handle;
use crate::catalog::{MemberEntry, SharedCatalog, Snapshot};
use crate::settings::Settings;

/// How often all members are compared. No event says that one was forgotten, removed after its
/// death, or made a voter.
const REVIEW: Duration = Duration::from_secs(1);

/// How many requests for a confirmation can wait. Further ones wait to be queued.
const CONFIRMATIONS: usize = 1024;

#[derive(Default)]
pub(super) struct Members {
    /// Set if the catalog must have the members: how long their names resolve after they end.
    grace: Option<Duration>,
    /// Those that had an event since the shared catalog was updated.
    noted: Vec<Name>,
    reviewed: Option<Instant>,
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

    /// The entries that must be replaced or removed.
    fn changes(
        &self,
        snapshot: &Snapshot,
        node: &Node,
        is_review: bool,
    ) -> Vec<(Name, Option<MemberEntry>)> {
        let Some(grace) = self.grace else {
            return Vec::new();
        };
        let changed = |member| {
            let entry = snapshot.changed_member(&member, node, grace)?;
            Some((member.name, Some(entry)))
        };
        if !is_review {
            let noted = self
                .noted
                .iter()
                .filter_map(|name| node.member(name.as_str()));
            return noted.filter_map(changed).collect();
        }
        let forgotten = snapshot
            .members
            .keys()
            .filter(|name| node.member(name.as_str()).is_none());
        let forgotten = forgotten.map(|name| (name.clone(), None));
        node.members()
            .filter_map(changed)
            .chain(forgotten)
            .collect()
    }
}

impl Handle {
    /// Notes that a member may have changed.
    pub(in crate::agent) fn note_member(&self, name: &Name) {
        self.feature::<Services>().members.noted.push(name.clone());
    }

    /// Updates the members, their lost endpoints and the coordinator in the shared catalog.
    pub(in crate::agent) fn publish_members(&self) {
        let (members, now) = (&mut self.feature::<Services>().members, Instant::now());
        let is_review = members.reviewed.is_none_or(|at| now >= at + REVIEW);
        self.read(|node| {
            let (catalog, snapshot) = (self.catalog(), self.catalog().snapshot());
            let changes = members.changes(&snapshot, node, is_review);
            let losers = snapshot
                .losers()
                .filter(|name| is_review || members.noted.contains(name));
            let found: Vec<Name> = losers
                .filter(|name| !node.is_missing(name.as_str()))
                .cloned()
                .collect();
            // The coordinator's address can become known without an event.
            let coordinator = members
                .grace
                .and_then(|_| node.agreement(self.clock().now()).coordinator_addr);
            let is_current =
                changes.is_empty() && found.is_empty() && coordinator == snapshot.coordinator;
            // Otherwise the update would copy it.
            drop(snapshot);
            if is_review && members.grace.is_some() {
                publish_round_trips(catalog, node);
            }
            if !is_current {
                catalog.update(|snapshot| {
                    snapshot.coordinator = coordinator;
                    found.iter().for_each(|name| snapshot.drop_lost(name));
                    for (name, entry) in changes {
                        snapshot.set_member(name, entry);
                    }
                });
            }
        });
        members.noted.clear();
        if is_review {
            members.reviewed = Some(now);
        }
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

fn publish_round_trips(catalog: &SharedCatalog, node: &Node) {
    let measured = node
        .members()
        .filter_map(|member| Some((member.name, member.rtt?)));
    let measured = Arc::new(measured.collect());
    *catalog.round_trips() = measured;
}
