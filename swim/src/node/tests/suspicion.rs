//! Suspicions: how they are confirmed, expire and are refuted.

use super::catch_up::{LINEAGE, outlook_of, receive};
use super::harness::{TestNode, address};
use super::peers::{Peer, peer, pinged};
use super::traffic::following_among;
use super::{claim, fullest_tags, ms, name, secs};
use crate::base::Time;
use crate::members::{Incarnation, Instance, Status};
use crate::node::StreamEnd;
use crate::runtime::ToDetection;
use crate::wire::{Message, Update, ViewHeader};

/// A node with the peers `a`, `b` and `c`, none of which is suspected.
fn among_three() -> (TestNode, Peer, Peer, Peer) {
    let (a, b, c) = (peer("a", 11), peer("b", 12), peer("c", 13));
    let mut node = TestNode::new();
    node.meet(&[&a, &b, &c]);
    (node, a, b, c)
}

fn suspicion_ends(node: &TestNode, of: &str) -> Time {
    let member = node
        .node
        .membership
        .table()
        .get(of)
        .expect("it is a member");
    member.suspicion.as_ref().expect("it is suspect").deadline()
}

/// Takes the datagrams, and returns their updates about `of`.
pub(super) fn updates_about(node: &mut TestNode, of: &str) -> Vec<Update> {
    let sent = node.sent().into_iter().flat_map(|sent| sent.updates);
    sent.filter(|update| subject(update) == of).collect()
}

fn subject(update: &Update) -> &str {
    match update {
        Update::Record(record) => record.name.as_str(),
        Update::Claim { name, .. } => name.as_str(),
    }
}

/// Makes these members unreachable through claims from the first of `others`, and discards the
/// outputs.
pub(super) fn lose(node: &mut TestNode, lost: &[&Peer], others: &[&Peer]) {
    let sender = others[0];
    let gossip = |node: &mut TestNode, status| {
        for of in lost {
            node.receive(sender, Message::Gossip, &[claimed(of, status, sender.name)]);
        }
    };
    let before = node.sent.len();
    gossip(node, Status::Suspect);
    node.wait_answering(before, others, secs(6));
    gossip(node, Status::Unreachable);
    assert!(lost.iter().all(|of| node.state(of.name) == "unreachable"));
    node.discard_pending();
}

pub(super) fn claimed(of: &Peer, status: Status, by: &str) -> Update {
    claim(of.name, of.instance, of.incarnation, status, by)
}

#[test]
fn each_accuser_confirms_a_suspicion_once() {
    let (mut node, a, b, c) = among_three();
    node.receive(&b, Message::Gossip, &[claimed(&a, Status::Suspect, "b")]);
    assert_eq!(node.events(), ["a suspect by b"]);
    let unconfirmed = suspicion_ends(&node, "a");
    node.receive(&c, Message::Gossip, &[claimed(&a, Status::Suspect, "b")]);
    assert_eq!(
        suspicion_ends(&node, "a"),
        unconfirmed,
        "the first accuser again, through c"
    );
    node.receive(&c, Message::Gossip, &[claimed(&a, Status::Suspect, "c")]);
    let confirmed = suspicion_ends(&node, "a");
    assert!(confirmed < unconfirmed);
    node.discard_pending();
    node.receive(&c, Message::Gossip, &[claimed(&a, Status::Suspect, "c")]);
    assert_eq!(suspicion_ends(&node, "a"), confirmed);
    assert_eq!(node.events(), [""; 0], "a confirmation is no new event");
}

/// A new confirmation is gossiped (Lifeguard, section IV-B).
#[test]
fn a_confirmation_is_passed_on() {
    let (mut node, a, b, c) = among_three();
    node.receive(&b, Message::Gossip, &[claimed(&a, Status::Suspect, "b")]);
    node.discard_pending();
    node.receive(&c, Message::Gossip, &[claimed(&a, Status::Suspect, "c")]);
    node.wait(ms(50));
    let updates = updates_about(&mut node, "a");
    assert!(
        updates.contains(&claimed(&a, Status::Suspect, "c")),
        "{updates:?}"
    );
    node.discard_pending();
    node.receive(&c, Message::Gossip, &[claimed(&a, Status::Suspect, "c")]);
    node.wait(ms(50));
    assert!(!updates_about(&mut node, "a").contains(&claimed(&a, Status::Suspect, "c")));
}

#[test]
fn a_suspicion_that_is_not_refuted_ends_in_unreachable() {
    let (mut node, a, b, c) = among_three();
    let answering = [&b, &c];
    node.receive(&b, Message::Gossip, &[claimed(&a, Status::Suspect, "b")]);
    node.receive(&c, Message::Gossip, &[claimed(&a, Status::Suspect, "c")]);
    node.events();
    // Meanwhile the node's own probe of its buddy fails, which makes it the third accuser.
    node.wait_among(&answering, ms(1600));
    let left = suspicion_ends(&node, "a").since(node.now);
    node.wait_among(&answering, left - ms(1));
    assert_eq!(node.state("a"), "suspect");
    node.wait_among(&answering, ms(1));
    assert_eq!(node.state("a"), "unreachable");
    let events = node.events();
    assert!(
        events.contains(&"a unreachable, accused by b c me".to_owned()),
        "{events:?}"
    );
    let updates = updates_about(&mut node, "a");
    assert!(
        updates.contains(&claimed(&a, Status::Unreachable, "me")),
        "{updates:?}"
    );
    let on_rings = |member: &crate::MemberInfo| member.name.as_str() == "a";
    let rings = node.node.rings();
    assert!(
        !rings
            .iter()
            .any(|ring| ring.successor.as_ref().is_some_and(on_rings))
    );
}

#[test]
fn a_newer_incarnation_refutes_a_suspicion() {
    let (mut node, a, b, _) = among_three();
    node.receive(&b, Message::Gossip, &[claimed(&a, Status::Suspect, "b")]);
    node.events();
    let same = Update::Record(a.record());
    node.receive(&b, Message::Gossip, &[same]);
    assert_eq!(
        node.state("a"),
        "suspect",
        "a record from before the suspicion does not refute it"
    );
    let newer = Peer {
        incarnation: 1,
        ..a
    };
    node.receive(&b, Message::Gossip, &[Update::Record(newer.record())]);
    assert_eq!(node.events(), ["a reachable"]);
    assert_eq!(node.state("a"), "alive");
}

#[test]
fn a_suspicion_of_an_older_version_is_ignored() {
    let (mut node, a, b, _) = among_three();
    let newer = Peer {
        incarnation: 5,
        ..a
    };
    node.meet(&[&newer]);
    for old in [4, 0] {
        let claim = claim("a", newer.instance, old, Status::Suspect, "b");
        node.receive(&b, Message::Gossip, &[claim]);
    }
    let former = claim("a", newer.instance - 1, 9, Status::Unreachable, "b");
    node.receive(&b, Message::Gossip, &[former]);
    assert_eq!((node.state("a"), node.events()), ("alive", vec![]));
}

/// A claim shows that a record exists, and its sender has that record.
#[test]
fn a_claim_about_an_unknown_record_is_pulled() {
    for (of, instance, incarnation) in [("unknown", 1, 0), ("a", 1011, 1), ("a", 1012, 0)] {
        let (mut node, _, b, _) = among_three();
        let claim = claim(of, instance, incarnation, Status::Suspect, "c");
        node.receive(&b, Message::Gossip, &[claim]);
        let to: Vec<_> = node.connects().into_iter().map(|(_, to)| to).collect();
        assert_eq!(to, [b.addr], "{of} {instance} {incarnation}");
        assert_eq!(node.events(), [""; 0]);
    }
}

#[test]
fn a_suspect_is_notified_immediately_and_with_every_ping() {
    let (mut node, a, ..) = among_three();
    let suspected = claimed(&a, Status::Suspect, "me");
    node.send(ToDetection::Probe(name("a")));
    node.wait_among(&[], ms(500));
    node.wait_among(&[], ms(1000));
    assert_eq!(node.state("a"), "suspect");
    let notice = node
        .sent()
        .into_iter()
        .find(|sent| sent.to == a.addr && sent.updates.first() == Some(&suspected));
    assert!(matches!(
        notice.expect("a ping with the suspicion").message,
        Message::Ping { .. }
    ));
    node.discard_pending();
    node.send(ToDetection::Probe(name("a")));
    let [ref ping] = node.sent()[..] else {
        panic!("one ping")
    };
    assert_eq!(ping.updates, [suspected]);
}

#[test]
fn a_suspect_that_pings_is_notified_in_the_ack() {
    let (mut node, a, b, c) = among_three();
    let assert_notified = |node: &mut TestNode, status| {
        node.discard_pending();
        node.receive(
            &a,
            Message::Ping {
                seq: 7,
                target: Instance(100),
            },
            &[],
        );
        let [ref ack] = node.sent()[..] else {
            panic!("one ack")
        };
        assert_eq!(ack.message, Message::Ack { seq: 7 });
        assert_eq!(ack.updates, [claimed(&a, status, "me")]);
    };
    node.receive(&b, Message::Gossip, &[claimed(&a, Status::Suspect, "b")]);
    assert_notified(&mut node, Status::Suspect);
    lose(&mut node, &[&a], &[&b, &c]);
    assert_notified(&mut node, Status::Unreachable);
}

#[test]
fn a_refutation_outranks_the_claim_and_is_sent_in_the_ack() {
    for status in [Status::Suspect, Status::Unreachable] {
        for (claimed, refuted) in [(0, 1), (7, 8)] {
            let (mut node, a, ..) = among_three();
            let claim = claim("me", 100, claimed, status, "a");
            node.receive(
                &a,
                Message::Ping {
                    seq: 7,
                    target: Instance(100),
                },
                &[claim],
            );
            let [ref ack] = node.sent()[..] else {
                panic!("one ack")
            };
            assert_eq!(ack.incarnation, Incarnation(refuted));
            let Some(Update::Record(record)) = ack.updates.first() else {
                panic!("the ack carries the record, not {:?}", ack.updates)
            };
            assert_eq!(
                (record.name.as_str(), record.incarnation),
                ("me", Incarnation(refuted))
            );
            assert_eq!((node.node.stats().refutations, node.node.health()), (1, 1));
        }
    }
}

/// Behind NAT, the answers to its own pings arrive, and nothing else does.
#[test]
fn a_member_that_nobody_pings_refutes_only_after_a_relay_has_reached_it() {
    let (mut node, a, b, c) = among_three();
    node.wait_among(&[&a, &b, &c], secs(30));
    let suspect = claim("me", 100, 0, Status::Suspect, "a");
    for _ in 0..10 {
        node.wait_among(&[&a, &b, &c], secs(1));
        node.discard_pending();
        node.receive(&a, Message::Gossip, std::slice::from_ref(&suspect));
    }
    assert_eq!(node.node.me().incarnation, Incarnation(0));
    assert!(node.node.is_address_unreachable());
    let own = node.node.me().addr;
    let is_request =
        |it: &Message| matches!(it, Message::PingRequest { target, .. } if target.addr == own);
    assert!(node.messages_to(b.addr).iter().any(is_request));
    let target = Instance(100);
    node.receive(&b, Message::Ping { seq: 7, target }, &[]);
    assert_eq!(node.node.me().incarnation, Incarnation(1));
    assert!(!node.node.is_address_unreachable());
}

/// The record does not fit in a datagram, so the ack only announces it, and the peer pulls it.
#[test]
fn a_refutation_too_long_for_a_datagram_is_announced() {
    let (mut node, a, ..) = among_three();
    node.call(|node, now| node.set_tags(fullest_tags(), now));
    node.discard_pending();
    let suspect = claim("me", 100, 1, Status::Suspect, "a");
    node.receive(
        &a,
        Message::Ping {
            seq: 7,
            target: Instance(100),
        },
        &[suspect],
    );
    let [ref ack] = node.sent()[..] else {
        panic!("one ack")
    };
    assert_eq!(ack.updates, [claim("me", 100, 2, Status::Alive, "me")]);
}

#[test]
fn a_claim_that_was_refuted_already_is_not_refuted_again() {
    let (mut node, a, ..) = among_three();
    let old = claim("me", 100, 0, Status::Suspect, "a");
    for _ in 0..3 {
        node.receive(&a, Message::Gossip, std::slice::from_ref(&old));
    }
    assert_eq!(node.node.me().incarnation, Incarnation(1));
    assert_eq!(node.node.stats().refutations, 1);
}

/// The member whose suspicion expires first notifies the others, which still wait for the minimum
/// timeout.
#[test]
fn an_unreachable_claim_leaves_the_minimum_time_to_refute_it() {
    let (mut node, a, b, c) = among_three();
    node.receive(&b, Message::Gossip, &[claimed(&a, Status::Suspect, "b")]);
    let began = node.now;
    node.wait_among(&[&b, &c], ms(500));
    for sender in [&c, &b] {
        node.receive(
            sender,
            Message::Gossip,
            &[claimed(&a, Status::Unreachable, "c")],
        );
        assert_eq!(node.state("a"), "suspect");
        assert_eq!(
            suspicion_ends(&node, "a"),
            began + node.node.settings().suspicion
        );
    }
}

#[test]
fn an_unreachable_claim_after_the_minimum_time_ends_the_suspicion() {
    let (mut node, a, b, c) = among_three();
    node.receive(&b, Message::Gossip, &[claimed(&a, Status::Suspect, "b")]);
    node.wait_among(&[&b, &c], secs(3));
    assert_eq!(node.state("a"), "suspect");
    node.events();
    node.receive(
        &c,
        Message::Gossip,
        &[claimed(&a, Status::Unreachable, "c")],
    );
    assert_eq!(node.events(), ["a unreachable, told by c"]);
}

/// After a partition heals, the other side reports this side as unreachable. A member that is alive
/// here gets time to refute that.
#[test]
fn an_unreachable_claim_only_makes_an_alive_member_suspect() {
    let (mut node, a, b, _) = among_three();
    let updates = claimed(&a, Status::Unreachable, "b");
    node.receive(&b, Message::Gossip, std::slice::from_ref(&updates));
    assert_eq!(node.events(), ["a suspect by b"]);
    let left = suspicion_ends(&node, "a").since(node.now);
    assert_eq!(left, node.node.settings().suspicion, "the shortest time");
}

/// A buddy checks the suspicion immediately, without waiting for its next probe.
#[test]
fn a_buddy_of_the_suspect_probes_it_immediately() {
    let (mut node, a, b, _) = among_three();
    node.receive(&b, Message::Gossip, &[claimed(&a, Status::Suspect, "b")]);
    let messages = node.messages_to(a.addr);
    assert!(
        matches!(messages[..], [Message::Ping { .. }]),
        "{messages:?}"
    );
}

/// The coordinator asks the buddies to probe the suspect.
#[test]
fn with_a_quorum_a_buddy_waits_to_be_asked() {
    let (a, b, c) = (peer("a", 11), peer("b", 12), peer("c", 13));
    for held in [true, false] {
        let mut node = following_among(&[&a, &b, &c]);
        let quorum_age = if held { 0 } else { u8::MAX };
        let advertised = ViewHeader {
            quorum_age,
            ..outlook_of(LINEAGE, 7)
        };
        receive(&mut node, &a, advertised, &Message::Gossip);
        node.discard_pending();
        node.receive(&b, Message::Gossip, &[claimed(&c, Status::Suspect, "b")]);
        assert_eq!(node.state("c"), "suspect");
        let asked = node
            .messages_to(c.addr)
            .iter()
            .any(|to| pinged(to).is_some());
        assert_eq!(asked, !held, "the quorum is held: {held}");
    }
}

#[test]
fn a_lost_member_that_answers_is_reachable_again() {
    let (mut node, a, b, c) = among_three();
    lose(&mut node, &[&a], &[&b, &c]);
    let back = Peer {
        incarnation: 1,
        ..a
    };
    node.receive(&back, Message::Gossip, &[Update::Record(back.record())]);
    assert_eq!(node.events(), ["a reachable"]);
    assert!(
        node.node
            .rings()
            .iter()
            .any(|ring| ring.successor.is_some())
    );
}

#[test]
fn a_restart_at_another_address_replaces_the_old_instance_immediately() {
    let (mut node, a, b, _) = among_three();
    let restarted = Peer {
        instance: a.instance + 1,
        addr: address(44),
        ..a
    };
    node.receive(&b, Message::Gossip, &[Update::Record(restarted.record())]);
    assert_eq!(
        node.events(),
        ["a unreachable, superseded by 1012", "a reachable"]
    );
    let member = node.node.member("a").expect("it is a member");
    assert_eq!((member.addr, member.state.as_str()), (address(44), "alive"));
    // The old instance is notified of the new one, and its datagrams count as stale.
    let old = peer("a", 11);
    node.discard_pending();
    node.receive(
        &old,
        Message::Ping {
            seq: 1,
            target: Instance(100),
        },
        &[],
    );
    let [ref ack] = node.sent()[..] else {
        panic!("one ack")
    };
    assert_eq!(ack.updates, [Update::Record(restarted.record())]);
    assert_eq!(node.node.stats().dropped.stale, 1);
}

/// The rate is low and constant, however many members are unreachable (design: Healing).
#[test]
fn lost_members_are_contacted_one_at_a_time() {
    let peers: Vec<Peer> = (0..40)
        .map(|n| peer(Box::leak(format!("p{n}").into_boxed_str()), 10 + n))
        .collect();
    let everybody: Vec<&Peer> = peers.iter().collect();
    let mut node = TestNode::new();
    node.meet(&everybody);
    lose(&mut node, &everybody[1..], &everybody[..1]);
    node.wait_among(&everybody[..1], secs(20));
    node.sent();
    let mut contacts = 0;
    for _ in 0..30 {
        node.wait_among(&[&peers[0]], secs(30));
        let pings = node.sent();
        contacts += pings
            .iter()
            .filter(|sent| matches!(sent.message, Message::Ping { .. }))
            .filter(|sent| sent.to != peers[0].addr)
            .count();
    }
    assert!(
        (26..=34).contains(&contacts),
        "{contacts} contacts in thirty intervals"
    );
}

/// A claim by `by` that also lists the members whose probes the subject's host has refused.
fn refused(of: &Peer, status: Status, by: &str, whom: &[&str]) -> Update {
    let mut update = claimed(of, status, by);
    if let Update::Claim { refused, .. } = &mut update {
        *refused = whom.iter().map(|whom| name(whom)).collect();
    }
    update
}

/// A refusal is strong evidence, but a single one may come from a firewall (design: Watching).
#[test]
fn two_refusals_shorten_a_suspicion() {
    let (mut node, a, b, c) = among_three();
    let answering = [&b, &c];
    let one = refused(&a, Status::Suspect, "b", &["b"]);
    node.receive(&b, Message::Gossip, &[claimed(&a, Status::Suspect, "b")]);
    node.receive(&b, Message::Gossip, std::slice::from_ref(&one));
    node.receive(&c, Message::Gossip, &[one]);
    let left = suspicion_ends(&node, "a").since(node.now);
    assert!(left > secs(2), "one refusal, received twice");
    node.discard_pending();
    let other = refused(&a, Status::Suspect, "c", &["c"]);
    node.receive(&c, Message::Gossip, &[other]);
    assert_eq!(suspicion_ends(&node, "a").since(node.now), ms(50));
    node.wait_among(&answering, ms(49));
    assert_eq!(node.state("a"), "suspect");
    let both = refused(&a, Status::Suspect, "c", &["b", "c"]);
    assert!(
        updates_about(&mut node, "a").contains(&both),
        "it is passed on"
    );
    node.wait_among(&answering, ms(1));
    assert_eq!(node.state("a"), "unreachable");
}

/// A node that first learns of the refusals from an `Unreachable` claim also uses the short
/// timeout.
#[test]
fn refusals_in_an_unreachable_claim_count_too() {
    let (mut node, a, b, _) = among_three();
    let over = refused(&a, Status::Unreachable, "b", &["b", "c"]);
    node.receive(&b, Message::Gossip, &[over]);
    assert_eq!(node.state("a"), "suspect", "it may refute");
    assert_eq!(suspicion_ends(&node, "a").since(node.now), ms(50));
}

#[test]
fn a_live_member_refutes_two_refusals() {
    let (mut node, mut a, b, c) = among_three();
    for by in [&b, &c] {
        let one = refused(&a, Status::Suspect, by.name, &[by.name]);
        node.receive(by, Message::Gossip, &[one]);
    }
    node.wait_among(&[&b, &c], ms(40));
    a.incarnation += 1;
    node.receive(&a, Message::Gossip, &[Update::Record(a.record())]);
    assert_eq!(node.state("a"), "alive");
    node.wait_among(&[&a, &b, &c], secs(5));
    let events = node.events();
    assert!(
        !events
            .iter()
            .any(|event| event.starts_with("a unreachable")),
        "{events:?}"
    );
}

/// A refusal that the node saw itself counts like those that others saw.
#[test]
fn a_refusal_seen_locally_counts_and_is_gossiped() {
    let (mut node, a, b, c) = among_three();
    node.receive(
        &b,
        Message::Gossip,
        &[refused(&a, Status::Suspect, "b", &["b"])],
    );
    node.discard_pending();
    // As a buddy, the node may already have started a round because of that claim.
    node.close_link(&name("a"), Instance(a.instance));
    node.send(ToDetection::Probe(name("a")));
    node.call(|node, now| node.handle_refused(a.addr, now));
    let stream = node.connects().first().expect("a stream is tried").0;
    node.closed(stream, StreamEnd::Refused);
    assert!(suspicion_ends(&node, "a").since(node.now) <= ms(50));
    node.wait_among(&[&b, &c], ms(20));
    let both = refused(&a, Status::Suspect, "me", &["b", "me"]);
    assert!(updates_about(&mut node, "a").contains(&both));
}

/// The accusers can still be queried after the suspicion has expired.
#[test]
fn the_accusers_are_kept_until_the_member_returns() {
    let (mut node, mut a, b, c) = among_three();
    for by in [&b, &c] {
        let one = refused(&a, Status::Suspect, by.name, &[by.name]);
        node.receive(by, Message::Gossip, &[one]);
    }
    node.wait_among(&[&b, &c], ms(60));
    assert_eq!(node.state("a"), "unreachable");
    assert_eq!(node.node.accusers("a"), [name("b"), name("c")]);
    let over = refused(&a, Status::Unreachable, "me", &["b", "c"]);
    assert!(
        updates_about(&mut node, "a").contains(&over),
        "the claim includes the refusals"
    );
    a.incarnation += 1;
    node.receive(&a, Message::Gossip, &[Update::Record(a.record())]);
    assert_eq!(node.state("a"), "alive");
    assert_eq!(node.node.accusers("a"), []);
}
