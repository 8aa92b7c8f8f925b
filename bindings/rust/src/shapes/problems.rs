//! What is wrong now.

use serde::{Deserialize, Serialize};

use super::{SummaryPart, Word};

/// The open problems of the cluster and of this agent. The web page, `muster doctor` and the
/// metrics all show this list.
///
/// `GET /v1/problems` returns this.
///
/// ```no_run
/// for problem in muster_client::Client::find(None)?.problems()?.problems {
///     println!("{}: {}", problem.id, problem.summary);
/// }
/// # Ok::<(), muster_client::Error>(())
/// ```
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[non_exhaustive]
pub struct OpenProblems {
    /// All problems in a few words, such as `1 member dead, 2 services down`. Empty without any.
    pub headline: String,
    /// False if no coordinator has answered, so that services, locks and shards are not covered.
    /// Also false if the list has reached a limit; it then has a problem of type `list-truncated`.
    pub complete: bool,
    /// The problems, sorted by type.
    pub problems: Vec<OpenProblem>,
}

/// One thing that is wrong.
///
/// See the example of [`OpenProblems`].
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[non_exhaustive]
pub struct OpenProblem {
    /// What is wrong, such as `quorum-lost`, `members-dead`, `service-down` or `crash-loop`.
    #[serde(rename = "type")]
    pub what: Word,
    /// The service, app, lock, shard group or member, if it is about one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub name: Option<String>,
    /// The type, and the name after a slash.
    pub id: String,
    /// `critical` or `warning`.
    pub severity: Word,
    /// The number of members, waiters, endpoints or shards that it is about, or else 1.
    pub count: u64,
    /// The members that it is about, at most 64.
    pub members: Vec<String>,
    /// When it began, if that is known.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub since: Option<String>,
    /// When the process that the summary names has ended, if it has.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub ended: Option<String>,
    /// A description in one line.
    pub summary: String,
    /// The summary, split at the names in it.
    pub parts: Vec<SummaryPart>,
    /// What to do.
    pub advice: String,
}
