//! The endpoints of all members: those that they publish, and those that are retained while their
//! agent restarts.

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use super::endpoint::Endpoint;
use super::published::{Published, is_over};
use crate::base::{LockTiming, Time, Timers, limits};
use crate::features::feature::FeatureContext;
use crate::members::{Manifest, Name};
use crate::runtime::ToMembership;

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
enum Timer {
    /// The first of a member's retained endpoints expires.
    Retained(Name),
    /// A service without endpoints is forgotten.
    Unused(String),
    /// An unreachable member is examined again. Its instance can end without a change of its own
    /// entry: when its predecessor is removed, or when a whole roster is adopted. So is a member
    /// outside the view, which waits for its readmission.
    Unreachable(Name),
}

/// The interval of [`Timer::Unreachable`].
const RECHECK: Duration = Duration::from_secs(1);

#[derive(Debug, Default)]
pub(super) struct Catalog {
    members: BTreeMap<Name, Entry>,
    /// Those that have retained endpoints.
    retaining: BTreeSet<Name>,
    /// The number of endpoints of each known service.
    counts: BTreeMap<String, usize>,
    /// The services that changed since they were last polled. `None` if nobody polls.
    changed: Option<BTreeSet<String>>,
    timers: Timers<Timer>,
}

/// The endpoints of one member.
#[derive(Debug, Default)]
struct Entry {
    published: Option<Published>,
    /// Those of earlier instances by app, each with its expiry.
    retained: BTreeMap<Arc<str>, (Endpoint, Time)>,
}

impl Entry {
    fn endpoints(&self, of: Option<&str>) -> impl Iterator<Item = Endpoint> {
        let published = self
            .published
            .iter()
            .flat_map(move |published| published.endpoints(of));
        let published = published.filter(|endpoint| !self.retained.contains_key(&endpoint.app));
        let retained = self.retained.values().map(|(endpoint, _)| endpoint);
        let retained =
            retained.filter(move |endpoint| of.is_none_or(|of| of == endpoint.service.name));
        published.chain(retained.cloned())
    }

    fn retain(&mut self, endpoint: Endpoint, until: Time) {
        if !endpoint.state.is_provisional() && self.retained.len() < limits::MEMBER_APPS {
            let endpoint = Endpoint {
                is_retained: true,
                is_unreachable: false,
                is_agreed_unreachable: false,
                ..endpoint
            };
            self.retained
                .insert(Arc::clone(&endpoint.app), (endpoint, until));
        }
    }

    fn drop_superseded(&mut self) {
        if let Some(published) = &self.published {
            self.retained.retain(|app, _| !published.supersedes(app));
        }
    }

    fn follow_table(
        &mut self,
        name: &Name,
        mut offered: Option<Arc<Manifest>>,
        cx: &mut FeatureContext<'_>,
    ) {
        let held = cx
            .members
            .get(name.as_str())
            .map(|member| &member.statement);
        let running = held.filter(|held| !is_over(held, cx));
        if let Some(mut known) = self.published.take() {
            let was_avoided = known.is_avoided(cx);
            let same = held.filter(|held| held.record.instance == known.record.instance);
            if let Some(held) = same {
                known.update(held, offered.as_ref(), cx);
            }
            if same.is_some() && running.is_some() {
                self.published = Some(known);
            } else {
                self.retained.retain(|app, _| !known.supersedes(app));
                match known.grace(was_avoided, cx) {
                    Some(Duration::ZERO) => self.retained.clear(),
                    Some(grace) => known.endpoints(None).for_each(|endpoint| {
                        let limit = endpoint.service.lock().map(|_| time_to_resume(cx));
                        self.retain(endpoint, cx.now + grace.min(limit.unwrap_or(grace)));
                    }),
                    None => {}
                }
                offered = offered.or(known.manifest);
            }
        }
        if let Some(held) = running.filter(|_| self.published.is_none()) {
            self.published
                .insert(Published::new(held))
                .update(held, offered.as_ref(), cx);
        }
        if let Some(published) = self.published.as_ref().filter(|_| *name != cx.me.name)
            && let Some(apps) = published.unrecorded_apps()
        {
            cx.emit(ToMembership::UnrecordedApps(
                name.clone(),
                published.record.instance,
                apps,
            ));
        }
        self.published
            .take_if(|published| published.record.tags.summary().is_none());
        self.drop_superseded();
    }
}

/// How long a lock's holder keeps working without its agent.
fn time_to_resume(cx: &FeatureContext<'_>) -> Duration {
    let timing = LockTiming::of(cx.config);
    timing.usual() - timing.grace_within(timing.usual())
}

impl Catalog {
    pub(super) fn names(&self) -> impl Iterator<Item = &str> {
        self.counts.keys().map(String::as_str)
    }

    /// `None` if the service is unknown.
    pub(super) fn endpoints(&self, service: &str) -> Option<Vec<Endpoint>> {
        let count = *self.counts.get(service)?;
        let all = self
            .members
            .values()
            .flat_map(|entry| entry.endpoints(Some(service)));
        Some(all.take(count).collect())
    }

    pub(super) fn manifest(&self, name: &Name, hash: u64) -> Option<&Manifest> {
        let published = self.members.get(name)?.published.as_ref()?;
        published
            .manifest
            .as_deref()
            .filter(|manifest| manifest.hash == hash)
    }

    /// The retained endpoints with their expiry, in the order of members and apps.
    pub(super) fn retained(&self) -> impl Iterator<Item = &(Endpoint, Time)> {
        self.members
            .values()
            .flat_map(|entry| entry.retained.values())
    }

    /// The services without endpoints, each with the time at which it is forgotten.
    pub(super) fn unused(&self) -> impl Iterator<Item = (&String, Time)> {
        let unused = self.counts.iter().filter(|(_, count)| **count == 0);
        unused.filter_map(|(name, _)| Some((name, self.timers.due(&Timer::Unused(name.clone()))?)))
    }

    /// Applies a member's entry in the table. Returns the hash of the manifest that is missing.
    pub(super) fn refresh(
        &mut self,
        name: &Name,
        offered: Option<Arc<Manifest>>,
        cx: &mut FeatureContext<'_>,
    ) -> Option<u64> {
        self.change(name, cx.now, |entry| entry.follow_table(name, offered, cx));
        self.members.get(name)?.published.as_ref()?.missing()
    }

    /// Drops the retained endpoints of the members that had this address before `by`.
    pub(super) fn vacate(&mut self, addr: SocketAddr, by: Option<&Name>, cx: &FeatureContext<'_>) {
        let is_former =
            |name: &&Name| Some(*name) != by && cx.record(name).is_some_and(|of| of.addr == addr);
        for name in self
            .retaining
            .iter()
            .filter(is_former)
            .cloned()
            .collect::<Vec<_>>()
        {
            self.change(&name, cx.now, |entry| entry.retained.clear());
        }
    }

    /// Adds an endpoint that another member has retained.
    pub(super) fn adopt_retained(&mut self, endpoint: Endpoint, left: Duration, now: Time) {
        if self.members.len() < limits::MEMBERS {
            self.change(&endpoint.member.clone(), now, |entry| {
                entry.retain(endpoint, now + left.min(limits::RESTART_GRACE));
                entry.drop_superseded();
            });
        }
    }

    /// Remembers a service that has no endpoints.
    pub(super) fn adopt_unused(&mut self, service: String, left: Duration, now: Time) {
        if !self.counts.contains_key(&service) {
            self.mark_changed(&service);
            self.remember(service, now + left.min(limits::SERVICE_KEPT));
        }
    }

    pub(super) fn track_changes(&mut self) {
        self.changed = Some(self.counts.keys().cloned().collect());
    }

    pub(super) fn mark_all_changed(&mut self) {
        if let Some(changed) = &mut self.changed {
            changed.extend(self.counts.keys().cloned());
        }
    }

    pub(super) fn poll_change(&mut self) -> Option<String> {
        self.changed.as_mut()?.pop_first()
    }

    pub(super) fn next_timer(&self) -> Option<Time> {
        self.timers.first().map(|(at, _)| at)
    }

    /// Returns the members that must be refreshed.
    pub(super) fn expire(&mut self, now: Time) -> Vec<Name> {
        let mut unreachable = Vec::new();
        while let Some(timer) = self.timers.take_due(now) {
            match timer {
                Timer::Retained(name) => self.change(&name, now, |entry| {
                    entry.retained.retain(|_, (_, until)| *until > now);
                }),
                Timer::Unused(service) => {
                    self.counts.remove(&service);
                    self.mark_changed(&service);
                }
                Timer::Unreachable(name) => unreachable.push(name),
            }
        }
        unreachable
    }

    /// Changes one member's endpoints, and updates everything that depends on them.
    fn change(&mut self, name: &Name, now: Time, change: impl FnOnce(&mut Entry)) {
        let mut entry = self.members.remove(name).unwrap_or_default();
        let before: Vec<Endpoint> = entry.endpoints(None).collect();
        change(&mut entry);
        let after: Vec<Endpoint> = entry.endpoints(None).collect();
        match entry.retained.is_empty() {
            true => self.retaining.remove(name),
            false => self.retaining.insert(name.clone()),
        };
        match entry.retained.values().map(|(_, until)| *until).min() {
            Some(until) => self.timers.set(Timer::Retained(name.clone()), until),
            None => self.timers.cancel(&Timer::Retained(name.clone())),
        }
        if entry
            .published
            .as_ref()
            .is_some_and(|published| published.is_unreachable || !published.is_admitted)
        {
            self.timers
                .set(Timer::Unreachable(name.clone()), now + RECHECK);
        }
        if entry.published.is_some() || !entry.retained.is_empty() {
            self.members.insert(name.clone(), entry);
        }
        for added in after.iter().filter(|endpoint| !before.contains(endpoint)) {
            let service = &added.service.name;
            self.mark_changed(service);
            match self.counts.get_mut(service) {
                Some(count) if *count > 0 => *count += 1,
                Some(_) | None => {
                    self.timers.cancel(&Timer::Unused(service.clone()));
                    self.counts.insert(service.clone(), 1);
                }
            }
        }
        for removed in before.iter().filter(|endpoint| !after.contains(endpoint)) {
            let service = &removed.service.name;
            self.mark_changed(service);
            let count = self
                .counts
                .get_mut(service)
                .expect("every endpoint is counted");
            *count -= 1;
            if *count == 0 {
                self.counts.remove(service);
                self.remember(service.clone(), now + limits::SERVICE_KEPT);
            }
        }
    }

    fn remember(&mut self, service: String, until: Time) {
        if self.counts.len() < limits::SERVICES_KEPT {
            self.timers.set(Timer::Unused(service.clone()), until);
            self.counts.insert(service, 0);
        }
    }

    fn mark_changed(&mut self, service: &str) {
        if let Some(changed) = self
            .changed
            .as_mut()
            .filter(|changed| !changed.contains(service))
        {
            changed.insert(service.to_owned());
        }
    }
}
