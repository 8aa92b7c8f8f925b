//! Round-trip times between members.

use serde::{Deserialize, Serialize};

use super::Word;

/// Round-trip times between a selection of members.
///
/// `GET /v1/rtt` returns this.
///
/// ```no_run
/// let rtt = muster_client::Client::find(None)?.rtt(&[], &["db1", "db2"])?;
/// println!("{:?} microseconds", rtt.members[0].rtt_us.get(1));
/// # Ok::<(), muster_client::Error>(())
/// ```
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[non_exhaustive]
pub struct Rtt {
    /// When the measurement ended. RFC 3339.
    pub measured: String,
    /// The number of members that match the selection. At most 32 of them are measured.
    pub total: u64,
    /// The measured members, sorted by zone and name.
    pub members: Vec<MemberRtt>,
    /// The summary of each pair of zones that has a pair of measured members.
    pub zones: Vec<ZoneRtt>,
}

/// What one member has measured.
///
/// ```
/// fn slowest(member: &muster_client::shapes::MemberRtt) -> Option<u64> {
///     member.rtt_us.iter().copied().max().flatten()
/// }
/// ```
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[non_exhaustive]
pub struct MemberRtt {
    /// The member's name.
    pub name: String,
    /// The value of its `zone` tag.
    pub zone: Option<String>,
    /// `measured`, or why it has no times: `silent`, `busy` or `earlier-release`.
    pub state: Word,
    /// The shortest of three round trips to each entry of `members`, in microseconds. Null for
    /// itself, and if no ping was answered. Empty unless `state` is `measured`.
    pub rtt_us: Vec<Option<u64>>,
}

/// The round-trip times from the members of one zone to those of another.
///
/// ```
/// fn is_cut_off(zones: &muster_client::shapes::ZoneRtt) -> bool {
///     zones.lost == zones.pairs
/// }
/// ```
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[non_exhaustive]
pub struct ZoneRtt {
    /// The zone of the members that sent the pings.
    pub from: Option<String>,
    /// The zone of the members that answered them.
    pub to: Option<String>,
    /// The median of the pairs, in microseconds. Null if all are lost.
    pub median_us: Option<u64>,
    /// The slowest pair, in microseconds. Null if all are lost.
    pub max_us: Option<u64>,
    /// The number of pairs that were measured, including the lost ones.
    pub pairs: u64,
    /// The number of pairs for which no ping was answered.
    pub lost: u64,
}
