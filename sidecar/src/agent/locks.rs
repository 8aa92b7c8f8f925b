//! Lock commands, and the delivery of lock updates to local clients.

use std::collections::BTreeMap;
use std::sync::Arc;

use muster_swim::{
    LockChange, LockId, LockNews, LockSecret, LockTicket, Name, NewLock, Node, Time, Token,
};
use smol::channel::{Receiver, Sender, unbounded};

use super::apps::Lost;
use super::calls::{Clients, DropGuard};
use super::handle::{Answer, CommandError, Handle, Outcome, reply};
use super::report;
use crate::shapes;

/// A client's operation on locks.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum LockCommand {
    /// Acquire a lock.
    Want(NewLock),
    /// Show the holder of one lock, or of all locks.
    List(Option<Name>),
    /// Set the value that a lock's holder publishes.
    Publish {
        /// The lock.
        name: Name,
        /// The holder's fencing token.
        token: Token,
        /// The new value.
        value: String,
    },
    /// Revoke a lock.
    Take {
        /// The lock.
        name: Name,
        /// Revoke it only if the holder has this fencing token.
        token: Option<Token>,
    },
    /// Subscribe to lock events.
    Watch,
}

/// How a lock request relates to a restart of the agent.
pub(crate) enum Resumption {
    /// The client will resume the lock after a restart.
    Later,
    /// The client held the lock before the restart, with a lease `until` then.
    Now { secret: LockSecret, until: Time },
}

/// A requested or held lock. Dropping the last clone releases it or cancels the request.
#[derive(Clone, Debug)]
pub struct Locking {
    guard: Arc<DropGuard>,
    id: LockId,
    news: Receiver<LockNews>,
}

/// A subscription to lock events. Dropping the last clone ends it.
#[derive(Clone, Debug)]
pub struct Watching(Arc<DropGuard>);

impl Locking {
    /// Updates on the state of the request.
    pub(crate) fn news(&self) -> Receiver<LockNews> {
        self.news.clone()
    }

    /// The node's ID for the request.
    pub(crate) fn id(&self) -> LockId {
        self.id
    }
}

impl PartialEq for Locking {
    fn eq(&self, other: &Locking) -> bool {
        self.guard.what == other.guard.what
    }
}

impl Eq for Locking {}

impl PartialEq for Watching {
    fn eq(&self, other: &Watching) -> bool {
        Arc::ptr_eq(&self.0, &other.0)
    }
}

impl Eq for Watching {}

/// The clients that request, query or watch locks.
#[derive(Default)]
pub(super) struct LockClients {
    wanted: BTreeMap<LockId, Sender<LockNews>>,
    asked: BTreeMap<LockTicket, Answer>,
    watchers: usize,
}

impl LockClients {
    fn follow(&mut self, id: LockId, handle: &Handle) -> Locking {
        let (sender, news) = unbounded();
        self.wanted.insert(id, sender);
        let (what, lost) = (Lost::Lock(id), handle.lost_sender());
        let guard = Arc::new(DropGuard { what, lost });
        Locking { guard, id, news }
    }

    pub(super) fn forget(&mut self, id: LockId) {
        self.wanted.remove(&id);
    }

    /// Removes a watcher. The node stops watching when the last one is gone.
    pub(super) fn remove_watcher(&mut self, handle: &Handle, now: Time) {
        self.watchers -= 1;
        if self.watchers == 0 {
            handle.change(|node| node.watch_locks(false, now));
        }
    }
}

impl Handle {
    /// Requests a lock that stays held while the agent restarts.
    pub(crate) async fn lock_resumably(
        &self,
        lock: NewLock,
        resumption: Resumption,
    ) -> Result<Locking, CommandError> {
        let request = |handle: &Handle, now| handle.request_lock(lock, resumption, now);
        self.run_in_loop(request).await
    }

    fn request_lock(
        &self,
        lock: NewLock,
        resumption: Resumption,
        now: Time,
    ) -> Result<Locking, CommandError> {
        self.check_running()?;
        let id = match resumption {
            Resumption::Later => {
                let mut nonce = [0; 8];
                match super::fill_random(&mut nonce) {
                    Ok(()) => {
                        let nonce = u64::from_le_bytes(nonce);
                        self.change(|node| node.lock_resumably(lock, nonce, now))
                    }
                    // Without a secret the client knows that it cannot resume.
                    Err(_) => self.change(|node| node.lock(lock, now)),
                }
            }
            Resumption::Now { secret, until } => {
                self.change(|node| node.resume_lock(lock, secret, until, now))
            }
        };
        let id = id.map_err(CommandError::Lock)?;
        Ok(self.clients().locks.follow(id, self))
    }
}

impl Clients {
    /// Applies the command to the node. `Want` and `Watch` are answered immediately, the rest
    /// later.
    pub(crate) fn lock(
        &mut self,
        command: LockCommand,
        answer: Answer,
        handle: &Handle,
        now: Time,
    ) {
        let lost = handle.lost_sender();
        let asked = match command {
            LockCommand::Want(lock) => {
                let id = handle.change(|node| node.lock(lock, now));
                let wanted = id.map(|id| Outcome::Locking(self.locks.follow(id, handle)));
                return reply(&answer, wanted.map_err(CommandError::Lock));
            }
            LockCommand::Watch => {
                self.locks.watchers += 1;
                if self.locks.watchers == 1 {
                    handle.change(|node| node.watch_locks(true, now));
                }
                let what = Lost::Watcher;
                let watching = Watching(Arc::new(DropGuard { what, lost }));
                return reply(&answer, Ok(Outcome::Watching(watching)));
            }
            LockCommand::List(name) => Ok(handle.change(|node| node.list_locks(name, now))),
            LockCommand::Publish { name, token, value } => {
                handle.change(|node| node.publish_lock(name, token, value, now))
            }
            LockCommand::Take { name, token } => {
                Ok(handle.change(|node| node.take_lock(name, token, now)))
            }
        };
        match asked {
            Ok(ticket) => {
                self.locks.asked.insert(ticket, answer);
            }
            Err(error) => reply(&answer, Err(CommandError::Lock(error))),
        }
    }

    /// Delivers the node's pending lock updates and results.
    pub(super) fn deliver_lock_updates(&mut self, handle: &Handle) {
        while let Some(news) = handle.change(Node::poll_lock) {
            let lock = match &news {
                LockNews::Waits { lock, .. }
                | LockNews::Held { lock, .. }
                | LockNews::Lost { lock, .. }
                | LockNews::Refused { lock, .. } => *lock,
                LockNews::Changed(change) => {
                    publish(change, handle);
                    continue;
                }
            };
            if let Some(program) = self.locks.wanted.get(&lock) {
                let _ = program.try_send(news);
            }
        }
        while let Some((ticket, result)) = handle.change(Node::poll_lock_answer) {
            if let Some(answer) = self.locks.asked.remove(&ticket) {
                let result = result.map(Outcome::Locks).map_err(CommandError::Lock);
                reply(&answer, result);
            }
        }
    }
}

/// Publishes and logs a change of a lock's holder.
fn publish(change: &LockChange, handle: &Handle) {
    let event = handle.read(|node| shapes::lock_event(change, node, handle.clock()));
    report::event(handle.log().borrow_mut().publish(event));
}
