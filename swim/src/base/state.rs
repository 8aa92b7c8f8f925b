//! The state of a member, and the ways in which a probe of it can fail.

use serde::{Deserialize, Serialize};
use strum::{Display, IntoStaticStr};

/// The state of a member, as this node currently sees it.
///
/// ```
/// use muster_swim::State;
///
/// assert_eq!(State::Suspect.as_str(), "suspect");
/// ```
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Display, IntoStaticStr)]
#[strum(serialize_all = "kebab-case")]
pub enum State {
    /// The member answers this node or others.
    Alive,
    /// Another member could not reach it. It can still refute the suspicion.
    Suspect,
    /// It loses far more packets than its peers; see [`Node::loss`](crate::Node::loss). A member
    /// that answers, but is marked as unreachable, also has this state on a node without a quorum
    /// or without the cut that marked it.
    Degraded,
    /// The voters agreed that no member reaches it, or it did not refute a suspicion in time. It
    /// may come back.
    Unreachable,
    /// It left the cluster gracefully.
    Left,
    /// A verdict declared it dead.
    Dead,
}

impl State {
    /// The value used in listings and JSON.
    pub fn as_str(self) -> &'static str {
        self.into()
    }
}

/// How a probe failed, ordered from the weakest to the strongest evidence.
///
/// ```
/// use muster_swim::ProbeFailure;
///
/// assert!(ProbeFailure::Stalled < ProbeFailure::Refused);
/// assert_eq!(ProbeFailure::CutOff.as_str(), "cut-off");
/// ```
#[derive(
    Clone,
    Copy,
    Debug,
    PartialEq,
    Eq,
    PartialOrd,
    Ord,
    Hash,
    Serialize,
    Deserialize,
    Display,
    IntoStaticStr,
)]
#[strum(serialize_all = "kebab-case")]
pub enum ProbeFailure {
    /// The host accepts connections, but the process does not answer.
    Stalled,
    /// The host itself does not answer.
    CutOff,
    /// The host refuses traffic, so the process is gone.
    Refused,
    /// A different process answers at the member's address.
    Replaced,
}

impl ProbeFailure {
    /// The value used in events and JSON.
    pub fn as_str(self) -> &'static str {
        self.into()
    }
}
