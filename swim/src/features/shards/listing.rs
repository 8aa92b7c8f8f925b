//! The coordinator's responses to queries.

use std::time::Duration;

use super::group::{Group, Holder, Past, Session, Slot};
use super::message::{Response, Room};
use super::table::Table;
use super::{
    FailingShard, GroupTable, GroupTotals, PastOwner, ShardAnswer, ShardInfo, ShardQuery,
    ShardState, WorkerInfo,
};
use crate::base::Time;
use crate::members::Name;

/// The workers that can reach a new coordinator have reported to it after this long.
const CLAIM_TIME: Duration = Duration::from_secs(1);

impl Table {
    pub(super) fn totals(&self) -> Vec<GroupTotals> {
        let totals = self.groups.iter().map(|(name, group)| {
            let mut totals = GroupTotals {
                name: name.clone(),
                count: group.count(),
                workers: group.sessions.len() as u32,
                owned: 0,
                moving: 0,
                reserved: 0,
                unowned: 0,
                failing: 0,
            };
            for slot in &group.slots {
                *match slot.holder {
                    Holder::Owned { revoked: None, .. } => &mut totals.owned,
                    Holder::Owned { .. } => &mut totals.moving,
                    Holder::Reserved { .. } => &mut totals.reserved,
                    Holder::Free | Holder::Unknown => &mut totals.unowned,
                } += 1;
                totals.failing += u32::from(slot.trouble.is_some());
            }
            totals
        });
        totals.collect()
    }

    pub(super) fn stopped(&self) -> Vec<Name> {
        let stopped = self.groups.iter().filter(|(_, group)| group.is_stopped());
        stopped.map(|(name, _)| name.clone()).collect()
    }

    pub(super) fn failing_totals(&self) -> Response {
        let totals = self.totals().into_iter();
        Response::FailingTotals(totals.map(|of| (of.name, of.failing)).collect())
    }

    pub(super) fn list_failing(
        &self,
        name: &Name,
        (first, last): (u32, u32),
        now: Time,
    ) -> Response {
        let slots = self.groups.get(name).into_iter().flat_map(|of| &of.slots);
        let slots = (0..=last).zip(slots).skip(first as usize);
        let rows = slots.filter_map(|(shard, slot)| {
            let trouble = slot.trouble.as_ref()?;
            let (failure, identity, at) = &trouble.last;
            Some(FailingShard {
                shard,
                failures: trouble.count,
                failure: failure.clone(),
                worker: identity.worker.clone(),
                member: identity.member.clone(),
                age_ms: ms(now.since(*at)),
            })
        });
        let (mut room, mut rows) = (Room::after(16), rows.peekable());
        let shards = std::iter::from_fn(|| rows.next_if(|row| room.fits(row))).collect();
        let next = rows.next().map(|row| row.shard);
        Response::Failing { shards, next }
    }

    /// Answers a query. A table starts at row `from`.
    pub(super) fn list(&self, query: &ShardQuery, from: u32, now: Time) -> Response {
        let (ShardQuery::Table(name) | ShardQuery::Shard(name, _) | ShardQuery::Key(name, _)) =
            query
        else {
            let answer = ShardAnswer::Groups(self.totals());
            return Response::Listed { answer, next: None };
        };
        let Some(group) = self.groups.get(name) else {
            // Its workers may be about to report to this coordinator.
            let is_early = self.tenure.accepts_claims(now) && self.tenure.age(now) < CLAIM_TIME;
            return match is_early {
                true => Response::NotLeading,
                false => Response::NoSuchGroup,
            };
        };
        let count = group.count();
        let mut table = GroupTable {
            name: name.clone(),
            count,
            shards: Vec::new(),
            workers: Vec::new(),
            known_ms: ms(self.tenure.age(now)),
            failing: Vec::new(),
        };
        let mut next = None;
        match query {
            ShardQuery::Shard(_, shard) if *shard >= count => {
                return Response::NoSuchShard { count };
            }
            ShardQuery::Shard(_, number) | ShardQuery::Key(_, number) => {
                group.describe_one(number % count, &mut table, now);
            }
            ShardQuery::Table(_) | ShardQuery::Groups => next = group.fill(&mut table, from, now),
        }
        let answer = ShardAnswer::Table(table);
        Response::Listed { answer, next }
    }
}

impl Group {
    pub(super) fn state(&self, slot: &Slot) -> ShardState {
        match &slot.holder {
            Holder::Unknown => ShardState::Unknown,
            Holder::Free => ShardState::Free,
            Holder::Reserved { worker, .. } => ShardState::Reserved(worker.clone()),
            Holder::Owned {
                serial,
                token,
                revoked,
            } => {
                let owner = self.sessions[serial].identity.with(*token);
                match revoked {
                    Some(_) => ShardState::Moving(owner),
                    None => ShardState::Owned(owner),
                }
            }
        }
    }

    fn describe(&self, shard: u32, now: Time) -> ShardInfo {
        let slot = &self.slots[shard as usize];
        ShardInfo {
            shard,
            state: self.state(slot),
            age_ms: ms(slot.before + now.since(slot.since)),
            past: Vec::new(),
        }
    }

    fn describe_one(&self, shard: u32, table: &mut GroupTable, now: Time) {
        let slot = &self.slots[shard as usize];
        let past = |past: &Past| PastOwner {
            owner: past.identity.with(past.token),
            held_ms: ms(past.held),
            ended_ms: ms(now.since(past.until)),
            cause: past.cause,
        };
        table.shards.push(ShardInfo {
            past: slot.past.iter().map(past).collect(),
            ..self.describe(shard, now)
        });
        if let Holder::Owned { serial, .. } = &slot.holder {
            table.workers.push(worker(&self.sessions[serial]));
        }
    }

    /// Adds as many rows as fit into a call, and returns the next one if there are more.
    fn fill(&self, table: &mut GroupTable, from: u32, now: Time) -> Option<u32> {
        let mut room = Room::after(256);
        let shards = (from..self.count()).map(|shard| self.describe(shard, now));
        table.shards = shards.take_while(|row| room.fits(row)).collect();
        let listed = from.saturating_sub(self.count()) as usize;
        let workers = self.sessions.values().skip(listed).map(worker);
        table.workers = workers.take_while(|row| room.fits(row)).collect();
        let next = from as usize + table.shards.len() + table.workers.len();
        (next < self.slots.len() + self.sessions.len()).then_some(next as u32)
    }
}

fn worker(session: &Session) -> WorkerInfo {
    WorkerInfo {
        name: session.identity.worker.clone(),
        member: session.identity.member.clone(),
        waiting: session.waiting,
        shards: session.shards.len() as u32,
    }
}

fn ms(time: Duration) -> u64 {
    u64::try_from(time.as_millis()).unwrap_or(u64::MAX)
}
