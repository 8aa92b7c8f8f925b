//! Heartbeats: when they are sent, when they are requested, and what happens if one is missing.

use std::collections::BTreeMap;
use std::time::Duration;

use super::harness::TestNode;
use super::peers::{Peer, pinged};
use super::probing::crowd;
use super::{claim, ms, secs};
use crate::base::{Config, Time};
use crate::members::{Instance, Status};
use crate::node::RingPlace;
use crate::wire::Message;

/// A node with thirty peers, and its positions on the rings.
pub(super) fn among_thirty() -> (TestNode, Vec<Peer>, Vec<RingPlace>) {
    let crowd = crowd(30);
    let mut node = TestNode::new();
    node.meet(&crowd.iter().collect::<Vec<_>>());
    let rings = node.node.rings();
    (node, crowd, rings)
}

fn predecessor<'a>(crowd: &'a [Peer], rings: &[RingPlace], ring: usize) -> &'a Peer {
    let place = rings[ring].predecessor.as_ref().expect("there are others");
    let found = crowd.iter().find(|peer| peer.addr == place.addr);
    found.expect("all others are peers")
}

/// Receives a heartbeat. Returns in how many milliseconds the node wants the next one.
fn beat(node: &mut TestNode, from: &Peer, ring: u8) -> u32 {
    let target = Instance(100);
    let beat = Message::Beat {
        seq: 9,
        target,
        ring,
    };
    node.sent();
    node.receive(from, beat, &[]);
    match node.messages_to(from.addr)[..] {
        [Message::BeatAck { seq: 9, next_ms }] => next_ms,
        ref other => panic!("one answer, not {other:?}"),
    }
}

/// A member is never long without an exchange, counting its own heartbeats (design: Watching).
#[test]
fn exchanges_are_spread_over_the_period() {
    let (mut node, crowd, rings) = among_thirty();
    let period = Config::lan().period;
    let all: Vec<&Peer> = crowd.iter().collect();
    // The predecessors first send at the same time, and then when the node has asked them to.
    let mut due: BTreeMap<usize, Time> = (0..3).map(|ring| (ring, node.now)).collect();
    let mut exchanges: Vec<Time> = Vec::new();
    let began = node.now;
    while node.now < began + period * 9 {
        let (ring, at) = due.iter().min_by_key(|(_, at)| **at).expect("three rings");
        let (ring, at) = (*ring, *at);
        while let Some(own) = node.deadline().filter(|own| *own < at) {
            node.wait_among(&all, own.since(node.now));
            let sent = node.sent().into_iter();
            let beats = sent.filter(|sent| matches!(sent.message, Message::Beat { .. }));
            exchanges.extend(beats.map(|_| node.now));
        }
        node.wait_among(&all, at.since(node.now));
        exchanges.push(node.now);
        let next_ms = beat(&mut node, predecessor(&crowd, &rings, ring), ring as u8);
        let wait = ms(next_ms.into());
        assert!(
            wait >= period / 2 - ms(1) && wait <= period * 3 / 2,
            "{wait:?}"
        );
        due.insert(ring, node.now + wait);
    }
    // However they are shifted, each occurs once per period.
    let count = exchanges.len() as u32;
    assert!(
        (6 * 9 - 3..=6 * 9 + 6).contains(&count),
        "{count} in nine periods"
    );
    let settled = exchanges.iter().filter(|at| at.since(began) > period * 5);
    let settled: Vec<Time> = settled.copied().collect();
    assert!(settled.len() >= 6 * 3, "{settled:?}");
    let gaps = settled.windows(2).map(|two| two[1].since(two[0]));
    let longest = gaps.max().expect("there are many");
    assert!(longest <= period / 3, "{longest:?} without any");
}

#[test]
fn only_the_predecessor_on_a_ring_is_scheduled() {
    let (mut node, crowd, rings) = among_thirty();
    let right = predecessor(&crowd, &rings, 1);
    let unrelated = (crowd.iter())
        .find(|peer| !(0..3).any(|ring| predecessor(&crowd, &rings, ring).addr == peer.addr));
    let unrelated = unrelated.expect("most are not predecessors");
    assert!(beat(&mut node, right, 1) > 0);
    for ring in [0, 1, 2, 3, u8::MAX] {
        assert_eq!(beat(&mut node, unrelated, ring), 0, "{ring}");
    }
}

/// The time until the next heartbeat on a ring, after an ack has requested it in `next_ms`.
fn next_beat(next_ms: u32, from_successor: bool) -> Duration {
    let (mut node, crowd, rings) = among_thirty();
    let successor = rings[0].successor.as_ref().expect("there are others");
    let others = crowd.iter().filter(|peer| peer.addr != successor.addr);
    let others: Vec<&Peer> = others.collect();
    let beats = |node: &mut TestNode| {
        let sent = node.sent().into_iter();
        let mut beats = sent.filter_map(|sent| {
            let Message::Beat { seq, ring: 0, .. } = sent.message else {
                return None;
            };
            assert_eq!(sent.to, successor.addr);
            Some(seq)
        });
        beats.next()
    };
    let seq = loop {
        let at = node.deadline().expect("a heartbeat is always scheduled");
        node.wait_among(&others, at.since(node.now));
        if let Some(seq) = beats(&mut node) {
            break seq;
        }
    };
    let began = node.now;
    let other = crowd
        .iter()
        .find(|peer| (peer.addr == successor.addr) == from_successor);
    let ack = Message::BeatAck { seq, next_ms };
    node.receive(other.expect("there are both"), ack, &[]);
    loop {
        let at = node.deadline().expect("a heartbeat is always scheduled");
        assert!(at.since(began) < secs(10), "no beat for ten seconds");
        node.wait_among(&others, at.since(node.now));
        if beats(&mut node).is_some() {
            return node.now.since(began);
        }
    }
}

#[test]
fn the_next_heartbeat_is_sent_when_the_successor_requested_it() {
    let period = Config::lan().period;
    assert_eq!(next_beat(3_000, true), ms(3_000));
    assert_eq!(next_beat(5_500, true), ms(5_500));
    // Whatever the successor requests, it is neither flooded nor left unprobed.
    assert_eq!(next_beat(1, true), period / 2);
    assert_eq!(next_beat(u32::MAX, true), period * 3 / 2);
    // The successor has no preference, or the ack is from another member.
    assert_eq!(next_beat(0, true), period);
    assert_eq!(next_beat(3_000, false), period);
}

/// When many members go at the same time, some others lose all of their watchers.
#[test]
fn a_new_successor_gets_a_heartbeat_soon() {
    let quarter = Config::lan().period / 4;
    for at in 0..20 {
        let (mut node, crowd, rings) = among_thirty();
        let all: Vec<&Peer> = crowd.iter().collect();
        node.wait_among(&all, ms(50 * at));
        let successor = rings[1].successor.clone().expect("there are others");
        let gone = crowd.iter().find(|peer| peer.addr == successor.addr);
        let gone = gone.expect("all others are peers");
        let leave = claim(
            gone.name,
            gone.instance,
            gone.incarnation,
            Status::Left,
            gone.name,
        );
        node.receive(gone, Message::Gossip, &[leave]);
        let next = node.node.rings()[1].successor.clone();
        let next = next.expect("there are others").addr;
        assert_ne!(next, successor.addr);
        node.sent();
        node.wait_among(&all, quarter);
        let beats = node.messages_to(next).into_iter();
        let beats = beats.filter(|message| matches!(message, Message::Beat { ring: 1, .. }));
        assert_eq!(beats.count(), 1, "{at}");
    }
}

/// The member after a suspect may have lost all of its watchers, long before the rings change.
#[test]
fn the_member_after_a_suspect_is_probed_immediately() {
    let (mut node, crowd, rings) = among_thirty();
    let everybody: Vec<&Peer> = crowd.iter().collect();
    node.wait_among(&everybody, secs(10));
    let successor = |rings: &[RingPlace]| {
        let place = rings[0].successor.as_ref().expect("there are others");
        let found = crowd.iter().find(|peer| peer.addr == place.addr);
        found.expect("all others are peers")
    };
    let suspect = successor(&rings);
    let accuser = crowd.iter().find(|peer| peer.addr != suspect.addr);
    let accuser = accuser.expect("there are thirty");
    let (of, instance) = (suspect.name, suspect.instance);
    let claim_of = |status| claim(of, instance, suspect.incarnation, status, accuser.name);
    node.discard_pending();
    node.receive(accuser, Message::Gossip, &[claim_of(Status::Suspect)]);
    let asked: Vec<_> = node.sent().into_iter().map(|sent| sent.to).collect();
    // The next member becomes the successor once the suspect is off the rings.
    let others: Vec<&Peer> = crowd
        .iter()
        .filter(|peer| peer.addr != suspect.addr)
        .collect();
    node.wait_among(&others, secs(6));
    node.receive(accuser, Message::Gossip, &[claim_of(Status::Unreachable)]);
    assert_eq!(node.state(of), "unreachable");
    let next = successor(&node.node.rings());
    assert!(asked.contains(&next.addr), "{asked:?} and {}", next.addr);
}

#[test]
fn an_overdue_predecessor_is_probed() {
    let (mut node, crowd, rings) = among_thirty();
    let (late, punctual) = (
        predecessor(&crowd, &rings, 0),
        predecessor(&crowd, &rings, 1),
    );
    assert_ne!(late.addr, punctual.addr);
    let wanted = [(late, 0), (punctual, 1)].map(|(peer, ring)| {
        let next_ms = beat(&mut node, peer, ring);
        node.now + ms(next_ms.into())
    });
    let all: Vec<&Peer> = crowd.iter().collect();
    let grace = Config::lan().probe_timeout_min * 2;
    let asked = |node: &mut TestNode, whom: &Peer, until: Time| {
        node.sent();
        let wait = until.since(node.now);
        node.wait_among(&all, wait);
        let sent = node.sent();
        let mut sent = sent.iter().filter(|sent| sent.to == whom.addr);
        sent.any(|sent| {
            matches!(sent.message, Message::Ping { .. }) && pinged(&sent.message).is_some()
        })
    };
    let mut checks = [(wanted[0], late, true), (wanted[1], punctual, false)];
    checks.sort_by_key(|(at, ..)| *at);
    for (at, whom, is_late) in checks {
        assert!(!asked(&mut node, whom, at + grace / 2), "not before");
        if !is_late {
            beat(&mut node, whom, 1);
        }
        assert_eq!(asked(&mut node, whom, at + grace + ms(2)), is_late);
    }
}
