//! The public methods about the releases of other members.

use std::net::IpAddr;

use crate::agreement::{Input as ToReplica, Ticket};
use crate::base::{Time, limits};
use crate::members::{Name, Profile};
use crate::node::Node;
use crate::protocol::entrance::{Obstacle, RefusedPeer};
use crate::runtime::VoterProtocol;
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
    /// Whether it runs the previous release, which is accepted at that release's cluster version.
    pub is_previous_release: bool,
    /// Whether its cluster is below that version, and must rise. Otherwise this one is above it.
    pub cluster_must_rise: bool,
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
        let is_prepared = |name: &Name| {
            if *name == cx.me.name {
                return self.replica.is_prepared();
            }
            self.profile(name)
                .is_some_and(|profile| profile.is_prepared || profile.protocol <= version.number)
        };
        let members = self
            .standings()
            .take_while(|_| version.is_held)
            .map(|of| &of.name);
        ClusterVersion {
            number: version.number,
            is_held: version.is_held,
            held_back_by,
            unprepared: members.filter(|name| !is_prepared(name)).cloned().collect(),
        }
    }

    /// Asks the coordinator to lower the cluster version to that of the previous release and to
    /// keep it there, or to end that. After the [answer](crate::Answer::Current),
    /// [`Node::cluster_version`] shows the result. See the example of [`ClusterVersion`].
    pub fn set_downgrade(&mut self, is_wanted: bool, now: Time) -> Ticket {
        self.enter(now);
        let request = CoordinatorRequest::HoldVersion(is_wanted.then_some(limits::OLDEST_PROTOCOL));
        let ticket = self.shared.counters.next_ticket();
        self.send(ToReplica::Ask(ticket, request));
        ticket
    }

    fn profile(&self, name: &Name) -> Option<&Profile> {
        let member = self.membership.table().get(name.as_str())?;
        member.statement.record.fields.profile()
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

    /// The peers that this node has recently refused because their release is too old.
    ///
    /// ```
    /// # use muster_swim::doctest::*;
    /// # let (mut node, mut now) = founder()?;
    /// assert_eq!(node.unsupported_peers(now), []);
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    pub fn unsupported_peers(&self, now: Time) -> Vec<UnsupportedPeer> {
        let describe = |peer: &RefusedPeer| {
            let (is_previous_release, cluster_must_rise) = match peer.obstacle {
                Obstacle::Release(protocol) => (
                    protocol == limits::OLDEST_PROTOCOL,
                    self.replica.version().is_obsolete(),
                ),
                Obstacle::ClusterVersion(_) => (true, true),
            };
            UnsupportedPeer {
                host: peer.addr.ip(),
                name: peer.name.clone(),
                is_previous_release,
                cluster_must_rise,
            }
        };
        let cx = self.around(now);
        let peers = self.entrance.unsupported_peers(&self.replica, &cx);
        peers.map(describe).collect()
    }

    /// Neither the log of a node that plays the previous release, nor the disk with which it was
    /// started, may have a later format.
    #[cfg(feature = "sim")]
    pub(crate) fn check_stored_format(&self) {
        let is_readable = self.protocol() == limits::PROTOCOL
            || self.replica.voter().is_readable_by_previous_release();
        assert!(is_readable, "the previous release cannot read this storage");
    }
}
