//! What a process had in hand, to be read after its death (design: Ledgers).
//!
//! [`Ledgers`] has three parts. The writer has other members hold each ledger of this one before it
//! says that it is written. The keeper holds ledgers of others, and passes them on when others that
//! hold them are gone. The search finds what a life left behind. They speak by calls between the
//! members. Nothing here does any IO: what is to be done comes out as [`LedgerOutput`]s.
//!
//! An app keeps its ledger when its agent restarts: `resume` is the writer's side of that, and
//! `reservations` the holder's.

mod keeper;
mod message;
mod outbox;
mod reservations;
mod resume;
mod scene;
mod search;
mod writer;

#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::time::Duration;

use serde::{Deserialize, Serialize};

use crate::agreement::Ticket;
use crate::calls::CallOutcome;
use crate::limits;
use crate::members::{Attachment, Instance, Name};
use crate::time::Time;
use crate::timers::Timers;
use keeper::Held;
use message::{Request, Response};
use outbox::Outgoing;
use reservations::Reservation;
pub use resume::LedgerHistory;
use resume::{Replaced, Resumed, Stopping};
pub(crate) use scene::Scene;
use search::Search;
#[cfg(test)]
pub(crate) use tests::samples;
use writer::Own;

/// Which ledger of which life.
///
/// ```
/// use muster_swim::{Attachment, Instance, LedgerId, Name};
///
/// let (member, name) = (Name::new("m3")?, Name::new("web")?);
/// let of = |instance| LedgerId {
///     member: member.clone(),
///     instance: Instance(instance),
///     attachment: Attachment(0),
///     name: name.clone(),
/// };
/// assert!(of(2) > of(1), "later lives come later");
/// # Ok::<(), muster_swim::NameError>(())
/// ```
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct LedgerId {
    /// Who wrote it.
    pub member: Name,
    /// In which life.
    pub instance: Instance,
    /// For which attachment of the app of the same name; 0: there was none.
    pub attachment: Attachment,
    /// Its name.
    pub name: Name,
}

impl LedgerId {
    fn writer(&self) -> Holder {
        Holder {
            name: self.member.clone(),
            instance: self.instance,
        }
    }
}

/// What a program writes; [`Node::write_ledger`](crate::Node::write_ledger) has an example.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NewLedger {
    /// Its name. That of an app that runs beside this member: it belongs to that attachment.
    pub name: Name,
    /// At most [`limits::LEDGER_BYTES`].
    pub body: Vec<u8>,
    /// So many other members are to hold it; all others where there are fewer.
    pub copies: usize,
    /// Only in this life of the member.
    pub instance: Option<Instance>,
    /// Only for this attachment of the app; 0: only while there is none.
    pub attachment: Option<Attachment>,
}

/// Which ledger is looked for; [`Node::read_ledger`](crate::Node::read_ledger) has an example.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LedgerPick {
    /// Who wrote it.
    pub member: Name,
    /// Its name.
    pub name: Name,
    /// In which life; `None`: the last one that was left behind, or what is written now.
    pub instance: Option<Instance>,
    /// For which attachment of the app, 0: for none; `None`: the last one.
    pub attachment: Option<Attachment>,
}

/// The number of a question about ledgers, never used twice by one node.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct LedgerTicket(pub u64);

/// A ledger that was left behind.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LedgerInfo {
    /// Which.
    pub id: LedgerId,
    /// Counts the writes of its member.
    pub version: u64,
    /// How long it is.
    pub bytes: usize,
    /// How many members hold it; 0: it is lost.
    pub copies: usize,
}

/// What came of a question about ledgers.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum LedgerAnswer {
    /// It is written.
    Written {
        /// As which.
        id: LedgerId,
        /// As which version.
        version: u64,
        /// How many other members hold it.
        copies: usize,
    },
    /// These were left behind.
    Found {
        /// In order.
        ledgers: Vec<LedgerInfo>,
        /// Members that did not answer: they may know of more.
        silent: Vec<Name>,
    },
    /// This was written last.
    Read {
        /// By whom.
        id: LedgerId,
        /// As which version.
        version: u64,
        /// As it was written.
        body: Vec<u8>,
    },
    /// Nobody holds it any more.
    Dropped,
}

/// Why a ledger was not written, or not found.
///
/// ```
/// use muster_swim::LedgerError;
///
/// let error = LedgerError::TooLong(70_000);
/// assert_eq!(error.to_string(), "a ledger has at most 65536 bytes, this one has 70000");
/// ```
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum LedgerError {
    /// The body is too long.
    #[error("a ledger has at most {max} bytes, this one has {0}", max = limits::LEDGER_BYTES)]
    TooLong(usize),
    /// Too many copies, or none, are wanted.
    #[error("a ledger has 1 to {max} copies, not {0}", max = limits::LEDGER_COPIES)]
    Copies(usize),
    /// Too many names.
    #[error(
        "this member writes {} ledgers already, {}: be done with one, or write all into one",
        limits::LEDGERS, named(.0)
    )]
    TooManyNames(Vec<Name>),
    /// Nobody takes over what was left behind.
    #[error(
        "{max} ledgers of the name {0:?} were left behind here: be done with them first, with \
         `muster ledger done`",
        max = limits::LEDGERS_LEFT
    )]
    TooManyLeft(Name),
    /// Too many writes wait.
    #[error("{max} writes wait for other members already: try again in a moment", max = limits::LEDGER_WRITES)]
    Busy,
    /// The life or the attachment that it was for has ended.
    #[error("what this ledger belonged to has ended: others may have taken over what is in it")]
    Closed,
    /// This member was removed, and is not back yet.
    #[error(
        "this member is none of the cluster now: it was removed, and is taken back after a while; \
         `muster doctor` tells more"
    )]
    NoMember,
    /// No majority of the voters is heard, so others may have taken over.
    #[error(
        "no majority of the voters is heard here: others may have taken over or know more, so no \
         ledger is written or read; `muster status` tells more"
    )]
    NoQuorum,
    /// Too few others hold it.
    #[error(
        "only {held} of {wanted} other members hold it{}. It may be read later all the same: write \
         it again",
        reasons(why)
    )]
    TooFew {
        /// So many do.
        held: usize,
        /// So many are to.
        wanted: usize,
        /// Who does not, and why.
        why: Vec<(Name, &'static str)>,
    },
    /// There is none.
    #[error("{member} has no ledger {name:?}: it wrote none, or somebody is done with it")]
    None {
        /// Whose.
        member: Name,
        /// Which.
        name: Name,
    },
    /// Nobody knows the member.
    #[error("no member {0:?} is known here, and it left no ledger")]
    NoSuchMember(Name),
    /// The life must be named, so that the one that was read is dropped.
    #[error(
        "{member} left {count} ledgers {name:?} behind: name the life and the attachment of the one \
         that is taken over; `muster ledger list` shows them"
    )]
    Several {
        /// Whose.
        member: Name,
        /// Which.
        name: Name,
        /// How many.
        count: usize,
    },
    /// Its writer is there.
    #[error(
        "{member} is there and writes {name:?}: to drop it all the same, name its life, {instance}"
    )]
    StillWritten {
        /// Who.
        member: Name,
        /// What.
        name: Name,
        /// In which life.
        instance: Instance,
    },
    /// There was one, and all that held it are gone.
    #[error("the ledger {name:?} of {member} is lost: all members that held it are gone")]
    Lost {
        /// Whose.
        member: Name,
        /// Which.
        name: Name,
    },
    /// One that may hold it does not answer.
    #[error("{0} may hold it and does not answer: try again in a moment")]
    Silent(Name),
    /// This member is leaving.
    #[error("this member is leaving")]
    Stopped,
}

fn named(names: &[Name]) -> String {
    let names: Vec<&str> = names.iter().map(Name::as_str).collect();
    names.join(", ")
}

fn reasons(why: &[(Name, &'static str)]) -> String {
    let why = why.iter().map(|(name, why)| format!("; {name} {why}"));
    why.collect()
}

/// What the member is to carry out.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum LedgerOutput {
    /// Call this life of a member, and say what became of it.
    Call {
        errand: u64,
        to: Holder,
        body: Vec<u8>,
    },
    /// Ask the coordinator for the last view, and say when that is known here.
    Confirm,
}

/// A life of a member that may hold ledgers.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) struct Holder {
    pub(crate) name: Name,
    pub(crate) instance: Instance,
}

/// What a member is called for.
#[derive(Clone, Debug, PartialEq, Eq)]
enum Errand {
    /// To hold this version of a ledger of this member.
    Write { id: LedgerId, version: u64 },
    /// To remember that there is one.
    Witness,
    /// To hold one of another member, in place of somebody who is gone.
    Refill { id: LedgerId },
    /// To answer a search, at this step.
    Search(LedgerTicket, u32),
    /// To answer this request of the outbox.
    Outbox(u64),
}

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
enum Timer {
    /// Who failed is tried again.
    Again,
    /// A write has waited for long.
    Write(LedgerTicket),
    /// A search goes on, or has lasted for long.
    Search(LedgerTicket),
    /// What was left behind long ago is forgotten.
    Sweep,
}

/// A failed call is made again after so long.
const AGAIN: Duration = Duration::from_millis(100);

/// How long a write and a search may take.
const PATIENCE: Duration = Duration::from_secs(10);

/// How long who waits for a write or a search does so while no majority of the voters is heard.
const UNHEARD: Duration = Duration::from_secs(5);

/// How often it is looked what is to be forgotten.
const SWEEP: Duration = Duration::from_secs(600);

/// So long after the coordinator was asked a member may say that something is written.
const CONFIRMED: Duration = Duration::from_secs(2);

/// So long after its end was heard a life says of nothing any more that it is written: longer than
/// [`CONFIRMED`], also by a slower clock.
const SILENCED: Duration = Duration::from_secs(3);

/// A member that did not take a ledger is not asked again for so long.
const AVOIDED: Duration = Duration::from_secs(5);

/// Why a member is not asked to hold anything.
#[derive(Clone, Debug)]
struct Avoided {
    why: &'static str,
    until: Time,
}

impl Avoided {
    /// Whether it makes no sense to wait for that member.
    fn is_final(&self) -> bool {
        [EARLIER, NO_ROOM].contains(&self.why)
    }
}

const EARLIER: &str = "is of an earlier release, which has no ledgers";
const NO_ROOM: &str = "has no room for it";
const SILENT: &str = "does not answer";

/// The ledgers of a member, and those that it holds for others.
#[derive(Debug, Default)]
pub(crate) struct Ledgers {
    /// The last number of a question, an errand or a version.
    last: u64,
    own: BTreeMap<LedgerId, Own>,
    held: BTreeMap<LedgerId, Held>,
    held_bytes: usize,
    reservations: BTreeMap<LedgerId, Reservation>,
    /// Apps that were attached to an earlier instance of this member.
    resumed: BTreeMap<Attachment, Resumed>,
    /// Ledgers of earlier instances that are still to be deleted, by their successors.
    replaced: BTreeMap<LedgerId, Replaced>,
    stopping: Option<Stopping>,
    outbox: BTreeMap<u64, Outgoing>,
    /// Ledgers that are on their way to one more member.
    refills: BTreeSet<LedgerId>,
    searches: BTreeMap<LedgerTicket, Search>,
    errands: BTreeMap<u64, (Errand, Holder)>,
    avoided: BTreeMap<Name, Avoided>,
    /// When the coordinator was asked that answered last.
    confirmed: Option<Time>,
    /// Since when it is being asked.
    confirming: Option<Time>,
    /// Under which number.
    question: Option<Ticket>,
    /// Lives that ended a moment ago, and when that was heard.
    ended: BTreeMap<Name, (Instance, Time)>,
    /// When it was last heard that a life ended.
    last_end: Time,
    /// It takes nothing more, and hands on what it holds.
    leaves: bool,
    timers: Timers<Timer>,
    outputs: VecDeque<LedgerOutput>,
    answers: VecDeque<(LedgerTicket, Result<LedgerAnswer, LedgerError>)>,
}

impl Ledgers {
    /// What is to be carried out, in this order.
    pub(crate) fn take_outputs(&mut self) -> VecDeque<LedgerOutput> {
        std::mem::take(&mut self.outputs)
    }

    pub(crate) fn poll_answer(
        &mut self,
    ) -> Option<(LedgerTicket, Result<LedgerAnswer, LedgerError>)> {
        self.answers.pop_front()
    }

    /// When [`Ledgers::handle_timeout`] is to be called.
    pub(crate) fn poll_timeout(&self) -> Option<Time> {
        self.timers.first().map(|(at, _)| at)
    }

    pub(crate) fn handle_timeout(&mut self, cx: &Scene<'_>) {
        while let Some(timer) = self.timers.take_due(cx.now) {
            match timer {
                Timer::Again => self.go_on(cx),
                Timer::Write(ticket) => self.give_up_write(ticket),
                Timer::Search(ticket) => self.search_on(ticket, cx),
                Timer::Sweep => self.sweep(cx),
            }
        }
    }

    /// Whether there is nothing that a change of the members could matter to.
    pub(crate) fn is_idle(&self) -> bool {
        self.own.is_empty()
            && self.held.is_empty()
            && self.searches.is_empty()
            && self.outbox.is_empty()
            && !self.has_claims()
    }

    /// Another member wants something; gives the answer.
    pub(crate) fn handle_request(&mut self, body: &[u8], cx: &Scene<'_>) -> Vec<u8> {
        let is_known = |request: &Request| speaks(request.is_about_restarts(), cx);
        let response = match message::decode(body).filter(is_known) {
            Some(request) => self.respond(request, cx),
            None => Response::Refused(message::Refusal::None),
        };
        message::encode(&response)
    }

    /// A member that was called has answered, or will not.
    pub(crate) fn handle_outcome(&mut self, errand: u64, outcome: &CallOutcome, cx: &Scene<'_>) {
        let Some((errand, to)) = self.errands.remove(&errand) else {
            return;
        };
        let response = match outcome {
            CallOutcome::Answered { body, .. } => message::decode(body),
            CallOutcome::Told | CallOutcome::NotDone(_) | CallOutcome::Unknown(_) => None,
        };
        let is_known = |response: &Response| speaks(response.is_about_restarts(), cx);
        let result = response.filter(is_known).ok_or(outcome);
        match errand {
            Errand::Write { id, version } => self.on_written(&id, version, &to, result, cx),
            Errand::Witness => {}
            Errand::Refill { id } => self.on_refilled(&id, to, result, cx),
            Errand::Search(ticket, turn) => self.on_searched((ticket, turn), &to, result, cx),
            Errand::Outbox(number) => self.on_delivered(number, result, cx.now),
        }
        self.advance_restarts(cx);
    }

    /// Who is a member has changed. `gone`: a life that is over.
    pub(crate) fn handle_members(&mut self, gone: Option<(&Name, Instance)>, cx: &Scene<'_>) {
        if let Some((name, instance)) = gone {
            self.ended
                .retain(|_, (_, heard)| cx.now.since(*heard) < SILENCED);
            self.ended.insert(name.clone(), (instance, cx.now));
            self.last_end = cx.now;
            self.avoided.remove(name);
            self.close_life(name, instance, cx.now);
        }
        self.go_on(cx);
    }

    /// This process has begun another life: that of the one before is over, and others may have
    /// written since what it holds for them.
    pub(crate) fn handle_new_life(&mut self, cx: &Scene<'_>) {
        for (_, own) in std::mem::take(&mut self.own) {
            self.refuse_writes(own.waiting, &LedgerError::Closed);
        }
        self.held.clear();
        self.held_bytes = 0;
        self.refills.clear();
        self.confirmed = None;
        self.reservations.clear();
        self.restart_claims(cx);
    }

    /// Looks again at all that waits for members.
    fn go_on(&mut self, cx: &Scene<'_>) {
        if self.is_awaited() {
            self.is_member_still(cx);
        }
        let own: Vec<LedgerId> = self.own.keys().cloned().collect();
        for id in own {
            self.pursue(&id, cx);
        }
        self.refill(cx);
        self.advance_restarts(cx);
        let searches: Vec<LedgerTicket> = self.searches.keys().copied().collect();
        for ticket in searches {
            self.search_on(ticket, cx);
        }
    }

    /// Whether somebody waits for a write, a search or a claim.
    fn is_awaited(&self) -> bool {
        let mut own = self.own.values();
        !self.searches.is_empty() || self.has_claims() || own.any(|own| !own.waiting.is_empty())
    }

    fn next(&mut self) -> u64 {
        self.last += 1;
        self.last
    }

    fn call(&mut self, errand: Errand, to: &Holder, request: &Request) {
        let number = self.next();
        self.errands.insert(number, (errand, to.clone()));
        let body = message::encode(request);
        let to = to.clone();
        let errand = number;
        self.outputs
            .push_back(LedgerOutput::Call { errand, to, body });
    }

    fn answer(&mut self, ticket: LedgerTicket, result: Result<LedgerAnswer, LedgerError>) {
        self.answers.push_back((ticket, result));
    }

    /// Looks again at all that waits for members, at that time at the latest.
    fn wake_at(&mut self, at: Time) {
        if (self.timers.due(&Timer::Again)).is_none_or(|due| due > at) {
            self.timers.set(Timer::Again, at);
        }
    }

    /// Whether a member is not to be asked to hold anything, and why.
    fn avoids(&self, name: &Name, now: Time) -> Option<&'static str> {
        let avoided = self.avoided.get(name);
        let avoided = avoided.filter(|avoided| now < avoided.until);
        avoided.map(|avoided| avoided.why)
    }

    fn avoid(&mut self, name: &Name, why: &'static str, now: Time) {
        let until = now + if why == SILENT { AGAIN * 5 } else { AVOIDED };
        self.avoided.retain(|_, avoided| now < avoided.until);
        self.avoided.insert(name.clone(), Avoided { why, until });
        self.wake_at(until);
    }
}

/// Whether the protocol version of this member includes a message.
fn speaks(is_about_restarts: bool, cx: &Scene<'_>) -> bool {
    !is_about_restarts || cx.config.protocol >= resume::SINCE
}

/// Why a member did not answer, in words that follow its name.
fn why(outcome: &CallOutcome) -> &'static str {
    use crate::calls::NotDone;
    match outcome {
        CallOutcome::NotDone(NotDone::Earlier) => EARLIER,
        CallOutcome::NotDone(NotDone::Leaving) => "is leaving",
        CallOutcome::NotDone(NotDone::Full) => "is busy",
        CallOutcome::NotDone(
            NotDone::NoConsumer
            | NotDone::Expired
            | NotDone::OtherLife
            | NotDone::MemberGone
            | NotDone::NotHolder
            | NotDone::Unreached,
        )
        | CallOutcome::Unknown(_) => SILENT,
        CallOutcome::Answered { .. } | CallOutcome::Told => "says what this release cannot read",
    }
}
