//! A vector with one value per member, which the tables of a simulation can share.

use std::ops::{Index, IndexMut};
use std::sync::Arc;

use hashbrown::HashMap;

/// A copy-on-write vector. After `share`, a clone allocates only for the elements that it changes.
/// Otherwise 30,000 tables of 30,000 members each would not fit into memory. An agent shares
/// nothing, and uses only the plain vector `own`.
#[derive(Clone, Debug)]
pub(super) struct Column<T> {
    /// The number of leading elements that are shared.
    front: usize,
    shared: Arc<[T]>,
    /// Shared elements that this copy has changed, by index.
    changed: HashMap<usize, T>,
    /// The elements after the shared ones.
    own: Vec<T>,
}

/// Sharing ends once one in this many elements differs. A full copy is then faster, and soon
/// smaller.
const UNSHARE_RATIO: usize = 8;

impl<T: Clone> Column<T> {
    pub(super) fn len(&self) -> usize {
        self.front + self.own.len()
    }

    pub(super) fn iter(&self) -> impl Iterator<Item = &T> + Clone {
        (0..self.front).map(|at| &self[at]).chain(&self.own)
    }

    /// Grows by a quarter when full. Most tables stay at one size for a long time, and doubling
    /// would waste a third of the capacity on average.
    pub(super) fn push(&mut self, value: T) {
        if self.own.len() == self.own.capacity() {
            self.own.reserve_exact((self.own.len() / 4).max(4));
        }
        self.own.push(value);
    }

    /// Removes an element, and moves the last one into its place.
    pub(super) fn swap_remove(&mut self, at: usize) {
        self[at] = self[self.len() - 1].clone();
        if self.own.pop().is_none() {
            self.front -= 1;
            self.changed.remove(&self.front);
        }
    }

    #[cfg(feature = "sim")]
    pub(super) fn reserve(&mut self, more: usize) {
        self.own.reserve_exact(more);
    }

    /// Makes later clones share the current elements.
    #[cfg(any(test, feature = "sim"))]
    pub(super) fn share(&mut self) {
        *self = Column {
            front: self.len(),
            shared: self.iter().cloned().collect(),
            ..Column::default()
        };
    }

    #[cold]
    fn unshare(&mut self) {
        *self = Column {
            own: self.iter().cloned().collect(),
            ..Column::default()
        };
    }
}

impl<T> Default for Column<T> {
    fn default() -> Column<T> {
        Column {
            front: 0,
            shared: Arc::default(),
            changed: HashMap::new(),
            own: Vec::new(),
        }
    }
}

impl<T> Index<usize> for Column<T> {
    type Output = T;

    #[inline]
    fn index(&self, at: usize) -> &T {
        match at.checked_sub(self.front) {
            Some(behind) => &self.own[behind],
            None => self.changed.get(&at).unwrap_or(&self.shared[at]),
        }
    }
}

impl<T: Clone> IndexMut<usize> for Column<T> {
    fn index_mut(&mut self, at: usize) -> &mut T {
        if self.changed.len() * UNSHARE_RATIO > self.front {
            self.unshare();
        }
        let Some(behind) = at.checked_sub(self.front) else {
            let changed = self.changed.entry(at);
            return changed.or_insert_with(|| self.shared[at].clone());
        };
        &mut self.own[behind]
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::base::rng::Rng;

    #[test]
    fn a_shared_column_behaves_as_a_vector_and_changes_no_other() {
        let mut common = Column::default();
        (0..200).for_each(|value| common.push(value));
        common.share();
        for seed in 0..20 {
            let mut rng = Rng::new(seed);
            let (mut column, mut vector) = (common.clone(), Vec::from_iter(0..200));
            for value in 1000..1150 {
                let at = rng.below(vector.len());
                match rng.below(3) {
                    0 => (column[at], vector[at]) = (value, value),
                    1 => {
                        column.push(value);
                        vector.push(value);
                    }
                    _ => {
                        column.swap_remove(at);
                        vector.swap_remove(at);
                    }
                }
                assert!(column.iter().eq(&vector), "seed {seed}");
                assert!(
                    value > 1020 || column.own.len() <= 21,
                    "few changes copy little"
                );
            }
            assert_eq!(column.front, 0, "many end the sharing");
        }
        assert!(common.iter().copied().eq(0..200));
    }
}
