//! What calls borrow from the node.

use std::ops::{Deref, DerefMut};

use crate::effect::Topic;
use crate::members::Name;
use crate::stream::StreamId;
use crate::time::Time;
use crate::token::Token;
use crate::wire::{CallMessage, Frame};

/// What calls need to know about the features that are built on them.
pub(crate) trait Host {
    /// The feature that serves a reserved topic.
    fn feature(&self, topic: &Name) -> Option<Topic>;

    /// Whether a local program holds the lock with this token.
    fn holds(&self, lock: &Name, token: Token, now: Time) -> bool;
}

pub(crate) struct Context<'a> {
    node: crate::context::Context<'a>,
    host: &'a dyn Host,
}

impl<'a> Context<'a> {
    pub(crate) fn new(node: crate::context::Context<'a>, host: &'a dyn Host) -> Context<'a> {
        Context { node, host }
    }

    pub(super) fn feature(&self, topic: &Name) -> Option<Topic> {
        self.host.feature(topic)
    }

    /// Whether a local program holds `lock`. True if no lock is required.
    pub(super) fn holds(&self, lock: Option<&(Name, Token)>) -> bool {
        lock.is_none_or(|(lock, token)| self.host.holds(lock, *token, self.now))
    }

    pub(super) fn send_frame(&mut self, stream: StreamId, message: CallMessage) {
        self.streams().send(stream, &Frame::Call(message));
    }
}

impl<'a> Deref for Context<'a> {
    type Target = crate::context::Context<'a>;

    fn deref(&self) -> &Self::Target {
        &self.node
    }
}

impl DerefMut for Context<'_> {
    fn deref_mut(&mut self) -> &mut Self::Target {
        &mut self.node
    }
}
