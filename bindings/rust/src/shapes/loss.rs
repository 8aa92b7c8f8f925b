//! The packet loss of a member.

use serde::{Deserialize, Serialize};

use super::Member;

/// The packet loss of a member, which it has measured with new TCP connections to other members.
///
/// See the example of [`MemberReport`].
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[non_exhaustive]
pub struct Loss {
    /// The percentage of its new connections that fail.
    #[cfg_attr(feature = "schema", schemars(range(max = 100)))]
    pub percent: u8,
    /// Whether so many fail that its locks move to other members.
    pub severe: bool,
    /// Up to four members to which its connections fail most often.
    pub peers: Vec<String>,
}

/// A member as the agent currently sees it.
///
/// A [`Member`] with the fields that were added after release 0.6. They are separate because
/// programs may construct a `Member` or match all its fields.
///
/// ```no_run
/// # let client = muster_client::Client::find(None)?;
/// if let Some(loss) = client.member_report("n3")?.loss {
///     println!("{}% of its new connections fail", loss.percent);
/// }
/// # Ok::<(), muster_client::Error>(())
/// ```
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[cfg_attr(feature = "schema", schemars(rename = "Member"))]
#[non_exhaustive]
pub struct MemberReport {
    /// The fields of release 0.6.
    #[serde(flatten)]
    pub member: Member,
    /// Present while the member loses far more packets than its peers. It is then `degraded`,
    /// unless it is in a worse state. A change of the figure alone causes no event.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub loss: Option<Loss>,
}

impl From<Member> for MemberReport {
    fn from(member: Member) -> MemberReport {
        MemberReport { member, loss: None }
    }
}

/// The response of `GET /v1/members`, including the fields that [`Member`] lacks.
///
/// ```no_run
/// # let client = muster_client::Client::find(None)?;
/// for report in client.member_reports(&[("state", "degraded")])?.members {
///     println!("{}: {:?}", report.member.name, report.loss);
/// }
/// # Ok::<(), muster_client::Error>(())
/// ```
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct MemberReports {
    /// The number of the agreed view, or 0 if there is none yet.
    pub view: u64,
    /// The number of the coordinator's term, or 0 if there is none yet.
    pub epoch: u64,
    /// The cursor from which to watch for changes to this list, without gaps or duplicates.
    pub cursor: String,
    /// The members that match the filters, sorted by name.
    pub members: Vec<MemberReport>,
}
