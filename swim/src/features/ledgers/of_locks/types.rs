//! The public types of a lock's ledger.

use crate::base::limits;
use crate::features::ledgers::{LedgerError, named};
use crate::members::Name;

/// What a lock's holder does with its ledger; see the example of
/// [`Node::use_lock_ledger`](crate::Node::use_lock_ledger).
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum LockLedgerRequest {
    /// Reads it. It is empty if it does not exist.
    Read,
    /// Replaces its contents, even if it is lost.
    Write {
        /// At most [`limits::LEDGER_BYTES`].
        body: Vec<u8>,
        /// How many other members must hold a copy. An earlier, higher number still applies.
        copies: usize,
    },
    /// Deletes it, if it exists.
    Delete,
}

/// Why a [`LockLedgerRequest`] failed; see the example of
/// [`Node::use_lock_ledger`](crate::Node::use_lock_ledger).
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum LockLedgerError {
    /// The token does not hold the lock on this member. Nothing was changed.
    #[error("this token does not hold the lock on this member: stop its work, or acquire it again")]
    NotHolder,
    /// The lock ended during a write or a deletion, whose outcome is unknown.
    #[error("the lock ended during this change, which its next holder may or may not read")]
    Interrupted,
    /// The ledger exists, but all its copies are gone.
    #[error(
        "the lock's ledger is lost, because all members that held it are gone: rebuild its \
         contents and write them"
    )]
    Lost,
    /// Too many locks have a ledger. The named ones were opened least recently.
    #[error(
        "{} locks already have a ledger: delete one with `muster lock NAME -- muster ledger done \
         --lock`; the oldest are {}",
        limits::LOCK_LEDGERS,
        named(.0)
    )]
    Full(Vec<Name>),
    /// A failure that any ledger can have.
    #[error(transparent)]
    Ledger(#[from] LedgerError),
}
