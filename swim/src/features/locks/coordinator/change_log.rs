//! The changes that the coordinator keeps for watchers.
//!
//! All recent changes are kept. Of the older ones, each lock keeps only its last few, so that a
//! busy lock does not push out the changes of the others.

use std::collections::{BTreeMap, VecDeque};

use crate::base::limits;
use crate::features::locks::message::Change;
use crate::members::Name;

const RECENT: u64 = 256;

/// All locks can be released at once, and every watcher gets each release.
const CHANGES: usize = limits::LOCKS + RECENT as usize;

/// At least 2, because a watcher ignores a release unless it has seen the acquisition.
const OLDER_PER_LOCK: usize = 4;

#[derive(Debug, Default)]
pub(super) struct ChangeLog {
    /// The changes by their sequence numbers.
    entries: BTreeMap<u64, Change>,
    /// The numbers of each lock's changes that are not recent, oldest first.
    older: BTreeMap<Name, VecDeque<u64>>,
    last: u64,
    /// A watcher that has not seen this change needs the list of all held locks.
    horizon: u64,
}

impl ChangeLog {
    /// The sequence number of the last change.
    pub(super) fn last(&self) -> u64 {
        self.last
    }

    pub(super) fn push(&mut self, change: Change) {
        self.last += 1;
        self.entries.insert(self.last, change);
        let aged = self.last.saturating_sub(RECENT);
        let Some(change) = self.entries.get(&aged) else {
            return;
        };
        let numbers = self.older.entry(change.name.clone()).or_default();
        numbers.push_back(aged);
        if numbers.len() > OLDER_PER_LOCK
            && let Some(superseded) = numbers.pop_front()
        {
            self.entries.remove(&superseded);
        } else if self.entries.len() > CHANGES
            && let Some((number, change)) = self.entries.pop_first()
        {
            self.horizon = number;
            let numbers = self.older.entry(change.name.clone()).or_default();
            numbers.pop_front();
            if numbers.is_empty() {
                self.older.remove(&change.name);
            }
        }
    }

    /// Makes every watcher fetch the list of all held locks.
    pub(super) fn invalidate(&mut self) {
        let last = self.last + 1;
        *self = ChangeLog {
            last,
            horizon: last,
            ..ChangeLog::default()
        };
    }

    /// The changes after number `seen`, or `None` if the last change of a lock may be missing.
    pub(super) fn after(&self, seen: u64) -> Option<impl Iterator<Item = (u64, &Change)>> {
        let is_covered = (self.horizon..=self.last).contains(&seen);
        is_covered.then(|| {
            self.entries
                .range(seen + 1..)
                .map(|(number, change)| (*number, change))
        })
    }
}
