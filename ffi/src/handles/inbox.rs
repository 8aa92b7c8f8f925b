//! An inbox, and the calls that it receives.

use std::sync::Mutex;
use std::time::Duration;

use muster_client::shapes::ShardToken;
use muster_client::{Calls, IncomingCall};

use super::worker::token_of;
use super::{Exclusive, Local};
use crate::failure::Failure;
use crate::text::{Content, Text};

/// The incoming calls of one topic.
#[derive(Debug)]
pub struct Inbox(pub(crate) Exclusive<Calls>);

/// A call that has begun. Its contents stay readable after the answer.
#[derive(Debug)]
pub struct Incoming {
    pub(crate) body: Content,
    pub(crate) sender: Text,
    pub(crate) topic: Text,
    pub(crate) shard: Option<ShardToken>,
    unanswered: Local<Mutex<Option<IncomingCall>>>,
}

impl Inbox {
    pub(crate) fn new(calls: Calls) -> Inbox {
        Inbox(Exclusive::new("inbox", calls))
    }

    pub(crate) fn wait(&self, timeout_ms: i64) -> Result<Incoming, Failure> {
        let call = self
            .0
            .wait(timeout_ms, |calls| match calls.wait(Duration::ZERO) {
                Err(_) if calls.has_ended() => Err(Failure::ended()),
                next => Ok(next?),
            })?;
        Ok(Incoming {
            body: Content::new(call.body()),
            sender: Text::new(call.sender()),
            topic: Text::new(call.topic()),
            shard: call.shard().map(token_of),
            unanswered: Local::new("call", Mutex::new(Some(call))),
        })
    }
}

impl Incoming {
    pub(crate) fn answer(&self, status: u8, body: &[u8]) -> Result<(), Failure> {
        let call = self.unanswered.enter()?.take();
        let call =
            call.ok_or_else(|| Failure::invalid("this call was already answered: free it"))?;
        call.answer(status, body)?
            .then_some(())
            .ok_or_else(Failure::ended)
    }
}
