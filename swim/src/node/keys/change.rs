//! What is asked for when keys are changed.

use std::time::Duration;

use crate::wire::encryption::{Key, KeyId};

/// The number of a ring that is to be kept; never used twice by one node. See the example of
/// [`Node::handle_keys_kept`](crate::Node::handle_keys_kept).
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct KeyTicket(pub u64);

/// What is to be done to the keys of the cluster.
///
/// A new key takes the place of an old one in three changes, each once the one before is done:
///
/// ```
/// use muster_swim::{Key, KeyChange};
///
/// let (old, new) = (Key::new([1; 32]), Key::new([2; 32]));
/// let grace = std::time::Duration::from_secs(3600);
/// let changes = [
///     KeyChange::Add(new.clone()),
///     KeyChange::Use(new.id()),
///     KeyChange::Remove { id: old.id(), grace, force: false },
/// ];
/// ```
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum KeyChange {
    /// Nothing: only to see who has which. Members that are behind are told all the same.
    Look,
    /// All are to have this key as well. When it is here already, those are told that lack it.
    Add(Key),
    /// All are to have this key, which is here already: those are told that lack it, also when
    /// their rings were changed as often in another way.
    Spread(KeyId),
    /// All are to seal with this key, which all must have. When this member does already, those
    /// are told that do not.
    Use(KeyId),
    /// All are to forget this key, which nobody may seal with.
    Remove {
        /// Which.
        id: KeyId,
        /// How long it still opens: for members that are away now.
        grace: Duration,
        /// Also when somebody does not answer, or seals with it.
        force: bool,
    },
}
