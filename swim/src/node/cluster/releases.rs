//! The public methods about the releases of other members.

use std::net::IpAddr;

use crate::agreement::Ticket;
use crate::base::{Time, limits};
use crate::members::{Name, Profile};
use crate::node::Node;
use crate::runtime::{Answer, VoterProtocol};

/// Releases and protocol versions.
impl Node {
    /// The newest protocol version that this node supports. See the example of [`VoterProtocol`].
    pub fn protocol(&self) -> u8 {
        limits::PROTOCOL
    }

    /// The protocol version of each voter, as far as it is known. See the example of
    /// [`VoterProtocol`].
    pub fn speakers(&self) -> Vec<VoterProtocol> {
        let published = |name: &Name| {
            let record = &self.membership.table().get(name.as_str())?.statement.record;
            self.replica.profile_of(record).map(Profile::protocol)
        };
        let describe = |name: &Name| VoterProtocol {
            name: name.clone(),
            protocol: match *name == self.membership.me().name {
                true => Some(self.protocol()),
                false => published(name),
            },
        };
        let mut voters: Vec<VoterProtocol> = self.replica.voter_names().map(describe).collect();
        voters.sort_by(|one, other| one.name.cmp(&other.name));
        voters
    }

    /// Always false, because voters publish their versions. See the example of
    /// [`Node::ask_protocols`].
    pub fn has_new_voters(&self) -> bool {
        false
    }

    /// Returns [`Node::speakers`] through [`Action::Answered`](crate::Action), as an
    /// [`Answer::Protocols`].
    ///
    /// ```
    /// # use muster_swim::doctest::*;
    /// # let (mut node, mut now) = founder()?;
    /// use muster_swim::{Action, Answer};
    ///
    /// assert!(!node.has_new_voters(), "it votes alone");
    /// let ticket = node.ask_protocols(now);
    /// let answer = Answer::Protocols(node.speakers());
    /// assert_eq!(node.poll_action(), Some(Action::Answered { ticket, answer }));
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    pub fn ask_protocols(&mut self, now: Time) -> Ticket {
        self.enter(now);
        let answer = Answer::Protocols(self.speakers());
        let ticket = context!(self).next_ticket();
        context!(self).answer(ticket, answer);
        self.run();
        ticket
    }

    /// The peers that this node has recently refused because their release is too old: the host of
    /// each, and its name if that is known.
    ///
    /// ```
    /// # use muster_swim::doctest::*;
    /// # let (mut node, mut now) = founder()?;
    /// assert_eq!(node.unsupported_peers(now), []);
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    pub fn unsupported_peers(&self, now: Time) -> Vec<(IpAddr, Option<Name>)> {
        self.entrance.unsupported_peers(&self.around(now))
    }
}
