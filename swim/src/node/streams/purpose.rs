//! The purposes of streams, and their timeouts.

use std::net::SocketAddr;
use std::time::Duration;

use crate::agreement::RosterParts;
use crate::limits;
use crate::members::{Instance, Name};
use crate::node::keys::Offer;
use crate::node::releases::Asked;
use crate::node::syncing::{Pull, Serve};
use crate::wire::wiped::Wiped;

/// What a stream is for.
#[derive(Debug)]
pub(in crate::node) enum Purpose {
    /// A stream probe.
    Probe {
        /// The round's sequence number.
        seq: u32,
    },
    /// A synchronization of member tables.
    Pull(Box<Pull>),
    /// A request for missed views.
    Catch(Box<RosterParts>),
    /// The delivery of one encoded consensus message.
    Consensus(Wiped),
    /// An outbound link ([`links`](crate::node::links)).
    Link { to: Name },
    /// An inbound link.
    Linked { by: Name },
    /// A probe of the member that holds this node's name.
    Holder {
        addr: SocketAddr,
        instance: Instance,
    },
    /// An offer of this node's keyring, which the peer answers with its key IDs.
    Keys(Offer),
    /// A query of a voter's protocol version.
    Speaks(Asked),
    /// Outbound calls.
    Calls,
    /// Inbound calls.
    Called,
    /// Any other inbound stream, including one that has sent no frame yet.
    Serve(Serve),
}

impl Purpose {
    /// The idle timeout.
    pub(super) fn patience(&self) -> Duration {
        match self {
            Purpose::Keys(_) => limits::KEY_PATIENCE,
            Purpose::Holder { .. } | Purpose::Speaks(_) => limits::HOLDER_PATIENCE,
            Purpose::Probe { .. }
            | Purpose::Pull(_)
            | Purpose::Catch(_)
            | Purpose::Consensus(_)
            | Purpose::Link { .. }
            | Purpose::Linked { .. }
            | Purpose::Calls
            | Purpose::Called
            | Purpose::Serve(_) => limits::STREAM_IDLE,
        }
    }

    /// Whether the stream may stay idle indefinitely.
    pub(super) fn is_link(&self) -> bool {
        match self {
            Purpose::Link { .. } | Purpose::Linked { .. } | Purpose::Calls | Purpose::Called => {
                true
            }
            Purpose::Probe { .. }
            | Purpose::Pull(_)
            | Purpose::Catch(_)
            | Purpose::Consensus(_)
            | Purpose::Holder { .. }
            | Purpose::Keys(_)
            | Purpose::Speaks(_)
            | Purpose::Serve(_) => false,
        }
    }
}
