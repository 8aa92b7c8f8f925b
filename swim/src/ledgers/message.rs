//! What members say to each other about ledgers, in the bodies of calls. The order of variants and
//! fields is the wire format: append, never reorder.

use serde::{Deserialize, Serialize};

use super::{Holder, LedgerId};
use crate::bounded::{self, at_most};
use crate::limits;
use crate::members::{Instance, Name};

/// What a member wants of another one.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) enum Request {
    /// "Hold this for me."
    Keep(Keep),
    /// "Remember that there is this ledger": so that it is not taken for one that never was, once
    /// all that hold it are gone.
    Witness { id: LedgerId },
    /// "What do you hold?" Of this member, whose lives up to `gone` are over: their ledgers are
    /// closed with that. Or of all whose writers are gone. From the one after `after` on.
    Find {
        of: Option<(Name, Option<Instance>)>,
        after: Option<LedgerId>,
        /// Lives that ended a moment ago: word of it may still be on its way.
        #[serde(deserialize_with = "at_most::<{ ENDED }, _, _>")]
        ended: Vec<Holder>,
    },
    /// "Give me this."
    Fetch { id: LedgerId },
    /// "Nobody needs it any more, up to this version."
    Done { id: LedgerId, version: u64 },
    /// Withhold this ledger from takers until `grace_ms` after its writer has ended.
    Reserve { id: LedgerId, grace_ms: u32 },
    /// Vote on whether the instance `by` may continue the ledger, which has one of these `ids`.
    Claim {
        #[serde(deserialize_with = "at_most::<{ limits::LEDGER_OWNERS }, _, _>")]
        ids: Vec<LedgerId>,
        by: Holder,
    },
    /// Store `keep` and delete the claimed ledgers `from`, in one step.
    Replace {
        #[serde(deserialize_with = "at_most::<{ limits::LEDGER_OWNERS }, _, _>")]
        from: Vec<LedgerId>,
        keep: Keep,
    },
    /// The claim of `by` is settled.
    Release {
        #[serde(deserialize_with = "at_most::<{ limits::LEDGER_OWNERS }, _, _>")]
        ids: Vec<LedgerId>,
        by: Holder,
    },
}

impl Request {
    /// Whether only members with [`SINCE`](super::resume::SINCE) understand it.
    pub(super) fn is_about_restarts(&self) -> bool {
        match self {
            Request::Keep(_)
            | Request::Witness { .. }
            | Request::Find { .. }
            | Request::Fetch { .. }
            | Request::Done { .. } => false,
            Request::Reserve { .. }
            | Request::Claim { .. }
            | Request::Replace { .. }
            | Request::Release { .. } => true,
        }
    }
}

/// A ledger on its way to who is to hold it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Keep {
    pub(super) id: LedgerId,
    pub(super) version: u64,
    /// So many others are to hold it.
    pub(super) copies: u8,
    /// All that may have it.
    #[serde(deserialize_with = "at_most::<{ HOLDERS }, _, _>")]
    pub(super) holders: Vec<Holder>,
    /// Whether its writer is gone: then it comes from another one that holds it.
    pub(super) is_over: bool,
    #[serde(with = "bounded::bytes")]
    pub(super) body: Vec<u8>,
}

/// Holders that one copy names: those that were removed are among them for a while.
pub(super) const HOLDERS: usize = 4 * limits::LEDGER_COPIES;

/// Lives that are told to have ended a moment ago.
pub(super) const ENDED: usize = 256;

/// The answer.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) enum Response {
    /// It is so.
    Done,
    /// It is not, and why.
    Refused(Refusal),
    /// What it has, in order; `more` when that was not all.
    Found { entries: Vec<Entry>, more: bool },
    /// What was asked for.
    Body {
        version: u64,
        #[serde(with = "bounded::bytes")]
        body: Vec<u8>,
    },
    /// A vote for each ledger of a claim, and the newest copy that is granted.
    Votes {
        #[serde(deserialize_with = "at_most::<{ limits::LEDGER_OWNERS }, _, _>")]
        votes: Vec<Vote>,
        copy: Option<Keep>,
    },
}

impl Response {
    /// See [`Request::is_about_restarts`].
    pub(super) fn is_about_restarts(&self) -> bool {
        match self {
            Response::Done | Response::Refused(_) | Response::Body { .. } => false,
            Response::Found { entries, .. } => entries.iter().any(|one| one.part == Part::Reserved),
            Response::Votes { .. } => true,
        }
    }
}

/// A member's answer to a claim.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) enum Vote {
    /// It does not know the ledger.
    Unknown,
    /// It knows the ledger, but not whether a taker has seen it.
    Abstains,
    /// It has a copy from the writer, and no taker has seen that.
    Granted,
    /// A taker has seen its copy.
    Offered,
    /// The ledger was deleted after its writer had ended.
    Deleted,
}

/// Why a member does not hold a ledger.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) enum Refusal {
    /// Its writer is gone, or somebody is done with it.
    Closed,
    /// It has no room.
    Full,
    /// Too many of the name were left behind.
    TooMany,
    /// It is leaving.
    Leaving,
    /// It has no such ledger.
    None,
    /// It lives another life than the one that was to hold it.
    OtherLife,
}

/// What a member knows of a ledger.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Entry {
    pub(super) id: LedgerId,
    pub(super) part: Part,
    pub(super) version: u64,
    /// So many others are to hold it.
    pub(super) copies: u8,
    pub(super) bytes: u32,
    #[serde(deserialize_with = "at_most::<{ HOLDERS }, _, _>")]
    pub(super) holders: Vec<Holder>,
}

/// What part it has in it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) enum Part {
    /// It writes it.
    Writer,
    /// Its app wrote it, and ended.
    Heir,
    /// It holds a copy.
    Holder,
    /// It knows that there is one.
    Witness,
    /// It knows that nobody needs it.
    Done,
    /// It withholds the ledger, because its app may return.
    Reserved,
}

/// Room for so many bytes of entries in one answer.
pub(super) const FOUND_BYTES: usize = 48 * 1024;

impl Entry {
    /// An upper bound of its encoding.
    pub(super) fn weight(&self) -> usize {
        let holders = self.holders.iter().map(|holder| holder.name.as_str().len());
        let names = self.id.member.as_str().len() + self.id.name.as_str().len();
        64 + names + holders.map(|length| length + 16).sum::<usize>()
    }
}

pub(super) fn encode(message: &impl Serialize) -> Vec<u8> {
    postcard::to_allocvec(message).expect("messages serialize into memory")
}

/// `None` for what no member of this release says.
pub(super) fn decode<'a, T: Deserialize<'a>>(bytes: &'a [u8]) -> Option<T> {
    let (message, rest) = postcard::take_from_bytes(bytes).ok()?;
    rest.is_empty().then_some(message)
}
