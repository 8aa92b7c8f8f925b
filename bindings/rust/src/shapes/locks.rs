//! Locks, their holders, and the updates that a client receives for its lock request.

use serde::{Deserialize, Serialize};

use super::Word;

/// A line of the response to `POST /v1/locks/{name}`.
///
/// ```
/// use muster_client::shapes::LockLine;
///
/// let line: LockLine = serde_json::from_str(
///     r#"{"state":"held","token":1767322645000017,"until":81234.56,"lease_ms":3000}"#,
/// )?;
/// assert_eq!(line.state, "held");
/// # Ok::<(), serde_json::Error>(())
/// ```
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct LockLine {
    /// `waiting`, `held`, `lost` or `refused`. The last two are final.
    pub state: Word,
    /// The number of waiters ahead of this one (`waiting`). Absent while no coordinator responds.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub ahead: Option<u64>,
    /// The member on which the lock is held, if known (`waiting`, `refused`).
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub holder: Option<String>,
    /// The fencing token, which is larger than that of any earlier holder (`held`).
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub token: Option<u64>,
    /// When the lease expires, in seconds of `CLOCK_BOOTTIME`. It is renewed while the client keeps
    /// reading.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub until: Option<f64>,
    /// The duration of the lease after each renewal, in milliseconds (`held`).
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub lease_ms: Option<u64>,
    /// Why the lock was lost or refused (`lost`, `refused`). More values may be added.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub reason: Option<Word>,
    /// A human-readable explanation of `reason`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub detail: Option<String>,
}

/// A lock.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Lock {
    /// The lock's name.
    pub name: String,
    /// `held` or `free`.
    pub state: Word,
    /// The current holder, if any.
    pub holder: Option<LockHolder>,
    /// The holder's fencing token.
    pub token: Option<u64>,
    /// When the holder acquired the lock. RFC 3339, UTC, milliseconds.
    pub since: Option<String>,
    /// The value that the holder has published.
    pub value: String,
    /// The number of waiters.
    pub waiting: u64,
    /// The earlier holders known to the coordinator, most recent first. Present only in the
    /// response for a single lock.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub past: Vec<PastLock>,
    /// The time since which the coordinator has tracked the lock. Earlier holders are unknown.
    pub known_since: String,
}

/// The holder of a lock.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct LockHolder {
    /// The member on which the lock is held.
    pub member: String,
    /// The instance that the member had when its agent first requested a lock.
    pub instance: u64,
    /// The app that holds the lock, if the request named one.
    pub app: Option<String>,
}

/// An earlier holder of a lock.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct PastLock {
    /// The member on which the lock was held.
    pub member: String,
    /// The holder's fencing token.
    pub token: u64,
    /// When the holder acquired the lock. RFC 3339, UTC, milliseconds.
    pub since: String,
    /// When the holder released or lost the lock. For `not-renewed`, this is the time of the last
    /// renewal.
    pub until: String,
    /// Why the holder no longer has the lock: `freed`, `not-renewed` or `taken-away`.
    pub reason: Word,
}

/// The response of `GET /v1/locks`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Locks {
    /// The locks that have a holder or waiters, sorted by name.
    pub locks: Vec<Lock>,
}
