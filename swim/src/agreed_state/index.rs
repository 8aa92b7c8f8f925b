//! A hash index over the members of a roster.

#[cfg(feature = "sim")]
use std::hash::BuildHasher;

#[cfg(feature = "sim")]
use hashbrown::{DefaultHashBuilder, HashTable};

use super::roster::RosterEntry;

/// An optional map from a name to its position in the sorted member list. It must be rebuilt after
/// every change, so it pays off only for rosters that many simulated nodes share. Without it,
/// lookups use binary search.
#[derive(Clone, Debug, Default)]
pub(super) struct Index {
    #[cfg(feature = "sim")]
    places: Option<(HashTable<u32>, DefaultHashBuilder)>,
}

impl Index {
    #[cfg(feature = "sim")]
    pub(super) fn of(entries: &[RosterEntry]) -> Index {
        let hasher = DefaultHashBuilder::default();
        let mut places = HashTable::with_capacity(entries.len());
        let hash = |at: &u32| hasher.hash_one(entries[*at as usize].name.as_str());
        for at in (0..).take(entries.len()) {
            places.insert_unique(hash(&at), at, hash);
        }
        Index {
            places: Some((places, hasher)),
        }
    }

    /// The position of a member in `entries`, which must be the indexed list.
    pub(super) fn place(&self, name: &str, entries: &[RosterEntry]) -> Option<usize> {
        #[cfg(feature = "sim")]
        if let Some((places, hasher)) = &self.places {
            let is_it = |at: &u32| entries[*at as usize].name.as_str() == name;
            let at = places.find(hasher.hash_one(name), is_it)?;
            return Some(*at as usize);
        }
        let found = entries.binary_search_by(|entry| entry.name.as_str().cmp(name));
        found.ok()
    }
}

/// The index is derived data, so it does not affect the equality of rosters.
impl PartialEq for Index {
    fn eq(&self, _: &Index) -> bool {
        true
    }
}

impl Eq for Index {}
