//! Streams and outgoing datagrams: their encryption, framing, limits and timeouts. The transport
//! does not look at what they carry.

mod roles;
mod streams;

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::net::SocketAddr;
use std::time::Duration;

use smallvec::SmallVec;

use crate::base::{Role, StreamId, Time, Timers, limits, queue};
use crate::members::NameHash;
use crate::runtime::{Deadline, Outputs};
use crate::wire::encryption::{Channel, KeyId};
use crate::wire::stats::Stats;
use crate::wire::updates::Notice;
use crate::wire::{FrameKind, FrameReader, LineageHash, Message};
pub(crate) use streams::{StreamEvent, Streams};

/// A datagram that is encoded only when the caller takes it, with the freshest gossip.
#[derive(Clone, Debug)]
pub(crate) struct Outgoing {
    /// With encryption, only this member can read it.
    pub(crate) receiver: NameHash,
    pub(crate) to: SocketAddr,
    pub(crate) message: Message,
    pub(crate) first: Option<Notice>,
}

/// Both addresses of a stream, as this side sees them.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Endpoints {
    pub(crate) own: SocketAddr,
    pub(crate) other: SocketAddr,
}

/// The cluster that a stream belongs to.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Affiliation {
    /// There has been no greeting, or one of the two ends runs a release before 0.5.
    Unstated,
    /// This node has sent its greeting.
    Awaited {
        holds_request: bool,
    },
    /// The one that both ends belonged to at the greeting.
    Cluster(LineageHash),
    /// The peer has greeted with this protocol version, which is below that of the cluster.
    Unsupported(u8),
    Foreign,
    /// Both of those.
    ForeignUnsupported,
}

#[derive(Debug)]
struct Stream {
    affiliation: Affiliation,
    role: Role,
    peer: SocketAddr,
    channel: Channel,
    reader: FrameReader,
    endpoints: Option<Endpoints>,
    /// The requests that were answered on it, of those that are allowed once.
    served: SmallVec<[FrameKind; 2]>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
enum Timer {
    Idle(StreamId),
    /// The end of [`Transport::hold_datagrams`].
    Release,
}

#[derive(Debug, Default)]
pub(crate) struct Transport {
    open: BTreeMap<StreamId, Stream>,
    /// Inbound streams on which no whole frame has arrived, oldest first.
    unproven: BTreeSet<StreamId>,
    last_stream: u64,
    /// A member of another cluster, and a key that it has. It may lack the primary one.
    meeting_key: Option<(SocketAddr, KeyId)>,
    datagrams: VecDeque<Outgoing>,
    is_halted: bool,
    timers: Timers<Timer>,
    /// The round trip that the timeouts of streams allow for.
    pub(crate) slowest_answer: Duration,
}

impl Transport {
    pub(crate) fn new(slowest_answer: Duration) -> Transport {
        Transport {
            slowest_answer,
            ..Transport::default()
        }
    }

    pub(crate) fn streams<'a>(
        &'a mut self,
        now: Time,
        stats: &'a mut Stats,
        outputs: &'a mut Outputs,
    ) -> Streams<'a> {
        Streams::new(self, now, stats, outputs)
    }

    /// Queues a datagram, or drops it if too many wait.
    pub(crate) fn send(&mut self, datagram: Outgoing, stats: &mut Stats) {
        match self.datagrams.len() < limits::TRANSMITS {
            true => self.datagrams.push_back(datagram),
            false => stats.dropped.busy += 1,
        }
    }

    /// Delays all datagrams until then.
    pub(crate) fn hold_datagrams(&mut self, until: Time) {
        self.timers.set(Timer::Release, until);
    }

    pub(crate) fn holds_datagrams(&self) -> bool {
        self.timers.is_set(&Timer::Release)
    }

    pub(crate) fn has_datagram(&self) -> bool {
        !self.datagrams.is_empty() && !self.holds_datagrams()
    }

    pub(crate) fn next_datagram(&mut self) -> Option<Outgoing> {
        let is_held = !self.datagrams.is_empty() && !self.has_datagram();
        (!is_held).then(|| queue::pop(&mut self.datagrams))?
    }

    /// The role of a stream; `None` once it is closed.
    pub(crate) fn role(&self, stream: StreamId) -> Option<Role> {
        Some(self.open.get(&stream)?.role)
    }

    /// The address that a stream was opened to, or accepted from.
    pub(crate) fn peer(&self, stream: StreamId) -> Option<SocketAddr> {
        Some(self.open.get(&stream)?.peer)
    }

    pub(crate) fn affiliation(&self, stream: StreamId) -> Affiliation {
        self.open
            .get(&stream)
            .map_or(Affiliation::Foreign, |open| open.affiliation)
    }

    /// The key with which a stream is encrypted.
    pub(crate) fn key(&self, stream: StreamId) -> Option<KeyId> {
        self.open.get(&stream)?.channel.key()
    }

    pub(crate) fn endpoints(&self, stream: StreamId) -> Option<Endpoints> {
        self.open.get(&stream)?.endpoints
    }

    pub(crate) fn set_endpoints(&mut self, stream: StreamId, endpoints: Endpoints) {
        if let Some(open) = self.open.get_mut(&stream) {
            open.endpoints = Some(endpoints);
        }
    }

    /// Whether a stream is closed if it stays idle.
    pub(crate) fn can_time_out(&self, stream: StreamId) -> bool {
        self.timers.is_set(&Timer::Idle(stream))
    }

    pub(crate) fn next_timer(&self) -> Option<Deadline> {
        Deadline::of(&self.timers, |timer| match timer {
            Timer::Idle(_) => "stream",
            Timer::Release => "handover",
        })
    }

    pub(crate) fn check_invariants(&self, may_have_streams: bool) {
        self.timers.check_invariants();
        assert!(self.open.len() <= limits::STREAMS);
        let is_clean = may_have_streams || self.open.is_empty();
        assert!(is_clean, "a node that has stopped has no streams");
    }

    /// The bytes of frames that have partly arrived.
    #[cfg(test)]
    pub(crate) fn buffered(&self) -> usize {
        let buffered = |open: &Stream| open.reader.held() + open.channel.held();
        self.open.values().map(buffered).sum()
    }
}
