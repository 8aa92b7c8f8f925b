//! A member tells another one something now, and hears exactly what became of it (design: Calls).
//!
//! [`Calls`] has two halves. A caller numbers its calls and says each until it hears an outcome; a
//! number is one call, however often it comes. The member that is called gives it to a consumer of
//! its topic, once, and never after the deadline. Both speak on a stream that the caller opens when
//! it needs one. Nothing here does any IO: what is to be sent comes out as [`CallOutput`]s.

mod any;
mod callee;
mod caller;
mod inner;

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
pub(crate) use inner::{Inner, Service};

/// The number of a call, never used twice by one node; see the example of
/// [`Node::call`](crate::Node::call).
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct CallId(pub u64);

/// The number of a call at the member that is called; see the example of
/// [`Node::attend`](crate::Node::attend).
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct OfferId(pub u64);

/// Who takes calls of a topic; see the example of [`Node::dismiss`](crate::Node::dismiss).
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct ConsumerId(pub u64);

/// Whom a call is for.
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
    /// This member.
    Member(Name),
    /// The one that decides.
    Coordinator,
    /// One that has this tag, key and value.
    Any(String, String),
    /// Each one, or each that has this tag.
    All(Option<(String, String)>),
    /// This member, as long as a program beside it has that lock with this token:
    /// [`Node::list_locks`](crate::Node::list_locks) tells who has which.
    Holder {
        /// Beside which the program is.
        member: Name,
        /// Which lock.
        lock: Name,
        /// With which it has it.
        token: Token,
    },
}

/// What a caller wants; see the example of [`Node::call`](crate::Node::call).
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NewCall {
    /// Of whom.
    pub target: Target,
    /// Who takes it there.
    pub topic: Name,
    /// At most [`limits::CALL_BYTES`].
    pub body: Vec<u8>,
    /// How long it may take; nothing begins later.
    pub deadline: Duration,
    /// Only this life of the member.
    pub instance: Option<Instance>,
    /// A call with the key of an earlier one waits for that one, or gets its answer.
    pub key: Option<Name>,
    /// Whether another consumer gets it when the one that had begun it is gone.
    pub redeliver: bool,
    /// Whether an answer is wanted; else it is enough that a consumer will have it.
    pub answers: bool,
}

/// Why nothing was called. The caller is at fault, or there is nobody.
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
    /// Nobody has that tag.
    #[error("no member has the tag {0}={1}")]
    Nobody(String, String),
    /// Nobody decides now.
    #[error("there is currently no coordinator: try again in a moment")]
    NoCoordinator,
    /// Too many calls wait already.
    #[error("{max} calls are already in progress: try again in a moment", max = limits::OPEN_CALLS)]
    TooMany,
    /// This member is leaving.
    #[error("this member is leaving")]
    Stopped,
    /// The topic is one of the members themselves.
    #[error("topics that start with {own:?} are reserved: choose another topic", own = limits::OWN_TOPICS)]
    Reserved,
}

/// What became of a call at one member.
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
    /// It was done, and this is what its consumer said.
    Answered {
        /// 0 for success, as of a command.
        status: u8,
        /// At most [`limits::CALL_BYTES`].
        #[serde(with = "bounded::bytes")]
        body: Vec<u8>,
    },
    /// A consumer will have it; no answer was wanted.
    Told,
    /// It never began, and never will.
    NotDone(NotDone),
    /// It may have been done, or begun, or not.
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
    /// Nobody takes this topic there.
    NoConsumer,
    /// Too many wait there already.
    Full,
    /// Its time was over before it began.
    Expired,
    /// The member lives another life than the one that was asked for.
    OtherLife,
    /// The member was gone before anything was said.
    MemberGone,
    /// The member could not be reached in time.
    Unreached,
    /// The member is of an earlier release, which knows no calls.
    Earlier,
    /// One of the two members was leaving.
    Leaving,
    /// No program there has the lock for whose holder it was.
    NotHolder,
}

impl NotDone {
    /// The word used in listings and JSON.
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

/// Why it is not known what became of a call.
///
/// ```
/// use muster_swim::Unknown;
///
/// assert_eq!(Unknown::AtWork.as_str(), "at-work");
/// ```
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Unknown {
    /// Its consumer was gone after it had begun.
    ConsumerGone,
    /// The member was gone after it was told.
    MemberGone,
    /// It was still at work at the deadline.
    AtWork,
    /// The member was told, and not heard since.
    Silent,
    /// The member that called was leaving.
    Leaving,
}

impl Unknown {
    /// The word used in listings and JSON.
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

/// A call as a consumer gets it; see the example of [`Node::attend`](crate::Node::attend).
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Offer {
    /// Its number here.
    pub id: OfferId,
    /// Who calls.
    pub from: Name,
    /// What for.
    pub topic: Name,
    /// With what.
    pub body: Vec<u8>,
    /// How much time is left, at least.
    pub left: Duration,
}

/// What callers and consumers are to hear; see the example of
/// [`Node::attend`](crate::Node::attend).
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum CallNews {
    /// What became of a call at a member.
    Told {
        /// Which.
        call: CallId,
        /// Who was called.
        member: Name,
        /// In which life, once that is known.
        instance: Option<Instance>,
        /// What became of it.
        outcome: CallOutcome,
    },
    /// Every member that was called has an outcome.
    Over {
        /// Which call.
        call: CallId,
    },
    /// A consumer gets a call.
    Offered {
        /// Who.
        consumer: ConsumerId,
        /// What.
        offer: Offer,
    },
    /// A consumer that wanted to begin may, or may not: nobody waits for it any more.
    Begun {
        /// Which call.
        offer: OfferId,
        /// Whether it may.
        may: bool,
    },
}

/// Why a consumer was refused.
///
/// ```
/// use muster_swim::OfferError;
///
/// let error = OfferError::NotBegun;
/// assert_eq!(error.to_string(), "the call has not begun: begin it before you answer it");
/// ```
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum OfferError {
    /// It is not this consumer's, or not any more.
    #[error("this call is not available: it expired, or another consumer has taken it")]
    Gone,
    /// It has to begin first, so that its outcome is exact.
    #[error("the call has not begun: begin it before you answer it")]
    NotBegun,
    /// The answer is too long.
    #[error("the answer exceeds the limit of {max} bytes", max = limits::CALL_BYTES)]
    TooLong,
}

/// What the member is to carry out.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum CallOutput {
    /// Open a stream to this member, and say which.
    Open { to: Name },
    /// Send this on a stream.
    Send {
        stream: StreamId,
        message: CallMessage,
    },
    /// Close a stream.
    Close { stream: StreamId },
    /// This member calls itself: hand it the message, as from its caller or to it.
    Local { message: CallMessage },
    /// Another process has said things as this one.
    Copied,
}

/// Both halves of a member's calls.
#[derive(Debug, Default)]
pub(crate) struct Calls {
    /// The life in which this process began to call. It may begin others, and its numbers go on.
    session: Option<Instance>,
    caller: Caller,
    callee: Callee,
    outputs: VecDeque<CallOutput>,
    news: VecDeque<CallNews>,
    /// Calls that this member made itself, and for what.
    errands: BTreeMap<CallId, (Service, u64)>,
    inner: VecDeque<Inner>,
    /// Locks that programs beside this member have, and until when.
    held: BTreeMap<(Name, Token), Time>,
}

impl Calls {
    /// For a member in this life. Numbers of offers begin with it: who answers one of a former life
    /// answers nobody else's.
    pub(crate) fn new(life: Instance) -> Calls {
        let mut calls = Calls::default();
        calls.callee.last = life.0;
        calls
    }

    /// Programs beside this member have these locks, until then.
    pub(crate) fn set_held(&mut self, held: BTreeMap<(Name, Token), Time>) {
        self.held = held;
    }

    /// What is to be carried out, in this order.
    pub(crate) fn take_outputs(&mut self) -> VecDeque<CallOutput> {
        std::mem::take(&mut self.outputs)
    }

    pub(crate) fn poll_news(&mut self) -> Option<CallNews> {
        self.news.pop_front()
    }

    /// When [`Calls::handle_timeout`] is to be called.
    pub(crate) fn poll_timeout(&self) -> Option<Time> {
        let times = [self.caller.poll_timeout(), self.callee.poll_timeout()];
        times.into_iter().flatten().min()
    }

    pub(crate) fn handle_timeout(&mut self, cx: &Surroundings<'_>) {
        self.expire_calls(cx);
        self.expire_offers(cx.now);
    }

    /// Whether anything at all is open or kept.
    pub(crate) fn is_idle(&self) -> bool {
        self.caller.is_idle() && self.callee.is_idle()
    }

    fn session(&mut self, cx: &Surroundings<'_>) -> Instance {
        *self.session.get_or_insert(cx.me.instance)
    }

    /// A life is over, by a verdict or since a newer one took its place.
    pub(crate) fn handle_gone(&mut self, name: &Name, gone: Instance, cx: &Surroundings<'_>) {
        self.on_callee_gone(name, gone, cx);
        self.on_caller_gone(name, gone, cx.now);
    }

    /// This member says goodbye: it calls nobody any more, and begins nothing.
    pub(crate) fn handle_leaving(&mut self, cx: &Surroundings<'_>) {
        self.stop_calling(cx);
        self.stop_answering(cx.now);
    }

    /// A message of this member to itself.
    pub(crate) fn handle_local(&mut self, message: CallMessage, cx: &Surroundings<'_>) {
        let me = (cx.me.name.clone(), self.session(cx));
        self.callee.own = Some(me.clone());
        match message {
            CallMessage::Hello { .. }
            | CallMessage::Call { .. }
            | CallMessage::Waits { .. }
            | CallMessage::ForHolder { .. }
            | CallMessage::Forget { .. } => self.on_caller_says(&me, message, cx.now),
            CallMessage::Welcome { .. }
            | CallMessage::Ask { .. }
            | CallMessage::Begun { .. }
            | CallMessage::Outcome { .. } => self.on_callee_says(&me.0, message, cx),
        }
    }

    /// Begins a call; what becomes of it comes as [`CallNews`]. `pick` is a random number.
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
