//! Requests to change the keys of the cluster, and their results.

use std::time::Duration;

use crate::members::Name;
use crate::wire::encryption::{HeldKeys, Key, KeyError, KeyId};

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

/// A member and its keys.
///
/// ```
/// use muster_swim::{HeldKeys, Key, KeyHolder, KeyId, Name, Plaintext};
///
/// /// Whether a member answered and encrypts with this key.
/// fn encrypts_with(holder: &KeyHolder, id: KeyId) -> bool {
///     holder.ids().is_some_and(|ids| ids.first() == Some(&id))
/// }
/// let (old, new) = (Key::new([1; 32]).id(), Key::new([2; 32]).id());
/// let held = HeldKeys { generation: 2, ids: vec![old, new], plaintext: Plaintext::Refuse };
/// let bert = KeyHolder { name: Name::new("bert")?, held: Some(held) };
/// assert!(encrypts_with(&bert, old) && !encrypts_with(&bert, new));
/// # Ok::<(), muster_swim::NameError>(())
/// ```
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct KeyHolder {
    /// The member's name.
    pub name: Name,
    /// `None` if it did not answer, or could not decrypt the request.
    pub held: Option<HeldKeys>,
}

impl KeyHolder {
    /// Its keys, the primary one first.
    pub fn ids(&self) -> Option<&[KeyId]> {
        self.held.as_ref().map(|held| &*held.ids)
    }
}

/// The result of a [`KeyChange`].
///
/// ```
/// # use muster_swim::doctest::*;
/// # let (mut node, mut now) = founder()?;
/// use muster_swim::{Action, Answer, Key, KeyChange, Keyring, Plaintext};
///
/// let key = Key::new([1; 32]);
/// let ring = Keyring::new(1, vec![(key.clone(), None)])?;
/// node.set_keys(Some(ring), Plaintext::Refuse, now);
/// drain(&mut node);
/// node.change_keys(KeyChange::Look, now);
/// let Some(Action::Answered { answer: Answer::Keys(report), .. }) = node.poll_action() else {
///     panic!("nobody else has to be asked");
/// };
/// assert_eq!(report.holders[0].ids(), Some(&[key.id()][..]));
/// # Ok::<(), Box<dyn std::error::Error>>(())
/// ```
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct KeyReport {
    /// The current keys of each member, sorted by name.
    pub holders: Vec<KeyHolder>,
    /// Why nothing was changed.
    pub refused: Option<KeyRefusal>,
}

/// Why a key change was refused. No member was changed.
///
/// ```
/// use muster_swim::{KeyRefusal, Name};
///
/// let refusal = KeyRefusal::Lacking(vec![Name::new("bert")?]);
/// assert!(refusal.to_string().contains("did not answer: bert"));
/// # Ok::<(), Box<dyn std::error::Error>>(())
/// ```
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum KeyRefusal {
    /// The change is invalid for this member's keyring.
    #[error(transparent)]
    Key(#[from] KeyError),
    /// This member has no key.
    #[error("this member has no key file, so it has no key to change")]
    NoKeys,
    /// This member is not in the view, so it may not know the other members.
    #[error(
        "this member has not joined its cluster, so the other members would miss the change. \
         Nothing was changed; try again when `muster status` shows it ready, or use another member"
    )]
    NotJoined,
    /// Another change is in progress on this member.
    #[error("another key change is in progress on this member: try again when it has finished")]
    Busy,
    /// This member could not store the new keyring.
    #[error(
        "the key file could not be written, so nothing was changed; see this agent's log for the \
         cause. A file with a `private` key is never written: edit it by hand"
    )]
    NotKept,
    /// These members do not have the key, or did not answer.
    #[error(
        "these members do not have the key, or did not answer: {}. Nothing was changed; add the \
         key again, or wait until they answer", list(.0)
    )]
    Lacking(Vec<Name>),
    /// These members still encrypt with the key, or did not answer.
    #[error(
        "these members still encrypt with the key, or did not answer: {}. Nothing was changed; \
         switch to another key first, wait until they answer, or force the removal", list(.0)
    )]
    Needed(Vec<Name>),
}

fn list(names: &[Name]) -> String {
    let names: Vec<&str> = names.iter().map(Name::as_str).collect();
    names.join(", ")
}
