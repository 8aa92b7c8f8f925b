//! Two members in one thread, without sockets. The program passes their messages between them.
//!
//! `cargo run -p muster-swim --example two_nodes`

#![allow(clippy::disallowed_macros, reason = "the example prints its events")]

use std::collections::{BTreeMap, VecDeque};
use std::net::SocketAddr;
use std::time::Duration;

use muster_swim::{
    Action, Config, Identity, Instance, Name, Node, PersistentState, StreamEnd, StreamId, Tags,
    Time,
};

/// An input for a node.
enum Input {
    /// Join a cluster through this seed.
    Join(String),
    Datagram(Vec<u8>),
    Resolved(String),
    /// The other node opens a stream, for which it uses this id.
    Call(StreamId),
    Connected(StreamId),
    Data(StreamId, Vec<u8>),
    Closed(StreamId),
}

fn main() {
    let addrs: [SocketAddr; 2] = [7001, 7002].map(|port| ([127, 0, 0, 1], port).into());
    let mut nodes = [0, 1].map(|me| {
        let identity = Identity {
            cluster: Name::new("example").expect("a valid name"),
            name: Name::new(["anna", "bert"][me]).expect("a valid name"),
            addr: addrs[me],
            instance: Instance(1 + me as u64),
            tags: Tags::default(),
        };
        let node = Node::new(
            Config::local(),
            identity,
            PersistentState::never_votes(),
            me as u64,
            Time::ZERO,
        );
        node.expect("valid settings")
    });
    let join = (1, Input::Join(addrs[0].to_string()));
    let (mut now, mut inputs) = (Time::ZERO, VecDeque::from([join]));
    // For each node, maps its stream ids to those of the other node.
    let mut streams = [BTreeMap::new(), BTreeMap::new()];

    while nodes.iter().any(|node| node.present() < 2) {
        let next = inputs.pop_front();
        for me in [0, 1] {
            let (node, other) = (&mut nodes[me], 1 - me);
            match &next {
                Some((to, _)) if *to != me => {}
                Some((_, Input::Join(seed))) => {
                    node.join(std::slice::from_ref(seed), now)
                        .expect("a valid seed");
                }
                Some((_, Input::Datagram(bytes))) => node.handle_datagram(addrs[other], bytes, now),
                Some((_, Input::Resolved(seed))) => {
                    node.handle_resolved(seed, &[addrs[other]], now)
                }
                Some((_, Input::Call(theirs))) => {
                    let stream = node.handle_stream_accepted(addrs[other], now);
                    let stream = stream.expect("the stream limit is not reached");
                    streams[me].insert(stream, *theirs);
                    streams[other].insert(*theirs, stream);
                    inputs.push_back((other, Input::Connected(*theirs)));
                }
                Some((_, Input::Connected(stream))) => node.handle_stream_connected(*stream, now),
                Some((_, Input::Data(stream, bytes))) => {
                    node.handle_stream_data(*stream, bytes, now)
                }
                Some((_, Input::Closed(stream))) => {
                    node.handle_stream_closed(*stream, StreamEnd::Closed, now);
                }
                // Calling this early is harmless: the node only handles what is due.
                None => node.handle_timeout(now),
            }
            // After every call, drain all outputs of the node.
            let mut datagram = Vec::new();
            while node.poll_transmit(&mut datagram).is_some() {
                inputs.push_back((other, Input::Datagram(datagram.clone())));
            }
            while let Some(action) = node.poll_action() {
                inputs.push_back(match action {
                    Action::Resolve { seed } => (me, Input::Resolved(seed)),
                    Action::Connect { stream, .. } => (other, Input::Call(stream)),
                    Action::Send { stream, bytes } => {
                        (other, Input::Data(streams[me][&stream], bytes))
                    }
                    Action::Close { stream } => (other, Input::Closed(streams[me][&stream])),
                    Action::Save { .. }
                    | Action::KeepKeys { .. }
                    | Action::Answered { .. }
                    | Action::Stopped(_) => continue,
                });
            }
            while let Some(event) = node.poll_event() {
                let name = &node.identity().name;
                println!(
                    "{now:?} {name}: {} {}",
                    event.kind.as_str(),
                    event.member.name
                );
            }
        }
        if next.is_none() {
            now += Duration::from_millis(1);
        }
    }
}
