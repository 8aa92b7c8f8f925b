//! The coordinator's handling of reports and renewals, and of its own timers.

use std::collections::BTreeMap;
use std::time::Duration;

use super::message::{Failed, Report, Request, Reservation, Response, Room, Status, Version};
use super::spread::Extras;
use super::table::{IDLE_KEPT, Table};
use super::{ShardCause, Shards, Timer, WorkerId, notify};
use crate::agreed_state::Epoch;
use crate::agreement::Input as ToReplica;
use crate::base::{Time, limits};
use crate::features::feature::encode;
use crate::features::leases::{LeaseContext, RETRY, Requester, millis};
use crate::members::Name;

/// How long the previous coordinator's reservations are kept for groups that have not reported.
const INHERITED_KEPT: Duration = Duration::from_secs(60);

/// How long after a change the groups are spread over the members. Workers that start together
/// have all joined by then, so their shards move only once.
const SPREAD_DELAY: Duration = Duration::from_secs(2);

/// The watchers have seen a change after this time, even if they pause between their polls.
const WATCHED: Duration = Duration::from_millis(300);

/// The workers that have a new assignment, by member.
type Changed = BTreeMap<Name, Vec<WorkerId>>;

impl Shards {
    /// Returns the table, if this member may currently answer as the coordinator.
    pub(super) fn active_table(&mut self, cx: &mut LeaseContext<'_>) -> Option<&mut Table> {
        let leading = cx.leading.clone()?;
        let table = self.table.as_mut();
        if !table.is_some_and(|table| table.tenure.continues(&leading)) {
            self.drop_table(cx);
            let table = self.table.insert(Table::new(&leading));
            self.timers.set(Timer::Known, table.tenure.known_from);
        }
        self.table.as_mut().filter(|of| !of.tenure.is_handed_over)
    }

    pub(super) fn drop_table(&mut self, cx: &mut LeaseContext<'_>) {
        let watchers = self.table.take().map(|table| table.watchers.into_offers());
        for offer in watchers.into_iter().flatten() {
            cx.respond(
                offer,
                crate::features::feature::encode(&Response::NotLeading),
            );
        }
    }

    /// Answers no more requests, and sends the grace periods to the next coordinator. The workers
    /// report their shards to it themselves.
    pub(super) fn resign(&mut self, successor: &Name, cx: &mut LeaseContext<'_>) {
        let Some(table) = &mut self.table else {
            return;
        };
        table.tenure.is_handed_over = true;
        let (groups, now) = (table.groups.iter(), cx.now);
        let all = groups.flat_map(|(name, group)| group.reservations(name, now));
        let mut all = all.peekable();
        // A reservation has at most the shards of one group, so it fits into an empty message.
        while all.peek().is_some() {
            let mut room = Room::after(16);
            let reservations = std::iter::from_fn(|| all.next_if(|one| room.fits(one))).collect();
            cx.hand_over(successor, encode(&Request::HandOver { reservations }));
        }
    }

    /// Keeps one part of a handover. There are no more reservations than shards.
    pub(super) fn inherit(&mut self, reservations: Vec<Reservation>, now: Time) {
        self.inherited.retain(|(at, _)| now < *at + INHERITED_KEPT);
        let part = reservations.into_iter().map(|of| (now, of));
        self.inherited.extend(part);
        self.inherited.truncate(limits::SHARDS);
    }

    pub(super) fn on_report(
        &mut self,
        (from, epoch): (&Requester, Epoch),
        closed: &[(WorkerId, ShardCause)],
        (reports, failures): (&[Report], Vec<Failed>),
        cx: &mut LeaseContext<'_>,
    ) -> Option<Response> {
        if !closed.is_empty() || reports.iter().any(|of| of.is_leaving) {
            self.watched_by = cx.now + WATCHED;
        }
        let table = self.active_table(cx)?;
        // A claim that was meant for an earlier term may have been overtaken by another grant.
        if Some(from.family) != cx.family || epoch < table.tenure.first_epoch {
            return None;
        }
        table.expire(&from.name, cx.now);
        for (id, cause) in closed {
            let session = table.session(&from.name, *id);
            if session.is_some_and(|session| session.process <= from.session) {
                table.remove(&from.name, *id, *cause, cx.now);
            }
        }
        for Failed { id, shards } in failures {
            if let Some((group, serial)) = table.find(&from.name, id) {
                group.fail(serial, shards, cx.now);
                table
                    .unplanned
                    .insert(table.members[&from.name][&id].0.clone());
            }
        }
        let apply = |report| apply_report(table, from, report, cx);
        let results: Vec<Result<(), Status>> = reports.iter().map(apply).collect();
        if let Some(at) = table.expire(&from.name, cx.now) {
            self.timers.set(Timer::Expire(from.name.clone()), at);
        }
        let mut changed = self.rebalance(cx);
        let table = self.table.as_mut()?;
        let status = |(report, result): (&Report, Result<(), Status>)| {
            let found = table.find(&from.name, report.id);
            let assigned = found.map(|(group, serial)| group.assignment(serial));
            result.err().or(assigned).unwrap_or(Status::Retry)
        };
        let mut room = Room::after(16);
        let statuses = reports.iter().zip(results).map(status);
        let statuses = statuses.take_while(|status| room.fits(status)).collect();
        if let Some(own) = changed.get_mut(&from.name) {
            own.retain(|id| reports.iter().all(|report| report.id != *id));
        }
        self.publish(changed, cx);
        cx.note_request(from);
        let lease_ms = millis(cx.lease());
        Some(Response::Reported { lease_ms, statuses })
    }

    pub(super) fn on_renew(
        &mut self,
        from: &Requester,
        workers: Vec<(WorkerId, Version)>,
        limit_ms: Option<u32>,
        cx: &mut LeaseContext<'_>,
    ) -> Option<Response> {
        let table = match &mut self.table {
            Some(table) if table.tenure.only_renews(cx) => table,
            _ => self.active_table(cx)?,
        };
        if Some(from.family) != cx.family {
            return None;
        }
        let (now, lease) = (cx.now, cx.lease_within(limit_ms));
        let standing = cx.standing(&from.name);
        let (mut stale, mut outdated) = (Vec::new(), Vec::new());
        for (id, version) in workers {
            if table
                .session(&from.name, id)
                .is_some_and(|it| it.standing != standing)
            {
                outdated.push(table.members[&from.name][&id].0.clone());
            }
            let session = table.session(&from.name, id);
            let session = session.filter(|of| of.process == from.session && now < of.expires);
            match session.filter(|session| session.version == version) {
                Some(session) => session.extend(now + lease, now),
                None => stale.push(id),
            }
        }
        for group in outdated {
            self.timers.set(Timer::Plan(group), now);
        }
        cx.note_request(from);
        let lease_ms = millis(lease);
        Some(Response::Renewed { lease_ms, stale })
    }

    /// Handles a timer of the coordinator. The caller then calls [`Shards::settle`].
    pub(super) fn on_table_timer(&mut self, timer: Timer, cx: &mut LeaseContext<'_>) {
        if self.table.is_none() {
            return;
        }
        let Some(table) = self.active_table(cx) else {
            return self.timers.set(timer, cx.now + RETRY);
        };
        let mut next = None;
        if let Timer::Expire(member) = &timer {
            next = table.expire(member, cx.now);
        } else if let Timer::Plan(group) = &timer {
            table.unplanned.insert(group.clone());
        } else if table.tenure.accepts_claims(cx.now) {
            next = Some(table.tenure.known_from);
        } else if timer == Timer::Spread {
            table.spread();
        } else if !std::mem::replace(&mut table.is_complete, true) {
            // The watchers learn which groups no longer exist.
            table.last_change += 1;
            table.unplanned.extend(table.groups.keys().cloned());
        }
        if let Some(at) = next {
            self.timers.set(timer, at);
        }
    }

    /// Plans the groups that have changed, and notifies their workers and the watchers.
    pub(super) fn settle(&mut self, cx: &mut LeaseContext<'_>) {
        if self.table.is_some() && self.active_table(cx).is_some() {
            let changed = self.rebalance(cx);
            self.publish(changed, cx);
        }
    }

    fn rebalance(&mut self, cx: &mut LeaseContext<'_>) -> Changed {
        let (mut changed, now) = (Changed::new(), cx.now);
        let Some(table) = &mut self.table else {
            return changed;
        };
        self.inherited.retain(|(at, _)| now < *at + INHERITED_KEPT);
        if table.unplanned.is_empty() {
            return changed;
        }
        if table.groups.len() > 1 && !self.timers.is_set(&Timer::Spread) {
            self.timers.set(Timer::Spread, now + SPREAD_DELAY);
        }
        let mut extras = Extras::of(table.groups.values());
        while let Some(name) = table.unplanned.pop_first() {
            let Some(group) = table.groups.get_mut(&name) else {
                continue;
            };
            if group.sessions.is_empty() && now >= group.idle_since + IDLE_KEPT {
                table.remove_group(&name);
                continue;
            }
            if !table.tenure.accepts_claims(now) {
                group.free_unknown();
                let is_ours = |(_, of): &mut (Time, Reservation)| of.group == name;
                for (at, reservation) in self.inherited.extract_if(.., is_ours) {
                    group.reserve(&reservation, at);
                }
            }
            for session in group.sessions.values_mut() {
                session.standing = cx.standing(&session.identity.member);
            }
            group.expire_reservations(now);
            group.review_failures(now);
            extras.subtract(group);
            let orders = group.next_orders(&extras, now);
            extras.add(group);
            let mut retry = None;
            if !orders.is_empty() {
                if let Some(version) = table.tenure.token() {
                    for session in orders.keys().map(|serial| &group.sessions[serial]) {
                        let member = session.identity.member.clone();
                        changed.entry(member).or_default().push(session.id);
                    }
                    group.apply(orders, version, now);
                    // A worker may have got more reserved shards back than its present share.
                    table.unplanned.insert(name.clone());
                } else {
                    cx.emit(ToReplica::NewEpoch);
                    retry = Some(now + RETRY);
                }
            }
            let idle = group.sessions.is_empty();
            let forgotten = idle.then(|| group.idle_since + IDLE_KEPT);
            match retry.or(group.next_deadline(now)).or(forgotten) {
                Some(at) => self.timers.set(Timer::Plan(name), at),
                None => self.timers.cancel(&Timer::Plan(name)),
            }
        }
        changed
    }

    /// A lost notification only delays a move, because the next renewal finds the new version.
    fn publish(&mut self, changed: Changed, cx: &mut LeaseContext<'_>) {
        for (member, mut workers) in changed {
            workers.truncate(limits::MEMBER_WORKERS);
            if !workers.is_empty() {
                notify(&member, &Request::Changed { workers }, cx);
            }
        }
        self.notify_watchers(cx);
    }
}

/// Admits or updates one worker, and extends its lease.
fn apply_report(
    table: &mut Table,
    from: &Requester,
    report: &Report,
    cx: &mut LeaseContext<'_>,
) -> Result<(), Status> {
    if table.find(&from.name, report.id).is_none() {
        table.admit(from, report, cx.now)?;
        table.unplanned.insert(report.spec.group.clone());
    }
    let (group, serial) = table.find(&from.name, report.id).ok_or(Status::Lost)?;
    // A report of the member's previous process may arrive late.
    if group.sessions[&serial].process > from.session || !group.confirms(serial, &report.shards) {
        return Err(Status::Lost);
    }
    let is_changed = group.update(serial, report, cx.now);
    let session = group.session_mut(serial);
    session.process = from.session;
    session.extend(cx.claim_expiry(report.left_ms), cx.now);
    if is_changed {
        table.unplanned.insert(report.spec.group.clone());
    }
    Ok(())
}
