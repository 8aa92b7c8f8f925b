//! What members say to each other about locks, in the bodies of calls. The order of variants and
//! fields is the wire format: append, never reorder.

use serde::{Deserialize, Serialize};

use super::{LockHolder, LostCause, PastHolder, Token};
use crate::agreement::Epoch;
use crate::bounded::at_most;
use crate::limits;
use crate::members::{Instance, Name};

/// What a member wants of the coordinator, or the coordinator of a member.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) enum Request {
    /// "Programs beside me want these, or have them." Said again when somebody else decides.
    Want {
        from: Asker,
        #[serde(deserialize_with = "at_most::<{ WANTS }, _, _>")]
        wants: Vec<Want>,
    },
    /// "I still have these": all at once.
    Renew {
        from: Asker,
        #[serde(deserialize_with = "at_most::<{ limits::LOCKS }, _, _>")]
        tokens: Vec<Token>,
    },
    /// "This program wants it no more."
    Free {
        from: Asker,
        name: Name,
        request: u64,
    },
    /// "It is the turn of this program": it has the lock once it was renewed.
    Offer {
        name: Name,
        request: u64,
        token: Token,
    },
    /// "This is what the holder publishes."
    Publish {
        name: Name,
        token: Token,
        value: Value,
    },
    /// "This is published now for the program beside you that holds it."
    Published {
        name: Name,
        token: Token,
        value: Value,
    },
    /// "Take it away from its holder."
    Take { name: Name, token: Option<Token> },
    /// "Who has which?" One of this name, or all after that one.
    List {
        name: Option<Name>,
        after: Option<Name>,
    },
    /// "You decide next: these are held, and no other one."
    HandOver {
        epoch: Epoch,
        #[serde(deserialize_with = "at_most::<{ limits::LOCKS }, _, _>")]
        held: Vec<Held>,
    },
    /// "What has changed since then?" Answered when something has.
    Watch { since: Option<(Epoch, u64)> },
    /// "An earlier process of this member held these, and their programs still do." Since protocol
    /// 5: an earlier coordinator would not compare the request numbers.
    Resume {
        from: Asker,
        #[serde(deserialize_with = "at_most::<{ WANTS }, _, _>")]
        wants: Vec<Want>,
    },
}

impl Request {
    /// Whose program it is about, where it is said for one.
    pub(super) fn asker(&self) -> Option<&Asker> {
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
            | Request::Watch { .. } => None,
        }
    }
}

/// The process of a member, whatever lives it has had, as a part of one cluster.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(super) struct Asker {
    pub(super) name: Name,
    pub(super) session: Instance,
    /// Of its history. Who decides in another one has a lock of the same name to give.
    pub(super) family: u64,
}

/// What a holder publishes.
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

/// What one program wants, or has.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Want {
    pub(super) name: Name,
    pub(super) request: u64,
    /// Its place among all that wait, once it was given one.
    pub(super) place: Option<u64>,
    /// With which it has the lock.
    pub(super) token: Option<Token>,
    pub(super) app: Option<Name>,
    pub(super) value: Value,
    /// For how long it has had it.
    pub(super) held_ms: u64,
    /// For how long it will still believe so.
    pub(super) left_ms: u32,
}

/// A lock that is held.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Held {
    pub(super) name: Name,
    pub(super) by: Asker,
    pub(super) request: u64,
    pub(super) token: Token,
}

/// What a call says of locks, at most: they are said in several calls where there are more.
pub(super) const WANTS: usize = 100;

/// The answer.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) enum Response {
    /// It is so.
    Done,
    /// It is not, and why.
    Refused(Refusal),
    /// How each of them stands, in their order, and for how long a lock is held.
    Stand {
        lease_ms: u32,
        #[serde(deserialize_with = "at_most::<{ WANTS }, _, _>")]
        stands: Vec<Stand>,
    },
    /// They are held for so long again, but these.
    Renewed {
        lease_ms: u32,
        #[serde(deserialize_with = "at_most::<{ limits::LOCKS }, _, _>")]
        lost: Vec<(Token, LostCause)>,
    },
    /// In order of their names; `more` when that was not all.
    Listed {
        #[serde(deserialize_with = "at_most::<{ limits::LOCKS }, _, _>")]
        locks: Vec<Listed>,
        more: bool,
    },
    /// All changes since then, or all that are held where too many have changed.
    Changed {
        at: (Epoch, u64),
        whole: bool,
        #[serde(deserialize_with = "at_most::<{ limits::LOCKS }, _, _>")]
        changes: Vec<Change>,
    },
}

/// Why something was not done.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) enum Refusal {
    /// This member does not decide now.
    NotLeading,
    /// Somebody else has the lock, or another token counts.
    Stale,
    /// Nobody has it.
    Free,
    /// There is no such program any more.
    Gone,
    /// This voter knows no locks.
    TooOld(Name),
}

/// How a program stands that wants a lock.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) enum Stand {
    Held(Token),
    /// `holder`: none is known.
    Waits {
        place: u64,
        ahead: u16,
        holder: Option<Name>,
    },
    /// It had the lock.
    Lost(LostCause),
    TooManyLocks,
    TooManyWait,
}

/// A lock, for who looks at it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Listed {
    pub(super) name: Name,
    pub(super) holder: Option<LockHolder>,
    pub(super) value: Value,
    pub(super) waiting: u16,
    /// Who had it before, last first; only of one that was asked for by its name.
    #[serde(deserialize_with = "at_most::<{ PAST }, _, _>")]
    pub(super) past: Vec<PastHolder>,
    /// For how long the coordinator knows of its holders.
    pub(super) known_ms: u64,
}

/// Former holders of a lock that are remembered.
pub(super) const PAST: usize = 8;

/// A lock has another holder, or none.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Change {
    pub(super) name: Name,
    pub(super) token: Token,
    pub(super) member: Name,
    pub(super) is_held: bool,
}

pub(super) fn encode(message: &impl Serialize) -> Vec<u8> {
    postcard::to_allocvec(message).expect("messages serialize into memory")
}

/// `None` for what no member of this release says.
pub(super) fn decode<'a, T: Deserialize<'a>>(bytes: &'a [u8]) -> Option<T> {
    let (message, rest) = postcard::take_from_bytes(bytes).ok()?;
    rest.is_empty().then_some(message)
}
