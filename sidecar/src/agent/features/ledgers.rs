//! Writes, reads and deletes ledgers for local clients.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::rc::Rc;

use muster_swim::{
    AppId, LedgerAnswer, LedgerError, LedgerPick, LedgerTicket, NewLedger, Node, Time,
};

use crate::agent::command_error::CommandError;
use crate::agent::handle::Handle;
use crate::agent::jobs::Reply;
#[cfg(test)]
use crate::agent::testing::StandIn;

/// Serves the clients of ledgers.
pub(crate) struct Ledgers {
    handle: Handle,
    /// The clients that wait for the result of an operation.
    pending: Rc<RefCell<BTreeMap<LedgerTicket, Reply<LedgerAnswer>>>>,
    #[cfg(test)]
    pub(crate) holders: Option<Rc<StandIn<LedgerCommand, LedgerAnswer>>>,
}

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

impl Ledgers {
    pub(super) fn new(handle: Handle) -> Ledgers {
        Ledgers {
            handle,
            pending: Rc::default(),
            #[cfg(test)]
            holders: None,
        }
    }

    pub(crate) async fn execute(
        &self,
        command: LedgerCommand,
    ) -> Result<LedgerAnswer, CommandError> {
        #[cfg(test)]
        if let Some(holders) = &self.holders {
            return holders.ask(command).await;
        }
        self.ask(|node, now| match command {
            LedgerCommand::Write(ledger) => node.write_ledger(ledger, now),
            LedgerCommand::List => Ok(node.list_ledgers(now)),
            LedgerCommand::Read(pick) => Ok(node.read_ledger(pick, now)),
            LedgerCommand::Drop(pick) => Ok(node.drop_ledger(pick, now)),
        })
        .await
    }

    /// Writes a ledger unless the app with this ID has ended.
    pub(crate) async fn write_for_app(
        &self,
        app: AppId,
        ledger: NewLedger,
    ) -> Result<LedgerAnswer, CommandError> {
        self.ask(move |node, now| node.write_app_ledger(app, ledger, now))
            .await
    }

    pub(super) fn deliver(&self) {
        let mut pending = self.pending.borrow_mut();
        pending.retain(|ticket, reply| {
            let is_gone = reply.is_abandoned();
            if is_gone {
                self.handle
                    .change(|node| node.abandon_ledger_request(*ticket));
            }
            !is_gone
        });
        while let Some((ticket, result)) = self.handle.change(Node::poll_ledger) {
            if let Some(reply) = pending.remove(&ticket) {
                reply.send(result.map_err(CommandError::Ledger));
            }
        }
    }

    async fn ask(
        &self,
        start: impl FnOnce(&mut Node, Time) -> Result<LedgerTicket, LedgerError> + 'static,
    ) -> Result<LedgerAnswer, CommandError> {
        let pending = Rc::clone(&self.pending);
        let ask = move |handle: &Handle, reply, now| {
            handle.check_running()?;
            let ticket = handle.change(|node| start(node, now))?;
            pending.borrow_mut().insert(ticket, reply);
            Ok(())
        };
        self.handle.start_in_loop(ask).await
    }
}
