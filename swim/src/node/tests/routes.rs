//! Hosts that have only IPv4 or only IPv6.

use std::net::SocketAddr;

use super::harness::{TestNode, address};
use super::peers::{Peer, peer};
use super::{ms, name};
use crate::members::{Instance, NameHash, Status};
use crate::node::{Lifecycle, SeedError};
use crate::wire::{Entry, Frame, Message, Refusal, RelayTarget};

fn among_three() -> (TestNode, [Peer; 3]) {
    let peers = [peer("a", 11), peer("b", 12), peer("c", 13)];
    let mut node = TestNode::new();
    node.meet(&peers.each_ref());
    (node, peers)
}

#[test]
fn a_node_does_not_accuse_a_member_to_which_it_has_no_route() {
    for has_route in [true, false] {
        let (mut node, peers) = among_three();
        for _ in 0..600 {
            node.wait(ms(50));
            let to_a = node.messages_to(peers[0].addr);
            if !has_route && !to_a.is_empty() {
                node.call(|node, now| node.handle_no_way(peers[0].addr, now));
            }
        }
        let events = node.events();
        let accuses = events.iter().any(|event| event.starts_with("a suspect"));
        assert_eq!(accuses, has_route);
    }
}

#[test]
fn a_relay_without_a_route_sends_no_nack() {
    for has_route in [true, false] {
        let (mut node, peers) = among_three();
        let target = RelayTarget {
            name: NameHash::of("a"),
            addr: peers[0].addr,
            instance: Instance(peers[0].instance),
            timeout_ms: 500,
        };
        node.receive(&peers[1], Message::PingRequest { seq: 9, target }, &[]);
        if !has_route {
            node.call(|node, now| node.handle_no_way(peers[0].addr, now));
        }
        node.wait(ms(500));
        let nack = Message::Nack { seq: 9 };
        assert_eq!(node.messages_to(peers[1].addr).contains(&nack), has_route);
    }
}

/// It could neither reach that voter nor be monitored by it.
#[test]
fn a_node_without_a_route_to_a_voter_does_not_join() {
    for has_met_a_newcomer in [false, true] {
        let mut node = super::views::newcomer();
        node.call(|node, now| {
            node.set_ways(true, false);
            node.join(&["a:7946".to_owned(), "b:7946".to_owned()], now)
        })
        .expect("valid seeds");
        let mut ask = |seed: &str, number: u16, voters: Vec<Entry>| {
            node.call(|node, now| node.handle_resolved(seed, &[address(number)], now));
            let (stream, _) = node.connects()[0];
            node.connected(stream);
            node.frames(stream);
            let response = Frame::State {
                from: name(&seed[..1]),
                buckets: vec![],
                members: voters,
                last: true,
            };
            node.read(stream, &response);
            node.frames(stream).0
        };
        if has_met_a_newcomer {
            let response = ask("b:7946", 12, vec![]);
            assert!(matches!(response[..], [Frame::Pull { .. }]), "{response:?}");
        }
        let mut voter = peer("a", 11).record();
        voter.addr = SocketAddr::from(([0xfd00, 0, 0, 0, 0, 0, 0, 1], 7946));
        let voter = Entry {
            record: voter,
            status: Status::Alive,
            lost_for_s: 0,
        };
        assert_eq!(
            ask("a:7946", 11, vec![voter]),
            [],
            "the node does not announce itself"
        );
        let seeds = node.node.seeds();
        assert_eq!(
            seeds[0].last_error,
            Some(SeedError::NoWay),
            "{has_met_a_newcomer}: {seeds:?}"
        );
        assert_eq!(node.node.lifecycle(), Lifecycle::Joining);
    }
}

#[test]
fn a_seed_without_a_route_is_skipped_and_reported() {
    let far = SocketAddr::from(([0xfd00, 0, 0, 0, 0, 0, 0, 1], 7946));
    for (addresses, is_asked) in [(vec![far], false), (vec![far, address(11)], true)] {
        let mut node = super::views::newcomer();
        node.call(|node, now| {
            node.set_ways(true, false);
            node.join(&["a:7946".to_owned()], now)
        })
        .expect("valid seeds");
        node.call(|node, now| node.handle_resolved("a:7946", &addresses, now));
        let to: Vec<SocketAddr> = node.connects().into_iter().map(|(_, to)| to).collect();
        let asked = if is_asked { vec![address(11)] } else { vec![] };
        assert_eq!(to, asked);
        let error = node.node.seeds()[0].last_error.clone();
        assert_eq!(error, (!is_asked).then_some(SeedError::NoWay));
    }
}

/// The node could not probe such a member.
#[test]
fn a_member_with_an_unsupported_address_family_is_refused() {
    for has_route in [true, false] {
        let mut node = TestNode::new();
        node.call(|node, _| node.set_socket(true, has_route));
        let mut record = peer("a", 11).record();
        record.addr = SocketAddr::from(([0xfd00, 0, 0, 0, 0, 0, 0, 1], 7946));
        let stream = node.accept();
        let buckets = vec![0];
        let cluster = name("test");
        let pull = Frame::Pull {
            cluster,
            record,
            buckets,
        };
        node.read(stream, &pull);
        let (frames, _) = node.frames(stream);
        let refused = matches!(frames[..], [Frame::Refuse(Refusal::NoWay)]);
        assert_eq!(refused, !has_route, "{frames:?}");
        assert_eq!(node.node.member("a").is_some(), has_route);
    }
}
