//! What calls borrow from the node.

use std::ops::{Deref, DerefMut};

use crate::base::{Binding, StreamId, Time, Token};
use crate::members::Name;
use crate::runtime::Topic;
use crate::wire::{CallMessage, Frame};

/// What calls need to know about the features that are built on them.
pub(crate) trait Host {
    /// The feature that serves a reserved topic.
    fn feature(&self, topic: &Name) -> Option<Topic>;

    /// The consumers of the local program that holds the lock with this token, if there is one.
    fn holder(&self, lock: &Name, token: Token, now: Time) -> Option<Binding>;
}

pub(crate) struct CallContext<'a> {
    node: crate::runtime::Context<'a>,
    host: &'a dyn Host,
}

impl<'a> CallContext<'a> {
    pub(crate) fn new(node: crate::runtime::Context<'a>, host: &'a dyn Host) -> CallContext<'a> {
        CallContext { node, host }
    }

    pub(super) fn feature(&self, topic: &Name) -> Option<Topic> {
        self.host.feature(topic)
    }

    /// The consumers of a call that may require a lock. `None` if no local program holds it.
    pub(super) fn holder(&self, lock: Option<&(Name, Token)>) -> Option<Binding> {
        match lock {
            Some((lock, token)) => self.host.holder(lock, *token, self.now),
            None => Some(Binding::Member),
        }
    }

    pub(super) fn send_frame(&mut self, stream: StreamId, message: CallMessage) {
        self.streams().send(stream, &Frame::Call(message));
    }
}

impl<'a> Deref for CallContext<'a> {
    type Target = crate::runtime::Context<'a>;

    fn deref(&self) -> &Self::Target {
        &self.node
    }
}

impl DerefMut for CallContext<'_> {
    fn deref_mut(&mut self) -> &mut Self::Target {
        &mut self.node
    }
}
