//! Locks, their holders, and the updates that a client receives for its lock request.

use serde::{Deserialize, Serialize};

#[cfg(feature = "schema")]
use super::schema;
use super::{LockFailure, LockRun, Word};

/// The state of a lock request.
///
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
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct LockLine {
    /// The request's state: `waiting`, `held`, `lost` or `refused`. The last two are final.
    #[cfg_attr(feature = "schema", schemars(extend("enum" = ["waiting", "held", "lost", "refused"])))]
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
    /// When the lease expires, in seconds of `CLOCK_BOOTTIME` (`held`). It is renewed while the
    /// client keeps reading.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[cfg_attr(feature = "schema", schemars(range(min = 0)))]
    pub until: Option<f64>,
    /// The duration of the lease after each renewal, in milliseconds (`held`).
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub lease_ms: Option<u64>,
    /// Why the lock was lost or refused (`lost`, `refused`), that it should be released because it
    /// is `moving` or that its failover is `paused` (`held`), or that this member is `drained` or
    /// the request `ineligible` (`waiting`). More values may be added.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[cfg_attr(feature = "schema", schemars(extend("enum" = schema::LOCK_REASONS)))]
    pub reason: Option<Word>,
    /// A human-readable explanation of `reason`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub detail: Option<String>,
    /// How long before `until` the holder must begin to stop, in milliseconds (`held`).
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub grace_ms: Option<u64>,
    /// Needed to resume the lock; do not share it. With `Muster-Resume`, it is in the first `held`
    /// line, and again whenever it changes, which it may with each renewal.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub secret: Option<String>,
}

/// A lock, with the failures of its earlier holders.
///
/// The response of `GET /v1/locks/{name}`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct Lock {
    /// The lock's name.
    pub name: String,
    /// Whether the lock is `held` or `free`.
    #[cfg_attr(feature = "schema", schemars(extend("enum" = ["held", "free"])))]
    pub state: Word,
    /// The current holder, or `None` if the lock is free.
    pub holder: Option<LockHolder>,
    /// The holder's fencing token.
    pub token: Option<u64>,
    /// When the holder acquired the lock. RFC 3339, UTC, milliseconds.
    #[cfg_attr(feature = "schema", schemars(transform = schema::timestamp))]
    pub since: Option<String>,
    /// The value that the holder has published.
    pub value: String,
    /// The number of waiters.
    pub waiting: u64,
    /// The earlier holders known to the coordinator, most recent first. Present only in the
    /// response for a single lock.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub past: Vec<PastLock>,
    /// The time since which the coordinator has tracked the lock's holders. Earlier holders are
    /// unknown.
    #[cfg_attr(feature = "schema", schemars(transform = schema::timestamp))]
    pub known_since: String,
    /// The failures that the holders in `past` have reported, most recent first.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub failures: Vec<LockFailure>,
    /// When the pause of its failover expires, while there is one. RFC 3339, UTC, milliseconds.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[cfg_attr(feature = "schema", schemars(transform = schema::timestamp))]
    pub paused_until: Option<String>,
    /// The last run of its cron job. Present only in the response for a single lock.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub last_run: Option<LockRun>,
    /// Its last pause or resumption, move and revocation, most recent first. Present only in the
    /// response for a single lock.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub actions: Vec<LockAction>,
}

/// The holder of a lock.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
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
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct PastLock {
    /// The member on which the lock was held.
    pub member: String,
    /// The holder's fencing token.
    pub token: u64,
    /// When the holder acquired the lock. RFC 3339, UTC, milliseconds.
    #[cfg_attr(feature = "schema", schemars(transform = schema::timestamp))]
    pub since: String,
    /// When the holder released or lost the lock. For `not-renewed`, this is the time of the last
    /// renewal.
    #[cfg_attr(feature = "schema", schemars(transform = schema::timestamp))]
    pub until: String,
    /// Why the holder no longer has the lock: `freed`, `not-renewed`, `taken-away` or `moved`, or
    /// the failure that it reported: `error`, `check-failed` or `stalled`. More values may be
    /// added.
    #[cfg_attr(feature = "schema", schemars(extend("enum" = ["freed", "not-renewed", "taken-away", "moved", "error", "check-failed", "stalled"])))]
    pub reason: Word,
}

/// A list of locks.
///
/// The response of `GET /v1/locks`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct Locks {
    /// The locks that have a holder or waiters, or are paused, sorted by name.
    pub locks: Vec<Lock>,
}

/// The first 64 waiters of a lock, in the order in which they would get it.
///
/// `GET /v1/locks/{name}/waiters` returns this.
///
/// ```
/// let list: muster_client::shapes::LockWaiters =
///     serde_json::from_str(r#"{"waiters":[{"member":"n2","app":null}]}"#)?;
/// assert_eq!(list.waiters[0].member, "n2");
/// # Ok::<(), serde_json::Error>(())
/// ```
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[non_exhaustive]
pub struct LockWaiters {
    /// The waiters. Those that cannot take over are last.
    pub waiters: Vec<LockWaiter>,
    /// The holder's `stop_timeout` in milliseconds, if it has one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub stop_timeout_ms: Option<u64>,
}

/// A client that waits for a lock.
///
/// ```
/// fn label(waiter: &muster_client::shapes::LockWaiter) -> &str {
///     waiter.app.as_deref().unwrap_or(&waiter.member)
/// }
/// ```
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[non_exhaustive]
pub struct LockWaiter {
    /// The member on which it runs.
    pub member: String,
    /// Its app, if it named one.
    pub app: Option<String>,
    /// Its priority.
    #[serde(default)]
    #[cfg_attr(feature = "schema", schemars(range(min = -1000, max = 1000)))]
    pub priority: i32,
    /// Why its turn does not follow from its priority: it is `chosen` as the next holder, or yields
    /// because its member has `failed`. It cannot take over if it is `ineligible`, or if its member
    /// is `drained` or `unavailable`. More values may be added.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[cfg_attr(feature = "schema", schemars(extend("enum" = ["chosen", "failed", "ineligible", "drained", "unavailable"])))]
    pub reason: Option<Word>,
    /// A human-readable explanation of `reason`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub detail: Option<String>,
}

impl LockWaiter {
    /// Whether it gets the lock if there is no other waiter.
    pub fn can_take_over(&self) -> bool {
        !matches!(
            self.reason.as_deref(),
            Some("ineligible" | "drained" | "unavailable")
        )
    }
}

/// Whether a holder whose work is failing should give up its lock.
///
/// The response of `POST /v1/locks/{name}/failover`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[non_exhaustive]
pub struct Failover {
    /// Absent if it should. Otherwise the failover is `paused`, or `backing-off` because every
    /// candidate has failed recently.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[cfg_attr(feature = "schema", schemars(extend("enum" = ["paused", "backing-off"])))]
    pub deferred: Option<Word>,
    /// For how many more milliseconds it is deferred.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub left_ms: Option<u64>,
}

/// A pause, move or revocation of a lock, and who requested it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[non_exhaustive]
pub struct LockAction {
    /// Whether the lock was `paused`, `resumed`, `moved` or `revoked`. More values may be added.
    #[serde(rename = "type")]
    #[cfg_attr(feature = "schema", schemars(extend("enum" = ["paused", "resumed", "moved", "revoked"])))]
    pub kind: Word,
    /// When, by the coordinator's clock. RFC 3339, UTC, milliseconds.
    #[cfg_attr(feature = "schema", schemars(transform = schema::timestamp))]
    pub time: String,
    /// The member on which it was requested. Absent if that is not known.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub member: Option<String>,
    /// The local user that requested it: a name, or else a numeric ID. Absent for a drain.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub user: Option<String>,
    /// The holder's fencing token (`moved`, `revoked`).
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub token: Option<u64>,
    /// The member of the chosen waiter (`moved`).
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub to: Option<String>,
    /// The length of the pause, in milliseconds (`paused`).
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub pause_ms: Option<u64>,
}
