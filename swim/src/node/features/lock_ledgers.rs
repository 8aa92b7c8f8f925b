//! The public methods for the ledgers of locks.

use crate::base::{Time, Token};
use crate::features::feature::Feature;
use crate::features::ledgers::{
    LedgerTicket, LockLedgerError, LockLedgerRequest, LockLedgers, StoredLedgersError,
};
use crate::features::locks::Locks;
use crate::members::Name;
use crate::node::Node;

/// The ledgers of locks.
impl Node {
    /// Reads, writes or deletes the ledger of a lock that a local program holds with this token.
    /// [`Node::poll_lock_ledger`] answers the requests of one lock in order.
    ///
    /// ```
    /// # use muster_swim::doctest::*;
    /// # let (mut node, now) = founder()?;
    /// use muster_swim::{LockLedgerError, LockLedgerRequest, Token};
    ///
    /// let (lock, stale) = (Name::new("master")?, Token(1));
    /// let read = node.use_lock_ledger(lock, stale, LockLedgerRequest::Read, now);
    /// assert_eq!(read, Err(LockLedgerError::NotHolder));
    /// assert_eq!(node.poll_lock_ledger(), None);
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    pub fn use_lock_ledger(
        &mut self,
        lock: Name,
        token: Token,
        request: LockLedgerRequest,
        now: Time,
    ) -> Result<LedgerTicket, LockLedgerError> {
        self.enter(now);
        let holds = self.has_lease(&lock, token);
        self.run_feature(|ledgers: &mut LockLedgers, cx| {
            ledgers.begin((lock, token, holds), request, cx)
        })
    }

    /// The next result of [`Node::use_lock_ledger`], which has an example. Only a read returns
    /// bytes. The tickets are a separate sequence from those of [`Node::poll_ledger`].
    #[must_use]
    pub fn poll_lock_ledger(&mut self) -> Option<(LedgerTicket, Result<Vec<u8>, LockLedgerError>)> {
        let (lock, token) = self.features.get::<LockLedgers>().next_answered()?;
        let holds = self.has_lease(lock, token);
        self.features
            .get_mut::<LockLedgers>()
            .poll_answer(holds, &mut self.shared.stats)
    }

    /// The ledgers of locks that this member's next run needs, if there are any. Call it only when
    /// this node will get no further input, because a later write would outdate the result. See the
    /// example of [`Node::restore_lock_ledgers`].
    #[must_use]
    pub fn lock_ledgers_to_store(&self) -> Option<Vec<u8>> {
        let ledgers = self.features.get::<LockLedgers>();
        ledgers.to_store(self.replica.lineage())
    }

    /// Takes the result of [`Node::lock_ledgers_to_store`] from this member's last run. Call it
    /// before the node joins. Then delete the stored bytes, or a snapshot of the disk could bring
    /// back an old version.
    ///
    /// ```
    /// # use muster_swim::doctest::*;
    /// # let (previous, now) = founder()?;
    /// # let mut node = member("anna", "10.0.0.1:7946")?;
    /// if let Some(stored) = previous.lock_ledgers_to_store() {
    ///     node.restore_lock_ledgers(&stored, now)?;
    /// }
    /// assert!(node.restore_lock_ledgers(b"damaged", now).is_err());
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    pub fn restore_lock_ledgers(
        &mut self,
        stored: &[u8],
        now: Time,
    ) -> Result<(), StoredLedgersError> {
        self.enter(now);
        self.features.get_mut::<LockLedgers>().restore(stored, now)
    }

    fn has_lease(&self, lock: &Name, token: Token) -> bool {
        self.features
            .get::<Locks>()
            .holder(lock, token, self.shared.now)
            .is_some()
    }
}
