//! Writes, reads and deletes ledgers for local clients.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::rc::Rc;

use muster_swim::{LedgerAnswer, LedgerRequest, LedgerTicket, Node};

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
    pub(crate) holders: Option<Rc<StandIn<LedgerRequest, LedgerAnswer>>>,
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
        request: LedgerRequest,
    ) -> Result<LedgerAnswer, CommandError> {
        #[cfg(test)]
        if let Some(holders) = &self.holders
            && !matches!(
                request,
                LedgerRequest::Write { app: Some(_), .. } | LedgerRequest::OfLock { .. }
            )
        {
            return holders.ask(request).await;
        }
        let pending = Rc::clone(&self.pending);
        let ask = move |handle: &Handle, reply, now| {
            handle.check_running()?;
            let ticket = handle.change(|node| node.request_ledger(request, now))?;
            pending.borrow_mut().insert(ticket, reply);
            Ok(())
        };
        self.handle.start_in_loop(ask).await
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
}
