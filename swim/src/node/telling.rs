//! Getters for a node's own state, its members and its neighbours.

use super::{Identity, Lifecycle, Node};
use crate::config::Config;
use crate::event::MemberInfo;
use crate::members::Name;
use crate::stats::Stats;

/// The neighbours of this node on one ring.
///
/// ```
/// # use muster_swim::{Action, Config, Identity, Instance, Memory, Name, Node, Tags, Time};
/// # use muster_swim::VoterKey;
/// # type Outcome<T> = Result<T, Box<dyn std::error::Error>>;
/// # fn member(name: &str, addr: &str) -> Outcome<Node> {
/// #     let identity = Identity {
/// #         cluster: Name::new("example")?,
/// #         name: Name::new(name)?,
/// #         addr: addr.parse()?,
/// #         instance: Instance(1),
/// #         tags: Tags::default(),
/// #     };
/// #     let memory = Memory::volatile(VoterKey::from_seed(&[name.as_bytes()[0]; 32]));
/// #     Ok(Node::new(Config::lan(), identity, memory, 1, Time::ZERO)?)
/// # }
/// # /// Drains a node, and returns the bytes that it sends on its stream.
/// # fn sent(node: &mut Node) -> Vec<u8> {
/// #     while node.poll_transmit(&mut Vec::new()).is_some() {}
/// #     while node.poll_event().is_some() {}
/// #     let actions = std::iter::from_fn(|| node.poll_action());
/// #     let sent = actions.filter_map(|action| match action {
/// #         Action::Send { bytes, .. } => Some(bytes),
/// #         _ => None,
/// #     });
/// #     sent.flatten().collect()
/// # }
/// # fn meet(anna: &mut Node, bert: &mut Node, now: Time) -> Outcome<()> {
/// #     let seed = "anna.example:7946".to_owned();
/// #     bert.join(&[seed.clone()], now)?;
/// #     sent(bert);
/// #     bert.handle_resolved(&seed, &[anna.me().addr], now);
/// #     let Some(Action::Connect { stream, .. }) = bert.poll_action() else { panic!() };
/// #     sent(bert);
/// #     let theirs = anna.handle_stream_accepted(bert.me().addr, now).expect("room");
/// #     sent(anna);
/// #     bert.handle_stream_connected(stream, now);
/// #     for _ in 0..3 {
/// #         anna.handle_stream_data(theirs, &sent(bert), now);
/// #         bert.handle_stream_data(stream, &sent(anna), now);
/// #     }
/// #     sent(bert);
/// #     Ok(())
/// # }
/// # let now = Time::ZERO;
/// # let mut anna = member("anna", "10.0.0.1:7946")?;
/// # anna.handle_timeout(now);
/// # sent(&mut anna);
/// # let mut bert = member("bert", "10.0.0.2:7946")?;
/// # meet(&mut anna, &mut bert, now)?;
/// for ring in anna.rings() {
///     // With two members, each is the other's successor and predecessor.
///     assert_eq!(ring.successor, anna.member("bert"));
///     assert_eq!(ring.predecessor, ring.successor);
/// }
/// # Ok::<(), Box<dyn std::error::Error>>(())
/// ```
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RingPlace {
    /// The member that pings this node.
    pub predecessor: Option<MemberInfo>,
    /// The member that this node pings.
    pub successor: Option<MemberInfo>,
}

impl Node {
    /// The settings; see the example of [`Node::new`].
    pub fn config(&self) -> &Config {
        &self.config
    }

    /// This node's current identity. Its instance and tags may have changed since it was created.
    /// See the example of [`Node::new`].
    pub fn identity(&self) -> Identity {
        Identity {
            cluster: self.cluster.clone(),
            name: self.me.name.clone(),
            addr: self.me.addr,
            instance: self.me.instance,
            tags: self.me.tags.clone(),
        }
    }

    /// This node as a member; see the example of [`MemberInfo`].
    pub fn me(&self) -> MemberInfo {
        self.member(self.me.name.as_str())
            .expect("the table always holds this node")
    }

    /// All known members, including this node, in no particular order. See the example of
    /// [`MemberInfo`].
    pub fn members(&self) -> impl Iterator<Item = MemberInfo> + '_ {
        let infos = self.table.iter().map(|member| self.table.info(member));
        infos.map(|info| self.describe(info))
    }

    /// The number of known members, including this node. See the example of
    /// [`CaseFile`](super::CaseFile).
    pub fn remembered(&self) -> usize {
        self.table.len()
    }

    /// Looks up a member by name. See the example of [`MemberInfo`].
    pub fn member(&self, name: &str) -> Option<MemberInfo> {
        self.info_of(name)
    }

    /// A member's record, without the copy that [`Node::member`] makes.
    #[cfg(feature = "sim")]
    pub(crate) fn record_of(&self, name: &str) -> Option<&crate::members::Record> {
        let member = self.table.get(name)?;
        Some(&member.statement.record)
    }

    /// The known accusers of a member that is suspected, or became `unreachable` through a
    /// suspicion. The first accuser comes first. See the example of [`CaseFile`](super::CaseFile).
    pub fn accusers(&self, name: &str) -> Vec<Name> {
        let suspicion = self
            .table
            .get(name)
            .and_then(|member| member.suspicion.as_ref());
        suspicion.map_or_else(Vec::new, |suspicion| suspicion.accusers().to_vec())
    }

    /// The number of members that are alive or suspected, including this node. See the example of
    /// [`CaseFile`](super::CaseFile).
    pub fn present(&self) -> usize {
        self.table.present()
    }

    /// The neighbours on every ring; see the example of [`RingPlace`].
    pub fn rings(&self) -> Vec<RingPlace> {
        let rings = self.table.rings();
        let info = |name: Option<&Name>| name.and_then(|name| self.member(name.as_str()));
        (0..rings.ring_count())
            .map(|ring| RingPlace {
                predecessor: info(rings.predecessor(ring)),
                successor: info(rings.successor(ring)),
            })
            .collect()
    }

    /// The local health score (Lifeguard section IV-A), from 0 (healthy) to
    /// [`HEALTH`](crate::limits::HEALTH) (worst).
    ///
    /// ```
    /// # use muster_swim::{Config, Identity, Instance, Memory, Name, Node, Tags, Time, VoterKey};
    /// # fn drain(node: &mut Node) {
    /// #     while node.poll_transmit(&mut Vec::new()).is_some() {}
    /// #     while node.poll_action().is_some() {}
    /// #     while node.poll_event().is_some() {}
    /// # }
    /// # let identity = Identity {
    /// #     cluster: Name::new("example")?,
    /// #     name: Name::new("anna")?,
    /// #     addr: "10.0.0.1:7946".parse()?,
    /// #     instance: Instance(1),
    /// #     tags: Tags::default(),
    /// # };
    /// # let memory = Memory::volatile(VoterKey::from_seed(&[7; 32]));
    /// # let mut node = Node::new(Config::lan(), identity, memory, 1, Time::ZERO)?;
    /// # let mut now = Time::ZERO;
    /// # while node.mark().is_none() {
    /// #     now = node.poll_timeout().map_or(now, |deadline| deadline.at);
    /// #     node.handle_timeout(now);
    /// #     drain(&mut node);
    /// # }
    /// let deadline = node.poll_timeout().expect("the node is running");
    /// // The host was paused for a minute: the late timer worsens the local health.
    /// node.handle_timeout(deadline.at + std::time::Duration::from_secs(60));
    /// assert_eq!(node.health(), 1);
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    pub fn health(&self) -> u8 {
        self.health.score()
    }

    /// The digest of the member table. Equal tables have equal digests. See the example of
    /// [`Node::handle_stream_connected`].
    pub fn digest(&self) -> u64 {
        self.table.digest().total()
    }

    /// The counters; see the example of [`Stats`].
    pub fn stats(&self) -> &Stats {
        &self.stats
    }

    /// This node's lifecycle state. See the example of [`Node::leave`].
    pub fn lifecycle(&self) -> Lifecycle {
        self.lifecycle
    }
}
