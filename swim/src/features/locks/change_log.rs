//! The changes that the coordinator keeps for watchers.
//!
//! All recent changes are kept. Of the older ones, each lock keeps only its last few, so that a
//! busy lock does not push out the changes of the others.

use std::collections::VecDeque;

use super::message::Change;

const RECENT: usize = 256;
const OLDER: usize = 128;

/// At least 2, because a watcher ignores a release unless it has seen the acquisition.
const OLDER_PER_LOCK: usize = 4;

#[derive(Debug, Default)]
pub(super) struct ChangeLog {
    /// The changes with their sequence numbers, oldest first.
    entries: VecDeque<(u64, Change)>,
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
        self.entries.push_back((self.last, change));
        let Some(aged) = self.entries.len().checked_sub(RECENT + 1) else {
            return;
        };
        let name = |at: usize| &self.entries[at].1.name;
        let mut same_lock = (0..=aged).rev().filter(|at| name(*at) == name(aged));
        if let Some(superseded) = same_lock.nth(OLDER_PER_LOCK) {
            self.entries.remove(superseded);
        } else if aged >= OLDER
            && let Some((number, _)) = self.entries.pop_front()
        {
            self.horizon = number;
        }
    }

    /// Makes every watcher fetch the list of all held locks.
    pub(super) fn invalidate(&mut self) {
        self.last += 1;
        self.horizon = self.last;
        self.entries.clear();
    }

    /// The changes after number `seen`, or `None` if the last change of a lock may be missing.
    pub(super) fn after(&self, seen: u64) -> Option<Vec<Change>> {
        let first = self.entries.partition_point(|(number, _)| *number <= seen);
        let changes = self.entries.range(first..).map(|(_, of)| of.clone());
        let is_covered = (self.horizon..=self.last).contains(&seen);
        is_covered.then(|| changes.collect())
    }
}
