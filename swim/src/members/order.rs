//! A list of members in random order.

use super::column::Column;
use crate::base::Rng;

/// Members in a random order, which is shuffled during the traversal. Each member is visited once
/// per round, and a new one at a random point (SWIM section 4.3).
#[derive(Clone, Debug, Default)]
pub(super) struct Order {
    ids: Column<u32>,
    cursor: usize,
}

impl Order {
    pub(super) fn len(&self) -> usize {
        self.ids.len()
    }

    #[cfg(feature = "sim")]
    pub(super) fn reserve(&mut self, members: usize) {
        self.ids.reserve(members);
    }

    #[cfg(feature = "sim")]
    pub(super) fn share(&mut self) {
        self.ids.share();
    }

    /// The member at a position.
    pub(super) fn at(&self, place: usize) -> u32 {
        self.ids[place]
    }

    pub(super) fn iter(&self) -> impl Iterator<Item = u32> + Clone {
        self.ids.iter().copied()
    }

    pub(super) fn push(&mut self, id: u32) -> u32 {
        self.ids.push(id);
        u32::try_from(self.ids.len() - 1).expect("the table is bounded by limits::MEMBERS")
    }

    /// Removes the member at `place`. Returns the members that moved, with their new positions.
    pub(super) fn remove(&mut self, place: u32) -> [Option<(u32, u32)>; 2] {
        let mut hole = place as usize;
        let mut moved = [None, None];
        if hole < self.cursor {
            // Keep the visited part contiguous: its last member fills the hole.
            self.cursor -= 1;
            if hole != self.cursor {
                self.ids[hole] = self.ids[self.cursor];
                moved[0] = Some((self.ids[hole], hole as u32));
                hole = self.cursor;
            }
        }
        self.ids.swap_remove(hole);
        if hole < self.ids.len() {
            moved[1] = Some((self.ids[hole], hole as u32));
        }
        moved
    }

    /// Returns the next member, and the new positions of the two members that were swapped.
    pub(super) fn next(&mut self, rng: &mut Rng) -> Option<(u32, [(u32, u32); 2])> {
        if self.ids.len() == 0 {
            return None;
        }
        if self.cursor >= self.ids.len() {
            self.cursor = 0;
        }
        let (here, there) = (
            self.cursor,
            self.cursor + rng.below(self.ids.len() - self.cursor),
        );
        (self.ids[here], self.ids[there]) = (self.ids[there], self.ids[here]);
        self.cursor += 1;
        let id = self.ids[here];
        Some((id, [(id, here as u32), (self.ids[there], there as u32)]))
    }
}
