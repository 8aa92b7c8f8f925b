//! Decides when a closed link between voters releases the lease of a killed coordinator.
//!
//! When a process dies, its kernel closes its links cleanly and refuses new ones. A suspended
//! process keeps its links. A firewall can forge a reset and a refusal, but not a clean close. A
//! proxy can do even that, so each voter sends both endpoints of the link as it sees them. If the
//! two sides disagree, the lease has to expire as usual.

use std::net::SocketAddr;

use super::Node;
use super::links::Stage;
use super::releases::Ask;
use crate::members::{Instance, Name};
use crate::stream::StreamId;
use crate::time::Time;
use crate::wire::{Frame, FrameKind};

/// The endpoints of a stream, as seen from this side.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Ends {
    pub(super) own: SocketAddr,
    pub(super) other: SocketAddr,
}

/// The state of the endpoint exchange on a link between two voters.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Named {
    /// This node has sent its endpoints.
    told: bool,
    /// The peer's endpoints match the ones seen here.
    pub(super) fits: bool,
}

impl Node {
    /// Sets the local and remote address of a stream, as the kernel reports them. This is optional,
    /// but must happen before the first bytes arrive.
    ///
    /// Voters exchange these addresses. If they match, there is no proxy in between, so a clean
    /// close of the stream shows that a process was killed.
    ///
    /// ```
    /// # use muster_swim::{Config, Identity, Instance, Memory, Name, Node, Tags, Time, VoterKey};
    /// # let identity = Identity {
    /// #     cluster: Name::new("example")?,
    /// #     name: Name::new("anna")?,
    /// #     addr: "10.0.0.1:7946".parse()?,
    /// #     instance: Instance(1),
    /// #     tags: Tags::default(),
    /// # };
    /// # let memory = Memory::volatile(VoterKey::from_seed(&[7; 32]));
    /// # let now = Time::ZERO;
    /// # let mut node = Node::new(Config::lan(), identity, memory, 1, now)?;
    /// # while node.poll_transmit(&mut Vec::new()).is_some() {}
    /// # while node.poll_action().is_some() {}
    /// # while node.poll_event().is_some() {}
    /// let caller = "10.0.0.2:40123".parse()?;
    /// let stream = node.handle_stream_accepted(caller, now).expect("there is room");
    /// # while node.poll_transmit(&mut Vec::new()).is_some() {}
    /// # while node.poll_action().is_some() {}
    /// node.set_stream_ends(stream, node.me().addr, caller);
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    pub fn set_stream_ends(&mut self, stream: StreamId, own: SocketAddr, other: SocketAddr) {
        self.streams.set_ends(stream, Ends { own, other });
    }

    /// Sends the endpoints on the links to other voters, once those are known to support the frame.
    pub(super) fn name_ends(&mut self, now: Time) {
        let unnamed = self.unnamed_links();
        if unnamed.is_empty() {
            return;
        }
        if self.has_new_voters() {
            return self.ask_voters(Ask::Unknown, now);
        }
        for (name, stream) in unnamed {
            let speaks = self.protocol_of(&name).map_or(0, usize::from);
            let ends = self.streams.ends(stream);
            let since = FrameKind::LinkEnd.since();
            if let Some(Ends { own, other }) =
                ends.filter(|_| speaks.min(self.config.protocol) >= since)
            {
                self.send_frame(stream, &Frame::LinkEnd { own, other });
                if let Some(named) = self.links.named_mut(&name, stream) {
                    named.told = true;
                }
            }
        }
    }

    /// The links to other voters on which this node has not sent its endpoints yet.
    fn unnamed_links(&self) -> Vec<(Name, StreamId)> {
        if !self.replica.votes() {
            return Vec::new();
        }
        let roster = self.replica.roster();
        let voters = roster.map(|roster| roster.head.voters.voters.iter());
        let voters = voters.into_iter().flatten().map(|voter| &voter.name);
        let links = voters.flat_map(|name| {
            let standing = self.links.standing(name);
            standing
                .filter(|(_, named)| !named.told)
                .map(|(stream, _)| (name.clone(), stream))
        });
        links.collect()
    }

    /// Compares the peer's endpoints of a link with the local ones.
    pub(super) fn on_link_end(&mut self, stream: StreamId, with: &Name, theirs: Ends) {
        let seen = self.streams.ends(stream);
        let fits = seen
            .is_some_and(|seen| is_same(seen.other, theirs.own) && is_same(seen.own, theirs.other));
        if let Some(named) = self.links.named_mut(with, stream) {
            named.fits = fits;
        }
    }

    /// An instance's host refuses new streams. If its links were also closed as only its kernel can
    /// close them, the process is gone, and this voter releases the lease that it granted.
    pub(super) fn on_process_refused(&mut self, name: &Name, instance: Instance, now: Time) {
        if self.links.was_killed(name, instance, now) {
            self.agree(|replica, cx| replica.on_process_gone(name, instance, cx));
        }
    }
}

/// Compares two addresses, treating an IPv4-mapped IPv6 address as its IPv4 address.
fn is_same(one: SocketAddr, other: SocketAddr) -> bool {
    let plain = |addr: SocketAddr| (addr.ip().to_canonical(), addr.port());
    plain(one) == plain(other)
}

impl Stage {
    /// The stream of an established link.
    pub(super) fn standing(self) -> Option<StreamId> {
        match self {
            Stage::Up(stream) => Some(stream),
            Stage::Opening(_) | Stage::Down(_) => None,
        }
    }
}
