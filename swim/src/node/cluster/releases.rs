//! The public methods about the releases of other members.

use std::net::IpAddr;

use crate::agreement::{Input as ToReplica, Ticket};
use crate::base::{Time, limits};
use crate::members::{Name, Profile, Record};
use crate::node::Node;
use crate::runtime::{Answer, VoterProtocol};
use crate::wire::CoordinatorRequest;

/// The protocol version whose forms the cluster uses, as far as this node knows. All lists are
/// sorted.
///
/// ```
/// # use muster_swim::doctest::*;
/// # let (mut node, mut now) = founder()?;
/// assert_eq!(node.cluster_version().number, node.protocol());
/// node.set_downgrade(true, now);
/// drain(&mut node);
/// node.handle_timeout(now);
/// assert_eq!(node.cluster_version().number, muster_swim::limits::OLDEST_PROTOCOL);
/// # Ok::<(), Box<dyn std::error::Error>>(())
/// ```
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct ClusterVersion {
    /// The version. It is the oldest one until this node has joined a cluster.
    pub number: u8,
    /// Whether a [downgrade](Node::set_downgrade) keeps it from rising.
    pub is_held: bool,
    /// The members that are not known to accept the version of this release.
    pub held_back_by: Vec<Name>,
    /// The members whose tags leave no room for their services at the previous version. They
    /// prevent a downgrade. At that version, such a member publishes no services, and only its own
    /// list names it.
    pub too_large: Vec<Name>,
    /// During a downgrade: the members of the view that have yet to confirm it.
    pub unprepared: Vec<Name>,
}

/// A peer whose release is too old. See the example of [`Node::unsupported_peers`].
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct UnsupportedPeer {
    /// Its host.
    pub host: IpAddr,
    /// Its name, if that is known.
    pub name: Option<Name>,
    /// Whether it runs the previous release, which is accepted after a downgrade.
    pub is_previous_release: bool,
}

/// Releases and protocol versions.
impl Node {
    /// See the example of [`ClusterVersion`].
    pub fn cluster_version(&self) -> ClusterVersion {
        let (version, cx) = (self.replica.version(), self.around(self.shared.now));
        let mut held_back_by = Vec::new();
        if version.number < self.protocol() {
            held_back_by.extend(
                self.replica
                    .holding_back(self.protocol(), &cx)
                    .into_iter()
                    .cloned(),
            );
        }
        let own = self.membership.omits_summary.then_some(&cx.me.name);
        let mut too_large: Vec<Name> = cx.preventing_downgrade().chain(own).cloned().collect();
        too_large.sort();
        let is_prepared = |name: &Name| match self.record(name) {
            _ if *name == cx.me.name => self.replica.is_prepared(),
            // A profile that was sent separately is current only on the coordinator.
            Some(record) => self
                .replica
                .profile_of(record)
                .filter(|_| record.tags.profile().is_some() || self.replica.is_leader(&cx))
                .is_none_or(|of| of.is_prepared || of.protocol <= version.number),
            None => false,
        };
        let members = self
            .standings()
            .take_while(|_| version.is_held)
            .map(|of| &of.name);
        ClusterVersion {
            number: version.number,
            is_held: version.is_held,
            held_back_by,
            too_large,
            unprepared: members.filter(|name| !is_prepared(name)).cloned().collect(),
        }
    }

    /// Asks the coordinator to lower the cluster version to that of the previous release and to
    /// keep it there, or to end that. After the [`Answer::Current`], [`Node::cluster_version`]
    /// shows the result. A coordinator of release 0.5 changes nothing. See the example of
    /// [`ClusterVersion`].
    pub fn set_downgrade(&mut self, is_wanted: bool, now: Time) -> Ticket {
        self.enter(now);
        let coordinator = self
            .replica
            .leader_name()
            .and_then(|name| self.profile(&name));
        let request = match coordinator.is_some_and(|of| of.protocol < limits::PROTOCOL) {
            true => CoordinatorRequest::Current,
            false => CoordinatorRequest::HoldVersion(is_wanted.then_some(limits::OLDEST_PROTOCOL)),
        };
        let ticket = self.shared.counters.next_ticket();
        self.send(ToReplica::Ask(ticket, request));
        ticket
    }

    fn record(&self, name: &Name) -> Option<&Record> {
        Some(&self.membership.table().get(name.as_str())?.statement.record)
    }

    fn profile(&self, name: &Name) -> Option<&Profile> {
        self.replica.profile_of(self.record(name)?)
    }

    /// The newest protocol version that this node supports. See the example of [`VoterProtocol`].
    pub fn protocol(&self) -> u8 {
        self.settings.release
    }

    /// The protocol version of each voter, as far as it is known. See the example of
    /// [`VoterProtocol`].
    pub fn speakers(&self) -> Vec<VoterProtocol> {
        let describe = |name: &Name| VoterProtocol {
            name: name.clone(),
            protocol: match *name == self.membership.me().name {
                true => Some(self.protocol()),
                false => self.profile(name).map(|of| of.protocol),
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

    /// The peers that this node has recently refused because their release is too old.
    ///
    /// ```
    /// # use muster_swim::doctest::*;
    /// # let (mut node, mut now) = founder()?;
    /// assert_eq!(node.unsupported_peers(now), []);
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    pub fn unsupported_peers(&self, now: Time) -> Vec<UnsupportedPeer> {
        let peers = self
            .entrance
            .unsupported_peers(self.replica.required_version(), &self.around(now));
        let describe = |(host, name, protocol)| UnsupportedPeer {
            host,
            name,
            is_previous_release: protocol == limits::OLDEST_PROTOCOL,
        };
        peers.into_iter().map(describe).collect()
    }
}
