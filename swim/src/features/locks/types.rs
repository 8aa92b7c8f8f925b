//! The public types of locks: requests, notifications, listings and errors.

use std::time::Duration;

use serde::{Deserialize, Serialize};

use super::{LockAnswer, LockEntry, LockSecret, LockTicket, Token, WaiterStanding};
use crate::base::{Time, limits};
use crate::members::{Instance, Name};

/// Identifies a local program's request for a lock; see the example of
/// [`Node::lock`](crate::Node::lock).
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct LockId(pub u64);

/// The parameters of a lock request; see the example of [`Node::lock`](crate::Node::lock).
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NewLock {
    /// The name of the lock.
    pub name: Name,
    /// The app that requests it. This is informational only.
    pub app: Option<Name>,
    /// The value that the holder publishes, at most [`limits::LOCK_VALUE_BYTES`].
    pub value: String,
    /// How long to wait for the lock. `None` waits indefinitely.
    pub timeout: Option<Duration>,
}

/// How a request for a lock relates to a restart of its node; see the example of
/// [`Node::lock`](crate::Node::lock).
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum LockResumption {
    /// The lock ends with the node.
    Never,
    /// The program will resume the lock, so [leaving](crate::Node::leave) does not release it.
    Later {
        /// An unpredictable number.
        nonce: u64,
    },
    /// The lock was held through an earlier node of the same name. The program must not have
    /// released it, or read that it was lost. The first notification is [`LockUpdate::Held`] with
    /// the same token, or [`LockUpdate::Lost`].
    Now {
        /// The last [secret](crate::LockView::secret).
        secret: LockSecret,
        /// When the lease expires.
        until: Time,
    },
}

/// An output about locks; see the example of [`Node::lock`](crate::Node::lock).
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum LockOutput {
    /// A notification for a program that requests or watches locks.
    Update(LockUpdate),
    /// The result of an [operation](super::LockOperation).
    Answer(LockTicket, Result<LockAnswer, LockError>),
    /// On a voter, an entry that was committed. The same one may be returned again.
    Committed(LockEntry),
}

/// A notification about a lock; see the example of [`Node::lock`](crate::Node::lock).
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum LockUpdate {
    /// The request is waiting.
    Waits {
        /// The request.
        lock: LockId,
        /// The number of waiters ahead of it, or `None` while no coordinator answers.
        ahead: Option<usize>,
        /// The member on which the lock is held, if known.
        holder: Option<Name>,
    },
    /// The lock was acquired or renewed. It is renewed again only if the program reads this in
    /// time.
    Held {
        /// The request.
        lock: LockId,
        /// The fencing token.
        token: Token,
        /// When the lease expires.
        until: Time,
        /// The duration of the lease at each renewal.
        lease: Duration,
    },
    /// The lock was lost, and the program must stop acting as its holder. This is the last
    /// notification for the request.
    Lost {
        /// The request.
        lock: LockId,
        /// Why the lock was lost.
        cause: LostCause,
    },
    /// The request timed out or was refused. This is the last notification for the request.
    Refused {
        /// The request.
        lock: LockId,
        /// Why it failed.
        error: LockError,
    },
    /// A lock in the cluster was acquired or released. Reported only while locks are being
    /// [watched](crate::LockRequest::Watch).
    Changed(LockChange),
}

/// A lock was acquired or released; see
/// [`LockRequest::Watch`](crate::LockRequest::Watch).
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LockChange {
    /// The name of the lock.
    pub name: Name,
    /// The token of the new holder, or of the last one if the lock is free.
    pub token: Token,
    /// The member on which that holder runs.
    pub member: Name,
    /// Whether the lock is now held.
    pub is_held: bool,
}

/// Why a program no longer holds a lock.
///
/// ```
/// use muster_swim::LostCause;
///
/// assert_eq!(LostCause::Unread.as_str(), "not-read");
/// ```
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum LostCause {
    /// It released the lock, or exited.
    Freed,
    /// It did not read the renewals, because it was suspended or busy.
    Unread,
    /// No coordinator renewed the lease in time.
    NotRenewed,
    /// The lock was revoked.
    Taken,
    /// The coordinator does not know it as the holder.
    Unknown,
    /// Its member is leaving.
    Leaving,
}

impl LostCause {
    /// The value used in listings and JSON.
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

/// The holder of a lock; see the example of [`LockInfo`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct LockHolder {
    /// The member on which the holder runs.
    pub member: Name,
    /// The instance that the member's process had at its first lock request.
    pub instance: Instance,
    /// The holder's app, if it named one.
    pub app: Option<Name>,
    /// Its fencing token.
    pub token: Token,
    /// How long it has held the lock, in milliseconds.
    pub held_ms: u64,
}

/// A program that waits for a lock; see
/// [`LockOperation::ListWaiters`](crate::LockOperation::ListWaiters).
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct LockWaiter {
    /// The member on which it runs.
    pub member: Name,
    /// Its app, if it named one.
    pub app: Option<Name>,
    /// Its priority.
    #[serde(skip)]
    pub priority: i16,
    /// Why it goes first, or is passed over.
    #[serde(skip)]
    pub standing: WaiterStanding,
}

/// How a lock would pass on; see [`LockOperation::ListWaiters`](crate::LockOperation::ListWaiters).
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct LockSuccession {
    /// The first waiters, in the order in which they would get the lock.
    pub waiters: Vec<LockWaiter>,
    /// The holder's [`stop_timeout`](super::LockOptions::stop_timeout).
    pub stop_timeout: Option<Duration>,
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
    /// The name of the lock.
    pub name: Name,
    /// The current holder.
    pub holder: Option<LockHolder>,
    /// The value that the holder publishes.
    pub value: String,
    /// The number of waiters.
    pub waiting: usize,
    /// Earlier holders, most recent first. Included only if the lock was requested by name.
    pub past: Vec<PastHolder>,
    /// How far back the coordinator's records go. Nothing is known about earlier holders.
    pub known_for: Duration,
}

/// An earlier holder of a lock; see the example of [`LockInfo`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct PastHolder {
    /// The member on which the holder ran.
    pub member: Name,
    /// Its fencing token.
    pub token: Token,
    /// How long it held the lock, in milliseconds.
    pub held_ms: u64,
    /// How many milliseconds ago it stopped holding the lock.
    pub ended_ms: u64,
    /// Why it stopped holding the lock.
    pub cause: LostCause,
}

/// Why a lock request or operation failed.
///
/// ```
/// use muster_swim::LockError;
///
/// let error = LockError::TooLong(300);
/// assert_eq!(error.to_string(), "the lock's value is 300 bytes; the limit is 256");
/// ```
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum LockError {
    /// The value to publish is too long.
    #[error("the lock's value is {0} bytes; the limit is {max}", max = limits::LOCK_VALUE_BYTES)]
    TooLong(usize),
    /// The timeout passed while another program held the lock.
    #[error("lock {name:?} is still held on {holder}")]
    Held {
        /// The name of the lock.
        name: Name,
        /// The member on which it is held.
        holder: Name,
    },
    /// The timeout passed before a new coordinator knew whether the lock is free.
    #[error(
        "timed out waiting for lock {0:?}: the coordinator is new, and waits until the previous \
         holder reports or its lease expires; try again later, after at most the longest lease \
         that the timing or a recovery has allowed"
    )]
    Unsure(Name),
    /// The cluster has too many locks.
    #[error(
        "{max} locks are already held or awaited in the cluster: release some first",
        max = limits::LOCKS
    )]
    TooManyLocks,
    /// The lock has too many waiters.
    #[error("lock {0:?} already has {max} waiters: try again later", max = limits::LOCK_WAITERS)]
    TooManyWait(Name),
    /// No coordinator answers.
    #[error(
        "no coordinator answers: a majority of the voters is unavailable, or an election is in \
         progress; see `muster status`"
    )]
    NoCoordinator,
    /// A voter runs a release that does not support locks, or this use of them.
    #[error(
        "{0} runs an earlier release that does not support locks, or this option of them: upgrade it first"
    )]
    TooOld(Name),
    /// The token or secret is not the current holder's.
    #[error("the fencing token for {0:?} is stale: the lock has another holder, or is free")]
    Stale(Name),
    /// The lock is not held.
    #[error("lock {0:?} is not held")]
    Free(Name),
    /// This member is leaving.
    #[error("this member is leaving")]
    Stopped,
    /// This member has too many lock requests.
    #[error("this member already has {max} open lock requests: close some first", max = limits::LOCKS_WANTED)]
    Busy,
}

/// Why a holder whose work is failing should keep its lock; see
/// [`LockOperation::ProposeFailover`](crate::LockOperation::ProposeFailover).
///
/// ```
/// use muster_swim::Deferral;
///
/// let is_paused = |deferral| matches!(deferral, Deferral::Paused { .. });
/// assert!(is_paused(Deferral::Paused { left_ms: 1_000 }));
/// ```
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Deferral {
    /// An operator has paused the lock's failover.
    Paused {
        /// The milliseconds until the pause expires.
        left_ms: u32,
    },
    /// Every candidate has failed recently.
    BackingOff {
        /// The milliseconds for which the failure must still last.
        left_ms: u32,
    },
}
