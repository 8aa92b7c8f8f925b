//! The runs of cron jobs.

use serde::de::Error;
use serde::{Deserialize, Deserializer, Serialize};

use super::Word;
use super::apps::whole;
#[cfg(feature = "schema")]
use super::schema;

/// A run of a cron job under a lock.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[non_exhaustive]
pub struct LockRun {
    /// When it started, by the coordinator's clock. RFC 3339, UTC, milliseconds.
    #[cfg_attr(feature = "schema", schemars(transform = schema::timestamp))]
    pub time: String,
    /// The member on which it ran.
    pub member: String,
    /// The local user that ran it: a name, or else a numeric ID.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub user: Option<String>,
    /// The holder's fencing token.
    pub token: u64,
    /// Whether it is `running`, has `exited`, was `interrupted`, or was `not-started`. More values
    /// may be added.
    #[cfg_attr(feature = "schema", schemars(extend("enum" = ["running", "exited", "interrupted", "not-started"])))]
    pub state: Word,
    /// Its exit status, or 128 plus the number of the signal that killed it (`exited`).
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub status: Option<u8>,
}

/// Whether the holder of a lock may start its cron job.
#[doc(hidden)]
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[non_exhaustive]
pub struct RunDecision {
    /// `start` if the run is committed, `skip` if the job has already run, or `undecided` if that
    /// cannot be determined. Only `start` permits the job.
    #[cfg_attr(feature = "schema", schemars(extend("enum" = ["start", "skip", "undecided"])))]
    pub decision: Word,
    /// The member of the last run (`skip`).
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub member: Option<String>,
}

/// A cron job that gave up before any run was committed.
#[doc(hidden)]
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[non_exhaustive]
pub struct MissedRun {
    /// Why, in one line. The agent keeps its first 200 bytes.
    pub detail: String,
    /// Whether the candidate was drained or ineligible. That is an incident only if no other host
    /// runs the job.
    #[serde(default)]
    pub passed_over: bool,
    /// The fencing token of the holder, if the job was skipped because the lock had been held for
    /// longer than its `--min-hold`.
    #[serde(
        default,
        skip_serializing_if = "Option::is_none",
        deserialize_with = "token"
    )]
    #[cfg_attr(feature = "schema", schemars(range(max = u64::MAX)))]
    pub held_token: Option<u64>,
}

/// An optional field without a value is omitted, and never null.
fn token<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Option<u64>, D::Error> {
    let token = whole(deserializer)?.ok_or_else(|| D::Error::custom("expected a number"));
    token.map(Some)
}
