//! Unreachable members are kept for a time, are forgotten everywhere at the same moment, and can
//! return.

use std::time::Duration;

use super::harness::{TestNode, identity, rarely_probing};
use super::peers::{Network, Peer, peer};
use super::suspicion::lose;
use super::{ms, name, secs};
use crate::base::{Config, limits};
use crate::members::Status;
use crate::wire::{Entry, Frame, Message, Update};

fn forgetful(forget_after: Duration) -> Config {
    Config {
        forget_after,
        ..rarely_probing(Config::lan())
    }
}

/// A node that forgets members after ten minutes. `x` has just become unreachable, and `a` and `b`
/// are alive.
fn with_a_lost_member() -> (TestNode, Peer, Peer, Peer) {
    let (a, b, x) = (peer("a", 11), peer("b", 12), peer("x", 13));
    let mut node = TestNode::with(forgetful(secs(600)), identity("me", 1, 100));
    node.meet(&[&a, &b, &x]);
    lose(&mut node, &[&x], &[&a, &b]);
    (node, a, b, x)
}

/// Receives the table of `from`, in which `of` has been unreachable for this long.
fn receive_lost(node: &mut TestNode, from: &Peer, of: &Peer, lost_for_s: u32) {
    let stream = node.accept();
    let buckets = vec![0x5555];
    let pull = Frame::Pull {
        cluster: name("test"),
        record: from.record(),
        buckets,
    };
    node.read(stream, &pull);
    let members = vec![Entry {
        record: of.record(),
        status: Status::Unreachable,
        lost_for_s,
    }];
    node.read(
        stream,
        &Frame::State {
            from: name(from.name),
            buckets: vec![],
            members,
            last: true,
        },
    );
}

#[test]
fn a_lost_member_is_forgotten_after_the_retention_time() {
    let (mut node, a, b, _) = with_a_lost_member();
    node.wait_among(&[&a, &b], secs(590));
    assert_eq!(node.state("x"), "unreachable");
    node.wait_among(&[&a, &b], secs(10));
    assert_eq!(node.state("x"), "none");
}

#[test]
fn a_table_that_still_has_a_forgotten_member_does_not_bring_it_back() {
    let (mut node, a, b, x) = with_a_lost_member();
    node.wait_among(&[&a, &b], secs(600));
    node.events();
    receive_lost(&mut node, &a, &x, 590);
    assert_eq!((node.state("x"), node.events()), ("none", vec![]));
}

#[test]
fn a_forgotten_member_that_is_alive_comes_back() {
    let (mut node, a, b, x) = with_a_lost_member();
    node.wait_among(&[&a, &b], secs(600));
    node.events();
    node.receive(&x, Message::Gossip, &[Update::Record(x.record())]);
    assert_eq!(
        (node.state("x"), node.events()),
        ("alive", vec!["x reachable".to_owned()])
    );
    // It can become unreachable again like any other member.
    lose(&mut node, &[&x], &[&a, &b]);
    node.wait_among(&[&a, &b], secs(590));
    assert_eq!(node.state("x"), "unreachable");
}

#[test]
fn a_member_that_learns_of_a_loss_later_forgets_at_the_same_time() {
    let (mut node, a, b, _) = with_a_lost_member();
    let old = peer("old", 14);
    receive_lost(&mut node, &a, &old, 400);
    assert_eq!(node.events(), ["old unreachable, told by a"]);
    node.wait_among(&[&a, &b], secs(199));
    assert_eq!(node.state("old"), "unreachable");
    node.wait_among(&[&a, &b], secs(2));
    assert_eq!(node.state("old"), "none");
}

#[test]
fn a_member_lost_for_longer_than_the_retention_time_is_ignored() {
    let (mut node, a, ..) = with_a_lost_member();
    receive_lost(&mut node, &a, &peer("old", 14), 600);
    assert_eq!((node.state("old"), node.events()), ("none", vec![]));
}

#[test]
fn how_long_a_member_was_lost_is_passed_on() {
    let (mut node, a, b, _) = with_a_lost_member();
    receive_lost(&mut node, &a, &peer("old", 14), 400);
    node.wait_among(&[&a, &b], secs(50));
    node.discard_pending();
    let stream = node.accept();
    let pull = Frame::Pull {
        cluster: name("test"),
        record: b.record(),
        buckets: vec![0x5555],
    };
    node.read(stream, &pull);
    let (frames, _) = node.frames(stream);
    let [Frame::State { ref members, .. }] = frames[..] else {
        panic!("one state")
    };
    let lost_for = |of: &str| {
        let entry_of = members
            .iter()
            .find(|entry| entry.record.name.as_str() == of);
        entry_of.map(|entry| entry.lost_for_s)
    };
    assert_eq!([lost_for("old"), lost_for("a")], [Some(450), Some(0)]);
    assert!(
        matches!(lost_for("x"), Some(50..=56)),
        "{:?}",
        lost_for("x")
    );
}

/// Members that joined at different times forget a member together, so their tables do not differ.
#[test]
fn a_joiner_does_not_keep_a_lost_member_alive() {
    let mut network = Network::default();
    let config = || forgetful(secs(600));
    for (host, of) in [(1, "a"), (2, "b"), (3, "x")] {
        let node = TestNode::with(config(), identity(of, host, 100));
        network.add(node, (host > 1).then_some(1));
    }
    network.wait(secs(10));
    network.cut.push(network.nodes[2].node.identity().addr);
    network.dead.push(2);
    network.wait(secs(500));
    network.add(TestNode::with(config(), identity("late", 4, 100)), Some(1));
    assert_eq!(network.nodes[3].state("x"), "unreachable");
    network.wait(secs(130));
    let pulls = |network: &Network| -> u64 {
        [0, 1, 3]
            .map(|at: usize| network.nodes[at].node.stats().pulls)
            .iter()
            .sum()
    };
    let before = pulls(&network);
    network.wait(limits::TOMBSTONE / 24);
    for at in [0, 1, 3] {
        assert_eq!(network.nodes[at].state("x"), "none", "at {at}");
        assert_eq!(network.nodes[at].node.members().count(), 3);
    }
    let mine = pulls(&network) - before;
    // Seeds are checked periodically, which needs no stream while they are alive.
    assert!(
        mine <= 2,
        "{mine} pulls in an hour in which nothing changed"
    );
}

#[test]
fn of_too_many_lost_members_every_node_keeps_those_that_were_started_first() {
    let a = peer("a", 11);
    let lost = |at: usize| Peer {
        instance: 1000 + at as u64,
        ..peer(
            Box::leak(format!("x{}", at * 7919 % 10_007).into_boxed_str()),
            12,
        )
    };
    let mut all: Vec<Peer> = (0..limits::DEAD + 20).map(lost).collect();
    let kept = |all: &[Peer]| {
        let mut node = TestNode::with(forgetful(secs(600)), identity("me", 1, 100));
        for of in all {
            node.wait_among(&[&a], ms(50));
            receive_lost(&mut node, &a, of, 0);
        }
        node.wait_among(&[&a], secs(2));
        let lost = node
            .node
            .members()
            .filter(|of| of.state == crate::State::Unreachable);
        lost.map(|of| of.instance.0)
            .collect::<std::collections::BTreeSet<_>>()
    };
    assert!(kept(&all).into_iter().eq(1000..1000 + limits::DEAD as u64));
    all.reverse();
    assert!(kept(&all).into_iter().eq(1000..1000 + limits::DEAD as u64));
}

#[test]
fn a_departed_member_is_remembered_for_a_day() {
    let (mut node, a, b, _) = with_a_lost_member();
    let gone = super::claim("b", b.instance, b.incarnation, Status::Left, "b");
    node.receive(&b, Message::Gossip, &[gone]);
    assert_eq!(node.events(), ["b unreachable, goodbye"]);
    node.receive(&a, Message::Gossip, &[Update::Record(b.record())]);
    assert_eq!(node.state("b"), "left", "an old record does not revive it");
    node.wait_among(&[&a], limits::TOMBSTONE - ms(1));
    assert_eq!(node.state("b"), "left");
    node.wait_among(&[&a], ms(1));
    assert_eq!(node.state("b"), "none");
}

/// It may have restarted, and its seeds may be gone.
#[test]
fn every_other_reconnection_goes_to_the_member_lost_last() {
    let names = ["a", "u", "v", "w", "x", "y", "z"];
    let peers = names.map(|name| peer(name, 11 + u16::from(name.as_bytes()[0])));
    let others: Vec<&Peer> = peers.iter().collect();
    let mut node = TestNode::with(forgetful(secs(100_000)), identity("me", 1, 100));
    node.meet(&others);
    for lost in 1..others.len() {
        let alive = [&others[..1], &others[lost + 1..]].concat();
        lose(&mut node, &[others[lost]], &alive);
    }
    node.wait_among(&others[..1], secs(20_000));
    let sent = node.sent();
    let contacts = |of: &Peer| sent.iter().filter(|sent| sent.to == of.addr).count();
    let all: usize = others[1..].iter().map(|of| contacts(of)).sum();
    assert!(all > 400, "{all} in all");
    let last = contacts(&peers[6]) * 100 / all;
    assert!((45..75).contains(&last), "{last} % to the last");
    for before in &others[1..6] {
        let share = contacts(before) * 100 / all;
        assert!((4..15).contains(&share), "{share} % to {}", before.name);
    }
}
