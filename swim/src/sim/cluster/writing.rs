//! Ledgers of simulated processes.

use std::time::Duration;

use super::Cluster;
use crate::ledgers::{
    LedgerAnswer, LedgerError, LedgerHistory, LedgerPick, LedgerTicket, NewLedger,
};
use crate::members::{AppError, AppHealth, Attachment};
use crate::sim::Pid;

impl Cluster {
    /// Writes a ledger beside a node.
    pub fn write_ledger(
        &mut self,
        pid: Pid,
        ledger: NewLedger,
    ) -> Result<LedgerTicket, LedgerError> {
        self.command(pid, |node, now| node.write_ledger(ledger, now))
    }

    /// Attaches a passing app again after its node has restarted.
    pub fn resume_app(
        &mut self,
        pid: Pid,
        app: &str,
        history: LedgerHistory,
    ) -> Result<Attachment, AppError> {
        self.command(pid, |node, now| {
            node.resume_app(app, AppHealth::Passing, "", history, now)
        })
    }

    /// Reserves the ledgers of a node's apps, before it leaves.
    pub fn reserve_ledgers(&mut self, pid: Pid, grace: Duration) {
        self.command(pid, |node, now| node.reserve_ledgers(grace, now));
    }

    /// Has a node find what was left behind.
    pub fn list_ledgers(&mut self, pid: Pid) -> LedgerTicket {
        self.command(pid, |node, now| node.list_ledgers(now))
    }

    /// Has a node find what a member wrote last.
    pub fn read_ledger(&mut self, pid: Pid, pick: LedgerPick) -> LedgerTicket {
        self.command(pid, |node, now| node.read_ledger(pick, now))
    }

    /// Has nobody hold a ledger any more.
    pub fn drop_ledger(&mut self, pid: Pid, pick: LedgerPick) -> LedgerTicket {
        self.command(pid, |node, now| node.drop_ledger(pick, now))
    }

    /// Whether a node holds a ledger for another one.
    pub fn holds_ledger(&self, pid: Pid) -> bool {
        self.process(pid).node.held_ledgers() > 0
    }

    /// The answer to a question about ledgers, once it is there.
    pub fn take_ledger(
        &mut self,
        pid: Pid,
        ticket: LedgerTicket,
    ) -> Option<Result<LedgerAnswer, LedgerError>> {
        self.process_mut(pid).ledgers.remove(&ticket)
    }
}
