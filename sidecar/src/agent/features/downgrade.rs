//! Requests to the coordinator to lower the cluster version, or to let it rise again.

use std::collections::BTreeMap;

use muster_swim::Ticket;
use smol::channel::bounded;

use crate::agent::command::{Answer, CommandError};
use crate::agent::handle::{Feature, Handle};

#[derive(Default)]
struct Downgrades(BTreeMap<Ticket, Answer>);

impl Feature for Downgrades {
    fn deliver(&mut self, _: &Handle) {}
}

impl Handle {
    /// Afterwards, the node's cluster version shows what the coordinator has decided.
    pub(crate) async fn set_downgrade(&self, is_wanted: bool) -> Result<(), CommandError> {
        let (answer, answered) = bounded(1);
        self.run_in_loop(move |handle, now| {
            handle.check_running()?;
            let ticket = handle.change(|node| node.set_downgrade(is_wanted, now));
            handle.feature::<Downgrades>().0.insert(ticket, answer);
            Ok(())
        })
        .await?;
        let outcome = answered.recv().await;
        outcome.unwrap_or(Err(CommandError::Stopping)).map(drop)
    }

    /// The client that waits for the answer with this ticket.
    pub(crate) fn take_downgrade_client(&self, ticket: Ticket) -> Option<Answer> {
        self.feature::<Downgrades>().0.remove(&ticket)
    }
}
