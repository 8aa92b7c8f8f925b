//! Watching shards. A member whose programs watch shards long-polls the coordinator for the present
//! owners of the shards that have changed, and compares them with its copy.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use super::message::{Change, Request, Response, Room};
use super::table::Table;
use super::{Purpose, ShardCause, ShardChange, ShardOwner, Shards, Timer};
use crate::agreed_state::Epoch;
use crate::base::Token;
use crate::features::calls::{CallOutcome, OfferId};
use crate::features::feature::encode;
use crate::features::leases::{LeaseContext, LongPoll, POLL_TIMEOUT, RETRY};
use crate::members::Name;

pub(super) type Watching = LongPoll<Owners>;

/// The watching member's copy of the owners.
#[derive(Debug, Default)]
pub(super) struct Owners {
    /// False while the initial state arrives, which is not reported as changes.
    is_current: bool,
    owners: BTreeMap<Name, BTreeMap<u32, Arc<ShardOwner>>>,
}

impl Owners {
    /// Updates the copy, and returns what has changed: first the losses, then the gain.
    fn apply(&mut self, change: Change) -> Vec<ShardChange> {
        let owners = self.owners.entry(change.group.clone()).or_default();
        let new = change.owner.map(Arc::new);
        let mut batches: BTreeMap<(bool, Arc<ShardOwner>), Vec<u32>> = BTreeMap::new();
        for shard in change.shards {
            let old = match &new {
                Some(new) => owners.insert(shard, Arc::clone(new)),
                None => owners.remove(&shard),
            };
            if old != new {
                let lost = old.map(|old| (false, old));
                for key in lost.into_iter().chain(new.clone().map(|new| (true, new))) {
                    batches.entry(key).or_default().push(shard);
                }
            }
        }
        if owners.is_empty() {
            self.owners.remove(&change.group);
        }
        let batches = batches.into_iter();
        let changes = batches.map(|((is_owned, owner), shards)| ShardChange {
            group: change.group.clone(),
            owner: ShardOwner::clone(&owner),
            shards,
            is_owned,
        });
        changes.collect()
    }

    /// The shards in the copy that none of these groups has.
    fn vanished(&self, groups: &[(Name, u32)]) -> Vec<Change> {
        let vanished = self.owners.iter().map(|(group, owners)| {
            let known = groups.iter().find(|(name, _)| name == group);
            let beyond = owners.range(known.map_or(0, |(_, count)| *count)..);
            Change {
                group: group.clone(),
                owner: None,
                shards: beyond.map(|(shard, _)| *shard).collect(),
            }
        });
        vanished.collect()
    }
}

impl Shards {
    /// Whether shards are watched, and their initial state has yet to arrive.
    pub(crate) fn is_starting_watch(&self) -> bool {
        self.watching.is_wanted && !self.watching.known.is_current
    }

    /// On the coordinator, why an earlier owner has lost a shard. `Some(None)` if it never
    /// reported.
    pub(crate) fn cause(
        &self,
        group: &Name,
        shard: u32,
        token: Token,
    ) -> Option<Option<ShardCause>> {
        let table = self.table.as_ref()?;
        let slot = table
            .groups
            .get(group)
            .and_then(|of| of.slots.get(shard as usize));
        let past = slot.and_then(|slot| slot.past.iter().find(|of| of.token == token));
        (past.is_some() || table.tenure.is_earlier(token)).then_some(past.map(|of| of.cause))
    }

    /// Starts or stops watching all groups.
    pub(crate) fn watch(&mut self, pause: Option<Duration>, cx: &mut LeaseContext<'_>) {
        if let Some(pause) = pause {
            self.watching.set_pause(pause);
        } else {
            self.watching.reset();
            let is_poll = |purpose: &Purpose| matches!(purpose, Purpose::Watch(_));
            self.pending_calls.retain(|_, purpose| !is_poll(purpose));
        }
        self.watching.is_wanted = pause.is_some();
        self.poll_changes(cx);
    }

    /// Sends a long poll to the coordinator, unless one is pending.
    pub(super) fn poll_changes(&mut self, cx: &mut LeaseContext<'_>) {
        if let Some((to, epoch)) = self.watching.begin(cx) {
            let since = self.watching.seen;
            let watch = Request::Watch { since };
            self.call(Purpose::Watch(epoch), &to, &watch, POLL_TIMEOUT, cx);
        }
    }

    pub(super) fn on_watched(
        &mut self,
        of: Epoch,
        response: Result<Response, &CallOutcome>,
        cx: &mut LeaseContext<'_>,
    ) {
        let watching = &mut self.watching;
        if !watching.end(of) {
            return;
        }
        let Ok(Response::Changes {
            at,
            has_more,
            groups,
            changes,
        }) = response
        else {
            return self.timers.set(Timer::Watch, cx.now + RETRY);
        };
        let vanished = groups.map(|groups| watching.known.vanished(&groups));
        for change in vanished.into_iter().flatten().chain(changes) {
            let changes = watching.known.apply(change);
            if watching.known.is_current {
                self.changes.extend(changes);
            }
        }
        watching.seen = Some(at);
        watching.known.is_current |= !has_more;
        match (!has_more).then(|| watching.pause()).flatten() {
            Some(pause) => self.timers.set(Timer::Watch, cx.now + pause),
            None => self.poll_changes(cx),
        }
    }

    /// Registers a member's long poll. False if this member is not the coordinator.
    pub(super) fn on_watch(
        &mut self,
        offer: OfferId,
        since: Option<(Epoch, u64)>,
        cx: &mut LeaseContext<'_>,
    ) -> bool {
        let Some(table) = self.active_table(cx) else {
            return false;
        };
        if let Some(oldest) = table.watchers.add(offer, since, table.tenure.epoch) {
            cx.respond(oldest, encode(&Response::NotLeading));
        }

        self.notify_watchers(cx);
        true
    }

    /// Answers the long polls that have not seen the last change.
    pub(super) fn notify_watchers(&mut self, cx: &mut LeaseContext<'_>) {
        let Some(table) = self.table.as_mut().filter(|of| !of.watchers.is_empty()) else {
            return;
        };
        table.number_changes();

        let mut bodies = BTreeMap::new();
        for (offer, seen) in table.watchers.take_behind(table.last_change) {
            let body = bodies.entry(seen);
            let body = body.or_insert_with(|| encode(&table.changes_after(seen.unwrap_or(0))));
            cx.respond(offer, body.clone());
        }
    }
}

impl Table {
    /// Gives each shard that has changed a sequence number, with equal owners next to each other.
    fn number_changes(&mut self) {
        for group in self.groups.values_mut() {
            if !std::mem::take(&mut group.has_changes) {
                continue;
            }
            let slots = group.slots.iter_mut();
            let mut changed: Vec<_> = slots.filter(|slot| slot.is_unnumbered()).collect();
            changed.sort_by_key(|slot| slot.holder.owner());
            for slot in changed {
                self.last_change += 1;
                slot.change = Some(self.last_change);
            }
        }
    }

    /// As many of the changes after `seen` as fit into a call.
    fn changes_after(&self, seen: u64) -> Response {
        let mut changed = Vec::new();
        for (name, group) in &self.groups {
            for (shard, slot) in (0..).zip(&group.slots) {
                let change = slot.change.filter(|change| *change > seen);
                changed.extend(change.map(|change| (change, name, shard, slot)));
            }
        }
        changed.sort_unstable_by_key(|(change, ..)| *change);
        let counts = self.groups.iter();
        let counts = counts.map(|(name, group)| (name.clone(), group.count()));
        let groups: Option<Vec<_>> = self.is_complete.then(|| counts.collect());
        let mut room = Room::after(64);
        room.fits(&groups);
        let (mut changes, mut last, mut has_more) = (Vec::new(), seen, false);
        for batch in changed.chunk_by(|one, other| {
            one.1 == other.1 && one.3.holder.owner() == other.3.holder.owner()
        }) {
            let (_, name, _, slot) = batch[0];
            let change = Change {
                group: name.clone(),
                owner: self.groups[name].state(slot).owner().cloned(),
                shards: batch.iter().map(|(_, _, shard, _)| *shard).collect(),
            };
            has_more = !room.fits(&change);
            if has_more {
                break;
            }
            changes.push(change);
            last = batch[batch.len() - 1].0;
        }
        Response::Changes {
            at: (
                self.tenure.epoch,
                if has_more { last } else { self.last_change },
            ),
            has_more,
            groups,
            changes,
        }
    }
}
