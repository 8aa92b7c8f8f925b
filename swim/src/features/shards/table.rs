//! The coordinator's table of all groups, and the admission and removal of workers.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use super::group::{Group, Serial, Session};
use super::message::{Report, Status};
use super::{ShardCause, ShardLimit, WorkerId};
use crate::base::{Time, limits};
use crate::features::leases::PendingPolls;
use crate::features::leases::{Leading, Requester, Tenure};
use crate::members::Name;

/// How long a group without workers stays listed, unless its room is needed.
pub(super) const IDLE_KEPT: Duration = Duration::from_secs(3600);

#[derive(Debug)]
pub(super) struct Table {
    pub(super) tenure: Tenure,
    pub(super) groups: BTreeMap<Name, Group>,
    /// Where the session of each member's workers is.
    pub(super) members: BTreeMap<Name, BTreeMap<WorkerId, (Name, Serial)>>,
    /// The groups that need a new plan.
    pub(super) unplanned: BTreeSet<Name>,
    /// Whether all leases of earlier coordinators have expired.
    pub(super) is_complete: bool,
    /// The sequence number of the last change of an owner.
    pub(super) last_change: u64,
    /// The pending long polls, each with the last change that it has seen.
    pub(super) watchers: PendingPolls,
}

impl Table {
    pub(super) fn new(leading: &Leading) -> Table {
        Table {
            tenure: Tenure::new(leading),
            groups: BTreeMap::new(),
            members: BTreeMap::new(),
            unplanned: BTreeSet::new(),
            is_complete: false,
            last_change: 0,
            watchers: PendingPolls::default(),
        }
    }

    /// The group and the serial number of a worker.
    pub(super) fn find(&mut self, member: &Name, id: WorkerId) -> Option<(&mut Group, Serial)> {
        let (group, serial) = self.members.get(member)?.get(&id)?;
        Some((self.groups.get_mut(group)?, *serial))
    }

    pub(super) fn session(&mut self, member: &Name, id: WorkerId) -> Option<&mut Session> {
        let (group, serial) = self.find(member, id)?;
        Some(group.session_mut(serial))
    }

    /// Adds a worker, with the shards that it claims from an earlier coordinator.
    pub(super) fn admit(
        &mut self,
        from: &Requester,
        report: &Report,
        now: Time,
    ) -> Result<(), Status> {
        let (name, count) = (&report.spec.group, report.spec.count);
        let is_claim = !report.shards.is_empty();
        let is_valid = (1..=limits::GROUP_SHARDS).contains(&count)
            && report.shards.iter().all(|owned| owned.shard < count);
        if !is_valid || is_claim && !self.tenure.accepts_claims(now) {
            return Err(Status::Lost);
        }
        // Workers that joined just before a claim arrives must not make it fail.
        let slack = if is_claim { 2 } else { 1 };
        match self.members.get(&from.name) {
            None if self.members.len() >= limits::WORKER_MEMBERS * slack => {
                return Err(Status::Full(ShardLimit::Members));
            }
            // The sessions of the member's previous process may not have expired yet.
            Some(workers) if workers.len() >= limits::MEMBER_WORKERS * 2 => {
                return Err(Status::Retry);
            }
            Some(_) | None => {}
        }
        if let Some(group) = self.groups.get(name).filter(|of| of.count() != count) {
            // A claim proves the count in use. Workers that merely asked for another must yield.
            let is_unproven = group.has_unknown() && !group.has_owners();
            if !(group.sessions.is_empty() || is_claim && is_unproven) {
                return Err(Status::OtherCount(group.count()));
            }
            self.remove_group(name);
        }
        if !self.groups.contains_key(name) {
            self.make_room(count, slack).map_err(Status::Full)?;
            self.groups.insert(name.clone(), Group::new(count, now));
        }
        let group = self.groups.get_mut(name).expect("it was just added");
        if !group.can_claim(&report.shards) {
            return Err(Status::Lost);
        }
        let place = (name.clone(), group.join(from, report, now));
        let workers = self.members.entry(from.name.clone()).or_default();
        workers.insert(report.id, place);
        Ok(())
    }

    /// Removes a worker, and frees or reserves its shards.
    pub(super) fn remove(&mut self, member: &Name, id: WorkerId, cause: ShardCause, now: Time) {
        if let Some((name, serial)) = self.unlist(member, id)
            && let Some(group) = self.groups.get_mut(&name)
        {
            group.remove(serial, cause, now);
            self.unplanned.insert(name);
        }
    }

    /// Removes the workers of a member whose leases have expired. Returns when the next one does.
    pub(super) fn expire(&mut self, member: &Name, now: Time) -> Option<Time> {
        let expiry = |(id, (group, serial)): (&WorkerId, &(Name, Serial))| {
            (*id, self.groups[group].sessions[serial].expires)
        };
        let expiries: Vec<_> = self.members.get(member)?.iter().map(expiry).collect();
        for (id, _) in expiries.iter().filter(|(_, at)| *at <= now) {
            self.remove(member, *id, ShardCause::NotRenewed, now);
        }
        let times = expiries.into_iter().map(|(_, at)| at);
        times.filter(|at| *at > now).min()
    }

    pub(super) fn remove_group(&mut self, name: &Name) {
        let sessions = self.groups.remove(name).map(|group| group.sessions);
        for session in sessions.into_iter().flat_map(BTreeMap::into_values) {
            self.unlist(&session.identity.member, session.id);
        }
    }

    fn unlist(&mut self, member: &Name, id: WorkerId) -> Option<(Name, Serial)> {
        let workers = self.members.get_mut(member)?;
        let place = workers.remove(&id);
        if workers.is_empty() {
            self.members.remove(member);
        }
        place
    }

    /// Drops groups without workers, the longest idle first, until a new one fits.
    fn make_room(&mut self, count: u32, slack: usize) -> Result<(), ShardLimit> {
        let exceeded = |counts: &mut dyn Iterator<Item = u32>| {
            let counts: Vec<u32> = counts.chain([count]).collect();
            if counts.len() > limits::GROUPS * slack {
                return Some(ShardLimit::Groups);
            }
            let shards = counts.iter().sum::<u32>() as usize;
            (shards > limits::SHARDS * slack).then_some(ShardLimit::Shards)
        };
        let used = self.groups.values().filter(|of| !of.sessions.is_empty());
        if let Some(limit) = exceeded(&mut used.map(Group::count)) {
            return Err(limit);
        }
        while exceeded(&mut self.groups.values().map(Group::count)).is_some() {
            let idle = self.groups.iter().filter(|(_, of)| of.sessions.is_empty());
            let oldest = idle.min_by_key(|(_, group)| group.idle_since);
            let (name, _) = oldest.expect("the groups in use leave enough room");
            self.remove_group(&name.clone());
        }
        Ok(())
    }
}
