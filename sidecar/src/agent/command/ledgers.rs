//! Ledger commands.

use muster_swim::{LedgerPick, NewLedger};

/// A client's operation on ledgers.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum LedgerCommand {
    /// Write a ledger.
    Write(NewLedger),
    /// List the orphaned ledgers.
    List,
    /// Read the last version of a ledger.
    Read(LedgerPick),
    /// Delete a ledger.
    Drop(LedgerPick),
}
