//! Writes, reads and deletes ledgers for local clients.

use std::collections::BTreeMap;

use muster_swim::{AppId, LedgerAnswer, LedgerTicket, NewLedger, Node, Time};
use smol::channel::bounded;

use crate::agent::command::{Answer, CommandError, LedgerCommand, Outcome, reply};
use crate::agent::handle::{Feature, Handle};

/// The clients that wait for the result of an operation.
#[derive(Default)]
pub(super) struct Ledgers(BTreeMap<LedgerTicket, Answer>);

impl Ledgers {
    /// Starts the operation. The reply follows later, unless it is rejected immediately.
    pub(super) fn execute(
        &mut self,
        command: LedgerCommand,
        answer: Answer,
        handle: &Handle,
        now: Time,
    ) {
        let started = handle.change(|node| match command {
            LedgerCommand::Write(ledger) => node.write_ledger(ledger, now),
            LedgerCommand::List => Ok(node.list_ledgers(now)),
            LedgerCommand::Read(pick) => Ok(node.read_ledger(pick, now)),
            LedgerCommand::Drop(pick) => Ok(node.drop_ledger(pick, now)),
        });
        match started {
            Ok(ticket) => drop(self.0.insert(ticket, answer)),
            Err(error) => reply(&answer, Err(error.into())),
        }
    }
}

impl Handle {
    /// Writes a ledger unless the app with this ID has ended.
    pub(crate) async fn write_app_ledger(
        &self,
        app: AppId,
        ledger: NewLedger,
    ) -> Result<LedgerAnswer, CommandError> {
        let (answer, result) = bounded(1);
        let write = move |handle: &Handle, now| {
            handle.check_running()?;
            let ticket = handle.change(|node| node.write_app_ledger(app, ledger, now))?;
            handle.feature::<Ledgers>().0.insert(ticket, answer);
            Ok(())
        };
        self.run_in_loop(write).await?;
        let outcome = result.recv().await.map_err(|_| CommandError::Stopping)?;
        let Outcome::Ledger(written) = outcome? else {
            unreachable!("a write returns a ledger answer")
        };
        Ok(written)
    }
}

impl Feature for Ledgers {
    fn deliver(&mut self, handle: &Handle) {
        self.0.retain(|ticket, answer| {
            let is_gone = answer.is_closed();
            if is_gone {
                handle.change(|node| node.abandon_ledger_request(*ticket));
            }
            !is_gone
        });
        while let Some((ticket, result)) = handle.change(Node::poll_ledger) {
            if let Some(answer) = self.0.remove(&ticket) {
                reply(
                    &answer,
                    result.map(Outcome::Ledger).map_err(CommandError::Ledger),
                );
            }
        }
    }
}
