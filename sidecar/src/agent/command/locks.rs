//! Lock commands, and the handles that they return.

use std::sync::Arc;

use muster_swim::{LockId, LockUpdate, Name, NewLock, Token};
use smol::channel::Receiver;

use crate::agent::trigger::Trigger;

/// A client's operation on locks.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum LockCommand {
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

/// A requested or held lock. Dropping the last clone releases it or cancels the request.
#[derive(Clone, Debug)]
pub(crate) struct Locking {
    pub(in crate::agent) trigger: Arc<Trigger>,
    pub(in crate::agent) id: LockId,
    pub(in crate::agent) news: Receiver<LockUpdate>,
}

impl Locking {
    /// Updates on the state of the request.
    pub(crate) fn news(&self) -> Receiver<LockUpdate> {
        self.news.clone()
    }

    /// The node's ID for the request.
    pub(crate) fn id(&self) -> LockId {
        self.id
    }
}

impl PartialEq for Locking {
    fn eq(&self, other: &Locking) -> bool {
        self.trigger == other.trigger
    }
}

impl Eq for Locking {}

/// A subscription to lock events. Dropping the last clone ends it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Watching(pub(in crate::agent) Arc<Trigger>);
