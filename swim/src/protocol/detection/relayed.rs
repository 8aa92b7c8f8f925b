//! Indirect probes on behalf of other members (SWIM section 3.1), with a nack if the target does
//! not answer (Lifeguard section IV-A).

use std::collections::BTreeMap;
use std::net::SocketAddr;

use crate::base::limits;
use crate::members::{Instance, NameHash};

/// A ping sent on behalf of another member.
#[derive(Clone, Debug)]
pub(crate) struct Relay {
    /// The requester's name and address.
    pub(crate) asker: (NameHash, SocketAddr),
    /// The sequence number of the requester's round.
    pub(crate) asker_seq: u32,
    /// The target's address.
    pub(crate) to: SocketAddr,
    /// The instance that must answer.
    pub(crate) instance: Instance,
    /// Whether a nack has been sent to the requester.
    pub(crate) nacked: bool,
}

/// The relayed pings in progress, by their own sequence numbers.
#[derive(Clone, Debug, Default)]
pub(crate) struct Relays {
    relays: BTreeMap<u32, Relay>,
}

impl Relays {
    /// Registers a relayed ping. Returns false if the limit is reached.
    pub(crate) fn start(&mut self, seq: u32, relay: Relay) -> bool {
        if self.relays.len() >= limits::RELAYS {
            return false;
        }
        self.relays.insert(seq, relay);
        true
    }

    /// Handles the target's ack. Returns the entry, so that the ack can be forwarded.
    pub(crate) fn acked(&mut self, seq: u32, instance: Instance) -> Option<Relay> {
        if self.relays.get(&seq)?.instance != instance {
            return None;
        }
        self.relays.remove(&seq)
    }

    /// Drops the pings to `addr` without a nack, because they never left this host.
    pub(crate) fn forget(&mut self, addr: SocketAddr) {
        self.relays.retain(|_, relay| relay.to != addr);
    }

    /// Handles a timeout. The first one returns the entry, so that a nack can be sent. The second
    /// one removes it.
    pub(crate) fn timed_out(&mut self, seq: u32) -> Option<&Relay> {
        let relay = self.relays.get_mut(&seq)?;
        if relay.nacked {
            self.relays.remove(&seq);
            return None;
        }
        relay.nacked = true;
        self.relays.get(&seq)
    }
}
