//! The loss that a member has measured on itself (design: Half-broken hosts).

use serde::{Deserialize, Serialize};

use super::Name;
use crate::base::bounded::at_most;

/// What a degraded member has published about its network; see [`Node::loss`](crate::Node::loss).
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Loss {
    /// The share of its new connections that fail.
    pub percent: u8,
    /// Whether that has been high enough for its locks to move.
    pub is_severe: bool,
    /// The members to which they fail most often, the worst first.
    #[serde(deserialize_with = "at_most::<{ Loss::PEERS }, _, _>")]
    pub peers: Vec<Name>,
}

impl Loss {
    /// The most peers that are named.
    pub(crate) const PEERS: usize = 4;
}
