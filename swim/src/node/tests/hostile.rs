//! A member that has the cluster key, and lies or floods the node with requests, costs little and
//! changes no other member's state.

use std::net::SocketAddr;

use super::harness::{TestNode, address, identity};
use super::peers::{Peer, peer};
use super::views::{VIEW, view_header, voting};
use super::{claim, ms, secs};
use crate::agreed_state::View;
use crate::base::{Config, Time, limits};
use crate::members::{Incarnation, Instance, Status};
use crate::node::{Node, PersistentState, StreamEnd};
use crate::wire::{CoordinatorMessage, CoordinatorRequest, Frame, Message, Refusal, Update};

/// Receives this frame on a new stream. Returns the response, and whether the stream was closed.
fn response_to(node: &mut TestNode, from: SocketAddr, frame: &Frame) -> (Vec<Frame>, bool) {
    node.actions();
    let stream = node.accept_from(from);
    node.read(stream, frame);
    let answer = node.frames(stream);
    if !answer.1 {
        node.closed(stream, StreamEnd::Closed);
    }
    node.discard_pending();
    answer
}

fn pull(by: &Peer) -> Frame {
    Frame::Pull {
        cluster: super::name("test"),
        record: by.record(),
        buckets: vec![0; 16],
    }
}

fn is_refused(answer: &(Vec<Frame>, bool)) -> bool {
    let refused = matches!(answer.0[..], [Frame::Refuse(Refusal::Full)]);
    assert_eq!(refused, answer.1, "a refusal closes the stream: {answer:?}");
    refused
}

#[test]
fn pulls_are_rate_limited_per_peer() {
    let (liar, other) = (peer("liar", 11), peer("other", 12));
    let mut node = TestNode::new();
    node.meet(&[&liar, &other]);
    let (burst, per_second) = limits::PULLS;
    for n in 0..burst + 100 {
        let answer = response_to(&mut node, liar.addr, &pull(&liar));
        assert_eq!(is_refused(&answer), n >= burst, "{n}");
    }
    assert_eq!(node.node.stats().dropped.rate, 100);
    for (from, by) in [
        (other.addr, &other),
        (liar.addr, &other),
        (other.addr, &liar),
    ] {
        let answer = response_to(&mut node, from, &pull(by));
        assert!(!is_refused(&answer), "{by:?} from {from}");
    }
    node.sleep(secs(1));
    for n in 0..per_second + 5 {
        let answer = response_to(&mut node, liar.addr, &pull(&liar));
        assert_eq!(is_refused(&answer), n >= per_second, "{n}, a second later");
    }
}

/// The liar uses a new name each time, and immediately refuses each catch-up stream.
#[test]
fn catch_ups_for_falsely_advertised_views_are_rate_limited() {
    let liar = peer("a", 11);
    let mut node = voting(&[&liar]);
    let (burst, per_second) = limits::SHOWN_VIEWS;
    let mut requests = 0;
    for n in 0..10 * burst {
        let name: &'static str = Box::leak(format!("a{n}").into_boxed_str());
        let alias = Peer {
            name,
            ..liar.clone()
        };
        node.advertise(&alias, VIEW.0 + 1000);
        for (stream, to) in node.catch_ups() {
            assert_eq!(to, liar.addr);
            requests += 1;
            node.closed(stream, StreamEnd::Refused);
        }
        node.sleep(ms(1));
    }
    assert!(
        (burst..=burst + per_second).contains(&requests),
        "{requests}"
    );
    assert!(node.node.stats().dropped.rate > 8 * u64::from(burst));
}

/// Each answer of a coordinator costs a datagram.
#[test]
fn requests_to_the_coordinator_are_rate_limited_per_peer() {
    let (liar, other) = (peer("a", 11), peer("b", 12));
    let mut node = voting(&[&liar, &other]);
    let ask = |node: &mut TestNode, by: &Peer, seq| {
        let question = CoordinatorRequest::Current;
        let message = Message::Coordinator(CoordinatorMessage::Ask { seq, question });
        let bytes =
            by.datagram_with_outlook(view_header(VIEW.0), node.node.digest(), &message, &[]);
        node.call(|node, now| node.handle_datagram(by.addr, &bytes, now));
        let is_reply = |message: &Message| {
            matches!(
                message,
                Message::Coordinator(CoordinatorMessage::Told { .. })
            )
        };
        node.messages_to(by.addr).iter().any(is_reply)
    };
    let (burst, _) = limits::CALLS;
    for seq in 0..burst {
        assert!(ask(&mut node, &liar, seq), "{seq}");
    }
    assert!(!ask(&mut node, &liar, burst));
    assert_eq!(node.node.stats().dropped.rate, 1);
    assert!(ask(&mut node, &other, 1), "others have their own share");
}

/// Names are free to invent, so requests are limited per address as well as per name.
#[test]
fn an_address_that_asks_under_many_names_is_refused() {
    let liar = peer("liar", 11);
    let mut node = TestNode::new();
    let catch = Frame::Catch {
        cluster: super::name("test"),
        lineage: None,
        view: View(0),
    };
    let (burst, _) = limits::REQUESTS;
    for _ in 0..burst {
        let (frames, _) = response_to(&mut node, liar.addr, &catch);
        assert_eq!(
            frames,
            [Frame::Refuse(Refusal::Instance)],
            "it has no views"
        );
    }
    assert!(is_refused(&response_to(&mut node, liar.addr, &catch)));
    assert!(is_refused(&response_to(&mut node, liar.addr, &pull(&liar))));
    let elsewhere = peer("liar", 12);
    assert!(!is_refused(&response_to(
        &mut node,
        elsewhere.addr,
        &pull(&elsewhere)
    )));
    assert_eq!(node.node.stats().dropped.rate, 2);
}

/// Invented members answer no probe, so they are gone within seconds and can be evicted.
#[test]
fn invented_names_do_not_keep_a_real_member_out() {
    let (liar, honest) = (peer("liar", 11), peer("honest", 12));
    let mut node = TestNode::new();
    node.meet(&[&liar]);
    // This bypasses the harness, because checking the invariants after every datagram is slow.
    let receive = |node: &mut Node, now: Time, numbers: std::ops::Range<usize>| {
        let invented = numbers.map(|n| {
            let name = format!("invented-{n}");
            claim_of_record(&liar, &name, 1 + (n % 60_000) as u16)
        });
        let updates: Vec<Update> = invented.collect();
        let bytes = liar.datagram(node.digest(), &Message::Gossip, &updates);
        node.handle_datagram(liar.addr, &bytes, now);
        let mut buffer = Vec::new();
        while node.poll_transmit(&mut buffer).is_some() {}
        while node.poll_action().is_some() {}
        while node.poll_event().is_some() {}
    };
    for n in (0..limits::MEMBERS).step_by(10) {
        receive(&mut node.node, node.now, n..n + 10);
    }
    node.node.check_invariants();
    let gone = claim("invented-5", liar.instance, 0, Status::Left, "liar");
    node.receive(&liar, Message::Gossip, &[gone]);
    node.meet(&[&honest]);
    assert_eq!(node.state("honest"), "alive");
    assert_eq!(node.node.member("invented-5"), None, "it made room");
}

fn claim_of_record(liar: &Peer, name: &str, port: u16) -> Update {
    let mut record = liar.record();
    record.name = super::name(name);
    record.addr.set_port(port);
    Update::Record(record)
}

#[test]
fn implausible_claims_about_another_member_are_counted_and_ignored() {
    let ahead = limits::INCARNATIONS_AHEAD;
    let cases = [
        (1012, ahead + 1),
        (1012, u32::MAX),
        (1013, ahead + 1),
        (limits::INSTANCES + 1, 0),
        (u64::MAX, u32::MAX),
    ];
    for (instance, incarnation) in cases {
        let (liar, victim) = (peer("liar", 11), peer("victim", 12));
        let mut node = TestNode::new();
        node.meet(&[&liar, &victim]);
        let of = |status| claim("victim", instance, incarnation, status, "liar");
        let moved = Peer {
            instance,
            incarnation,
            ..peer("victim", 66)
        };
        let claimed = [
            Update::Record(moved.record()),
            of(Status::Alive),
            of(Status::Suspect),
            of(Status::Unreachable),
            of(Status::Left),
        ];
        node.receive(&liar, Message::Gossip, &claimed);
        let held = node.node.member("victim").expect("it is known");
        let about = format!("{instance}.{incarnation}: {held:?}");
        assert_eq!(
            (held.addr, held.state),
            (victim.addr, crate::State::Alive),
            "{about}"
        );
        assert_eq!(
            node.node.stats().dropped.absurd,
            claimed.len() as u64,
            "{about}"
        );
        assert_eq!(node.connects(), [], "nothing is pulled for it: {about}");
    }
}

#[test]
fn a_sender_with_an_implausible_instance_is_ignored() {
    let mut node = TestNode::new();
    let liar = Peer {
        instance: limits::INSTANCES + 1,
        ..peer("liar", 11)
    };
    node.receive(
        &liar,
        Message::Ping {
            seq: 1,
            target: Instance(100),
        },
        &[],
    );
    assert_eq!((node.sent(), node.node.stats().dropped.absurd), (vec![], 1));
}

/// A node that receives the lie first believes it until the member itself sends a datagram.
#[test]
fn an_implausible_first_record_is_corrected_by_the_member_itself() {
    let (liar, victim) = (peer("liar", 11), peer("victim", 12));
    let forged = Peer {
        incarnation: u32::MAX,
        ..peer("victim", 66)
    };
    let mut node = TestNode::new();
    node.meet(&[&liar]);
    node.receive(&liar, Message::Gossip, &[Update::Record(forged.record())]);
    let held = |node: &TestNode| node.node.member("victim").map(|held| held.addr);
    assert_eq!(held(&node), Some(forged.addr), "nothing better is known");
    node.actions();
    node.receive(&victim, Message::Gossip, &[]);
    assert_eq!(held(&node), None);
    let pulls: Vec<SocketAddr> = node.connects().into_iter().map(|(_, to)| to).collect();
    assert_eq!(pulls, [victim.addr]);
    node.receive(&victim, Message::Gossip, &[Update::Record(victim.record())]);
    assert_eq!(held(&node), Some(victim.addr));
}

/// Except on the coordinator, a gossiped leave message is only a hint, which the member can refute.
#[test]
fn a_member_can_refute_a_forged_leave_message() {
    let (liar, victim) = (peer("liar", 11), peer("victim", 12));
    let mut node = TestNode::new();
    node.meet(&[&liar, &victim]);
    for claimed in [0, 9] {
        let forged = claim("victim", 1012, claimed, Status::Left, "victim");
        node.receive(&liar, Message::Gossip, &[forged]);
        assert_eq!(node.state("victim"), "left");
        let again = Peer {
            incarnation: claimed + 1,
            ..victim.clone()
        };
        node.receive(&again, Message::Gossip, &[Update::Record(again.record())]);
        assert_eq!(node.state("victim"), "alive");
        let held = node.node.member("victim").expect("it is known");
        let version = (held.instance, held.incarnation);
        assert_eq!(version, (Instance(1012), Incarnation(claimed + 1)));
    }
    let expected = [
        "victim unreachable, goodbye",
        "victim reachable",
        "victim unreachable, goodbye",
        "victim reachable",
    ];
    assert_eq!(node.events(), expected);
}

/// The leave message has an incarnation that is unknown here, and older records arrive after it.
#[test]
fn an_older_record_does_not_undo_a_leave_message() {
    let (a, leaver) = (peer("a", 11), peer("leaver", 12));
    let mut node = TestNode::new();
    node.meet(&[&a, &leaver]);
    let leave = claim("leaver", 1012, 5, Status::Left, "leaver");
    node.receive(&a, Message::Gossip, &[leave]);
    for incarnation in 0..=5 {
        let late = Peer {
            incarnation,
            ..leaver.clone()
        };
        node.receive(&a, Message::Gossip, &[Update::Record(late.record())]);
        assert_eq!(node.state("leaver"), "left", "{incarnation}");
    }
    assert_eq!(node.events(), ["leaver unreachable, goodbye"]);
}

/// A leave message is first-hand only in the member's own datagram, sent from its own address.
#[test]
fn a_leave_message_is_first_hand_only_from_the_members_own_address() {
    let (liar, victim) = (peer("liar", 11), peer("victim", 12));
    let name = super::name("victim");
    let forged = claim("victim", 1012, 0, Status::Left, "victim");
    let elsewhere = Peer {
        addr: liar.addr,
        ..victim.clone()
    };
    let other_instance = Peer {
        instance: 1011,
        ..victim.clone()
    };
    for (from, own) in [
        (&liar, false),
        (&elsewhere, false),
        (&other_instance, false),
        (&victim, true),
    ] {
        let mut node = TestNode::new();
        node.meet(&[&liar, &victim]);
        node.receive(from, Message::Gossip, std::slice::from_ref(&forged));
        assert_eq!(node.state("victim"), "left");
        assert_eq!(
            node.node.around(node.now).left_directly(&name),
            own,
            "{from:?}"
        );
        // That no longer applies once the member has refuted it.
        let again = Peer {
            incarnation: 1,
            ..victim.clone()
        };
        node.receive(&again, Message::Gossip, &[Update::Record(again.record())]);
        assert!(!node.node.around(node.now).left_directly(&name));
        let repeated = claim("victim", 1012, 1, Status::Left, "victim");
        node.receive(&liar, Message::Gossip, &[repeated]);
        assert!(!node.node.around(node.now).left_directly(&name), "{from:?}");
    }
}

#[test]
fn a_node_whose_clock_is_beyond_the_last_instance_does_not_start() {
    let start = |instance| {
        let identity = identity("me", 1, instance);
        Node::new(
            Config::lan(),
            identity,
            PersistentState::never_votes(),
            1,
            Time::ZERO,
        )
    };
    assert!(start(limits::INSTANCES).is_ok());
    let error = start(limits::INSTANCES + 1).expect_err("it is refused");
    assert!(error.to_string().contains("set the clock"), "{error}");
}

/// A new instance number never exceeds the maximum.
#[test]
fn no_instance_exceeds_the_maximum() {
    let (mut node, a) = (TestNode::new(), peer("a", 11));
    node.meet(&[&a]);
    let leave = claim("me", limits::INSTANCES - 1, 0, Status::Left, "me");
    node.receive(&a, Message::Gossip, &[leave]);
    assert_eq!(node.node.identity().instance, Instance(limits::INSTANCES));
    node.wait(ms(100));
    assert_eq!(address(1), node.node.identity().addr);
}
