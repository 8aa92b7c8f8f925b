//! Notices a rush of new members in a large cluster. They are then announced and admitted in
//! batches, because every member handles every announcement (design: Dissemination).

use std::time::Duration;

use super::Table;
use crate::base::Time;

/// A smaller cluster has no rush.
const MEMBERS: usize = 100;

/// A rush begins with this many arrivals, each within [`PAUSE`] of the one before.
const ARRIVALS: u32 = 16;
const PAUSE: Duration = Duration::from_millis(1500);

#[derive(Clone, Debug, Default)]
pub(super) struct Arrivals {
    in_a_row: u32,
    last: Time,
}

impl Table {
    /// A member has joined. Those of a whole table that this node has just received do not count.
    pub(crate) fn note_arrival(&mut self, now: Time) {
        let Arrivals { in_a_row, last } = &mut self.arrivals;
        let before = if now.since(*last) < PAUSE {
            *in_a_row
        } else {
            0
        };
        (*in_a_row, *last) = (before.saturating_add(1), now);
    }

    pub(crate) fn has_rush(&self, now: Time) -> bool {
        let Arrivals { in_a_row, last } = self.arrivals;
        self.present() >= MEMBERS && in_a_row >= ARRIVALS && now.since(last) < PAUSE
    }
}
