//! What the examples in this documentation share. It is not part of the API.

use std::net::SocketAddr;

pub use crate::{
    Action, Config, Identity, Instance, Name, Node, PersistentState, Tags, Time, VoterKey,
};

type Outcome<T> = Result<T, Box<dyn std::error::Error>>;

/// The first instance of a member of the cluster `example`.
pub fn identity(name: &str, addr: &str) -> Outcome<Identity> {
    Ok(Identity {
        cluster: Name::new("example")?,
        name: Name::new(name)?,
        addr: addr.parse::<SocketAddr>()?,
        instance: Instance(1),
        tags: Tags::default(),
    })
}

/// A node that has just been created.
pub fn member(name: &str, addr: &str) -> Outcome<Node> {
    let memory = PersistentState::volatile(VoterKey::from_seed(&[name.as_bytes()[0]; 32]));
    Ok(Node::new(
        Config::lan(),
        identity(name, addr)?,
        memory,
        1,
        Time::ZERO,
    )?)
}

/// The node `anna` once it has formed a cluster of its own, and the time of that.
pub fn founder() -> Outcome<(Node, Time)> {
    let (mut node, mut now) = (member("anna", "10.0.0.1:7946")?, Time::ZERO);
    while node.mark().is_none() {
        now = node.poll_timeout().map_or(now, |deadline| deadline.at);
        node.handle_timeout(now);
        drain(&mut node);
    }
    Ok((node, now))
}

/// Discards a node's outputs.
pub fn drain(node: &mut Node) {
    sent(node);
}

/// Drains a node, and returns the bytes that it sends on its stream.
pub fn sent(node: &mut Node) -> Vec<u8> {
    while node.poll_transmit(&mut Vec::new()).is_some() {}
    while node.poll_event().is_some() {}
    let mut sent = Vec::new();
    while let Some(action) = node.poll_action() {
        if let Action::Send { bytes, .. } = action {
            sent.extend(bytes);
        }
    }
    sent
}

/// Joins `bert` to `anna`.
pub fn meet(anna: &mut Node, bert: &mut Node, now: Time) -> Outcome<()> {
    let seed = "anna.example:7946".to_owned();
    bert.join(std::slice::from_ref(&seed), now)?;
    sent(bert);
    bert.handle_resolved(&seed, &[anna.me().addr], now);
    let Some(Action::Connect { stream, .. }) = bert.poll_action() else {
        return Err("no stream is opened".into());
    };
    sent(bert);
    let theirs = anna
        .handle_stream_accepted(bert.me().addr, now)
        .expect("room");
    sent(anna);
    bert.handle_stream_connected(stream, now);
    for _ in 0..3 {
        anna.handle_stream_data(theirs, &sent(bert), now);
        bert.handle_stream_data(stream, &sent(anna), now);
    }
    sent(bert);
    Ok(())
}

/// Fires the timers of two members, and delivers their datagrams.
pub fn live(members: &mut [Node; 2], now: Time) {
    let mut inputs = std::collections::VecDeque::from([(0, None::<Vec<u8>>), (1, None)]);
    while let Some((to, datagram)) = inputs.pop_front() {
        let from = members[1 - to].me().addr;
        match datagram {
            Some(datagram) => members[to].handle_datagram(from, &datagram, now),
            None => members[to].handle_timeout(now),
        }
        let mut datagram = Vec::new();
        while members[to].poll_transmit(&mut datagram).is_some() {
            inputs.push_back((1 - to, Some(datagram.clone())));
        }
        sent(&mut members[to]);
    }
}

/// Fires the next timer of a member whose peers accept streams, but never answer.
pub fn wake(node: &mut Node) {
    let now = node.poll_timeout().expect("it is not done").at;
    node.handle_timeout(now);
    let actions: Vec<Action> = std::iter::from_fn(|| node.poll_action()).collect();
    for action in actions {
        sent(node);
        if let Action::Connect { stream, .. } = action {
            node.handle_stream_connected(stream, now);
        }
    }
    sent(node);
}
