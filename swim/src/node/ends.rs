//! The links between voters, and when their end frees the lease of a coordinator that was killed.
//!
//! The kernel of a process that dies ends its links in order, and then refuses new ones. A process
//! that is only stopped keeps its links, and a firewall can forge a reset and a refusal, but no
//! orderly end. A proxy between two hosts can do even that: so each voter names both ends of the
//! link as it sees them, and where the other one sees them otherwise, a lease runs out as usual.

use std::net::SocketAddr;

use super::Node;
use super::links::Stage;
use super::releases::Ask;
use crate::members::{Instance, Name};
use crate::stream::StreamId;
use crate::time::Time;
use crate::wire::{Frame, FrameKind};

/// Both ends of a stream, as this side sees them.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Ends {
    pub(super) own: SocketAddr,
    pub(super) other: SocketAddr,
}

/// What two voters said of their ends of a link.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Named {
    /// This node has named them.
    told: bool,
    /// The other one named those that are seen here.
    pub(super) fits: bool,
}

impl Node {
    /// The addresses of a stream, this side's own first, as the kernel tells them. To be called, if
    /// at all, before the first bytes come.
    ///
    /// Voters tell each other these. Where they fit, nothing stands between the two, and the end of
    /// the stream tells that a process was killed.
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

    /// Names the ends of this node's links with other voters, once it is known that they understand
    /// that.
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

    /// Links with other voters on which this node has not named the ends.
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

    /// The other side names the ends of a link.
    pub(super) fn on_link_end(&mut self, stream: StreamId, with: &Name, theirs: Ends) {
        let seen = self.streams.ends(stream);
        let fits = seen
            .is_some_and(|seen| is_same(seen.other, theirs.own) && is_same(seen.own, theirs.other));
        if let Some(named) = self.links.named_mut(with, stream) {
            named.fits = fits;
        }
    }

    /// The host of a life refuses new streams. If the process ended its links as only its kernel
    /// can, it is gone, and with it a lease that this voter granted it.
    pub(super) fn on_process_refused(&mut self, name: &Name, instance: Instance, now: Time) {
        if self.links.was_killed(name, instance, now) {
            self.agree(|replica, cx| replica.on_process_gone(name, instance, cx));
        }
    }
}

/// The same address, also where one side speaks IPv4 on a socket for both kinds.
fn is_same(one: SocketAddr, other: SocketAddr) -> bool {
    let plain = |addr: SocketAddr| (addr.ip().to_canonical(), addr.port());
    plain(one) == plain(other)
}

impl Stage {
    /// The stream of a link that stands.
    pub(super) fn standing(self) -> Option<StreamId> {
        match self {
            Stage::Up(stream) => Some(stream),
            Stage::Opening(_) | Stage::Down(_) => None,
        }
    }
}
