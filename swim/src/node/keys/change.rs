//! Requests to change the cluster's keys.

use std::time::Duration;

use crate::wire::encryption::{Key, KeyId};

/// Identifies a keyring that the caller must store. A node never reuses a ticket. See the example
/// of [`Node::handle_keys_kept`](crate::Node::handle_keys_kept).
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct KeyTicket(pub u64);

/// A change to the cluster's keys.
///
/// Rotating a key takes three changes, each after the previous one has completed:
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
    /// Only list which member has which keys. Members that are behind still receive the keyring.
    Look,
    /// Install a key on all members, for decryption only. If this member already has it, it is sent
    /// to those that lack it.
    Add(Key),
    /// Send a key that this member has to those that lack it, even if their keyrings have diverged
    /// at the same generation.
    Spread(KeyId),
    /// Make all members encrypt with this key, which all must have. If this member already does,
    /// the others are updated.
    Use(KeyId),
    /// Remove a key from all members. No member may be encrypting with it.
    Remove {
        /// The key to remove.
        id: KeyId,
        /// How long the key is still accepted, for members that are currently away.
        grace: Duration,
        /// Remove it even if a member does not answer or still encrypts with it.
        force: bool,
    },
}
