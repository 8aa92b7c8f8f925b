//! Shard groups, their tables, and the updates that a worker receives.

use serde::{Deserialize, Serialize};

#[cfg(feature = "schema")]
use super::schema;
use super::{Event, FailingShard, Word};

/// The types of the events about shards. A stream gets them only if it names them in `types`.
pub const SHARD_EVENT_TYPES: [&str; 2] = ["shard-owned", "shard-free"];

/// A shard with the fencing token of its owner.
///
/// ```
/// use muster_client::shapes::ShardToken;
///
/// let owned: ShardToken = serde_json::from_str(r#"{"shard":3,"token":1767322645000017}"#)?;
/// assert_eq!(owned.shard, 3);
/// # Ok::<(), serde_json::Error>(())
/// ```
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct ShardToken {
    /// The shard's number, from 0.
    #[cfg_attr(feature = "schema", schemars(range(max = 4095)))]
    pub shard: u32,
    /// The fencing token, which is larger than that of any earlier owner of this shard.
    #[cfg_attr(feature = "schema", schemars(range(max = u64::MAX)))]
    pub token: u64,
}

/// The shards that a worker releases, or still owns when it resumes.
///
/// ```
/// use muster_client::shapes::{ShardToken, ShardTokens};
///
/// let body = ShardTokens { shards: vec![ShardToken { shard: 3, token: 17 }] };
/// assert_eq!(serde_json::to_string(&body)?, r#"{"shards":[{"shard":3,"token":17}]}"#);
/// # Ok::<(), serde_json::Error>(())
/// ```
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct ShardTokens {
    /// The shards, each with the token from its `acquired` line.
    pub shards: Vec<ShardToken>,
}

/// An update for a worker.
///
/// A line of the response to `POST /v1/shards/{group}`.
///
/// ```
/// use muster_client::shapes::ShardLine;
///
/// let line: ShardLine = serde_json::from_str(
///     r#"{"state":"acquired","shards":[{"shard":3,"token":17}],"until":81234.56}"#,
/// )?;
/// assert_eq!(line.shards[0].token, 17);
/// # Ok::<(), serde_json::Error>(())
/// ```
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[non_exhaustive]
pub struct ShardLine {
    /// `joined` comes first. `waiting`, `acquired`, `renewed` and `revoke` follow in any order.
    /// `lost`, `refused` and `left` are final.
    #[cfg_attr(feature = "schema", schemars(extend("enum" = [
        "joined", "waiting", "acquired", "renewed", "revoke", "lost", "refused", "left"
    ])))]
    pub state: Word,
    /// Identifies this worker in its `release`, `fail`, `leave` and inbox requests (`joined`). It
    /// is not shown to other programs.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub session: Option<String>,
    /// The worker's name, which is generated if the request gave none (`joined`).
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub worker: Option<String>,
    /// The shards that the worker gains (`acquired`) or must release (`revoke`).
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub shards: Vec<ShardToken>,
    /// When the lease on all of the worker's shards expires, in seconds of `CLOCK_BOOTTIME`
    /// (`acquired`, `renewed`). It is renewed while the client keeps reading.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub until: Option<f64>,
    /// The duration of the lease after each renewal, in milliseconds (`acquired`, `renewed`).
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub lease_ms: Option<u64>,
    /// How long before `until` the worker must begin to stop, in milliseconds (`acquired`,
    /// `renewed`).
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub grace_ms: Option<u64>,
    /// When the shards must have been released, in seconds of `CLOCK_BOOTTIME` (`revoke`). After
    /// that, the worker loses all its shards.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub deadline: Option<f64>,
    /// What the worker presents to resume after a restart of the agent (`acquired`, `renewed`).
    /// Sent when it changes, if the request had `Muster-Resume: new`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub secret: Option<String>,
    /// Why the worker gets no shards (`waiting`), or why its request ends (`lost`, `refused`). More
    /// values may be added.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub reason: Option<Word>,
    /// A human-readable explanation of `reason`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub detail: Option<String>,
}

/// All shard groups.
///
/// `GET /v1/shards` returns this.
///
/// ```
/// let all: muster_client::shapes::ShardGroups = serde_json::from_str(r#"{"groups":[]}"#)?;
/// assert!(all.groups.is_empty());
/// # Ok::<(), serde_json::Error>(())
/// ```
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[non_exhaustive]
pub struct ShardGroups {
    /// The groups, sorted by name.
    pub groups: Vec<ShardGroup>,
}

/// The totals of a shard group.
///
/// ```
/// fn is_at_rest(group: &muster_client::shapes::ShardGroup) -> bool {
///     group.owned == group.count
/// }
/// ```
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[non_exhaustive]
pub struct ShardGroup {
    /// The group's name.
    pub name: String,
    /// The number of shards.
    pub count: u32,
    /// The number of workers, including those that wait.
    pub workers: u32,
    /// The number of shards that stay with their owner.
    pub owned: u32,
    /// The number of shards that are revoked, and not yet released.
    pub moving: u32,
    /// The number of shards that wait for a worker to return within its grace period.
    pub reserved: u32,
    /// The number of other shards without a known owner.
    pub unowned: u32,
    /// The number of shards in any state that are failing.
    #[serde(default)]
    pub failing: u32,
}

/// The workers and shards of a group.
///
/// `GET /v1/shards/{group}` returns this.
///
/// ```
/// fn owner(table: &muster_client::shapes::ShardTable, shard: usize) -> Option<&str> {
///     table.shards.get(shard)?.worker.as_deref()
/// }
/// ```
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[non_exhaustive]
pub struct ShardTable {
    /// The group's name.
    pub name: String,
    /// The number of shards.
    pub count: u32,
    /// The workers, sorted by name. With `key` or `shard`, only that shard's owner.
    pub workers: Vec<ShardWorker>,
    /// The shards, in order. With `key` or `shard`, only that one.
    pub shards: Vec<Shard>,
    /// When the coordinator's records begin. Nothing is known about earlier owners. RFC 3339.
    #[cfg_attr(feature = "schema", schemars(transform = schema::timestamp))]
    pub known_since: String,
    /// Those of the shards that are failing, in order.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub failing: Vec<FailingShard>,
}

/// A worker of a shard group.
///
/// ```
/// fn line(worker: &muster_client::shapes::ShardWorker) -> String {
///     format!("{} on {} has {} shards", worker.name, worker.member, worker.shards)
/// }
/// ```
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[non_exhaustive]
pub struct ShardWorker {
    /// The worker's name.
    pub name: String,
    /// The member on which it runs.
    pub member: String,
    /// `active`, or why it gets no shards: `leaving`, `drained`, `name-in-use` or `crash-loop`.
    pub state: Word,
    /// The number of shards that it owns, including those that it is releasing.
    pub shards: u32,
}

/// One shard of a group.
///
/// ```
/// fn is_served(shard: &muster_client::shapes::Shard) -> bool {
///     shard.token.is_some()
/// }
/// ```
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[non_exhaustive]
pub struct Shard {
    /// The shard's number, from 0.
    pub shard: u32,
    /// `owned`; `moving` (revoked, and not yet released); `reserved` (in a grace period); `free`;
    /// or `unknown` (a new coordinator waits for its owner to report).
    #[cfg_attr(feature = "schema", schemars(extend("enum" = [
        "owned", "moving", "reserved", "free", "unknown"
    ])))]
    pub state: Word,
    /// The owner's name, or the name for which the shard is reserved.
    pub worker: Option<String>,
    /// The member on which the owner runs.
    pub member: Option<String>,
    /// The owner's fencing token.
    pub token: Option<u64>,
    /// Since when it has had this owner, or none. RFC 3339.
    #[cfg_attr(feature = "schema", schemars(transform = schema::timestamp))]
    pub since: String,
    /// Earlier owners, most recent first. Only with `key` or `shard`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub past: Vec<PastShard>,
}

/// An earlier owner of a shard.
///
/// ```
/// fn line(past: &muster_client::shapes::PastShard) -> String {
///     format!("{} until {}: {}", past.worker, past.until, past.reason)
/// }
/// ```
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[non_exhaustive]
pub struct PastShard {
    /// The worker's name.
    pub worker: String,
    /// The member on which it ran.
    pub member: String,
    /// Its fencing token.
    pub token: u64,
    /// When it acquired the shard. RFC 3339.
    #[cfg_attr(feature = "schema", schemars(transform = schema::timestamp))]
    pub since: String,
    /// When it stopped owning the shard; with `not-renewed`, its last renewal. RFC 3339.
    #[cfg_attr(feature = "schema", schemars(transform = schema::timestamp))]
    pub until: String,
    /// Why: `rebalanced`, `released`, `left`, `drained`, `closed`, `not-renewed`, `not-read`,
    /// `release-timeout`, `not-known` or `leaving`. More values may be added.
    pub reason: Word,
}

/// A `shard-owned` or `shard-free` event: one worker has acquired or lost these shards. `member` is
/// the worker's member, and `token` its fencing token for them.
///
/// ```
/// fn line(event: &muster_client::shapes::ShardEvent) -> String {
///     format!("{} {} {:?} {}", event.event.kind, event.group, event.shards, event.worker)
/// }
/// ```
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[cfg_attr(feature = "schema", schemars(transform = schema::shard_event))]
pub struct ShardEvent {
    /// The fields that all events have. In JSON they are at the top level.
    #[serde(flatten)]
    pub event: Event,
    /// The group's name.
    pub group: String,
    /// The worker's name.
    pub worker: String,
    /// The numbers of the shards.
    pub shards: Vec<u32>,
}
