//! The K rings, which determine who monitors whom.
//!
//! Ring r orders the members by hash(r, name). All nodes therefore compute the same rings from the
//! same members, and each ring has different neighbours. A node stores only its own neighbours.
//! Adding a member costs one comparison per ring. A removed member is a neighbour with probability
//! 2K/n, and only then are all n members searched for its replacement, so a change costs O(K) on
//! average.

use std::collections::BTreeSet;

use smallvec::SmallVec;
use xxhash_rust::xxh3::xxh3_64_with_seed;

use crate::base::limits;
use crate::members::Name;

#[cfg(test)]
mod tests;

/// A member's position on one ring. The name breaks ties between equal hashes.
type Place = (u64, Name);

/// The neighbours of one member on K rings.
#[derive(Clone, Debug)]
pub(crate) struct Rings {
    me: Name,
    rings: Vec<Ring>,
}

/// That member's position and neighbours on one ring.
#[derive(Clone, Debug, PartialEq, Eq)]
struct Ring {
    here: u64,
    successor: Option<Place>,
    predecessor: Option<Place>,
}

/// The numbers of some rings.
pub(crate) type RingSet = SmallVec<[usize; limits::RINGS]>;

impl Rings {
    /// Creates empty rings from the point of view of `me`, which need not be on them.
    pub(crate) fn new(rings: usize, me: &Name) -> Rings {
        let ring = |ring| Ring {
            here: hash(ring, me),
            successor: None,
            predecessor: None,
        };
        Rings {
            me: me.clone(),
            rings: (0..rings).map(ring).collect(),
        }
    }

    pub(crate) fn ring_count(&self) -> usize {
        self.rings.len()
    }

    /// Adds another member.
    pub(crate) fn insert(&mut self, name: &Name) {
        for (number, ring) in self.rings.iter_mut().enumerate() {
            ring.insert(&self.me, hash(number, name), name);
        }
    }

    /// Removes another member. `rest` must yield all remaining other members.
    pub(crate) fn remove<'a>(&mut self, name: &Name, rest: impl Iterator<Item = &'a Name> + Clone) {
        for (number, ring) in self.rings.iter_mut().enumerate() {
            if !ring.has_neighbour(name) {
                continue;
            }
            (ring.successor, ring.predecessor) = (None, None);
            for other in rest.clone() {
                ring.insert(&self.me, hash(number, other), other);
            }
        }
    }

    /// The next member on a ring, or `None` if there is no other member.
    pub(crate) fn successor(&self, ring: usize) -> Option<&Name> {
        let (_, name) = self.rings.get(ring)?.successor.as_ref()?;
        Some(name)
    }

    /// The previous member on a ring, or `None` if there is no other member.
    pub(crate) fn predecessor(&self, ring: usize) -> Option<&Name> {
        let (_, name) = self.rings.get(ring)?.predecessor.as_ref()?;
        Some(name)
    }

    /// The first of `others` that follows this member on a ring.
    pub(crate) fn first_after<'a>(
        &self,
        ring: usize,
        others: impl Iterator<Item = &'a Name>,
    ) -> Option<&'a Name> {
        let here = (self.rings.get(ring)?.here, &self.me);
        others.min_by_key(|other| distance(here, (hash(ring, other), other)))
    }

    /// The rings on which `name` is the successor.
    pub(crate) fn watched_on(&self, name: &Name) -> RingSet {
        (0..self.ring_count())
            .filter(|ring| self.successor(*ring) == Some(name))
            .collect()
    }

    pub(crate) fn is_buddy(&self, name: &Name) -> bool {
        self.rings.iter().any(|ring| ring.has_neighbour(name))
    }

    /// The distinct neighbours on all rings.
    pub(crate) fn buddies(&self) -> BTreeSet<Name> {
        (0..self.ring_count())
            .flat_map(|ring| [self.successor(ring), self.predecessor(ring)])
            .flatten()
            .cloned()
            .collect()
    }

    /// Asserts that the neighbours are the nearest among `others`, which must yield all other
    /// members.
    pub(crate) fn check_invariants<'a>(&self, others: impl Iterator<Item = &'a Name>) {
        let mut rebuilt = Rings::new(self.ring_count(), &self.me);
        for other in others {
            rebuilt.insert(other);
        }
        assert_eq!(self.rings, rebuilt.rings, "the neighbours are the nearest");
    }
}

impl Ring {
    fn insert(&mut self, me: &Name, hash: u64, name: &Name) {
        let here = (self.here, me);
        let new = distance(here, (hash, name));
        let nearest = |(hash, known): &Place| new < distance(here, (*hash, known));
        if self.successor.as_ref().is_none_or(nearest) {
            self.successor = Some((hash, name.clone()));
        }
        let farthest = |(hash, known): &Place| new > distance(here, (*hash, known));
        if self.predecessor.as_ref().is_none_or(farthest) {
            self.predecessor = Some((hash, name.clone()));
        }
    }

    fn has_neighbour(&self, name: &Name) -> bool {
        let both = [&self.successor, &self.predecessor];
        both.into_iter().flatten().any(|(_, known)| known == name)
    }
}

/// A sort key for the distance from `here` along the ring. Positions after `here` come first,
/// followed by those that wrap around.
fn distance<'a>(here: (u64, &Name), to: (u64, &'a Name)) -> (bool, (u64, &'a Name)) {
    (to < here, to)
}

fn hash(ring: usize, name: &Name) -> u64 {
    xxh3_64_with_seed(name.as_str().as_bytes(), ring as u64)
}
