//! The numbers of views, epochs and voters, which the member table and the agreed history share.

use std::fmt;

use serde::{Deserialize, Serialize};

/// The number of a committed cut. Views are consecutive, except that a recovery skips ahead, and a
/// number is never reused. View 0 is the state before the first cut.
///
/// ```
/// use muster_swim::View;
///
/// assert!(View(7).next() > View(7));
/// assert_eq!(View(7).to_string(), "7");
/// ```
#[derive(
    Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize,
)]
pub struct View(pub u64);

impl View {
    /// The following view.
    #[must_use]
    pub fn next(self) -> View {
        View(self.0.saturating_add(1))
    }
}

impl fmt::Display for View {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(formatter)
    }
}

/// The number of a coordinator's term, usable as a fencing token.
///
/// A new coordinator commits its epoch before it decides anything, so no two coordinators share
/// one. 0 means that there has been no coordinator yet. The first epoch is the Unix time in
/// seconds, so fencing still works after a cluster loses all its disks and is created again.
///
/// A resource that is fenced by epochs rejects requests with an older one:
///
/// ```
/// use muster_swim::Epoch;
///
/// let (seen, stale) = (Epoch(1_700_000_001), Epoch(1_700_000_000));
/// assert!(stale < seen);
/// assert_eq!(stale.next(), seen);
/// ```
#[derive(
    Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize,
)]
pub struct Epoch(pub u64);

impl Epoch {
    /// The following epoch.
    #[must_use]
    pub fn next(self) -> Epoch {
        Epoch(self.0.saturating_add(1))
    }

    pub(crate) fn previous(self) -> Epoch {
        Epoch(self.0.saturating_sub(1))
    }
}

impl fmt::Display for Epoch {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(formatter)
    }
}

/// Identifies a voter's storage: its data directory, or its process if it has none. A member that
/// loses its storage becomes a different voter. The id is a hash of the public half of the
/// [`VoterKey`](crate::VoterKey). A member with id 0 never votes.
///
/// ```
/// use muster_swim::{PersistentState, VoterId, VoterKey};
///
/// // A real program uses random bytes.
/// let (old, new) = (VoterKey::from_seed(&[1; 32]), VoterKey::from_seed(&[2; 32]));
/// assert_ne!(old.id(), new.id());
/// assert_eq!(PersistentState::never_votes().id(), VoterId::NEVER);
/// ```
#[derive(
    Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize,
)]
pub struct VoterId(pub u64);

impl VoterId {
    /// The id of a member that never votes.
    pub const NEVER: VoterId = VoterId(0);
}
