//! A call to other members, and its outcomes.

use std::time::Duration;

use muster_client::{Call, Line, PendingCall};

use super::Exclusive;
use crate::failure::Failure;
use crate::options::{Builder, Given, OptionId};
use crate::text::{Content, Text};

/// What became of a call on one member. The numbers are stable.
#[repr(C)]
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum CallResult {
    /// It may have been executed.
    Unknown = 0,
    /// A consumer has executed and answered it.
    Answered = 1,
    /// A consumer has received it, and no answer was requested.
    Delivered = 2,
    /// It never started and never will, so it is safe to repeat.
    NotDone = 3,
}

/// A call in progress.
#[derive(Debug)]
pub struct Outgoing(pub(crate) Exclusive<PendingCall>);

/// The outcome of a call on one member.
#[derive(Debug)]
pub struct Outcome {
    pub(crate) member: Option<Text>,
    pub(crate) result: CallResult,
    pub(crate) status: Option<u8>,
    pub(crate) body: Content,
    pub(crate) reason: Option<Text>,
}

pub(crate) fn describe<'a>(
    target: &'a str,
    topic: &'a str,
    body: Option<&'a [u8]>,
    mut options: Given,
) -> Result<Call<'a>, Failure> {
    let mut call = Call::new(target, topic)
        .maybe(body, Call::with_body)
        .maybe(options.time(OptionId::TimeoutMs), Call::within)
        .maybe(options.number(OptionId::Instance), Call::to_life)
        .maybe(options.text(OptionId::IdempotencyKey), Call::with_key)
        .maybe(options.text(OptionId::ShardKey), Call::with_shard_key);
    if options.flag(OptionId::Redeliver) {
        call = call.redelivered();
    }
    if options.flag(OptionId::NoAnswer) {
        call = call.unanswered();
    }
    options.finish().map(|()| call)
}

impl Outgoing {
    pub(crate) fn new(call: PendingCall) -> Outgoing {
        Outgoing(Exclusive::new("call", call))
    }

    pub(crate) fn wait(&self, timeout_ms: i64) -> Result<Outcome, Failure> {
        match self
            .0
            .wait(timeout_ms, |call| Ok(call.wait(Duration::ZERO)?))?
        {
            Line::Is(called) => Ok(Outcome::new(Some(&called.member), (&called).into())),
            Line::End => Err(Failure::ended()),
        }
    }
}

impl Outcome {
    pub(crate) fn new(member: Option<&str>, outcome: muster_client::Outcome) -> Outcome {
        use muster_client::Outcome::{Answered, Delivered, NotDone, Unknown};
        let (result, answer, reason) = match outcome {
            Answered { status, body } => (CallResult::Answered, Some((status, body)), None),
            Delivered => (CallResult::Delivered, None, None),
            NotDone(reason) => (CallResult::NotDone, None, Some(reason)),
            Unknown(reason) => (CallResult::Unknown, None, Some(reason)),
        };
        let (status, body) = answer.unzip();
        Outcome {
            member: member.map(Text::new),
            result,
            status,
            body: Content::new(body.unwrap_or_default()),
            reason: reason.as_deref().map(Text::new),
        }
    }
}
