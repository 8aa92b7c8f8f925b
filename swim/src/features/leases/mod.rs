//! Leases and fencing tokens, on which locks and shards are built (design: Locks).
//!
//! A member counts a lease from before its request, and the coordinator counts it from its reply,
//! so it always expires at the holder first. A coordinator keeps its leases only in RAM. Its
//! [`Tenure`] says until when those of its predecessors may be valid, and issues the tokens.

mod context;
mod failure;
mod long_poll;
mod room;
mod tenure;

use std::time::Duration;

use base64ct::{Base64UrlUnpadded, Encoding};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use crate::base::Time;
use crate::features::feature::{decode, encode};
use crate::members::{Instance, Name};

pub(crate) use context::{Leading, LeaseContext};
pub(crate) use failure::one_line;
pub use failure::{Failure, FailureKind};
pub(crate) use long_poll::{LongPoll, PendingPolls};
pub(crate) use room::Room;
pub(crate) use tenure::Tenure;

/// How long to wait for the coordinator's response before the request may be repeated.
pub(crate) const RESPONSE_TIMEOUT: Duration = Duration::from_secs(1);

/// The delay before a retry.
pub(crate) const RETRY: Duration = Duration::from_millis(100);

/// The delay before a renewal is repeated that a coordinator without a lease has refused.
pub(crate) const RENEW_AGAIN: Duration = Duration::from_millis(50);

/// How long a query keeps trying to reach a coordinator.
pub(crate) const COORDINATOR_TIMEOUT: Duration = Duration::from_secs(3);

/// The timeout of a long poll, after which it is repeated.
pub(crate) const POLL_TIMEOUT: Duration = Duration::from_secs(60);

/// How long a leaving member waits for its programs to release what they hold.
pub(crate) const RELEASE_TIME: Duration = Duration::from_secs(2);

/// The lengths of consecutive leases differ by less than this, unless the timing has changed.
const SHORTENED: Duration = Duration::from_millis(250);

/// A lease is shortened by 1/50 to allow for clock drift, like the coordinator's own lease.
pub(crate) const DRIFT_DIVISOR: u32 = 50;

/// A holder is notified that it has lost its lease when 1/24 of it is left, but no earlier than
/// this before its end.
const WARNING_DIVISOR: u32 = 24;
const WARNING: Duration = Duration::from_millis(125);

/// Identifies a member's process, across all its instances, within one cluster. The order of the
/// fields is the wire format.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) struct Requester {
    pub(crate) name: Name,
    pub(crate) session: Instance,
    /// Identifies the cluster's history. The coordinator of another history has its own locks and
    /// groups with the same names.
    pub(crate) family: u64,
}

/// A lease as its holder's member counts it.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Lease {
    /// When the request was sent.
    asked: Time,
    pub(crate) length: Duration,
}

impl Lease {
    pub(crate) fn new(asked: Time, length_ms: u32) -> Lease {
        let length = Duration::from_millis(length_ms.into());
        Lease { asked, length }
    }

    /// When the holder must have stopped.
    pub(crate) fn until(self) -> Time {
        self.asked + (self.length - self.length / DRIFT_DIVISOR)
    }

    /// The lease to report to a holder that was last sent this expiry and length, if any.
    ///
    /// A holder stops when the grace of the reported length is left. After leases have become
    /// shorter, it might stop before a renewal passes the earlier expiry, so it gets the new length
    /// with that expiry.
    pub(crate) fn following(self, until: Time, length: Duration) -> Option<Lease> {
        let is_news = self.until() > until || self.length + SHORTENED < length;
        let asked = self.asked + until.since(self.until());
        is_news.then_some(Lease { asked, ..self })
    }

    /// When the holder is notified of the loss, unless the lease has been renewed.
    pub(crate) fn warn_at(self) -> Time {
        let notice = (self.length / WARNING_DIVISOR).min(WARNING);
        self.asked + (self.length - self.length / DRIFT_DIVISOR - notice)
    }
}

/// Whole milliseconds, saturating.
pub(crate) fn millis(time: Duration) -> u32 {
    u32::try_from(time.as_millis()).unwrap_or(u32::MAX)
}

/// The text form of the secret with which a holder resumes its lease. It is safe in a URL.
pub(crate) fn format_secret(secret: &impl Serialize) -> String {
    Base64UrlUnpadded::encode_string(&encode(secret))
}

pub(crate) fn parse_secret<T: DeserializeOwned>(text: &str) -> Option<T> {
    decode(&Base64UrlUnpadded::decode_vec(text).ok()?)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_shorter_lease_is_reported_with_the_expiry_that_the_holder_has() {
        let lease = |asked_ms, length_ms| Lease {
            asked: Time::ZERO + Duration::from_millis(asked_ms),
            length: Duration::from_millis(length_ms),
        };
        let long = lease(0, 3_000);
        let after_long = |next: Lease| next.following(long.until(), long.length);
        assert!(after_long(lease(50, 2_900)).is_none());
        let short = after_long(lease(50, 750)).expect("its grace is shorter");
        assert_eq!(
            (short.until(), short.length.as_millis()),
            (long.until(), 750)
        );
    }
}
