//! Commands for locks, issued on behalf of a node's local programs.

use std::time::Duration;

use super::Cluster;
use crate::agreed_state::Lineage;
use crate::base::Time;
use crate::features::leases::Failure;
use crate::features::locks::{
    Deferral, LockAnswer, LockEntry, LockError, LockId, LockOptions, LockSecret, LockSuccession,
    LockTicket, LockUpdate, NewLock, RunDecision, RunOutcome, Token,
};
use crate::members::Name;
use crate::sim::Pid;

impl Cluster {
    /// Requests a lock.
    pub fn lock(&mut self, pid: Pid, lock: NewLock) -> Result<LockId, LockError> {
        self.command(pid, |node, now| node.lock(lock, now))
    }

    /// Requests a lock that can be resumed after the agent restarts.
    pub fn lock_resumably(
        &mut self,
        pid: Pid,
        lock: NewLock,
        nonce: u64,
    ) -> Result<LockId, LockError> {
        self.command(pid, |node, now| node.lock_resumably(lock, nonce, now))
    }

    /// Requests a resumable lock with options.
    pub fn lock_with(
        &mut self,
        pid: Pid,
        lock: NewLock,
        options: &LockOptions,
        nonce: u64,
    ) -> Result<LockId, LockError> {
        self.command(pid, |node, now| {
            node.lock_with(lock, options.clone(), Some(nonce), now)
        })
    }

    /// Resumes a lock whose lease expires at `until`, in simulation time.
    pub fn resume_lock(
        &mut self,
        pid: Pid,
        lock: NewLock,
        secret: &LockSecret,
        until: Time,
    ) -> Result<LockId, LockError> {
        let left = until.since(self.now());
        self.command(pid, |node, now| {
            node.resume_lock(lock, secret.clone(), now + left, now)
        })
    }

    /// Records that the program has read its notifications about a lock.
    pub fn note_lock_read(&mut self, pid: Pid, lock: LockId) {
        let process = self.process_mut(pid);
        for node in [&mut process.node]
            .into_iter()
            .chain(process.twin.as_deref_mut())
        {
            node.note_lock_read(lock);
        }
    }

    /// Releases a lock, or stops waiting for it.
    pub fn unlock(&mut self, pid: Pid, lock: LockId) {
        self.command(pid, |node, now| node.unlock(lock, now));
    }

    /// Starts or stops watching for changes of lock holders.
    pub fn watch_locks(&mut self, pid: Pid, is_wanted: bool) {
        self.command(pid, |node, now| node.watch_locks(is_wanted, now));
    }

    /// Sets the pause between a watcher's polls.
    pub fn pace_lock_watch(&mut self, pid: Pid, pause: std::time::Duration) {
        self.command(pid, |node, _| node.pace_lock_watch(pause));
    }

    /// Queries the holder of one lock, or of all locks.
    pub fn list_locks(&mut self, pid: Pid, name: Option<Name>) -> LockTicket {
        self.command(pid, |node, now| node.list_locks(name, now))
    }

    /// Revokes a lock from its holder.
    pub fn take_lock(&mut self, pid: Pid, name: Name, token: Option<Token>) -> LockTicket {
        self.command(pid, |node, now| node.take_lock(name, token, now))
    }

    /// Reports why a holder is about to give up its lock.
    pub fn fail_lock(
        &mut self,
        pid: Pid,
        name: Name,
        token: Token,
        failure: Failure,
    ) -> LockTicket {
        self.command(pid, |node, now| node.fail_lock(name, token, failure, now))
    }

    /// Moves a lock to a waiter.
    pub fn move_lock(
        &mut self,
        pid: Pid,
        held: (Name, Token),
        to: Option<Name>,
        timeout: Duration,
    ) -> LockTicket {
        self.command(pid, |node, now| node.move_lock(held, to, timeout, now))
    }

    /// Asks whether a holder whose work is failing should give up its lock.
    pub fn propose_failover(
        &mut self,
        pid: Pid,
        held: (Name, Token),
        failure: Failure,
        lasted: Duration,
    ) -> LockTicket {
        self.command(pid, |node, now| {
            node.propose_failover(held, failure, lasted, now)
        })
    }

    /// Takes the answer to a proposed failover, if it has arrived.
    pub fn take_deferral(
        &mut self,
        pid: Pid,
        ticket: LockTicket,
    ) -> Option<Result<Option<Deferral>, LockError>> {
        self.process_mut(pid).deferrals.remove(&ticket)
    }

    /// Pauses a lock's failover, or with zero resumes it.
    pub fn pause_lock(&mut self, pid: Pid, name: Name, time: Duration) -> LockTicket {
        self.command(pid, |node, now| node.pause_lock(name, time, now))
    }

    /// Asks whether a holder may start a cron job that became due `age` ago.
    pub fn begin_run(
        &mut self,
        pid: Pid,
        held: (Name, Token),
        min_hold: Duration,
        age: Duration,
    ) -> LockTicket {
        self.command(pid, |node, now| {
            node.begin_run(held, min_hold, Some(age), Some("cron".to_owned()), now)
        })
    }

    /// Takes the decision about a cron job, if it has arrived.
    pub fn take_run(
        &mut self,
        pid: Pid,
        ticket: LockTicket,
    ) -> Option<Result<RunDecision, LockError>> {
        self.process_mut(pid).runs.remove(&ticket)
    }

    /// Reports how a run has ended.
    pub fn end_run(&mut self, pid: Pid, held: (Name, Token), outcome: RunOutcome) -> LockTicket {
        self.command(pid, |node, now| node.end_run(held, outcome, now))
    }

    /// Queries the committed entries of a lock.
    pub fn list_lock_entries(&mut self, pid: Pid, name: Name) -> LockTicket {
        self.command(pid, |node, now| node.list_lock_entries(name, now))
    }

    /// Takes the list of entries, if it has arrived.
    pub fn take_lock_entries(
        &mut self,
        pid: Pid,
        ticket: LockTicket,
    ) -> Option<Result<Vec<LockEntry>, LockError>> {
        self.process_mut(pid).lock_entries.remove(&ticket)
    }

    /// Takes the pending notifications of one request.
    pub fn take_news_of_lock(&mut self, pid: Pid, id: LockId) -> Vec<LockUpdate> {
        let own = self.process_mut(pid).locks.extract_if(.., |of| match of.2 {
            LockUpdate::Waits { lock, .. }
            | LockUpdate::Held { lock, .. }
            | LockUpdate::Lost { lock, .. }
            | LockUpdate::Refused { lock, .. } => lock == id,
            LockUpdate::Changed(_) => false,
        });
        own.map(|of| of.2).collect()
    }

    /// Queries the waiters of a lock.
    pub fn list_waiters(&mut self, pid: Pid, name: Name) -> LockTicket {
        self.command(pid, |node, now| node.list_waiters(name, now))
    }

    /// Takes the list of waiters, if it has arrived.
    pub fn take_succession(
        &mut self,
        pid: Pid,
        ticket: LockTicket,
    ) -> Option<Result<LockSuccession, LockError>> {
        self.process_mut(pid).successions.remove(&ticket)
    }

    /// Drains a member with its locks.
    pub fn drain_locks(&mut self, pid: Pid) {
        self.command(pid, crate::Node::drain_locks);
    }

    /// Publishes a value on behalf of a lock's holder.
    pub fn publish_lock(
        &mut self,
        pid: Pid,
        name: Name,
        token: Token,
        value: &str,
    ) -> Result<LockTicket, LockError> {
        self.command(pid, |node, now| {
            node.publish_lock(name, token, value.to_owned(), now)
        })
    }

    /// Takes the result of a lock request, if it has arrived.
    pub fn take_lock_answer(
        &mut self,
        pid: Pid,
        ticket: LockTicket,
    ) -> Option<Result<LockAnswer, LockError>> {
        self.process_mut(pid).lock_answers.remove(&ticket)
    }

    /// Takes a process's pending lock notifications, each with the time and the history in which it
    /// was emitted.
    pub fn take_lock_news(&mut self, pid: Pid) -> Vec<(Time, Option<Lineage>, LockUpdate)> {
        std::mem::take(&mut self.process_mut(pid).locks)
    }
}
