//! How the two ends of a stream show which cluster they belong to (design: Other clusters).

use std::net::SocketAddr;

use serde::{Deserialize, Serialize};

use super::{Frame, LineageTag, ViewHeader};
use crate::history::Lineage;
use crate::members::{Instance, Name};

/// The first frame of a stream. It has the form of a ping for an instance that cannot exist, which
/// a release before 0.5 refuses.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Greeting {
    pub(crate) tag: LineageTag,
    /// Whether the operator has given the sender this address as a seed.
    pub(crate) is_to_seed: bool,
}

impl Greeting {
    /// Far above `limits::INSTANCES`. The bits below it are flags.
    const TARGET: u64 = 1 << 62;

    pub(crate) fn frame(self, cluster: &Name) -> Frame {
        Frame::Ping {
            cluster: cluster.clone(),
            target: Instance(Greeting::TARGET | u64::from(self.is_to_seed)),
            seq: u32::from_le_bytes(self.tag.0),
        }
    }

    /// The greeting in a frame, with the name of its cluster.
    pub(crate) fn of<R>(frame: &Frame<R>) -> Option<(&Name, Greeting)> {
        let Frame::Ping {
            cluster,
            target,
            seq,
        } = frame
        else {
            return None;
        };
        let greeting = Greeting {
            tag: LineageTag(seq.to_le_bytes()),
            is_to_seed: target.0 & 1 != 0,
        };
        (target.0 >> 8 == Greeting::TARGET >> 8).then_some((cluster, greeting))
    }
}

/// A member's position in its history. Copied disks give two clusters the same ID, and this tells
/// them apart.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Position {
    pub(crate) instance: Instance,
    pub(crate) view_header: ViewHeader,
    /// The number of the voters' configuration.
    pub(crate) configuration: u32,
    /// Set while the member is in touch with a quorum.
    pub(crate) coordinator: Option<Instance>,
}

/// What members of two clusters exchange, to decide between a merge and a conflict.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Introduction {
    pub(crate) name: Name,
    pub(crate) position: Position,
    pub(crate) addr: SocketAddr,
    /// `None` until the sender has the history of a cluster.
    pub(crate) lineage: Option<Lineage>,
    /// Whether the sender's seeds name the receiver.
    pub(crate) is_to_seed: bool,
    /// Whether the sender remembers a member at the receiver's address.
    pub(crate) knows_address: bool,
    /// Whether the sender was never admitted, and knows no running member of its cluster.
    pub(crate) is_deserted: bool,
}
