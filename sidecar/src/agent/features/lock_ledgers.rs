//! Reads, writes and deletes the ledgers of locks for their local holders.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::rc::Rc;

use muster_swim::{LedgerTicket, LockLedgerError, LockLedgerRequest, Name, Node, Token};

use crate::agent::command_error::CommandError;
use crate::agent::handle::Handle;
use crate::agent::jobs::Reply;

type Answer = Result<Vec<u8>, LockLedgerError>;

/// Serves the holders of locks that use their ledgers.
pub(crate) struct LockLedgers {
    handle: Handle,
    /// The clients that wait for a result.
    pending: Rc<RefCell<BTreeMap<LedgerTicket, Reply<Answer>>>>,
}

impl LockLedgers {
    pub(super) fn new(handle: Handle) -> LockLedgers {
        let pending = Rc::default();
        LockLedgers { handle, pending }
    }

    pub(super) fn deliver(&self) {
        while let Some((ticket, result)) = self.handle.change(Node::poll_lock_ledger) {
            if let Some(reply) = self.pending.borrow_mut().remove(&ticket) {
                reply.send(Ok(result));
            }
        }
    }

    /// Runs [`Node::use_lock_ledger`], and waits for its result.
    pub(crate) async fn execute(
        &self,
        lock: Name,
        token: Token,
        request: LockLedgerRequest,
    ) -> Result<Answer, CommandError> {
        let pending = Rc::clone(&self.pending);
        let start = move |handle: &Handle, reply: Reply<Answer>, now| {
            handle.check_running()?;
            match handle.change(|node| node.use_lock_ledger(lock, token, request, now)) {
                Ok(ticket) => drop(pending.borrow_mut().insert(ticket, reply)),
                Err(error) => reply.send(Ok(Err(error))),
            }
            Ok(())
        };
        self.handle.start_in_loop(start).await
    }
}
