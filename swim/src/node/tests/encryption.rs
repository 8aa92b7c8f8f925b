//! Replayed datagrams. A node with encryption accepts a datagram only once, only if it is the
//! recipient, and only from a current instance.

use std::net::SocketAddr;
use std::time::Duration;

use super::harness::{TestNode, address};
use super::peers::{KNOWS_NO_VIEW, Peer, peer};
use super::views::{VIEW, view_header, voting};
use super::{name, secs};
use crate::Quorum;
use crate::members::{Instance, NameHash};
use crate::node::Node;
use crate::wire::encryption::{Crypto, Key, Keyring, Plaintext};
use crate::wire::{CoordinatorMessage, CoordinatorRequest, Message, Update, ViewHeader};

fn keys() -> Option<Keyring> {
    Some(Keyring::new(1, vec![(Key::new([1; 32]), None)]).expect("a ring"))
}

/// A peer with its encryption state.
struct Process {
    peer: Peer,
    crypto: Crypto,
}

impl Process {
    fn of(peer: &Peer) -> Process {
        let mut entropy = [7; 32];
        entropy[..8].copy_from_slice(&peer.instance.to_le_bytes());
        let mut crypto = Crypto::new(name("test"), entropy);
        crypto.set(keys(), Plaintext::Refuse);
        let peer = peer.clone();
        Process { peer, crypto }
    }

    /// An encrypted datagram to a member.
    fn encrypt(
        &mut self,
        to: &str,
        view_header: ViewHeader,
        message: &Message,
        updates: &[Update],
    ) -> Vec<u8> {
        let peer = &self.peer;
        let mut bytes = peer.datagram_with_outlook(view_header, 0, message, updates);
        self.crypto
            .encrypt_datagram(peer.name, NameHash::of(to), &mut bytes);
        bytes
    }

    fn ping_to(&mut self, to: &str) -> Vec<u8> {
        let (seq, target) = (1, Instance(100));
        self.encrypt(to, KNOWS_NO_VIEW, &Message::Ping { seq, target }, &[])
    }

    /// An encrypted datagram that advertises this view and a quorum.
    fn advertisement(&mut self, to: &str, view: u64) -> Vec<u8> {
        let view_header = ViewHeader {
            quorum_age: 0,
            ..view_header(view)
        };
        self.encrypt(to, view_header, &Message::Gossip, &[])
    }
}

/// Receives a datagram. Returns the destinations of the datagrams that the node sends in response.
fn deliver(node: &mut TestNode, from: SocketAddr, datagram: &[u8]) -> Vec<SocketAddr> {
    node.node.handle_datagram(from, datagram, node.now);
    drain(node)
}

fn drain(node: &mut TestNode) -> Vec<SocketAddr> {
    let mut buffer = Vec::new();
    let sent = std::iter::from_fn(|| node.node.poll_transmit(&mut buffer)).collect();
    node.actions
        .extend(std::iter::from_fn(|| node.node.poll_action()));
    while node.node.poll_event().is_some() {}
    sent
}

/// Turns encryption on.
fn with_encryption(mut node: TestNode) -> TestNode {
    node.node.set_keys(keys(), Plaintext::Refuse, node.now);
    drain(&mut node);
    node.actions();
    node
}

/// Advances time, and wakes the node at each of its deadlines.
fn wait(node: &mut TestNode, duration: Duration) {
    let until = node.now + duration;
    while let Some(at) = node.deadline().filter(|at| *at <= until) {
        node.now = node.now.max(at);
        Node::handle_timeout(&mut node.node, node.now);
        drain(node);
    }
    node.now = until;
}

const OUTSIDER: u16 = 99;

#[test]
fn a_datagram_encrypted_for_another_member_is_dropped() {
    let a = peer("a", 11);
    let mut node = TestNode::new();
    node.meet(&[&a]);
    let mut node = with_encryption(node);
    let mut process = Process::of(&a);
    let from = address(OUTSIDER);
    for count in 1..4 {
        let recorded = process.ping_to("b");
        assert_eq!(deliver(&mut node, from, &recorded), []);
        let stats = node.node.stats();
        assert_eq!((stats.dropped.forged, stats.datagrams_received), (count, 1));
    }
    let own = process.ping_to("me");
    assert_eq!(deliver(&mut node, a.addr, &own), [a.addr]);
    assert_eq!(
        deliver(&mut node, from, &own),
        [],
        "it is accepted only once"
    );
    assert_eq!(node.node.stats().dropped.replayed, 1);
}

/// A member that is cut off must detect it, even if an outsider replays other members' traffic to
/// it.
#[test]
fn replayed_datagrams_for_another_member_do_not_keep_the_quorum_held() {
    for (to, held) in [("me", Quorum::Held), ("b", Quorum::Lost)] {
        let (a, b) = (peer("a", 11), peer("b", 12));
        let mut node = with_encryption(voting(&[&a, &b]));
        let mut process = Process::of(&a);
        let current = process.advertisement("me", VIEW.0);
        deliver(&mut node, a.addr, &current);
        assert_eq!(node.node.agreement(node.now).quorum, Quorum::Held);
        for _ in 0..60 {
            wait(&mut node, secs(1));
            let datagram = process.advertisement(to, VIEW.0);
            deliver(&mut node, address(OUTSIDER), &datagram);
        }
        assert_eq!(
            node.node.agreement(node.now).quorum,
            held,
            "encrypted for {to}"
        );
    }
}

/// The member table is enough to reject it, even if no encrypted datagram of the sender was seen.
#[test]
fn a_datagram_from_an_older_instance_is_dropped() {
    let a = peer("a", 11);
    let mut node = TestNode::new();
    node.meet(&[&a]);
    let mut node = with_encryption(node);
    let old = Peer {
        instance: a.instance - 1,
        ..a.clone()
    };
    let recorded = Process::of(&old).ping_to("me");
    assert_eq!(deliver(&mut node, address(OUTSIDER), &recorded), []);
    assert_eq!(node.node.stats().dropped.replayed, 1);
    let now = Process::of(&a).ping_to("me");
    assert_eq!(deliver(&mut node, a.addr, &now), [a.addr]);
    let next = Peer {
        instance: a.instance + 1,
        ..a
    };
    let restarted = Process::of(&next).ping_to("me");
    assert_eq!(deliver(&mut node, a.addr, &restarted), [a.addr]);
}

/// The older process checks whether the newer one is alive, and needs the answer.
#[test]
fn an_older_instance_of_the_own_name_is_answered() {
    let old = Peer {
        instance: 50,
        ..peer("me", 44)
    };
    let mut node = with_encryption(TestNode::new());
    let asked = Process::of(&old).ping_to("me");
    assert_eq!(deliver(&mut node, old.addr, &asked), [old.addr]);
}

/// An implausible instance number must not lock out the real instance.
#[test]
fn an_implausible_instance_does_not_lock_out_the_real_one() {
    let a = peer("a", 11);
    let mut node = with_encryption(TestNode::new());
    let absurd = Peer {
        instance: u64::MAX,
        ..a.clone()
    };
    let lie = Process::of(&absurd).ping_to("me");
    assert_eq!(deliver(&mut node, a.addr, &lie), []);
    assert_eq!(node.node.stats().dropped.absurd, 1);
    let genuine = Process::of(&a).ping_to("me");
    assert_eq!(deliver(&mut node, a.addr, &genuine), [a.addr]);
}

/// Of two processes with the same name, the older one is answered and notified of the newer one.
/// Its outlook is ignored as stale.
#[test]
fn the_outlook_of_an_older_instance_is_ignored() {
    let (a, b) = (peer("a", 11), peer("b", 12));
    let newer = Peer {
        instance: a.instance + 1,
        ..peer("a", 44)
    };
    let newer = Update::Record(newer.record());
    for (expected, is_applied) in [(vec![], true), (vec![newer], false)] {
        let mut node = voting(&[&a, &b]);
        node.wait(secs(60));
        node.receive(&b, Message::Gossip, &expected);
        assert_eq!(node.node.agreement(node.now).quorum, Quorum::Lost);
        node.catch_ups();
        node.sent();
        let (seq, target) = (1, Instance(100));
        let advertised = ViewHeader {
            quorum_age: 0,
            ..view_header(VIEW.0 + 1)
        };
        let ping = Message::Ping { seq, target };
        let bytes = a.datagram_with_outlook(advertised, node.node.digest(), &ping, &[]);
        node.call(|node, now| node.handle_datagram(a.addr, &bytes, now));
        let held = node.node.agreement(node.now).quorum == Quorum::Held;
        assert_eq!(
            (held, node.catch_ups().len() == 1),
            (is_applied, is_applied)
        );
        assert_eq!(node.node.stats().dropped.stale, u64::from(!is_applied));
        let sent = node.sent();
        let answer = sent.iter().find(|sent| sent.to == a.addr);
        let answer = answer.expect("it is answered");
        assert_eq!(answer.message, Message::Ack { seq });
        assert!(
            is_applied || answer.updates == expected,
            "it is notified of the newer instance"
        );
    }
}

/// The requests of a superseded instance are as stale as its outlook. Consensus messages are
/// exempt.
#[test]
fn the_request_of_an_older_instance_is_ignored() {
    let (a, b) = (peer("a", 11), peer("b", 12));
    let newer = Peer {
        instance: a.instance + 1,
        ..peer("a", 44)
    };
    let mut node = voting(&[&a, &b]);
    node.receive(&b, Message::Gossip, &[Update::Record(newer.record())]);
    node.sent();
    let (seq, question) = (1, CoordinatorRequest::Current);
    let asked = Message::Coordinator(CoordinatorMessage::Ask { seq, question });
    for (by, answers) in [(&a, 0), (&newer, 1)] {
        let bytes = by.datagram_with_outlook(view_header(VIEW.0), node.node.digest(), &asked, &[]);
        node.call(|node, now| node.handle_datagram(by.addr, &bytes, now));
        let is_reply = |message: &Message| {
            matches!(
                message,
                Message::Coordinator(CoordinatorMessage::Told { .. })
            )
        };
        let sent = node.messages_to(by.addr);
        assert_eq!(
            sent.iter().filter(|message| is_reply(message)).count(),
            answers
        );
    }
}
