//! The stored history, and the incidents in it.

use serde::{Deserialize, Serialize};

#[cfg(feature = "schema")]
use super::schema;
use super::{Case, Word};

/// The incidents that an agent knows of.
///
/// `GET /v1/history` returns this.
///
/// ```no_run
/// let history = muster_client::Client::find(None)?.history(&[("member", "db1")])?;
/// for incident in history.incidents {
///     println!("{} {}", incident.start, incident.summary);
/// }
/// # Ok::<(), muster_client::Error>(())
/// ```
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[non_exhaustive]
pub struct History {
    /// Where this agent's knowledge begins.
    #[cfg_attr(feature = "schema", schemars(transform = schema::timestamp))]
    pub since: String,
    /// Whether the history survives a restart. False without a data directory, and while its disk
    /// fails.
    pub stored: bool,
    /// The periods in the requested range in which neither this agent nor a voter that answered
    /// was running.
    pub gaps: Vec<HistoryGap>,
    /// The voters that did not answer, whose records may be missing.
    pub silent: Vec<String>,
    /// Whether `limit` has cut off older incidents.
    pub truncated: bool,
    /// The incidents, newest first.
    pub incidents: Vec<Incident>,
}

/// A period about which nothing is known.
///
/// See the example of [`History`].
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[non_exhaustive]
pub struct HistoryGap {
    /// Its beginning.
    #[cfg_attr(feature = "schema", schemars(transform = schema::timestamp))]
    pub from: String,
    /// Its end.
    #[cfg_attr(feature = "schema", schemars(transform = schema::timestamp))]
    pub to: String,
}

/// Things that happened together, for the same reason.
///
/// See the example of [`History`].
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[non_exhaustive]
pub struct Incident {
    /// Identifies it on this agent, for as long as its first record is kept.
    pub id: String,
    /// What happened, such as `dead`, `outage`, `quorum-lost`, `crash-loop` or `lock-failed`.
    #[serde(rename = "type")]
    pub what: Word,
    /// The area: `failures`, `members`, `coordinator`, `locks`, `shards` or `apps`.
    pub kind: Word,
    /// Whether something went wrong, as opposed to a routine change.
    pub failure: bool,
    /// When it began.
    #[cfg_attr(feature = "schema", schemars(transform = schema::timestamp))]
    pub start: String,
    /// When it ended. Null while it lasts.
    pub end: Option<String>,
    /// A description in one line.
    pub summary: String,
    /// The summary, split at the names in it.
    pub parts: Vec<SummaryPart>,
    /// The members that it happened to.
    pub members: Vec<String>,
    /// The `id` of the incident that led to it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cause: Option<String>,
    /// For an `outage`: its estimated length. That is the longest time from the first suspicion of
    /// a member to its return, plus `unnoticed_ms`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub outage_ms: Option<u64>,
    /// For an `outage`: the `outage_tolerance` at that time.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub tolerance_ms: Option<u64>,
    /// The periods in which its members were not alive.
    pub periods: Vec<MemberPeriod>,
    /// Its records, oldest first.
    pub records: Vec<HistoryRecord>,
}

/// A piece of an incident's summary.
///
/// See the example of [`History`].
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[non_exhaustive]
pub struct SummaryPart {
    /// The text.
    pub text: String,
    /// What the text is the name of: `member`, `lock`, `group` or `service`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub link: Option<Word>,
}

/// A period in which a member was not alive.
///
/// See the example of [`History`].
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[non_exhaustive]
pub struct MemberPeriod {
    /// The member's name.
    pub member: String,
    /// The member's zone.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub zone: Option<String>,
    /// Its state.
    pub state: Word,
    /// When it entered that state.
    #[cfg_attr(feature = "schema", schemars(transform = schema::timestamp))]
    pub from: String,
    /// When it left that state. Null if it has not.
    pub to: Option<String>,
}

/// What the history keeps of an event. The fields have the same meaning as in the event.
///
/// See the example of [`History`].
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[non_exhaustive]
pub struct HistoryRecord {
    /// When it happened, by the clock of the agent that recorded it.
    #[cfg_attr(feature = "schema", schemars(transform = schema::timestamp))]
    pub time: String,
    /// The type of an event or of a condition, or `lock-failed`, `lock-lost`, `shard-failed`,
    /// `shard-lost`, `resolved`, `member-retired`, `agent-started`, `agent-stopped`,
    /// `agent-crashed`, `clock-set`, `lock-paused`, `lock-resumed`, `lock-moved`, `lock-revoked`,
    /// `key-rotated`, `member-removed`, `cluster-recovered`, `run-started`, `run-exited`,
    /// `run-interrupted` or `run-missed`.
    #[serde(rename = "type")]
    pub kind: Word,
    /// The member's name.
    pub member: String,
    /// The member's zone.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub zone: Option<String>,
    /// The member's instance.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub instance: Option<u64>,
    /// The member's incarnation.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub incarnation: Option<u32>,
    /// Identifies a record that only one agent makes, a pause or a resumption. `resolved` has that
    /// of its condition, or the instance of a dead member that was removed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub id: Option<u64>,
    /// For a suspicion, a removal, or the crash of a local app: the agent that has recorded it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub by: Option<String>,
    /// The lock to whose holder the endpoint belongs.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub under_lock: Option<String>,
    /// For a condition: the number of waiters or shards.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub count: Option<u64>,
    /// For a condition of shards: the number of all shards in the group.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub total: Option<u64>,
    /// The epoch of a new coordinator.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub epoch: Option<u64>,
    /// The app's name.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub app: Option<String>,
    /// The app's attachment.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub attachment: Option<u64>,
    /// The service of which the app is an endpoint.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub service: Option<String>,
    /// The lock's name.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub lock: Option<String>,
    /// The user that has requested an operation, or has run a cron job. It is on the member `by`,
    /// or else on `member`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub user: Option<String>,
    /// For `lock-moved`: the member of the chosen waiter.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub to: Option<String>,
    /// For `lock-paused`: the length of the pause, in milliseconds.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub pause_ms: Option<u64>,
    /// The shard group's name.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub group: Option<String>,
    /// The shards.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub shards: Vec<u32>,
    /// For `shard-failed`: the fencing token of each of the shards. For `shard-lost`: up to 64
    /// distinct ones.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub tokens: Vec<u64>,
    /// The fencing token.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub token: Option<u64>,
    /// Why it happened.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cause: Option<Word>,
    /// The exit status of the app or of the cron job.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub status: Option<u8>,
    /// The signal that ended the app.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub signal: Option<Word>,
    /// The app's health.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub health: Option<Word>,
    /// What the program has said about its health or its failure.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub note: Option<String>,
    /// How the probes of the member failed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub silence: Option<Word>,
    /// For `member-unreachable` and `member-dead`: the `outage_tolerance` at that time.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub tolerance_ms: Option<u64>,
    /// For the same types: how long a silence usually lasts before the first suspicion.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub unnoticed_ms: Option<u64>,
    /// For a change of the state of a member that loses packets: the percentage of its new
    /// connections that failed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub loss_percent: Option<u8>,
    /// The evidence for a verdict.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub evidence: Option<Box<Case>>,
    /// How many similar records before this one were dropped to save space.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub repeats: Option<u64>,
    /// The time of the first of those `repeats`. For `agent-started`: the time of the last record
    /// of the agent's previous run. For `quorum-lost`: the start of a pause of the agent.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub since: Option<String>,
}
