//! The agreed state: the coordinator, and the evidence for verdicts.

use std::net::SocketAddr;

use serde::{Deserialize, Serialize};

use super::Word;
#[cfg(feature = "schema")]
use super::schema;

/// The current coordinator.
///
/// The response of `GET /v1/coordinator`.
///
/// ```no_run
/// # let client = muster_client::Client::find(None)?;
/// let coordinator = client.coordinator(None)?;
/// if coordinator.is_self {
///     println!("this member is the coordinator, with fencing token {}", coordinator.epoch);
/// }
/// # Ok::<(), muster_client::Error>(())
/// ```
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct Coordinator {
    /// The coordinator's name.
    #[cfg_attr(feature = "schema", schemars(length(min = 1)))]
    pub name: String,
    /// The coordinator's address, or `None` if this agent does not know it yet.
    pub addr: Option<SocketAddr>,
    /// The number of the coordinator's term. It only increases, and no two coordinators have the
    /// same epoch, so it works as a fencing token.
    pub epoch: u64,
    /// The remaining time of the coordinator's lease in milliseconds. `None` unless the coordinator
    /// itself served the request.
    pub lease_ms: Option<u64>,
    /// Whether this is the member that served the request.
    #[serde(rename = "self")]
    pub is_self: bool,
}

/// The result of removing a member.
///
/// The response of `DELETE /v1/members/{name}`.
///
/// ```no_run
/// # let client = muster_client::Client::find(None)?;
/// println!("gone since view {}", client.remove("n3", false)?.view);
/// # Ok::<(), muster_client::Error>(())
/// ```
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct Removed {
    /// The name of the removed member.
    #[cfg_attr(feature = "schema", schemars(length(min = 1)))]
    pub name: String,
    /// The view that removed the member. This agent already has it.
    pub view: u64,
}

/// A request to restore a lost quorum.
///
/// The body of `POST /v1/recover`.
///
/// ```
/// use muster_client::shapes::Recover;
///
/// let body = Recover { survivors: vec!["n1".to_owned()] };
/// assert_eq!(serde_json::to_string(&body)?, r#"{"survivors":["n1"]}"#);
/// # Ok::<(), serde_json::Error>(())
/// ```
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct Recover {
    /// The names of all members that still respond, including this one.
    #[cfg_attr(feature = "schema", schemars(length(min = 1)))]
    #[cfg_attr(
        feature = "schema",
        schemars(inner(length(min = 1, max = 128), pattern(schema::SURVIVOR)))
    )]
    pub survivors: Vec<String>,
}

/// The evidence against a member.
///
/// The response of `GET /v1/members/{name}/evidence`.
///
/// ```no_run
/// # let client = muster_client::Client::find(None)?;
/// let evidence = client.evidence("n3")?;
/// println!("{} cases, suspected now: {}", evidence.cases.len(), evidence.suspicion.is_some());
/// # Ok::<(), muster_client::Error>(())
/// ```
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct Evidence {
    /// The member's name. It may no longer be in the member list.
    #[cfg_attr(feature = "schema", schemars(length(min = 1)))]
    pub name: String,
    /// This agent's current, undecided suspicion of the member, or `None`.
    pub suspicion: Option<Suspicion>,
    /// The coordinator's open case about the member. `None` if there is none, or if this agent is
    /// not the coordinator.
    #[serde(default)]
    pub hearing: Option<Hearing>,
    /// The most recent decided cases about the member, newest first. They are kept even after the
    /// member is no longer listed.
    pub cases: Vec<Case>,
}

/// One agent's current suspicion of a member.
///
/// ```no_run
/// # let client = muster_client::Client::find(None)?;
/// if let Some(suspicion) = client.evidence("n3")?.suspicion {
///     println!("{} since {}", suspicion.state, suspicion.since);
/// }
/// # Ok::<(), muster_client::Error>(())
/// ```
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct Suspicion {
    /// The member's state as this agent sees it: `suspect`, `degraded` or `unreachable`.
    #[cfg_attr(feature = "schema", schemars(extend("enum" = ["suspect", "degraded", "unreachable"])))]
    pub state: Word,
    /// When this agent saw the member enter this state. RFC 3339, UTC, milliseconds.
    #[cfg_attr(feature = "schema", schemars(transform = schema::timestamp))]
    pub since: String,
    /// The members known to suspect it, earliest first.
    pub accusers: Vec<String>,
}

/// A case that is open on the coordinator, because it is undecided or the member is unreachable or
/// degraded.
///
/// ```no_run
/// # let client = muster_client::Client::find(None)?;
/// if let Some(hearing) = client.evidence("n3")?.hearing {
///     println!("{} observers have reported", hearing.testimonies.len());
/// }
/// # Ok::<(), muster_client::Error>(())
/// ```
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct Hearing {
    /// The instance that the case is about.
    #[cfg_attr(feature = "schema", schemars(transform = schema::below_2_53))]
    pub instance: u64,
    /// When the case was opened. RFC 3339, UTC, milliseconds.
    #[cfg_attr(feature = "schema", schemars(transform = schema::timestamp))]
    pub since: String,
    /// The observers' reports, in order of arrival.
    pub testimonies: Vec<Testimony>,
}

/// A decided case: a removal, or a decision that a member is unreachable or degraded.
///
/// ```no_run
/// # let client = muster_client::Client::find(None)?;
/// for case in client.evidence("n3")?.cases.iter().filter(|case| case.removed) {
///     println!("removed in view {}: {}", case.view, case.reason);
/// }
/// # Ok::<(), muster_client::Error>(())
/// ```
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct Case {
    /// The instance that the case was about.
    #[cfg_attr(feature = "schema", schemars(transform = schema::below_2_53))]
    pub instance: u64,
    /// The view that contains the decision.
    pub view: u64,
    /// When this agent learned of the decision. RFC 3339, UTC, milliseconds.
    #[cfg_attr(feature = "schema", schemars(transform = schema::timestamp))]
    pub at: String,
    /// Whether the member was removed. If not, it was marked as unreachable (reason `unreached`)
    /// or degraded.
    pub removed: bool,
    /// The reason for the decision: nearly all observers failed to reach the member (`unreached`),
    /// only some reached it (`disputed`), it stayed degraded for too long (`degraded-too-long`), or
    /// an operator requested it (`operator`).
    #[cfg_attr(feature = "schema", schemars(extend("enum" = schema::DECISIONS)))]
    pub reason: Word,
    /// The member on which an operator requested the removal (reason `operator`).
    pub asked_at: Option<String>,
    /// Milliseconds from the first report to the decision.
    pub took_ms: u32,
    /// The observers' reports, in order of arrival.
    pub testimonies: Vec<Testimony>,
}

/// One observer's report.
///
/// ```no_run
/// # let client = muster_client::Client::find(None)?;
/// for report in client.evidence("n3")?.cases.iter().flat_map(|case| &case.testimonies) {
///     println!("{}: {} ({:?})", report.by, report.finding, report.silence);
/// }
/// # Ok::<(), muster_client::Error>(())
/// ```
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct Testimony {
    /// The observer's name.
    pub by: String,
    /// Whether the coordinator requested the report. If not, the observer sent it unprompted.
    pub asked: bool,
    /// The result of the observer's probe: `reached`, `unreached`, or `no-testimony` if none was
    /// reported.
    #[cfg_attr(feature = "schema", schemars(extend("enum" = ["reached", "unreached", "no-testimony"])))]
    pub finding: Word,
    /// How the probe failed, if it did not reach the member.
    #[cfg_attr(feature = "schema", schemars(extend("enum" = schema::SILENCES)))]
    #[cfg_attr(feature = "schema", schemars(transform = schema::or_null))]
    pub silence: Option<Word>,
    /// The estimated time of the report. RFC 3339, UTC, milliseconds.
    #[cfg_attr(feature = "schema", schemars(transform = schema::timestamp))]
    pub at: String,
    /// Milliseconds after the first report.
    pub after_ms: u32,
    /// The report's weight, in hundredths.
    pub weight: u8,
}

/// A cluster that is prepared for the previous release.
///
/// The response of `PUT /v1/downgrade`.
///
/// ```no_run
/// # let client = muster_client::Client::find(None)?;
/// let operation = muster_client::operations::downgrade(std::time::Duration::from_secs(30));
/// println!("not converted: {:?}", client.ask(&operation)?.absent);
/// # Ok::<(), muster_client::Error>(())
/// ```
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[non_exhaustive]
pub struct Downgrade {
    /// The cluster version.
    pub cluster_version: u8,
    /// Whether the version is kept from rising.
    pub held: bool,
    /// The members that are dead or have left, and are not retired, sorted. Their data directories
    /// keep their format until they rejoin with this release.
    pub absent: Vec<String>,
}
