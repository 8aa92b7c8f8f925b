//! How the two ends of a stream show which cluster they belong to (design: Other clusters).

use std::net::SocketAddr;

use serde::{Deserialize, Serialize};

use super::{LineageHash, ViewHeader};
use crate::agreed_state::Lineage;
use crate::base::Field;
use crate::members::{Instance, Name};

/// The first frame of a stream.
///
/// It is sent before anything is known of the peer, so its encoding is the same in all releases: it
/// shares the kind and the layout of a ping, and has a marker in place of the instance.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Greeting {
    pub(crate) lineage_hash: LineageHash,
    /// Whether the operator has given the sender this address as a seed.
    pub(crate) is_to_seed: bool,
    /// The highest version that the sender supports.
    pub(crate) protocol: u8,
}

impl Greeting {
    /// Far above `limits::INSTANCES`. Its lowest byte has the seed's flag, and the version.
    const MARKER: u64 = 1 << 62;

    /// The version that introduced greetings, from which they count.
    pub(crate) const FIRST_PROTOCOL: u8 = 7;

    pub(super) fn encode(self) -> (u64, u32) {
        let low = (self.protocol - Greeting::FIRST_PROTOCOL) << 1 | u8::from(self.is_to_seed);
        (
            Greeting::MARKER | u64::from(low),
            u32::from_le_bytes(self.lineage_hash.0),
        )
    }

    pub(super) fn decode(marker: u64, hash: u32) -> Option<Greeting> {
        (marker >> 8 == Greeting::MARKER >> 8).then_some(Greeting {
            lineage_hash: LineageHash(hash.to_le_bytes()),
            is_to_seed: marker & 1 != 0,
            protocol: Greeting::FIRST_PROTOCOL + (marker as u8 >> 1),
        })
    }
}

/// The field of the answer to a greeting.
pub(super) const VERSIONS: Field<Versions> = Field::new(1);

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Versions {
    /// The highest version that both ends of the stream support.
    pub(crate) common: u8,
    /// The cluster version, as far as the sender knows.
    pub(crate) cluster: u8,
}

impl Default for Versions {
    /// What an answer without the field means.
    fn default() -> Versions {
        Versions {
            common: Greeting::FIRST_PROTOCOL,
            cluster: Greeting::FIRST_PROTOCOL,
        }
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
