//! Lock messages, which are sent as the bodies of internal calls. The order of variants and fields
//! is the wire format: append, never reorder. A new request also needs a number in [`NUMBERS`].

use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use super::{
    Deferral, LockEnding, LockHolder, LockWaiter, LostCause, PastHolder, Token, WaiterStanding,
};
use crate::base::bounded::at_most;
use crate::base::limits;
pub(super) use crate::features::feature::{decode, encode};
pub(super) use crate::features::leases::Requester;
use crate::features::leases::{Failure, one_line};
use crate::history::Epoch;
use crate::members::Name;

/// A request from a member to the coordinator, or from the coordinator to a member.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) enum Request {
    /// Renews all of the sender's locks.
    Renew {
        from: Requester,
        #[serde(deserialize_with = "at_most::<{ limits::LOCKS_WANTED }, _, _>")]
        tokens: Vec<Token>,
    },
    /// Releases a lock, or cancels the request for it.
    Free {
        from: Requester,
        name: Name,
        request: u64,
    },
    /// From the coordinator: this waiter is next, and acquires the lock by renewing it.
    Offer {
        name: Name,
        request: u64,
        token: Token,
    },
    /// Changes the holder's published value.
    Publish {
        name: Name,
        token: Token,
        value: Value,
    },
    /// From the coordinator to the holder's member: the published value has changed.
    Published {
        name: Name,
        token: Token,
        value: Value,
    },
    /// Revokes a lock.
    Take { name: Name, token: Option<Token> },
    /// Lists the lock `name`, or else the locks that sort after `after`.
    List {
        name: Option<Name>,
        after: Option<Name>,
    },
    /// Resumes locks that were held through an earlier process of this member.
    Resume {
        from: Requester,
        #[serde(deserialize_with = "at_most::<{ WANTS }, _, _>")]
        wants: Vec<Want>,
    },
    /// Says why the holder is about to give up its lock.
    Fail {
        name: Name,
        token: Token,
        failure: Failure,
    },
    /// Asks the holder to release its lock for a waiter, and revokes it after the timeout.
    Move {
        name: Name,
        token: Token,
        to: Option<Name>,
        timeout_ms: u32,
    },
    /// `List` of one lock, with an `Explained` response.
    Explain { name: Name },
    /// Asks a member whether this request still waits, to move the lock to it from the holder with
    /// this token.
    Confirm {
        name: Name,
        request: u64,
        token: Token,
        timeout_ms: u32,
    },
    /// From the coordinator to the holder's member: the lock is being moved, and is revoked after
    /// `left_ms`.
    Moving {
        name: Name,
        token: Token,
        to: Option<Name>,
        left_ms: u32,
    },
    /// Local programs request or hold these locks. Sent again to each new coordinator.
    Want {
        from: Requester,
        is_drained: bool,
        #[serde(deserialize_with = "at_most::<{ WANTS_ON_TERMS }, _, _>")]
        wants: Vec<(Want, Terms)>,
    },
    /// `Fail`, unless the failover is paused or backs off. The work has been failing for `for_ms`.
    Failing {
        name: Name,
        token: Token,
        failure: Failure,
        for_ms: u32,
        pause: Option<Pause>,
    },
    /// Pauses a lock's failover. Zero ends a pause.
    Pause { name: Name, for_ms: u32 },
    /// To any member: some pauses that the sender knows. The response has all of the receiver's.
    Pauses(#[serde(deserialize_with = "at_most::<{ limits::PAUSED_LOCKS }, _, _>")] Vec<Pause>),
    /// Lists the first waiters of a lock.
    Succession { name: Name },
    /// Asks for the changes after `since`, and waits until there are any. With `after`, it asks for
    /// the held locks that follow that name, and is answered immediately.
    Watch {
        since: Option<(Epoch, u64)>,
        after: Option<Name>,
    },
    /// From a resigning coordinator to its successor: one of the `count` parts of its table. A lock
    /// that is in neither list may be held for `wait_ms`.
    HandOver {
        epoch: Epoch,
        index: u32,
        count: u32,
        #[serde(deserialize_with = "at_most::<ITEMS, _, _>")]
        held: Vec<Held>,
        #[serde(deserialize_with = "at_most::<ITEMS, _, _>")]
        free: Vec<Name>,
        wait_ms: u32,
    },
}

/// The number of each variant of [`Request`] on the wire. The gaps belong to the
/// [forms of release 0.5](super::previous_release), and must never be reused.
const NUMBERS: [u8; 20] = [
    1, 2, 3, 4, 5, 6, 7, 10, 13, 14, 16, 18, 19, 21, 22, 23, 24, 25, 26, 27,
];

/// Encodes an enum whose variants have these numbers, which are below 128.
pub(super) fn encode_numbered(message: &impl Serialize, numbers: &[u8]) -> Vec<u8> {
    let mut bytes = encode(message);
    bytes[0] = numbers[usize::from(bytes[0])];
    bytes
}

pub(super) fn decode_numbered<T: DeserializeOwned>(bytes: &[u8], numbers: &[u8]) -> Option<T> {
    let (number, fields) = bytes.split_first()?;
    let variant = numbers.iter().position(|known| known == number)?;
    decode(&[&[u8::try_from(variant).ok()?], fields].concat())
}

impl Request {
    pub(super) fn encode(&self) -> Vec<u8> {
        encode_numbered(self, &NUMBERS)
    }

    pub(super) fn decode(bytes: &[u8]) -> Option<Request> {
        decode_numbered(bytes, &NUMBERS)
    }

    /// The sender, if the request is made for one of its local programs.
    pub(super) fn requester(&self) -> Option<&Requester> {
        match self {
            Request::Want { from, .. }
            | Request::Resume { from, .. }
            | Request::Renew { from, .. }
            | Request::Free { from, .. } => Some(from),
            Request::Offer { .. }
            | Request::Publish { .. }
            | Request::Published { .. }
            | Request::Take { .. }
            | Request::List { .. }
            | Request::HandOver { .. }
            | Request::Watch { .. }
            | Request::Fail { .. }
            | Request::Failing { .. }
            | Request::Pause { .. }
            | Request::Pauses(_)
            | Request::Succession { .. }
            | Request::Move { .. }
            | Request::Moving { .. }
            | Request::Confirm { .. }
            | Request::Explain { .. } => None,
        }
    }
}

/// The value that a holder publishes.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
pub(super) struct Value(pub(super) String);

impl<'de> Deserialize<'de> for Value {
    fn deserialize<D: serde::Deserializer<'de>>(deserializer: D) -> Result<Value, D::Error> {
        let text = <&str>::deserialize(deserializer)?;
        match text.len() <= limits::LOCK_VALUE_BYTES {
            true => Ok(Value(text.to_owned())),
            false => Err(serde::de::Error::invalid_length(
                text.len(),
                &"a short text",
            )),
        }
    }
}

/// One program's request for a lock, which it may already hold.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Want {
    pub(super) name: Name,
    pub(super) request: u64,
    /// Its position in the queue, once the coordinator has assigned one.
    pub(super) place: Option<u64>,
    /// Its token, if it holds the lock.
    pub(super) token: Option<Token>,
    pub(super) app: Option<Name>,
    pub(super) value: Value,
    /// How long it has held the lock.
    pub(super) held_ms: u64,
    /// How much of its lease is left.
    pub(super) left_ms: u32,
}

/// What decides the turn of a request, other than its place.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Terms {
    pub(super) priority: i16,
    pub(super) ineligible: Option<Reason>,
    /// How long it may need to stop as the holder.
    pub(super) stop_ms: Option<u32>,
    /// How long ago the last holder on its member has failed.
    pub(super) failed_ms: Option<u32>,
    /// The holder from which a coordinator has begun to move the lock to it.
    pub(super) successor_of: Option<Token>,
}

/// One short line for humans.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub(super) struct Reason(pub(super) String);

impl<'de> Deserialize<'de> for Reason {
    fn deserialize<D: serde::Deserializer<'de>>(deserializer: D) -> Result<Reason, D::Error> {
        <&str>::deserialize(deserializer).map(|text| Reason(one_line(text)))
    }
}

/// One version of the pause of a lock's failover.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Pause {
    pub(super) name: Name,
    pub(super) version: Token,
    /// Zero once it has ended.
    pub(super) left_ms: u32,
    /// How long it must be remembered, because an earlier version would still be in effect.
    pub(super) kept_ms: u32,
}

/// One waiter in a listing.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Queued {
    pub(super) member: Name,
    pub(super) app: Option<Name>,
    pub(super) priority: i16,
    pub(super) standing: WaiterStanding,
}

/// A held lock, as it is handed over to the next coordinator.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Held {
    pub(super) name: Name,
    pub(super) by: Requester,
    pub(super) request: u64,
    pub(super) token: Token,
}

/// Maximum number of lock requests in one call. Further requests go in later calls.
pub(super) const WANTS: usize = 100;

/// The same with terms, which make a request longer.
pub(super) const WANTS_ON_TERMS: usize = 70;

/// The response to a [`Request`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) enum Response {
    Done,
    Refused(Refusal),
    /// The status of each request, in the same order, and the duration of the lease.
    Stand {
        lease_ms: u32,
        #[serde(deserialize_with = "at_most::<{ WANTS }, _, _>")]
        stands: Vec<Stand>,
    },
    /// All locks were renewed for `lease_ms`, except those in `lost`.
    Renewed {
        lease_ms: u32,
        #[serde(deserialize_with = "at_most::<{ limits::LOCKS_WANTED }, _, _>")]
        lost: Vec<(Token, LostCause)>,
    },
    /// Locks sorted by name. `more` is set if another page follows.
    Listed {
        #[serde(deserialize_with = "at_most::<ITEMS, _, _>")]
        locks: Vec<Listed>,
        more: bool,
    },
    /// The changes since the requested position, or all held locks if those changes are no longer
    /// stored.
    Changed {
        at: (Epoch, u64),
        whole: bool,
        #[serde(deserialize_with = "at_most::<ITEMS, _, _>")]
        changes: Vec<Change>,
    },
    Waiters {
        #[serde(deserialize_with = "at_most::<{ limits::LISTED_WAITERS }, _, _>")]
        waiters: Vec<LockWaiter>,
    },
    /// Another encoded response, and what ended the earlier holders that it names.
    Explained {
        #[serde(deserialize_with = "at_most::<{ ENDINGS }, _, _>")]
        endings: Vec<(Token, LockEnding)>,
        response: Vec<u8>,
    },
    /// The holder should keep its lock.
    Deferred(Deferral),
    Pauses(#[serde(deserialize_with = "at_most::<{ limits::PAUSED_LOCKS }, _, _>")] Vec<Pause>),
    /// The first waiters in the order of their turns, and the time that the holder needs to stop.
    Succession {
        #[serde(deserialize_with = "at_most::<{ limits::LISTED_WAITERS }, _, _>")]
        waiters: Vec<Queued>,
        stop_ms: Option<u32>,
    },
    Page(Page),
}

/// Maximum number of locks in one message.
pub(super) const ITEMS: usize = 1024;

/// As much of the answer to a watcher as fits into a call.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Page {
    /// The last change that it reflects.
    pub(super) at: (Epoch, u64),
    pub(super) scope: Scope,
    pub(super) has_more: bool,
    #[serde(deserialize_with = "at_most::<ITEMS, _, _>")]
    pub(super) changes: Vec<Change>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) enum Scope {
    /// The changes after the requested position.
    Changes,
    /// Held locks in the order of their names, from a coordinator that may not know all yet.
    SomeHeld,
    /// The same, and every other lock in that range of names is free.
    AllHeld,
}

/// Maximum number of endings in one response.
pub(super) const ENDINGS: usize = 64;

/// Why a request was refused.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) enum Refusal {
    /// This member is not currently the coordinator.
    NotLeading,
    /// The token is not the current holder's.
    Stale,
    /// The lock is not held.
    Free,
    /// The waiter no longer exists.
    Gone,
    /// From release 0.5: this voter does not support locks.
    TooOld(Name),
    /// Too many locks are paused.
    Full,
    /// The request is unknown or malformed, or claims to come from another member.
    Invalid,
}

/// The status of one program's request for a lock.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) enum Stand {
    Held(Token),
    /// `holder` is `None` if no holder is known.
    Waits {
        place: u64,
        ahead: u16,
        holder: Option<Name>,
    },
    /// The program no longer holds the lock.
    Lost(LostCause),
    TooManyLocks,
    TooManyWait,
}

/// One lock in a listing.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Listed {
    pub(super) name: Name,
    pub(super) holder: Option<LockHolder>,
    pub(super) value: Value,
    pub(super) waiting: u16,
    /// Earlier holders, most recent first. Included only if the lock was requested by name.
    #[serde(deserialize_with = "at_most::<{ PAST }, _, _>")]
    pub(super) past: Vec<PastHolder>,
    /// How far back the coordinator's records go.
    pub(super) known_ms: u64,
}

/// The number of earlier holders that are remembered per lock.
pub(super) const PAST: usize = 8;

/// A lock was acquired or released.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Change {
    pub(super) name: Name,
    pub(super) token: Token,
    pub(super) member: Name,
    pub(super) is_held: bool,
}
