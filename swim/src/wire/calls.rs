//! The messages between a caller and a called member, which use a dedicated stream. The order of
//! variants and fields is the wire format: append, never reorder.

use serde::{Deserialize, Serialize};

use crate::bounded;
use crate::call_outcome::CallOutcome;
use crate::members::{Instance, Name};
use crate::token::Token;

/// A message about calls. `stamp` is the called member's time, and `echo` is the latest stamp that
/// the caller received. The echo gives the called member an upper bound on the age of a message.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum CallMessage {
    /// From the caller: its identity. This is the first message on a stream.
    Hello {
        cluster: Name,
        from: Name,
        instance: Instance,
    },
    /// From the called member: its instance, and the last call number that it received from this
    /// caller.
    Welcome {
        instance: Instance,
        stamp: u64,
        last: u64,
    },
    /// A call. It is resent if the stream breaks, and deduplicated by its number.
    Call {
        number: u64,
        echo: u64,
        left_ms: u32,
        topic: Name,
        key: Option<Name>,
        redeliver: bool,
        answers: bool,
        #[serde(with = "bounded::bytes")]
        body: Vec<u8>,
    },
    /// Asks whether the caller is still waiting.
    Ask { number: u64, stamp: u64 },
    /// The reply to `Ask`: the caller waits for another `left_ms`.
    Waits {
        number: u64,
        echo: u64,
        left_ms: u32,
    },
    /// The caller is no longer waiting. The call must not begin, and its outcome can be dropped.
    Forget { number: u64 },
    /// A consumer has begun the call.
    Begun { number: u64, stamp: u64 },
    /// The outcome of the call.
    Outcome {
        number: u64,
        stamp: u64,
        outcome: CallOutcome,
    },
    /// Precedes a `Call` that may run only while this lock is held on the called member.
    ForHolder {
        number: u64,
        lock: Name,
        token: Token,
    },
}
