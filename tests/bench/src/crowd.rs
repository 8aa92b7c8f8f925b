//! A set of members, and the datagrams in which they announce themselves.

use std::collections::VecDeque;
use std::net::{Ipv4Addr, SocketAddr};
use std::time::Duration;

use muster_swim::{
    Action, Config, Identity, Instance, Name, Node, PersistentState, StreamEnd, StreamId, Tags,
    Time,
};

/// The time of every operation. The clock does not advance.
pub const NOW: Time = Time::from_nanos(1_000_000_000_000);

/// The members.
pub struct Crowd {
    members: Vec<Node>,
    hellos: Vec<Vec<u8>>,
    unknown_ping: Vec<u8>,
}

impl Crowd {
    /// Creates `count` members that do not know each other.
    pub fn new(count: usize) -> Crowd {
        let mut crowd = Crowd {
            members: Vec::new(),
            hellos: Vec::new(),
            unknown_ping: unknown_ping(),
        };
        while crowd.members.len() < count {
            crowd.add();
        }
        crowd
    }

    /// How many there are.
    pub fn len(&self) -> usize {
        self.members.len()
    }

    /// Whether there are none.
    pub fn is_empty(&self) -> bool {
        self.members.is_empty()
    }

    /// Adds a member.
    pub fn add(&mut self) {
        self.members.push(member(self.members.len(), 0));
        self.hellos.push(Vec::new());
        self.raise(self.members.len() - 1);
    }

    /// A datagram in which a member announces itself.
    pub fn hello(&self, index: usize) -> &[u8] {
        &self.hellos[index]
    }

    /// A ping from an unknown member, which any member answers.
    pub fn unknown_ping(&self) -> &[u8] {
        &self.unknown_ping
    }

    /// Raises a member's incarnation and changes nothing else, as a refutation does.
    pub fn raise(&mut self, index: usize) {
        let hello = introduce(&mut self.members[index], &self.unknown_ping);
        self.hellos[index] = hello;
    }

    /// The member at index `me`, knowing the first `count` members.
    pub fn informed_member(&self, me: usize, count: usize, config: Config) -> Node {
        let mut node = with_config(me, 0, config);
        introduce(&mut node, &self.unknown_ping);
        for (index, hello) in self.hellos.iter().enumerate().take(count) {
            if index != me {
                feed(&mut node, address(index), hello);
            }
        }
        assert_eq!(node.members().count(), count, "an insider knows everybody");
        node
    }

    /// Pings a node until it has no gossip left to send.
    pub fn settle(&self, node: &mut Node) {
        let identity = node.identity();
        let mut silent = Node::new(
            Config::lan(),
            identity,
            PersistentState::never_votes(),
            1,
            NOW,
        )
        .expect("the preset is valid");
        let bare = answer(&mut silent, &self.unknown_ping).len();
        while answer(node, &self.unknown_ping).len() > bare {}
    }
}

/// The member with this index. A higher `generation` gives a later instance.
pub fn member(index: usize, generation: u64) -> Node {
    with_config(index, generation, Config::lan())
}

fn with_config(index: usize, generation: u64, config: Config) -> Node {
    let started = 1_760_000_000_000_000 + index as u64 * 1_000 + generation;
    let identity = Identity {
        cluster: Name::new("bench").expect("a plain word is a name"),
        name: name(index),
        addr: address(index),
        instance: Instance(started),
        tags: Tags::default(),
    };
    Node::new(
        config,
        identity,
        PersistentState::never_votes(),
        index as u64,
        NOW,
    )
    .expect("the configurations here are valid")
}

/// The name of a member.
pub fn name(index: usize) -> Name {
    Name::new(&format!("member-{index:05}")).expect("a plain word is a name")
}

/// The address of a member.
pub fn address(index: usize) -> SocketAddr {
    let [_, high, middle, low] = u32::try_from(index + 1)
        .expect("a crowd is small")
        .to_be_bytes();
    SocketAddr::from((Ipv4Addr::new(10, high, middle, low), 7946))
}

/// Raises a member's incarnation, and returns the datagram that announces it.
pub fn introduce(node: &mut Node, unknown_ping: &[u8]) -> Vec<u8> {
    node.set_tag("version", "1", NOW)
        .expect("a short tag is valid");
    discard(node);
    node.remove_tag("version", NOW);
    discard(node);
    answer(node, unknown_ping)
}

/// A member's response to a datagram.
pub fn answer(node: &mut Node, datagram: &[u8]) -> Vec<u8> {
    node.handle_datagram(address(UNKNOWN_MEMBER), datagram, NOW);
    let mut buffer = Vec::new();
    let to = node.poll_transmit(&mut buffer);
    assert_eq!(to, Some(address(UNKNOWN_MEMBER)), "every ping is answered");
    discard(node);
    buffer
}

/// Delivers a datagram, and discards the outputs.
pub fn feed(node: &mut Node, from: SocketAddr, datagram: &[u8]) {
    node.handle_datagram(from, datagram, NOW);
    discard(node);
}

/// Discards all outputs, and fails any connection attempt.
pub fn discard(node: &mut Node) {
    let mut buffer = Vec::new();
    loop {
        while node.poll_transmit(&mut buffer).is_some() {}
        while node.poll_event().is_some() {}
        let Some(action) = node.poll_action() else {
            return;
        };
        if let Action::Connect { stream, .. } = action {
            while node.poll_action().is_some() {}
            node.handle_stream_closed(stream, StreamEnd::Failed, NOW);
        }
    }
}

/// The index of the unknown member that sends pings.
const UNKNOWN_MEMBER: usize = 0xF0_0000;

/// A real ping without gossip, from a member that joined another and then lost contact.
fn unknown_ping() -> Vec<u8> {
    let mut unknown = with_config(UNKNOWN_MEMBER, 0, minimal_gossip());
    let mut host = member(UNKNOWN_MEMBER + 1, 0);
    join(&mut unknown, &mut host);
    let mut buffer = Vec::new();
    loop {
        let deadline = unknown
            .poll_timeout()
            .expect("a member always has a next deadline");
        unknown.handle_timeout(deadline.at);
        let sent = unknown.poll_transmit(&mut buffer);
        discard(&mut unknown);
        if matches!(deadline.reason, "beat" | "tick") && sent.is_some() && updates(&buffer) == 0 {
            return buffer;
        }
    }
}

/// Joins one member to the cluster of another over a stream.
pub fn join(joiner: &mut Node, host: &mut Node) {
    let seed = "host:7946".to_owned();
    let at_host = host.me().addr;
    joiner
        .join(std::slice::from_ref(&seed), NOW)
        .expect("the seed is well formed");
    discard(joiner);
    joiner.handle_resolved(&seed, &[at_host], NOW);
    let Some(Action::Connect { stream, .. }) = joiner.poll_action() else {
        panic!("a resolved seed is connected to");
    };
    discard(joiner);
    let from = joiner.me().addr;
    let accepted = host
        .handle_stream_accepted(from, NOW)
        .expect("one stream is not too many");
    joiner.handle_stream_connected(stream, NOW);
    let mut to_host = sends(joiner);
    while !to_host.is_empty() {
        let to_joiner = pass(&mut to_host, host, accepted);
        let mut to_joiner = VecDeque::from(to_joiner);
        to_host = pass(&mut to_joiner, joiner, stream).into();
    }
}

fn pass(bytes: &mut VecDeque<Vec<u8>>, to: &mut Node, stream: StreamId) -> Vec<Vec<u8>> {
    let mut answers = Vec::new();
    for chunk in bytes.drain(..) {
        to.handle_stream_data(stream, &chunk, NOW);
        answers.extend(sends(to));
    }
    answers
}

/// The bytes that a member sends on its only stream. Other outputs are discarded.
fn sends(node: &mut Node) -> VecDeque<Vec<u8>> {
    let mut sent = VecDeque::new();
    let mut buffer = Vec::new();
    while node.poll_transmit(&mut buffer).is_some() {}
    while node.poll_event().is_some() {}
    while let Some(action) = node.poll_action() {
        match action {
            Action::Send { bytes, .. } => sent.push_back(bytes),
            Action::Connect { .. }
            | Action::Close { .. }
            | Action::Resolve { .. }
            | Action::Save { .. }
            | Action::KeepKeys { .. }
            | Action::Answered { .. }
            | Action::Stopped(_) => {}
        }
    }
    sent
}

/// The number of members that a datagram announces.
pub fn updates(datagram: &[u8]) -> usize {
    let mut blank = member(BLANK, 0);
    feed(&mut blank, address(UNKNOWN_MEMBER), datagram);
    blank.members().count() - 1
}

/// The index of a member that no datagram announces.
const BLANK: usize = 0xE0_0000;

/// A configuration that gossips immediately and probes rarely.
pub fn eager_gossip() -> Config {
    Config {
        period: Duration::from_secs(60),
        probe_timeout_max: Duration::from_secs(30),
        gossip_interval: Duration::from_millis(1),
        ..Config::lan()
    }
}

/// A configuration with the lowest retransmit limit.
pub fn minimal_gossip() -> Config {
    Config {
        gossip_multiplier: 1,
        ..Config::lan()
    }
}
