//! When a limit is reached, that is counted, and everything else keeps working.

use std::net::SocketAddr;

use super::harness::{Sent, TestNode, address, identity};
use super::peers::{Peer, peer};
use super::{claim, fullest_tags, ms, name, secs};
use crate::base::{Config, limits};
use crate::members::{Instance, NameHash, Status};
use crate::runtime::ToDetection;
use crate::wire::{CallMessage, Frame, Message, Refusal, RelayTarget, Update};
use crate::{CallOutcome, CallUpdate, NewCall, NotDone, Target};

fn crowd(count: usize) -> Vec<Peer> {
    let named = |n: usize| {
        let of = Box::leak(format!("p{n}").into_boxed_str());
        peer(of, u16::try_from(10 + n).expect("a host number"))
    };
    (0..count).map(named).collect()
}

/// Asserts that the node still answers pings.
fn assert_responsive(node: &mut TestNode) {
    let probe = peer("well", 9);
    node.discard_pending();
    node.receive(
        &probe,
        Message::Ping {
            seq: 77,
            target: Instance(100),
        },
        &[],
    );
    assert_eq!(node.messages_to(probe.addr), [Message::Ack { seq: 77 }]);
}

#[test]
fn streams_beyond_the_limit_are_refused() {
    let mut node = TestNode::new();
    let a = peer("a", 11);
    node.meet(&[&a]);
    let ping = Frame::Ping {
        cluster: name("test"),
        target: Instance(100),
        seq: 5,
    };
    let mut known = || {
        let stream = node.accept();
        node.read(stream, &ping);
        stream
    };
    let streams: Vec<_> = (0..limits::STREAMS).map(|_| known()).collect();
    node.discard_pending();
    let one_more = node.call(|node, now| node.handle_stream_accepted(address(5), now));
    assert_eq!((one_more, node.node.stats().dropped.busy), (None, 1));
    assert_responsive(&mut node);
    // Its own stream probe fails, so the relays and the timeout decide the round.
    node.send(ToDetection::Probe(name("a")));
    node.wait(ms(500));
    assert_eq!(node.connects(), []);
    assert!(node.node.stats().dropped.busy > 1);
    node.wait(secs(2));
    assert_eq!(node.state("a"), "suspect");
    node.closed(streams[0], crate::StreamEnd::Closed);
    node.accept();
}

#[test]
fn a_caller_beyond_the_limit_is_told_so() {
    let mut node = TestNode::new();
    let mut call_from = |at: usize| {
        let (stream, cluster, from) = (node.accept(), name("test"), name(&format!("p{at}")));
        node.read(
            stream,
            &Frame::Call(CallMessage::Hello {
                cluster,
                from,
                instance: Instance(1),
            }),
        );
        node.frames(stream)
    };
    assert!((0..limits::CALLERS).all(|at| !call_from(at).1));
    assert_eq!(
        call_from(limits::CALLERS),
        (vec![Frame::Refuse(Refusal::Full)], true)
    );
    assert!(!call_from(0).1, "a caller may replace its stream");
    assert_responsive(&mut node);
}

#[test]
fn a_call_to_a_member_with_too_many_callers_is_not_done() {
    let mut node = TestNode::new();
    node.meet(&[&peer("a", 11)]);
    node.discard_pending();
    let call = NewCall {
        target: Target::Member(name("a")),
        topic: name("work"),
        body: Vec::new(),
        deadline: secs(60),
        instance: None,
        key: None,
        user: 0,
        redeliver: false,
        answers: true,
    };
    node.call(|node, now| node.call(call, now)).unwrap();
    let (stream, _) = node.connects()[0];
    node.connected(stream);
    node.read(stream, &Frame::Refuse(Refusal::Full));
    let update = node.node.poll_call();
    assert!(
        matches!(
            update,
            Some(CallUpdate::Told {
                outcome: CallOutcome::NotDone(NotDone::Full),
                ..
            })
        ),
        "{update:?}"
    );
}

#[test]
fn the_oldest_unauthenticated_stream_is_evicted() {
    let mut node = TestNode::new();
    let streams: Vec<_> = (0..=limits::STRANGERS)
        .map(|_| node.accept_silent(address(99)))
        .collect();
    assert_eq!(node.frames(streams[0]), (vec![], true));
    assert_eq!(node.frames(streams[1]), (vec![], false));
    assert_eq!(node.node.stats().dropped.busy, 1);
    assert_responsive(&mut node);
}

#[test]
fn relay_requests_beyond_the_limit_are_dropped() {
    let mut node = TestNode::new();
    let a = peer("a", 11);
    node.meet(&[&a]);
    let target = RelayTarget {
        timeout_ms: 60_000,
        addr: address(12),
        instance: Instance(1),
        name: NameHash::of("b"),
    };
    for seq in 0..limits::RELAYS as u32 {
        node.receive(&a, Message::PingRequest { seq, target }, &[]);
    }
    assert_eq!(node.sent().len(), limits::RELAYS);
    node.receive(
        &a,
        Message::PingRequest {
            seq: u32::MAX,
            target,
        },
        &[],
    );
    assert_eq!((node.sent().len(), node.node.stats().dropped.busy), (0, 1));
    assert_responsive(&mut node);
    node.wait_among(&[&a], secs(50));
    node.sent();
    node.receive(&a, Message::PingRequest { seq: 5, target }, &[]);
    assert_eq!(
        node.messages_to(address(12)).len(),
        1,
        "expired relays free their slots"
    );
}

#[test]
fn rounds_beyond_the_limit_are_not_started() {
    let mut node = TestNode::new();
    let crowd = crowd(limits::PROBES + 1);
    node.meet(&crowd.iter().collect::<Vec<_>>());
    for peer in &crowd {
        let target = name(peer.name);
        // Only a test starts all of these rounds at the same time.
        node.node.send(ToDetection::Probe(target));
    }
    node.call(|_, _| {});
    let pings = node
        .sent()
        .iter()
        .filter(|s| matches!(s.message, Message::Ping { .. }))
        .count();
    assert_eq!((pings, node.node.stats().dropped.busy), (limits::PROBES, 1));
    assert_responsive(&mut node);
}

#[test]
fn datagrams_beyond_the_limit_are_not_queued() {
    let mut node = TestNode::new();
    for seq in 0..=limits::TRANSMITS as u32 {
        let to = (NameHash::of("a"), address(9));
        let node = &mut node.node;
        context!(node).send(to, Message::Ack { seq });
    }
    node.call(|_, _| {});
    assert_eq!(node.sent().len(), limits::TRANSMITS);
    assert_eq!(node.node.stats().dropped.busy, 1);
    assert_responsive(&mut node);
}

/// Names, numbers and addresses have their maximum length, and more updates are queued than fit.
/// `TestNode` checks the size of every datagram.
#[test]
fn datagrams_stay_within_the_limit_with_the_longest_fields() {
    let ipv6 = |host: u16| {
        let segments = [0x2001, 0xdb8, 0, 0, 0xffff, 0xffff, 0xffff, host];
        SocketAddr::from((segments, 65_535))
    };
    let long = |n: u16| -> &'static str { Box::leak(format!("{n:0>128}").into_boxed_str()) };
    let longest = |n: u16| Peer {
        name: long(n),
        addr: ipv6(n),
        instance: limits::INSTANCES - u64::from(n),
        incarnation: u32::MAX,
    };
    let mut identity = identity(long(999), 1, limits::INSTANCES - 1);
    (identity.addr, identity.tags) = (ipv6(999), fullest_tags());
    let mut node = TestNode::with(Config::lan(), identity);
    let crowd: Vec<Peer> = (0..40).map(longest).collect();
    for peer in &crowd {
        node.receive(peer, Message::Gossip, &[Update::Record(peer.record())]);
    }
    let sender = &crowd[0];
    for of in &crowd[1..20] {
        let suspicion = claim(
            of.name,
            of.instance,
            of.incarnation,
            Status::Suspect,
            sender.name,
        );
        node.receive(sender, Message::Gossip, &[suspicion]);
        node.receive(
            of,
            Message::Ping {
                seq: u32::MAX,
                target: Instance(limits::INSTANCES - 1),
            },
            &[],
        );
        node.receive(
            of,
            Message::Ping {
                seq: u32::MAX,
                target: Instance(0),
            },
            &[],
        );
    }
    node.wait(secs(3));
    let me = claim(
        long(999),
        limits::INSTANCES - 1,
        5,
        Status::Suspect,
        sender.name,
    );
    node.receive(
        sender,
        Message::Ping {
            seq: 1,
            target: Instance(0),
        },
        &[me],
    );
    let target = RelayTarget {
        timeout_ms: u16::MAX,
        addr: crowd[1].addr,
        instance: Instance(crowd[1].instance),
        name: NameHash::of(crowd[1].name),
    };
    node.receive(
        sender,
        Message::PingRequest {
            seq: u32::MAX,
            target,
        },
        &[],
    );
    node.call(crate::Node::leave);
    node.wait(secs(6));
    let sent = node.sent();
    let kind = |sent: &Sent| std::mem::discriminant(&sent.message);
    let mut kinds: Vec<_> = Vec::new();
    for sent in &sent {
        if !kinds.contains(&kind(sent)) {
            kinds.push(kind(sent));
        }
    }
    assert!(
        kinds.len() >= 5,
        "acks, pings, requests, gossip and wrong were sent"
    );
    let fullest = sent
        .iter()
        .map(|sent| sent.bytes.len())
        .max()
        .expect("something was sent");
    assert!(
        fullest + 278 > limits::PLAIN_DATAGRAM_BYTES,
        "{fullest} bytes, although more updates were queued"
    );
}

#[test]
fn calls_that_come_early_late_or_twice_are_harmless() {
    let mut node = TestNode::new();
    let a = peer("a", 11);
    node.meet(&[&a]);
    // Let the pending push happen, so that the next deadline is a probe.
    node.wait(ms(1));
    let due = node.deadline().expect("a node has a next tick");
    for _ in 0..3 {
        node.call(|node, now| node.handle_timeout(now));
    }
    assert_eq!(
        (node.sent().len(), node.deadline()),
        (0, Some(due)),
        "too early"
    );
    node.now = due;
    for _ in 0..3 {
        node.call(|node, now| node.handle_timeout(now));
    }
    assert_eq!(node.messages_to(a.addr).len(), 1, "once");
    assert_eq!(node.actions().len(), 1, "one link is opened");
    // Streams that do not exist.
    for end in [
        crate::StreamEnd::Closed,
        crate::StreamEnd::Refused,
        crate::StreamEnd::Failed,
    ] {
        node.closed(crate::StreamId(99), end);
    }
    node.connected(crate::StreamId(99));
    node.call(|node, now| node.handle_stream_data(crate::StreamId(99), &[1, 2, 3], now));
    node.call(|node, now| node.handle_resolved("nobody:1", &[address(3)], now));
    assert_eq!((node.sent(), node.actions()), (vec![], vec![]));
}

/// The draining rule: the outputs of one call must be taken before the next call.
#[test]
#[cfg(debug_assertions)]
#[should_panic(expected = "the draining rule")]
fn a_call_before_draining_panics_in_debug_builds() {
    let mut node = TestNode::new();
    let a = peer("a", 11);
    let ping = a.datagram(
        0,
        &Message::Ping {
            seq: 1,
            target: Instance(100),
        },
        &[],
    );
    node.node.handle_datagram(a.addr, &ping, node.now);
    node.node.handle_datagram(a.addr, &ping, node.now);
}
