//! The known services: where their endpoints are, and which of those have changed. With it, the
//! cost of a change does not depend on the size of its service.

use std::collections::{BTreeMap, BTreeSet};

use super::basis::{Basis, Condition, Selection};
use super::endpoint::Endpoint;
use crate::members::Name;

#[derive(Debug, Default)]
pub(super) struct Index {
    services: BTreeMap<String, Tally>,
    /// The changed members of each service since it was last polled, or `None` for all of them. It
    /// is absent if nobody polls.
    changed: Option<BTreeMap<String, Option<BTreeSet<Name>>>>,
}

#[derive(Debug, Default)]
struct Tally {
    /// Sorted.
    members: Vec<Name>,
    /// The number of its endpoints, and of those that belong to a lock.
    all: usize,
    bound: usize,
    /// The number of its ready endpoints in each condition, unless that is zero.
    ready: Vec<(Condition, usize)>,
    /// What was listed when it was last polled.
    selection: Selection,
}

impl Tally {
    fn add(&mut self, endpoint: &Endpoint) {
        self.all += 1;
        self.bound += usize::from(endpoint.service.lock().is_some());
        if endpoint.state.is_ready() {
            match self.ready_count(endpoint) {
                Some(count) => *count += 1,
                None => self.ready.push((endpoint.condition, 1)),
            }
        }
    }

    fn remove(&mut self, endpoint: &Endpoint) {
        self.all -= 1;
        self.bound -= usize::from(endpoint.service.lock().is_some());
        if endpoint.state.is_ready() {
            *self
                .ready_count(endpoint)
                .expect("every endpoint is counted") -= 1;
            self.ready.retain(|(_, count)| *count > 0);
        }
    }

    fn ready_count(&mut self, endpoint: &Endpoint) -> Option<&mut usize> {
        let mut all = self.ready.iter_mut();
        all.find_map(|(condition, count)| (*condition == endpoint.condition).then_some(count))
    }
}

/// The part of a service that may have changed.
pub(super) enum Extent {
    Whole,
    Members {
        names: Vec<Name>,
        selection: Selection,
    },
}

impl Index {
    pub(super) fn names(&self) -> impl Iterator<Item = &str> {
        self.services.keys().map(String::as_str)
    }

    pub(super) fn unused(&self) -> impl Iterator<Item = &str> {
        let unused = self.services.iter().filter(|(_, of)| of.members.is_empty());
        unused.map(|(name, _)| name.as_str())
    }

    pub(super) fn members(&self, service: &str) -> Option<impl Iterator<Item = &Name>> {
        Some(self.services.get(service)?.members.iter())
    }

    /// Returns whether it is the only endpoint of its service.
    pub(super) fn add(&mut self, endpoint: &Endpoint) -> bool {
        let service = &endpoint.service.name;
        if !self.services.contains_key(service) {
            self.add_unused(service);
        }
        self.mark_changed(endpoint);
        let tally = self.services.get_mut(service).expect("it was just added");
        if let Err(at) = tally.members.binary_search(&endpoint.member) {
            if tally.members.len() == tally.members.capacity() {
                tally.members.reserve_exact(tally.members.len() / 4 + 1);
            }
            tally.members.insert(at, endpoint.member.clone());
        }
        tally.add(endpoint);
        tally.all == 1
    }

    /// Returns whether it was the last one. Its member `has_another` endpoint of the service, or
    /// not.
    pub(super) fn remove(&mut self, endpoint: &Endpoint, has_another: bool) -> bool {
        self.mark_changed(endpoint);
        let tally = self.services.get_mut(&endpoint.service.name);
        let tally = tally.expect("every endpoint is counted");
        if !has_another && let Ok(at) = tally.members.binary_search(&endpoint.member) {
            tally.members.remove(at);
        }
        tally.remove(endpoint);
        tally.all == 0
    }

    pub(super) fn add_unused(&mut self, service: &str) {
        self.services.insert(service.to_owned(), Tally::default());
        self.mark_whole(service);
    }

    pub(super) fn forget(&mut self, service: &str) {
        self.services.remove(service);
        self.mark_whole(service);
    }

    pub(super) fn track_changes(&mut self) {
        let all = self.services.keys().map(|name| (name.clone(), None));
        self.changed.get_or_insert_with(|| all.collect());
    }

    /// An endpoint that belongs to a lock can unlist those of earlier holders.
    pub(super) fn mark_changed(&mut self, endpoint: &Endpoint) {
        if endpoint.service.lock().is_some() {
            return self.mark_whole(&endpoint.service.name);
        }
        if let Some(changed) = &mut self.changed
            && let Some(members) = changed
                .entry(endpoint.service.name.clone())
                .or_insert(Some(BTreeSet::new()))
        {
            members.insert(endpoint.member.clone());
        }
    }

    fn mark_whole(&mut self, service: &str) {
        if let Some(changed) = &mut self.changed {
            changed.insert(service.to_owned(), None);
        }
    }

    pub(super) fn poll_change(&mut self, basis: Basis) -> Option<(String, Extent)> {
        let (service, members) = self.changed.as_mut()?.pop_first()?;
        let Some(tally) = self.services.get_mut(&service) else {
            return Some((service, Extent::Whole));
        };
        let selection = basis.select(tally.ready.iter().map(|(condition, _)| *condition));
        let before = std::mem::replace(&mut tally.selection, selection);
        let is_local = before.has_standing_of(selection) && tally.bound == 0;
        let extent = members
            .filter(|_| is_local)
            .map_or(Extent::Whole, |names| Extent::Members {
                names: names.into_iter().collect(),
                selection,
            });
        Some((service, extent))
    }
}
