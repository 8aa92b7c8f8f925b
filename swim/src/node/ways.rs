//! The address families that this node can send to.

use std::net::SocketAddr;

use super::Node;

/// Each array is indexed by family: IPv4, then IPv6.
#[derive(Clone, Copy, Debug)]
pub(super) struct Ways {
    /// Whether this host currently has a route.
    host: [bool; 2],
    /// Whether the socket supports the family.
    pub(super) socket: [bool; 2],
}

impl Default for Ways {
    fn default() -> Ways {
        Ways {
            host: [true; 2],
            socket: [true; 2],
        }
    }
}

impl Node {
    /// Sets whether this host has a route to IPv4 and to IPv6 addresses. The default is both. A
    /// node does not join a cluster if it has no route to a voter, because it could neither report
    /// there nor be monitored.
    ///
    /// In this example, `meet` makes bert join anna over a stream:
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
    /// # let mut bert = member("bert", "[2001:db8::2]:7946")?;
    /// use muster_swim::SeedError;
    ///
    /// // bert's host has only IPv6, and anna listens on IPv4, so no stream is opened.
    /// let seed = "anna.example:7946".to_owned();
    /// bert.set_ways(false, true);
    /// bert.join(&[seed.clone()], now)?;
    /// # sent(&mut bert);
    /// bert.handle_resolved(&seed, &[anna.me().addr], now);
    /// # sent(&mut bert);
    /// assert_eq!(bert.seeds()[0].last_error, Some(SeedError::NoWay));
    ///
    /// // Now bert's host has both families, but anna's socket supports only IPv4.
    /// bert.set_ways(true, true);
    /// anna.set_socket(true, false);
    /// meet(&mut anna, &mut bert, now)?;
    /// assert_eq!(bert.seeds()[0].last_error, Some(SeedError::NoWayBack));
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    pub fn set_ways(&mut self, ipv4: bool, ipv6: bool) {
        self.ways.host = [ipv4, ipv6];
    }

    /// Sets the address families that the socket supports, regardless of the host's current routes.
    /// The default is both. Members with other addresses are refused, because this node could not
    /// probe them. See the example of [`Node::set_ways`].
    pub fn set_socket(&mut self, ipv4: bool, ipv6: bool) {
        self.ways.socket = [ipv4, ipv6];
    }

    pub(super) fn can_send(&self, to: SocketAddr) -> bool {
        to.ip().is_loopback() || self.ways.socket[usize::from(to.is_ipv6())]
    }

    pub(super) fn has_way(&self, to: SocketAddr) -> bool {
        to.ip().is_loopback() || self.ways.host[usize::from(to.is_ipv6())]
    }

    /// Whether the routes to the voters still need checking. Another newcomer may already have
    /// accepted this node, so the check continues until it belongs to a cluster.
    pub(super) fn looks_for_ways(&self) -> bool {
        self.ways.host != [true; 2] && self.replica.roster().is_none()
    }
}
