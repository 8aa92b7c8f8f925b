//! The public methods about keys.

use crate::agreement::Ticket;
use crate::base::Time;
use crate::members::Name;
use crate::node::Node;
use crate::runtime::{KeyChange, KeyTicket};
use crate::wire::encryption::{Keyring, Plaintext};

/// Keys.
impl Node {
    /// Sets the keyring, or removes it. Call this at startup and when the key file changes.
    ///
    /// ```
    /// # use muster_swim::doctest::*;
    /// # let (mut node, mut now) = founder()?;
    /// use muster_swim::{Key, Keyring, Plaintext};
    ///
    /// let ring = Keyring::new(1, vec![(Key::new([1; 32]), None)])?;
    /// node.set_keys(Some(ring.clone()), Plaintext::Refuse, now);
    /// assert_eq!(node.keyring(), Some(&ring));
    /// assert_eq!(node.plaintext(), Plaintext::Refuse);
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    pub fn set_keys(&mut self, keyring: Option<Keyring>, plaintext: Plaintext, now: Time) {
        self.enter(now);
        step!(self.keys.set(keyring, plaintext));
    }

    /// This node's keyring. See the example of [`Node::set_keys`].
    pub fn keyring(&self) -> Option<&Keyring> {
        self.shared.crypto.keyring()
    }

    /// How this node treats unencrypted traffic. See the example of [`Node::set_keys`].
    pub fn plaintext(&self) -> Plaintext {
        self.shared.crypto.plaintext()
    }

    /// Changes the keys on all members that are present or in the view. Answered by
    /// [`Action::Answered`](crate::Action) with an [`Answer::Keys`](crate::Answer::Keys). See the
    /// example of [`KeyReport`](crate::KeyReport).
    pub fn change_keys(&mut self, change: KeyChange, now: Time) -> Ticket {
        self.enter(now);
        step!(self.keys.change(change))
    }

    /// Removes a key like [`KeyChange::Remove`], but keeps it only while a member that is absent
    /// now may return, and for at most `longest`. If this node stops, that whole time applies.
    ///
    /// ```
    /// # use muster_swim::doctest::*;
    /// # let (mut node, mut now) = founder()?;
    /// let id = muster_swim::Key::new([1; 32]).id();
    /// node.retire_key(id, std::time::Duration::from_secs(3600), now);
    /// assert!(node.key_kept_for(id).is_empty());
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    pub fn retire_key(
        &mut self,
        id: crate::KeyId,
        longest: std::time::Duration,
        now: Time,
    ) -> Ticket {
        self.enter(now);
        step!(self.keys.retire(id, longest))
    }

    /// The absent members for which this node keeps a key. See the example of [`Node::retire_key`].
    pub fn key_kept_for(&self, id: crate::KeyId) -> Vec<Name> {
        self.keys.awaited(id).cloned().collect()
    }

    /// Reports whether the keyring of an [`Action::KeepKeys`](crate::Action::KeepKeys) was stored.
    ///
    /// ```
    /// # use muster_swim::doctest::*;
    /// # let (mut node, mut now) = founder()?;
    /// # use muster_swim::{Action, Key, KeyChange, Keyring, Plaintext};
    /// # let ring = Keyring::new(1, vec![(Key::new([1; 32]), None)])?;
    /// # node.set_keys(Some(ring), Plaintext::Refuse, now);
    /// # drain(&mut node);
    /// node.change_keys(KeyChange::Add(Key::new([2; 32])), now);
    /// let Some(Action::KeepKeys { ticket, ring }) = node.poll_action() else { panic!() };
    /// // A real program writes the keyring to its key file first.
    /// node.handle_keys_kept(ticket, true, now);
    /// assert_eq!(node.keyring(), Some(&ring));
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    pub fn handle_keys_kept(&mut self, ticket: KeyTicket, done: bool, now: Time) {
        self.enter(now);
        step!(self.keys.handle_stored(ticket, done));
    }
}
