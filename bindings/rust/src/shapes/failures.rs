//! Failures of the work under a lock or on a shard.

use serde::{Deserialize, Serialize};

#[cfg(feature = "schema")]
use super::schema;
use super::{ShardToken, Word};

/// How the work under a lock or on a shard has failed.
///
/// ```
/// let failure = muster_client::shapes::Failure::error("no database");
/// assert_eq!(failure.reason, "error");
/// ```
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[non_exhaustive]
pub struct Failure {
    /// The work ended with an `error`, its health check failed (`check-failed`), or it missed its
    /// deadline for progress (`stalled`).
    #[cfg_attr(feature = "schema", schemars(extend("enum" = schema::FAILURES)))]
    pub reason: Word,
    /// One line for humans. The agent keeps its first 200 bytes.
    pub detail: String,
}

impl Failure {
    /// The work ended with an error.
    pub fn error(detail: impl Into<String>) -> Failure {
        Failure::new("error", detail)
    }

    /// Its health check failed several times in a row.
    pub fn check_failed(detail: impl Into<String>) -> Failure {
        Failure::new("check-failed", detail)
    }

    /// It missed its deadline for progress.
    pub fn stalled(detail: impl Into<String>) -> Failure {
        Failure::new("stalled", detail)
    }

    #[doc(hidden)]
    pub fn new(reason: &'static str, detail: impl Into<String>) -> Failure {
        // A whole stack trace would only make the request large.
        let detail = detail.into().trim().chars().take(200).collect();
        let reason = reason.into();
        Failure { reason, detail }
    }
}

/// The failure of an earlier holder of a lock.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[non_exhaustive]
pub struct LockFailure {
    /// The holder's fencing token.
    pub token: u64,
    /// What it reported.
    #[serde(flatten)]
    pub failure: Failure,
}

/// The shards that a worker releases because their work has failed.
#[doc(hidden)]
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct FailedShards {
    /// The shards, each with the token from its `acquired` line.
    pub shards: Vec<FailedShard>,
}

/// A shard whose work has failed.
#[doc(hidden)]
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct FailedShard {
    #[serde(flatten)]
    pub shard: ShardToken,
    #[serde(flatten)]
    pub failure: Failure,
}

/// A shard whose work has failed, and has not yet run long enough since to count as working.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[non_exhaustive]
pub struct FailingShard {
    /// The shard's number, from 0.
    pub shard: u32,
    /// The number of its failures in a row, on any worker.
    pub failures: u32,
    /// The worker on which it failed last.
    pub worker: String,
    /// That worker's member.
    pub member: String,
    /// When it failed last. RFC 3339.
    #[cfg_attr(feature = "schema", schemars(transform = schema::timestamp))]
    pub time: String,
    /// How it failed last.
    #[serde(flatten)]
    pub failure: Failure,
}
