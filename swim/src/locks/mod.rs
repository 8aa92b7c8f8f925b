//! One process leads (design: Locks).
//!
//! [`Locks`] has two halves. The programs beside a member want locks, and have them for as long as
//! the coordinator renews them: [`local`]. The coordinator says who has which: [`table`]. It keeps
//! that in its memory alone. So a new one first waits until whatever an earlier one may have
//! granted is over, but for what its holders, or the earlier one, told it of. Tokens grow all the
//! same, for each begins with the epoch, and that the voters commit.
//!
//! Nothing here does any IO: what is to be done comes out as [`LockOutput`]s.

mod asking;
mod granting;
mod listing;
mod local;
mod message;
mod resume;
mod scene;
mod table;
mod wanted;
mod watching;

#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

use serde::{Deserialize, Serialize};

use crate::agreement::Epoch;
use crate::calls::{CallOutcome, OfferId};
use crate::limits;
use crate::members::{Instance, Name};
use crate::time::Time;
use crate::timers::Timers;
use asking::Question;
use local::Local;
use message::{Request, Response};
pub use resume::{InvalidLockSecret, LockSecret};
pub(crate) use scene::{Leading, Scene};
use table::{Inherited, Table};
#[cfg(test)]
pub(crate) use tests::samples;
use wanted::Sent;
use watching::Watching;

/// The number under which a program beside this node wants a lock; see the example of
/// [`Node::lock`](crate::Node::lock).
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct LockId(pub u64);

/// Fences: that of a later holder is larger, whatever happened in between. The first one is the
/// time in microseconds since 1970.
///
/// ```
/// use muster_swim::Token;
///
/// let (seen, stale) = (Token(1_767_225_600_000_002), Token(1_767_225_600_000_001));
/// assert!(stale < seen, "who guards something refuses it");
/// ```
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Token(pub u64);

/// What a program wants; [`Node::lock`](crate::Node::lock) has an example.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NewLock {
    /// Which lock.
    pub name: Name,
    /// The app for which it is wanted, for those who look.
    pub app: Option<Name>,
    /// What its holder publishes, at most [`limits::LOCK_VALUE_BYTES`].
    pub value: String,
    /// How long to wait for it; `None`: for ever.
    pub timeout: Option<Duration>,
}

/// What programs that want locks are to hear; see the example of [`Node::lock`](crate::Node::lock).
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum LockNews {
    /// Others are to have it first.
    Waits {
        /// Who waits.
        lock: LockId,
        /// So many wait before it; `None`: no coordinator answers yet.
        ahead: Option<usize>,
        /// Who has it, if that is known.
        holder: Option<Name>,
    },
    /// It has the lock until then, and longer if it reads this in time.
    Held {
        /// Who.
        lock: LockId,
        /// With which token.
        token: Token,
        /// Until when.
        until: Time,
        /// For how long it is renewed each time.
        lease: Duration,
    },
    /// It had the lock, and must not act on it any more. The last word on it.
    Lost {
        /// Who.
        lock: LockId,
        /// Why.
        cause: LostCause,
    },
    /// It did not get the lock in time, or cannot get it. The last word on it.
    Refused {
        /// Who.
        lock: LockId,
        /// Why.
        error: LockError,
    },
    /// A lock has another holder, or none; only while somebody [watches](crate::Node::watch_locks).
    Changed(LockChange),
}

/// A lock has another holder, or none; see the example of
/// [`Node::watch_locks`](crate::Node::watch_locks).
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LockChange {
    /// Which lock.
    pub name: Name,
    /// The token of its holder, or of the last one.
    pub token: Token,
    /// Beside which member that is, or was.
    pub member: Name,
    /// Whether it has the lock now.
    pub is_held: bool,
}

/// Why a program has a lock no more.
///
/// ```
/// use muster_swim::LostCause;
///
/// assert_eq!(LostCause::Unread.as_str(), "not-read");
/// ```
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum LostCause {
    /// It let go of it, or ended.
    Freed,
    /// It did not read that the lock was renewed: it was stopped, or busy.
    Unread,
    /// No coordinator renewed it in time.
    NotRenewed,
    /// Somebody took it away.
    Taken,
    /// The coordinator does not know that it had the lock.
    Unknown,
    /// Its member is leaving.
    Leaving,
}

impl LostCause {
    /// The word used in listings and JSON.
    pub fn as_str(self) -> &'static str {
        match self {
            LostCause::Freed => "freed",
            LostCause::Unread => "not-read",
            LostCause::NotRenewed => "not-renewed",
            LostCause::Taken => "taken-away",
            LostCause::Unknown => "not-known",
            LostCause::Leaving => "leaving",
        }
    }
}

/// Who has a lock; see the example of [`LockInfo`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct LockHolder {
    /// Beside which member.
    pub member: Name,
    /// The life in which the member's process began.
    pub instance: Instance,
    /// For which app, if it said so.
    pub app: Option<Name>,
    /// With which token.
    pub token: Token,
    /// For how many milliseconds.
    pub held_ms: u64,
}

/// A lock, as the coordinator knows it.
///
/// ```
/// use muster_swim::LockInfo;
///
/// fn line(lock: &LockInfo) -> String {
///     match &lock.holder {
///         Some(holder) => format!("{} is held on {}", lock.name, holder.member),
///         None => format!("{} is free, with {} waiters", lock.name, lock.waiting),
///     }
/// }
/// ```
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LockInfo {
    /// Its name.
    pub name: Name,
    /// Who has it.
    pub holder: Option<LockHolder>,
    /// What the holder publishes.
    pub value: String,
    /// How many wait for it.
    pub waiting: usize,
    /// Who had it before, last first; only where one lock was asked for.
    pub past: Vec<PastHolder>,
    /// For how long the coordinator has known who has it: of what was before it tells nothing.
    pub known_for: Duration,
}

/// Who had a lock; see the example of [`LockInfo`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct PastHolder {
    /// Beside which member.
    pub member: Name,
    /// With which token.
    pub token: Token,
    /// For how many milliseconds.
    pub held_ms: u64,
    /// How many milliseconds ago that ended.
    pub ended_ms: u64,
    /// Why.
    pub cause: LostCause,
}

/// The number of a question about locks, never used twice by one node; see the example of
/// [`Node::list_locks`](crate::Node::list_locks).
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct LockTicket(pub u64);

/// What came of a question about locks; see the example of
/// [`Node::list_locks`](crate::Node::list_locks).
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum LockAnswer {
    /// These are held or waited for, in order of their names; one that was asked for by its name
    /// is there in any case.
    Locks(Vec<LockInfo>),
    /// It is done.
    Done,
}

/// Why a lock was not had, or not changed.
///
/// ```
/// use muster_swim::LockError;
///
/// let error = LockError::TooLong(300);
/// assert_eq!(error.to_string(), "the lock's value is 300 bytes; the limit is 256");
/// ```
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum LockError {
    /// What is to be published is too long.
    #[error("the lock's value is {0} bytes; the limit is {max}", max = limits::LOCK_VALUE_BYTES)]
    TooLong(usize),
    /// Somebody else has it, and the time to wait is over.
    #[error("lock {name:?} is held on {holder}, and was not released within the timeout")]
    Held {
        /// Which lock.
        name: Name,
        /// Beside which member its holder is.
        holder: Name,
    },
    /// Nobody is known to have it.
    #[error(
        "timed out waiting for lock {0:?}: the coordinator is new, and waits until the previous \
         holder reports or its lease expires; try again in a few seconds"
    )]
    Unsure(Name),
    /// There are too many locks.
    #[error("{max} locks are already held or awaited in the cluster: release some first", max = limits::LOCKS)]
    TooManyLocks,
    /// Too many wait for this one.
    #[error("lock {0:?} already has {max} waiters: try again later", max = limits::LOCK_WAITERS)]
    TooManyWait(Name),
    /// Nobody decides.
    #[error(
        "no coordinator answers: a majority of the voters is unavailable, or an election is in \
         progress; see `muster status`"
    )]
    NoCoordinator,
    /// A voter does not know locks.
    #[error("{0} runs an earlier release that does not support locks: upgrade it first")]
    TooOld(Name),
    /// Another token counts.
    #[error("the fencing token for {0:?} is stale: the lock has another holder, or is free")]
    Stale(Name),
    /// Nobody has it.
    #[error("lock {0:?} is not held")]
    Free(Name),
    /// This member is leaving.
    #[error("this member is leaving")]
    Stopped,
    /// Too many programs want one here.
    #[error("this member already has {max} open lock requests: close some first", max = limits::LOCKS_WANTED)]
    Busy,
}

/// What the member is to carry out.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum LockOutput {
    /// Call a member, and say what came of it.
    Call {
        errand: u64,
        to: Name,
        body: Vec<u8>,
        patience: Duration,
    },
    /// Answer what a member asked a while ago.
    Answer { offer: OfferId, body: Vec<u8> },
    /// Find out what the voters speak.
    AskReleases,
    /// Have the voters agree on another epoch.
    NewEpoch,
}

/// What a call to another member was for.
#[derive(Clone, Debug)]
enum Errand {
    /// Programs beside this member.
    Local(Sent),
    /// One of them that asked about locks.
    Question(LockTicket),
    /// It is somebody's turn.
    Offer {
        name: Name,
        token: Token,
    },
    /// What comes of it does not matter.
    Word,
    Watch(Epoch),
}

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
enum Timer {
    /// Locks are to be renewed.
    Renew,
    /// Something did not work, and is tried again.
    Again,
    /// Those that wait say that they still do.
    Remind,
    /// A lock is lost when it was not renewed.
    Lost(LockId),
    /// It has waited long enough.
    Timeout(LockId),
    /// The lease of whoever has it ends, or the offer.
    Ends(Name),
    /// What earlier coordinators granted is over.
    Known,
    /// The coordinator is asked about changes again.
    Watch,
    /// A question is put again.
    Ask(LockTicket),
}

/// Both halves of a member's locks.
#[derive(Debug, Default)]
pub(crate) struct Locks {
    /// The life in which this process first wanted a lock: it may begin others.
    session: Option<Instance>,
    local: Local,
    table: Option<Table>,
    /// What the coordinator before this one held.
    inherited: Option<Inherited>,
    watching: Watching,
    questions: BTreeMap<LockTicket, Question>,
    timers: Timers<Timer>,
    errands: BTreeMap<u64, Errand>,
    /// The last number of anything.
    last: u64,
    outputs: VecDeque<LockOutput>,
    news: VecDeque<LockNews>,
    answers: VecDeque<(LockTicket, Result<LockAnswer, LockError>)>,
}

/// How long an answer of the coordinator may take: it may be asked again by then.
const PATIENCE: Duration = Duration::from_secs(1);

/// What failed is tried again after so long.
const AGAIN: Duration = Duration::from_millis(100);

impl Locks {
    /// What is to be carried out, in this order.
    pub(crate) fn take_outputs(&mut self) -> VecDeque<LockOutput> {
        std::mem::take(&mut self.outputs)
    }

    pub(crate) fn poll_news(&mut self) -> Option<LockNews> {
        self.news.pop_front()
    }

    pub(crate) fn poll_answer(&mut self) -> Option<(LockTicket, Result<LockAnswer, LockError>)> {
        self.answers.pop_front()
    }

    /// When [`Locks::handle_timeout`] is to be called.
    pub(crate) fn poll_timeout(&self) -> Option<Time> {
        self.timers.first().map(|(at, _)| at)
    }

    /// Whether nobody here wants or knows anything of locks.
    pub(crate) fn is_idle(&self) -> bool {
        self.local.is_idle() && self.table.is_none() && self.watching.is_idle()
    }

    pub(crate) fn handle_timeout(&mut self, cx: &Scene<'_>) {
        while let Some(timer) = self.timers.take_due(cx.now) {
            match timer {
                Timer::Renew => self.renew(cx),
                Timer::Again => self.say_wants(cx),
                Timer::Remind => self.remind(cx),
                Timer::Lost(id) => self.lose(id, None, cx),
                Timer::Timeout(id) => self.give_up(id, cx),
                Timer::Ends(name) => self.on_lease_end(&name, cx),
                Timer::Known => self.on_all_known(cx),
                Timer::Watch => self.watch_on(cx),
                Timer::Ask(ticket) => self.ask_on(ticket, cx),
            }
        }
    }

    /// Who decides may have changed.
    pub(crate) fn handle_leader(&mut self, cx: &Scene<'_>) {
        self.look_at_term(cx);
        self.say_wants(cx);
        self.watch_on(cx);
    }

    /// This member says goodbye. What its programs hold they have until their leases end: they may
    /// not have read yet that it is over.
    pub(crate) fn handle_leaving(&mut self, may_return: bool, cx: &Scene<'_>) {
        self.stop_local(may_return, cx);
    }

    /// Whether a program has not closed the request for a lock that it lost, or the coordinator has
    /// not heard of that.
    pub(crate) fn lets_go(&self) -> bool {
        !self.local.is_ready_to_stop()
    }

    /// Another member asks; answered at once, or later.
    pub(crate) fn handle_request(
        &mut self,
        offer: OfferId,
        body: &[u8],
        cx: &Scene<'_>,
    ) -> Option<Vec<u8>> {
        let response = match message::decode(body) {
            Some(Request::Offer {
                name,
                request,
                token,
            }) => self.on_offer(&name, request, token, cx),
            Some(Request::HandOver { epoch, held }) => {
                self.inherited = Some(Inherited { epoch, held });
                Response::Done
            }
            Some(Request::Published { name, token, value }) => {
                self.note_value(&name, token, &value.0);
                Response::Done
            }
            Some(Request::Watch { since }) => return self.on_watch(offer, since, cx),
            Some(request) => self.on_request(request, cx),
            None => Response::Refused(message::Refusal::NotLeading),
        };
        Some(message::encode(&response))
    }

    /// What came of a call to another member.
    pub(crate) fn handle_outcome(&mut self, errand: u64, outcome: &CallOutcome, cx: &Scene<'_>) {
        let Some(errand) = self.errands.remove(&errand) else {
            return;
        };
        let said = match outcome {
            CallOutcome::Answered { body, .. } => message::decode::<Response>(body),
            CallOutcome::Told | CallOutcome::NotDone(_) | CallOutcome::Unknown(_) => None,
        };
        let response = said.ok_or(outcome);
        match errand {
            Errand::Local(sent) => self.on_said(sent, response, cx),
            Errand::Question(ticket) => self.on_question_answered(ticket, response, cx),
            Errand::Offer { name, token } => self.on_offered(&name, token, response, cx),
            Errand::Word => {}
            Errand::Watch(of) => self.on_watched(of, response, cx),
        }
    }

    fn next(&mut self) -> u64 {
        self.last += 1;
        self.last
    }

    fn call(&mut self, errand: Errand, to: &Name, request: &Request, patience: Duration) {
        let number = self.next();
        self.errands.insert(number, errand);
        self.outputs.push_back(LockOutput::Call {
            errand: number,
            to: to.clone(),
            body: message::encode(request),
            patience,
        });
    }

    fn asker(&mut self, cx: &Scene<'_>) -> message::Asker {
        message::Asker {
            name: cx.me.name.clone(),
            session: *self.session.get_or_insert(cx.me.instance),
            family: cx.family.unwrap_or_default(),
        }
    }
}
