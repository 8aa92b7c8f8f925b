//! Calls: requests from one member to another, with an exact outcome (design: Calls).
//!
//! [`Calls`] has two sides. The caller numbers its calls, and resends each until it receives an
//! outcome. The called member deduplicates them by number, and gives each to a consumer of its
//! topic, once and never after the deadline. They use a stream that the caller opens on demand.
//! This module does no I/O: it returns [`CallOutput`]s.

mod any;
mod callee;
mod caller;
mod internal;

use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

use serde::{Deserialize, Serialize};

use crate::agreement::Surroundings;
use crate::bounded;
use crate::limits;
use crate::locks::Token;
use crate::members::{Instance, Name};
use crate::stream::StreamId;
use crate::time::Time;
use crate::wire::CallMessage;
use any::Candidates;
#[cfg(test)]
pub(crate) use any::LimitedCall;
use callee::Callee;
use caller::Caller;
pub(crate) use internal::{Internal, Service};

/// Identifies an outgoing call. A node never reuses an id. See the example of
/// [`Node::call`](crate::Node::call).
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct CallId(pub u64);

/// Identifies an incoming call; see the example of [`Node::attend`](crate::Node::attend).
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct OfferId(pub u64);

/// Identifies a consumer of a topic; see the example of [`Node::dismiss`](crate::Node::dismiss).
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct ConsumerId(pub u64);

/// The members that a call is addressed to.
///
/// ```
/// use muster_swim::Target;
///
/// let zone = ("zone".to_owned(), "a".to_owned());
/// let all_in_zone = Target::All(Some(zone.clone()));
/// let one_of_them = Target::Any(zone.0, zone.1);
/// ```
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Target {
    /// The member with this name.
    Member(Name),
    /// The current coordinator.
    Coordinator,
    /// Any one member with this tag (key and value).
    Any(String, String),
    /// All members, or all members with this tag.
    All(Option<(String, String)>),
    /// A member, provided that a program on it still holds a lock with this token.
    /// [`Node::list_locks`](crate::Node::list_locks) returns the holders.
    Holder {
        /// The member on which the holder runs.
        member: Name,
        /// The name of the lock.
        lock: Name,
        /// The holder's fencing token.
        token: Token,
    },
}

/// The parameters of a call; see the example of [`Node::call`](crate::Node::call).
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NewCall {
    /// The members to call.
    pub target: Target,
    /// The topic, which selects the consumers on the called member.
    pub topic: Name,
    /// The request, at most [`limits::CALL_BYTES`].
    pub body: Vec<u8>,
    /// How long the call may take. It never begins after this time.
    pub deadline: Duration,
    /// If set, only this instance of the member may execute the call.
    pub instance: Option<Instance>,
    /// An idempotency key. A call with the key of an earlier call waits for that call, or gets its
    /// answer.
    pub key: Option<Name>,
    /// Whether the call goes to another consumer if its consumer disappears after beginning it.
    pub redeliver: bool,
    /// Whether the caller wants an answer. If not, the call succeeds once it is queued for a
    /// consumer.
    pub answers: bool,
}

/// Why a call could not be made. Nothing was sent.
///
/// ```
/// use muster_swim::{CallError, Name};
///
/// let error = CallError::NoSuchMember(Name::new("bert")?);
/// assert_eq!(error.to_string(), r#"no member named "bert" is known to this agent"#);
/// # Ok::<(), Box<dyn std::error::Error>>(())
/// ```
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum CallError {
    /// The body is too long.
    #[error("the body of the call is {0} bytes; the limit is {max}", max = limits::CALL_BYTES)]
    TooLong(usize),
    /// No such member is known.
    #[error("no member named {0:?} is known to this agent")]
    NoSuchMember(Name),
    /// No member has the tag.
    #[error("no member has the tag {0}={1}")]
    Nobody(String, String),
    /// There is currently no coordinator.
    #[error("there is currently no coordinator: try again in a moment")]
    NoCoordinator,
    /// Too many calls are pending.
    #[error("{max} calls are already in progress: try again in a moment", max = limits::OPEN_CALLS)]
    TooMany,
    /// This member is leaving.
    #[error("this member is leaving")]
    Stopped,
    /// The topic is reserved for internal calls.
    #[error("topics that start with {own:?} are reserved: choose another topic", own = limits::OWN_TOPICS)]
    Reserved,
}

/// The outcome of a call on one member.
///
/// ```
/// use muster_swim::{CallOutcome, NotDone};
///
/// /// Whether the same call can be made again without doing anything twice.
/// fn is_safe_to_repeat(outcome: &CallOutcome) -> bool {
///     matches!(outcome, CallOutcome::NotDone(_))
/// }
/// assert!(is_safe_to_repeat(&CallOutcome::NotDone(NotDone::Full)));
/// ```
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum CallOutcome {
    /// The call was executed, and its consumer answered.
    Answered {
        /// 0 for success, like the exit status of a command.
        status: u8,
        /// The answer, at most [`limits::CALL_BYTES`].
        #[serde(with = "bounded::bytes")]
        body: Vec<u8>,
    },
    /// The call was queued for a consumer, and no answer was requested.
    Told,
    /// The call never began, and never will.
    NotDone(NotDone),
    /// The call may have been executed, in whole or in part.
    Unknown(Unknown),
}

/// Why a call never began.
///
/// ```
/// use muster_swim::NotDone;
///
/// assert_eq!(NotDone::NoConsumer.as_str(), "no-consumer");
/// ```
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum NotDone {
    /// The member has no consumer for the topic.
    NoConsumer,
    /// Too many calls are queued on the member.
    Full,
    /// The deadline passed before the call began.
    Expired,
    /// The member is not the requested instance.
    OtherLife,
    /// The member died or left before the call was sent.
    MemberGone,
    /// The member could not be reached in time.
    Unreached,
    /// The member runs an earlier release that does not support calls.
    Earlier,
    /// The calling or the called member was leaving.
    Leaving,
    /// No program on the member holds the required lock.
    NotHolder,
}

impl NotDone {
    /// The value used in listings and JSON.
    pub fn as_str(self) -> &'static str {
        match self {
            NotDone::NoConsumer => "no-consumer",
            NotDone::Full => "full",
            NotDone::Expired => "expired",
            NotDone::OtherLife => "other-life",
            NotDone::MemberGone => "member-gone",
            NotDone::Unreached => "unreached",
            NotDone::Earlier => "earlier-release",
            NotDone::Leaving => "leaving",
            NotDone::NotHolder => "not-holder",
        }
    }
}

/// Why the outcome of a call is unknown.
///
/// ```
/// use muster_swim::Unknown;
///
/// assert_eq!(Unknown::AtWork.as_str(), "at-work");
/// ```
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Unknown {
    /// The consumer disappeared after it began the call.
    ConsumerGone,
    /// The member died, left or restarted after the call was sent.
    MemberGone,
    /// The call was still running at the deadline.
    AtWork,
    /// The call was sent, and the member has not responded since.
    Silent,
    /// The calling member was leaving.
    Leaving,
}

impl Unknown {
    /// The value used in listings and JSON.
    pub fn as_str(self) -> &'static str {
        match self {
            Unknown::ConsumerGone => "consumer-gone",
            Unknown::MemberGone => "member-gone",
            Unknown::AtWork => "at-work",
            Unknown::Silent => "silent",
            Unknown::Leaving => "leaving",
        }
    }
}

/// A call as its consumer receives it; see the example of [`Node::attend`](crate::Node::attend).
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Offer {
    /// The id of the call on this member.
    pub id: OfferId,
    /// The calling member.
    pub from: Name,
    /// The topic.
    pub topic: Name,
    /// The request.
    pub body: Vec<u8>,
    /// A lower bound on the time until the deadline.
    pub left: Duration,
}

/// A notification for a caller or a consumer; see the example of
/// [`Node::attend`](crate::Node::attend).
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum CallNews {
    /// The outcome of a call on one member.
    Told {
        /// The call.
        call: CallId,
        /// The called member.
        member: Name,
        /// Its instance, if known.
        instance: Option<Instance>,
        /// The outcome.
        outcome: CallOutcome,
    },
    /// Every called member has an outcome.
    Over {
        /// The call.
        call: CallId,
    },
    /// A call is offered to a consumer.
    Offered {
        /// The consumer.
        consumer: ConsumerId,
        /// The call.
        offer: Offer,
    },
    /// The reply to a consumer that asked to begin a call.
    Begun {
        /// The call.
        offer: OfferId,
        /// Whether the consumer may begin. False if the caller is no longer waiting.
        may: bool,
    },
}

/// Why a consumer could not begin or answer a call.
///
/// ```
/// use muster_swim::OfferError;
///
/// let error = OfferError::NotBegun;
/// assert_eq!(error.to_string(), "the call has not begun: begin it before you answer it");
/// ```
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum OfferError {
    /// The call is not, or no longer, offered to this consumer.
    #[error("this call is not available: it expired, or another consumer has taken it")]
    Gone,
    /// The consumer must begin the call first, so that its outcome is exact.
    #[error("the call has not begun: begin it before you answer it")]
    NotBegun,
    /// The answer is too long.
    #[error("the answer exceeds the limit of {max} bytes", max = limits::CALL_BYTES)]
    TooLong,
}

/// An effect that the node must perform.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum CallOutput {
    /// Open a stream to this member, and report its id.
    Open { to: Name },
    /// Send a message on a stream.
    Send {
        stream: StreamId,
        message: CallMessage,
    },
    /// Close a stream.
    Close { stream: StreamId },
    /// This member is calling itself: pass the message to [`Calls::handle_local`].
    Local { message: CallMessage },
    /// Another process has made calls under this process's identity, so one of them is a clone.
    CloneDetected,
}

/// The calling and the receiving side of a member's calls.
#[derive(Debug, Default)]
pub(crate) struct Calls {
    /// The instance that this process had at its first call. It identifies the caller even if the
    /// process continues as a new instance, so the call numbers continue too.
    session: Option<Instance>,
    caller: Caller,
    callee: Callee,
    outputs: VecDeque<CallOutput>,
    news: VecDeque<CallNews>,
    /// The pending internal calls, with their service and request id.
    internal_calls: BTreeMap<CallId, (Service, u64)>,
    internal: VecDeque<Internal>,
    /// The locks that local programs hold, and when their leases expire.
    held: BTreeMap<(Name, Token), Time>,
}

impl Calls {
    /// Offer ids start at the instance number, so that a late answer to a call of an earlier
    /// instance cannot match a call of this one.
    pub(crate) fn new(instance: Instance) -> Calls {
        let mut calls = Calls::default();
        calls.callee.last = instance.0;
        calls
    }

    /// Sets the locks that local programs hold, and when their leases expire.
    pub(crate) fn set_held(&mut self, held: BTreeMap<(Name, Token), Time>) {
        self.held = held;
    }

    /// Takes the pending effects, which must be performed in order.
    pub(crate) fn take_outputs(&mut self) -> VecDeque<CallOutput> {
        std::mem::take(&mut self.outputs)
    }

    pub(crate) fn poll_news(&mut self) -> Option<CallNews> {
        self.news.pop_front()
    }

    /// When [`Calls::handle_timeout`] must be called next.
    pub(crate) fn poll_timeout(&self) -> Option<Time> {
        let times = [self.caller.poll_timeout(), self.callee.poll_timeout()];
        times.into_iter().flatten().min()
    }

    pub(crate) fn handle_timeout(&mut self, cx: &Surroundings<'_>) {
        self.expire_calls(cx);
        self.expire_offers(cx.now);
    }

    /// Whether there are no calls, consumers or streams.
    pub(crate) fn is_idle(&self) -> bool {
        self.caller.is_idle() && self.callee.is_idle()
    }

    fn session(&mut self, cx: &Surroundings<'_>) -> Instance {
        *self.session.get_or_insert(cx.me.instance)
    }

    /// An instance has ended, through a verdict or because a newer one replaced it.
    pub(crate) fn handle_gone(&mut self, name: &Name, gone: Instance, cx: &Surroundings<'_>) {
        self.on_callee_gone(name, gone, cx);
        self.on_caller_gone(name, gone, cx.now);
    }

    /// This member is leaving: it makes no more calls, and begins none.
    pub(crate) fn handle_leaving(&mut self, cx: &Surroundings<'_>) {
        self.stop_calling(cx);
        self.stop_answering(cx.now);
    }

    /// Handles a message that this member sent to itself.
    pub(crate) fn handle_local(&mut self, message: CallMessage, cx: &Surroundings<'_>) {
        let me = (cx.me.name.clone(), self.session(cx));
        self.callee.own = Some(me.clone());
        match message {
            CallMessage::Hello { .. }
            | CallMessage::Call { .. }
            | CallMessage::Waits { .. }
            | CallMessage::ForHolder { .. }
            | CallMessage::Forget { .. } => self.on_caller_message(&me, message, cx.now),
            CallMessage::Welcome { .. }
            | CallMessage::Ask { .. }
            | CallMessage::Begun { .. }
            | CallMessage::Outcome { .. } => self.on_callee_message(&me.0, message, cx),
        }
    }

    /// Starts a call. Its outcomes are reported as [`CallNews`]. `pick` is a random number.
    pub(crate) fn call(
        &mut self,
        call: NewCall,
        coordinator: Option<Name>,
        pick: usize,
        cx: &Surroundings<'_>,
    ) -> Result<CallId, CallError> {
        if call.body.len() > limits::CALL_BYTES {
            return Err(CallError::TooLong(call.body.len()));
        }
        if !cx.lifecycle.stays() {
            return Err(CallError::Stopped);
        }
        if call.topic.as_str().starts_with(limits::OWN_TOPICS) {
            return Err(CallError::Reserved);
        }
        let members = caller::choose(&call.target, coordinator, cx)?;
        match call.target {
            Target::Any(..) => {
                let candidates = Candidates::new(members, pick, call.answers);
                self.begin_at_any(call, candidates, cx)
            }
            Target::Member(_) | Target::Coordinator | Target::All(_) | Target::Holder { .. } => {
                self.begin(call, members, cx)
            }
        }
    }
}
