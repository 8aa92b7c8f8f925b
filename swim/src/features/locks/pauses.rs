//! The pauses of which the coordinator has notified this member. A library acts on these.

use std::collections::BTreeMap;
use std::time::Duration;

use super::Token;
use super::entry::{Kind, Stored};
use super::message::Pause;
use crate::agreed_state::Lineage;
use crate::agreement::Replica;
use crate::base::{Time, limits};
use crate::features::leases::LeaseContext;
use crate::members::Name;

#[derive(Clone, Debug, Default)]
pub(crate) struct Pauses {
    /// The latest version of each, and its end. One that has ended outranks late notifications.
    all: BTreeMap<Name, (Token, Time)>,
    lineage: Option<Lineage>,
}

impl Pauses {
    /// The paused locks, each with the time that is left. A voter also has them in its table.
    pub(crate) fn active(&self, agreed: &Replica, now: Time) -> Vec<(Name, Duration)> {
        let (mut known, table) = (self.clone(), agreed.table());
        let rows = table.rows(None).take_while(|row| {
            row.key.0 == Kind::Pause as u8 && agreed.votes() && table.is_complete()
        });
        for stored in rows.filter_map(|row| Stored::of(&row)) {
            known.merge(&stored.as_pause(table.clock(now)), now);
        }
        let all = known.all.into_iter().filter(|(_, of)| now < of.1);
        all.map(|(name, of)| (name, of.1.since(now))).collect()
    }

    /// A lock's pause, if it lasts beyond this time.
    pub(super) fn get(&self, name: &Name, at: Time) -> Option<Pause> {
        let (version, until) = self.all.get(name).filter(|of| at < of.1)?;
        Some(Pause::new(name, *version, until.since(at)))
    }

    /// A recovery or a merge may have lost the pauses.
    pub(super) fn follow_history(&mut self, cx: &LeaseContext<'_>) {
        let before = std::mem::replace(&mut self.lineage, cx.agreed.lineage());
        if before.is_some() && before != self.lineage {
            self.all.clear();
        }
    }

    /// Returns the locks whose pauses have changed.
    pub(super) fn learn(&mut self, pauses: &[Pause], cx: &LeaseContext<'_>) -> Vec<Name> {
        self.follow_history(cx);
        if pauses.len() >= limits::PAUSED_LOCKS {
            // The table is full, so the end of a pause may have been evicted.
            let latest = pauses.iter().map(|of| of.version).max();
            self.all.retain(|name, of| {
                Some(of.0) > latest || pauses.iter().any(|pause| pause.name == *name)
            });
        }
        let changed = pauses.iter().filter(|pause| self.merge(pause, cx.now));
        changed.map(|pause| pause.name.clone()).collect()
    }

    /// Keeps the later version, and returns whether that is this one. Its end may
    /// have been postponed by a restart. At the limit, the oldest that has ended makes room.
    fn merge(&mut self, pause: &Pause, at: Time) -> bool {
        let known = self.all.get(&pause.name).map(|of| of.0);
        let is_later = known < Some(pause.version);
        if known <= Some(pause.version) {
            self.all
                .insert(pause.name.clone(), (pause.version, at + pause.left()));
        }
        if self.all.len() > limits::PAUSED_LOCKS
            && let Some((oldest, _)) = self.all.iter().min_by_key(|(_, of)| (at < of.1, of.0))
        {
            self.all.remove(&oldest.clone());
        }
        is_later
    }
}
