//! What a stream is for, and how long it may take.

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
    /// To see whether a member answers on a stream.
    Probe {
        /// The round.
        seq: u32,
    },
    /// To compare tables.
    Pull(Box<Pull>),
    /// To catch up with the agreed views.
    Catch(Box<RosterParts>),
    /// To send one message of the consensus, encoded.
    Consensus(Wiped),
    /// A link that this node opens ([`links`](crate::node::links)).
    Link {
        /// To whom.
        to: Name,
    },
    /// A link that somebody else opened.
    Linked {
        /// Who.
        by: Name,
    },
    /// To see whether the member that has this node's name answers.
    Holder {
        /// Where it listens.
        addr: SocketAddr,
        /// Its life.
        instance: Instance,
    },
    /// To tell a member of our keys, and hear which it has.
    Keys(Offer),
    /// To hear which protocol a voter speaks.
    Speaks(Asked),
    /// To call a member.
    Calls,
    /// Somebody else calls this one.
    Called,
    /// Somebody else opened it.
    Serve(Serve),
}

impl Purpose {
    /// How long it may take without a byte.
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

    /// Whether it stands for ever without a word.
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
