//! Programs beside simulated processes that want locks.

use super::Cluster;
use crate::agreement::Lineage;
use crate::locks::{
    LockAnswer, LockError, LockId, LockNews, LockSecret, LockTicket, NewLock, Token,
};
use crate::members::Name;
use crate::sim::Pid;
use crate::time::Time;

impl Cluster {
    /// A program beside a node wants a lock.
    pub fn lock(&mut self, pid: Pid, lock: NewLock) -> Result<LockId, LockError> {
        self.command(pid, |node, now| node.lock(lock, now))
    }

    /// The same, and it will resume the lock after a restart.
    pub fn lock_resumably(
        &mut self,
        pid: Pid,
        lock: NewLock,
        nonce: u64,
    ) -> Result<LockId, LockError> {
        self.command(pid, |node, now| node.lock_resumably(lock, nonce, now))
    }

    /// It resumes a lock whose lease lasts `until` then, on the clock of the world.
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

    /// It has read what it was told.
    pub fn note_lock_read(&mut self, pid: Pid, lock: LockId) {
        let process = self.process_mut(pid);
        for node in [&mut process.node]
            .into_iter()
            .chain(process.twin.as_deref_mut())
        {
            node.note_lock_read(lock);
        }
    }

    /// It has ended, or wants the lock no more.
    pub fn unlock(&mut self, pid: Pid, lock: LockId) {
        self.command(pid, |node, now| node.unlock(lock, now));
    }

    /// Somebody beside a node wants to hear who has which lock, or nobody does.
    pub fn watch_locks(&mut self, pid: Pid, is_wanted: bool) {
        self.command(pid, |node, now| node.watch_locks(is_wanted, now));
    }

    /// Asks who has a lock.
    pub fn list_locks(&mut self, pid: Pid, name: Option<Name>) -> LockTicket {
        self.command(pid, |node, now| node.list_locks(name, now))
    }

    /// Takes a lock away from its holder.
    pub fn take_lock(&mut self, pid: Pid, name: Name, token: Option<Token>) -> LockTicket {
        self.command(pid, |node, now| node.take_lock(name, token, now))
    }

    /// Has the holder of a lock publish something.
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

    /// The answer to a question about locks, once it is there.
    pub fn take_lock_answer(
        &mut self,
        pid: Pid,
        ticket: LockTicket,
    ) -> Option<Result<LockAnswer, LockError>> {
        self.process_mut(pid).lock_answers.remove(&ticket)
    }

    /// What the programs beside a process are to hear of locks, each with when it was said, and in
    /// which history.
    pub fn take_lock_news(&mut self, pid: Pid) -> Vec<(Time, Option<Lineage>, LockNews)> {
        std::mem::take(&mut self.process_mut(pid).locks)
    }
}
