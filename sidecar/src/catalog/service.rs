//! One service in the shared catalog. A change replaces only the endpoints of its members.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use muster_swim::{Endpoint, Listing, Name};

use super::endpoint_hash;

#[derive(Clone, Debug)]
pub(crate) struct ServiceEntry {
    pub(crate) name: String,
    pub(crate) listing: Listing,
    /// The ID of each endpoint.
    pub(crate) ids: Vec<u64>,
    /// The number of listed endpoints.
    pub(crate) listed: usize,
    /// The number of endpoints that belong to a lock.
    under_lock: usize,
    pub(crate) index: u64,
}

impl ServiceEntry {
    /// `listing` must have no endpoints.
    pub(super) fn new(name: &str, listing: Listing) -> ServiceEntry {
        ServiceEntry {
            name: name.to_owned(),
            listing,
            ids: Vec::new(),
            listed: 0,
            under_lock: 0,
            index: 0,
        }
    }

    /// If the service has an endpoint under a lock and listed ones without that lock: the lock, and
    /// the members of the latter. Leaders under different locks are fine if their tags differ, as
    /// those of the partitions of one database do.
    pub(crate) fn endpoints_outside_lock(&self) -> Option<(&str, Vec<Name>)> {
        if self.under_lock == 0 {
            return None;
        }
        let running = || self.listing.endpoints.iter().filter(|of| !of.is_retained);
        let (mut lock, _) = running().find_map(|endpoint| endpoint.service.lock())?;
        let (mut members, mut lock_of_tags) = (Vec::new(), BTreeMap::new());
        for endpoint in running().filter(|endpoint| endpoint.is_listed) {
            if let Some((own, _)) = endpoint.service.lock() {
                let tags = BTreeSet::from_iter(&endpoint.service.tags);
                match *lock_of_tags.entry(tags).or_insert(own) {
                    first if first == own => continue,
                    first => lock = first,
                }
            }
            members.push(endpoint.member.clone());
        }
        (!members.is_empty()).then_some((lock, members))
    }

    /// The ranges of endpoints that differ from the `new` ones of these members, in order, each
    /// with its replacement.
    pub(super) fn differing(
        &self,
        members: Option<&[Name]>,
        new: Vec<Endpoint>,
    ) -> Vec<(Range<usize>, Vec<Endpoint>)> {
        let old = &self.listing.endpoints;
        let mut parts = match members {
            None => vec![(0..old.len(), new)],
            Some(members) => {
                let mut new = new.into_iter().peekable();
                let part = |member: &Name| {
                    let first = old.partition_point(|of| of.member < *member);
                    let count = old[first..]
                        .iter()
                        .take_while(|of| of.member == *member)
                        .count();
                    let own = std::iter::from_fn(|| new.next_if(|of| of.member == *member));
                    (first..first + count, own.collect())
                };
                members.iter().map(part).collect()
            }
        };
        parts.retain(|(range, new)| old[range.clone()] != *new);
        parts
    }

    /// Returns the endpoints that have vanished.
    pub(super) fn replace(&mut self, range: Range<usize>, new: Vec<Endpoint>) -> Vec<Endpoint> {
        let endpoints = &mut self.listing.endpoints;
        let listed = |some: &[Endpoint]| some.iter().filter(|of| of.is_listed).count();
        self.listed = self.listed + listed(&new) - listed(&endpoints[range.clone()]);
        let under_lock = |some: &[Endpoint]| some.iter().filter_map(|of| of.service.lock()).count();
        self.under_lock =
            self.under_lock + under_lock(&new) - under_lock(&endpoints[range.clone()]);
        // Doubling would waste megabytes in a large cluster.
        let growth = new.len().saturating_sub(range.len());
        if endpoints.len() + growth > endpoints.capacity() {
            endpoints.reserve_exact(growth + endpoints.len() / 8);
        }
        self.ids.splice(range.clone(), new.iter().map(endpoint_id));
        let now = range.start..range.start + new.len();
        let mut old: Vec<Endpoint> = endpoints.splice(range, new).collect();
        old.retain(|old| {
            let order = |new: &Endpoint| (&new.member, &new.app).cmp(&(&old.member, &old.app));
            endpoints[now.clone()].binary_search_by(order).is_err()
        });
        old
    }
}

/// 48 bits that change with the address, so that a cached address never belongs to a new ID.
fn endpoint_id(endpoint: &Endpoint) -> u64 {
    endpoint_hash(endpoint, &endpoint.address().ip().to_string()) >> 16
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::catalog::{Snapshot, sample};

    #[test]
    fn replacing_the_endpoints_of_some_members_gives_the_same_as_replacing_all() {
        let start = sample::catalog(&[("web", 1)]).snapshot();
        let entry = |snapshot: &Snapshot| snapshot.named("web").next().unwrap().clone();
        let (mut in_parts, mut whole) = (Snapshot::clone(&start), Snapshot::clone(&start));
        let (model, mut dice) = (entry(&start).listing, fastrand::Rng::with_seed(1));
        let mut all = model.clone();
        for _ in 0..500 {
            let numbers = (0..6).filter(|_| dice.u8(..3) == 0);
            let members: Vec<Name> = numbers
                .map(|at| Name::new(&format!("m{at}")).unwrap())
                .collect();
            let mut part = model.clone();
            part.endpoints.clear();
            for (member, app) in members.iter().flat_map(|of| [(of, "a"), (of, "b")]) {
                let mut endpoint = model.endpoints[dice.usize(..2)].clone();
                (endpoint.member, endpoint.app) = (member.clone(), app.into());
                part.endpoints.extend(dice.bool().then_some(endpoint));
            }
            all.endpoints.retain(|of| !members.contains(&of.member));
            all.endpoints.extend(part.endpoints.clone());
            all.endpoints
                .sort_by_key(|of| (of.member.clone(), of.app.clone()));
            let mut vanished = in_parts.set_endpoints("web", Some(&members), Some(part));
            vanished.sort_by_key(|of| (of.member.clone(), of.app.clone()));
            assert_eq!(
                vanished,
                whole.set_endpoints("web", None, Some(all.clone()))
            );
            let (one, other) = (entry(&in_parts), entry(&whole));
            assert_eq!(one.listing, all);
            assert_eq!(
                (one.ids, one.listed, one.index),
                (other.ids, other.listed, other.index)
            );
        }
    }
}
