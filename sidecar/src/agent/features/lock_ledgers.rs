//! Reads, writes and deletes the ledgers of locks for their local holders.

use std::collections::BTreeMap;

use muster_swim::{LedgerTicket, LockLedgerError, LockLedgerRequest, Name, Node, Token};
use smol::channel::{Sender, bounded};

use crate::agent::command::CommandError;
use crate::agent::handle::{Feature, Handle};

type Answer = Result<Vec<u8>, LockLedgerError>;

/// The clients that wait for a result.
#[derive(Default)]
struct LockLedgers(BTreeMap<LedgerTicket, Sender<Answer>>);

impl Feature for LockLedgers {
    fn deliver(&mut self, handle: &Handle) {
        while let Some((ticket, result)) = handle.change(Node::poll_lock_ledger) {
            if let Some(client) = self.0.remove(&ticket) {
                let _ = client.try_send(result);
            }
        }
    }
}

impl Handle {
    /// Runs [`Node::use_lock_ledger`], and waits for its result.
    pub(crate) async fn use_lock_ledger(
        &self,
        lock: Name,
        token: Token,
        request: LockLedgerRequest,
    ) -> Result<Answer, CommandError> {
        let (client, answer) = bounded(1);
        let start = move |handle: &Handle, now| {
            handle.check_running()?;
            match handle.change(|node| node.use_lock_ledger(lock, token, request, now)) {
                Ok(ticket) => drop(handle.feature::<LockLedgers>().0.insert(ticket, client)),
                Err(error) => drop(client.try_send(Err(error))),
            }
            Ok(())
        };
        self.run_in_loop(start).await?;
        answer.recv().await.map_err(|_| CommandError::Stopping)
    }
}
