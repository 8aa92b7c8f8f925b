//! Ledger commands and their replies.

use muster_swim::{LedgerPick, NewLedger, Node, Time};

use super::calls::Clients;
use super::handle::{Answer, CommandError, Handle, Outcome, reply};

/// A client's operation on ledgers.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum LedgerCommand {
    /// Write a ledger.
    Write(NewLedger),
    /// List the orphaned ledgers.
    List,
    /// Read the last version of a ledger.
    Read(LedgerPick),
    /// Delete a ledger.
    Drop(LedgerPick),
}

impl Clients {
    /// Starts the operation. The reply follows later, unless it is rejected immediately.
    pub(crate) fn apply_ledger(
        &mut self,
        command: LedgerCommand,
        answer: Answer,
        handle: &Handle,
        now: Time,
    ) {
        let asked = handle.change(|node| match command {
            LedgerCommand::Write(ledger) => node.write_ledger(ledger, now),
            LedgerCommand::List => Ok(node.list_ledgers(now)),
            LedgerCommand::Read(pick) => Ok(node.read_ledger(pick, now)),
            LedgerCommand::Drop(pick) => Ok(node.drop_ledger(pick, now)),
        });
        match asked {
            Ok(ticket) => {
                self.ledgers.insert(ticket, answer);
            }
            Err(error) => reply(&answer, Err(CommandError::Ledger(error))),
        }
    }

    /// Delivers the results that the node has ready.
    pub(super) fn deliver_ledger_results(&mut self, handle: &Handle) {
        while let Some((ticket, result)) = handle.change(Node::poll_ledger) {
            if let Some(answer) = self.ledgers.remove(&ticket) {
                let result = result.map(Outcome::Ledger).map_err(CommandError::Ledger);
                reply(&answer, result);
            }
        }
    }
}
