//! Two processes with the same name. The one that answers under it keeps it and the other stops,
//! but never both.

use std::net::SocketAddr;

use super::harness::{TestNode, address, identity};
use super::peers::{Network, Peer, peer, stream_ack};
use super::views::voting;
use super::{claim, name, secs};
use crate::agreed_state::{Change, Cut};
use crate::base::{Config, limits};
use crate::members::{Incarnation, Instance, Status};
use crate::node::{Lifecycle, Stop, StreamEnd};
use crate::runtime::ToMembership;
use crate::wire::{Message, Update};

/// A node that has learned of a newer instance of its name, that instance, and the number of the
/// ping sent to it.
fn checking_a_namesake() -> (TestNode, Peer, u32) {
    let (mut node, a) = (TestNode::new(), peer("a", 11));
    let namesake = Peer {
        instance: 900,
        ..peer("me", 44)
    };
    node.meet(&[&a]);
    node.receive(&a, Message::Gossip, &[Update::Record(namesake.record())]);
    let asked = node
        .sent()
        .into_iter()
        .find(|sent| sent.to == namesake.addr);
    let Some(Message::Ping {
        seq,
        target: Instance(900),
    }) = asked.map(|sent| sent.message)
    else {
        panic!("the newer instance is pinged")
    };
    (node, namesake, seq)
}

#[test]
fn of_two_live_members_with_one_name_the_first_stays() {
    let mut network = Network::default();
    let a = network.add(TestNode::with(Config::lan(), identity("a", 1, 100)), None);
    let old = network.add(
        TestNode::with(Config::lan(), identity("twin", 2, 500)),
        Some(1),
    );
    network.wait(secs(10));
    let new = network.add(
        TestNode::with(Config::lan(), identity("twin", 3, 600)),
        Some(1),
    );
    network.wait(secs(20));
    let taken = Stop::NameTaken {
        addr: address(2),
        instance: Instance(500),
    };
    assert_eq!(network.nodes[new].stop, Some(taken));
    assert_eq!(network.nodes[new].node.lifecycle(), Lifecycle::Removed);
    assert_eq!(network.nodes[old].stop, None);
    // The second process was never announced.
    let events = network.nodes[a].events();
    assert!(
        !events.iter().any(|event| event.contains("600")),
        "{events:?}"
    );
    let known = network.nodes[a]
        .node
        .member("twin")
        .expect("it is a member");
    assert_eq!((known.addr, known.state.as_str()), (address(2), "alive"));
}

#[test]
fn a_process_that_answers_keeps_the_name_until_it_is_gone() {
    let (mut node, namesake, seq) = checking_a_namesake();
    node.receive(&namesake, Message::Ack { seq }, &[]);
    assert!(node.node.lost_name());
    let waits = node
        .node
        .awaits(node.now)
        .map(|awaited| awaited.to_string());
    let holder = namesake.addr.to_string();
    assert!(waits.is_some_and(|waits| waits.contains(&holder)));
    for _ in 0..3 {
        node.sent();
        node.wait(secs(10));
        assert_eq!(node.sent(), [], "it contacts nobody else");
        let (stream, to) = node.connects()[0];
        assert_eq!((to, &node.stop), (namesake.addr, &None));
        node.connected(stream);
        node.read(stream, &stream_ack(0, 0));
    }
    node.wait(secs(10));
    let (stream, _) = node.connects()[0];
    node.closed(stream, StreamEnd::Refused);
    assert_eq!(node.stop, Some(Stop::NameFree));
    assert_eq!(node.deadline(), None);
}

#[test]
fn a_node_that_waits_for_its_name_leaves_immediately() {
    let (mut node, namesake, seq) = checking_a_namesake();
    node.receive(&namesake, Message::Ack { seq }, &[]);
    node.call(|node, now| node.leave(now));
    assert_eq!((node.stop.clone(), node.sent()), (Some(Stop::Left), vec![]));
}

/// Any other ack proves nothing.
#[test]
fn only_the_matching_ack_counts() {
    let (mut node, namesake, seq) = checking_a_namesake();
    node.receive(&namesake, Message::Ack { seq: seq + 1 }, &[]);
    let other_instance = Peer {
        instance: 899,
        ..namesake
    };
    node.receive(&other_instance, Message::Ack { seq }, &[]);
    assert_eq!(
        (node.stop.clone(), node.node.lifecycle()),
        (None, Lifecycle::Member)
    );
}

#[test]
fn a_newer_instance_that_never_answers_is_superseded() {
    let (mut node, namesake, _) = checking_a_namesake();
    let asked = |node: &mut TestNode, to: SocketAddr| node.messages_to(to).len();
    node.wait(secs(1));
    assert_eq!(
        node.node.identity().instance,
        Instance(100),
        "it is asked again first"
    );
    assert_eq!(asked(&mut node, namesake.addr), 2);
    node.wait(secs(1));
    assert!(node.node.identity().instance > Instance(900));
    assert_eq!((node.stop.clone(), node.state("me")), (None, "alive"));
}

/// A view may show that another process has the name before its address is known.
#[test]
fn an_admitted_newer_instance_is_not_superseded_unchecked() {
    let up = |instance| Change::Up {
        name: name("me"),
        instance: Instance(instance),
        removals: 0,
    };
    let left = Change::Left {
        name: name("me"),
        instance: Instance(100),
    };
    for changes in [vec![up(100), up(900)], vec![up(100), left, up(1 << 40)]] {
        let mut node = voting(&[&peer("a", 11)]);
        for change in changes {
            assert_eq!(node.stop, None);
            let cut = Cut {
                changes: vec![change],
                ..Cut::default()
            };
            node.with_replica(|replica, cx| replica.apply_unsigned(cut, cx));
        }
        assert_eq!(node.stop, Some(Stop::NameFree));
        assert!(node.node.identity().instance < Instance(1 << 30));
    }
}

#[test]
fn another_member_at_its_address_proves_a_newer_instance_gone() {
    let (mut node, namesake, seq) = checking_a_namesake();
    let stranger = Peer {
        addr: namesake.addr,
        ..peer("stranger", 44)
    };
    node.receive(&stranger, Message::Wrong { seq }, &[]);
    let new = node.node.identity().instance;
    assert!(new > Instance(900), "{new}");
    node.wait(secs(10));
    assert_eq!(node.node.identity().instance, new, "once");
}

/// An earlier process left while its clock was ahead, and its leave message cannot be refuted.
#[test]
fn a_newer_instance_that_left_is_superseded() {
    let (mut node, a) = (TestNode::new(), peer("a", 11));
    node.meet(&[&a]);
    let leave = claim("me", 700, 3, Status::Left, "me");
    node.receive(&a, Message::Gossip, &[leave]);
    assert!(node.node.identity().instance > Instance(700));
    assert_eq!(node.node.me().incarnation, Incarnation(0));
    assert_eq!(node.state("me"), "alive");
}

/// A process that took the name meanwhile started later, and must keep the higher number.
#[test]
fn a_node_supersedes_its_own_instance_by_at_most_a_millisecond() {
    let mut node = TestNode::new();
    for _ in 0..10 {
        let before = node.node.identity().instance;
        node.send(ToMembership::Supersede(before));
        let step = node.node.identity().instance.0 - before.0;
        assert!((1..=1_000).contains(&step), "{step}");
    }
}

/// The node has not left, so it refutes the message and keeps its instance.
#[test]
fn a_forged_leave_message_is_refuted() {
    let (mut node, a) = (TestNode::new(), peer("a", 11));
    node.meet(&[&a]);
    for claimed in [0, 7, 7 + limits::INCARNATIONS_AHEAD] {
        let forged = claim("me", 100, claimed, Status::Left, "me");
        node.receive(&a, Message::Gossip, &[forged]);
        let me = node.node.me();
        let expected = (Instance(100), Incarnation(claimed + 1));
        assert_eq!((me.instance, me.incarnation), expected);
        assert_eq!(node.state("me"), "alive");
    }
    assert_eq!(node.node.stats().refutations, 3);
    assert_eq!(node.node.health(), 0, "its local health is unaffected");
}

/// No member that knows this one believes such a claim, so it needs no refutation.
#[test]
fn implausible_claims_about_this_member_are_counted_and_ignored() {
    let ahead = limits::INCARNATIONS_AHEAD;
    let cases = [
        (100, ahead + 1),
        (100, u32::MAX),
        (101, ahead + 1),
        (limits::INSTANCES, u32::MAX),
        (limits::INSTANCES + 1, 0),
        (u64::MAX, 0),
    ];
    for (instance, incarnation) in cases {
        for status in [
            Status::Alive,
            Status::Suspect,
            Status::Unreachable,
            Status::Left,
        ] {
            let (mut node, a) = (TestNode::new(), peer("a", 11));
            node.meet(&[&a]);
            let claimed = claim("me", instance, incarnation, status, "a");
            node.receive(&a, Message::Gossip, &[claimed]);
            let me = node.node.me();
            let about = format!("{instance}.{incarnation} {status:?}");
            let unmoved = (Instance(100), Incarnation(0));
            assert_eq!((me.instance, me.incarnation), unmoved, "{about}");
            assert_eq!(node.node.stats().dropped.absurd, 1, "{about}");
            assert_eq!(node.sent(), vec![], "{about}");
        }
    }
}

/// A forged record has the last instance number, so the node takes over that instance.
#[test]
fn at_the_last_instance_number_the_node_outranks_every_claim() {
    let (mut node, a) = (TestNode::new(), peer("a", 11));
    node.meet(&[&a]);
    for (host, incarnation) in [(1, 0), (44, 5), (0, 9), (44, 10)] {
        let forged = Peer {
            instance: limits::INSTANCES,
            incarnation,
            ..peer("me", host)
        };
        node.receive(&a, Message::Gossip, &[Update::Record(forged.record())]);
        let me = node.node.me();
        assert_eq!(me.instance, Instance(limits::INSTANCES));
        let rank = (me.incarnation, me.addr);
        assert!(
            rank > (Incarnation(incarnation), forged.addr) || host == 1,
            "{rank:?}"
        );
    }
    assert_eq!(node.stop, None);
}

#[test]
fn a_claim_about_an_older_instance_is_ignored() {
    let (mut node, a) = (TestNode::new(), peer("a", 11));
    node.meet(&[&a]);
    for status in [
        Status::Alive,
        Status::Suspect,
        Status::Unreachable,
        Status::Left,
    ] {
        node.receive(&a, Message::Gossip, &[claim("me", 99, 7, status, "a")]);
    }
    let me = node.node.me();
    assert_eq!(
        (me.instance, me.incarnation),
        (Instance(100), Incarnation(0))
    );
    assert_eq!(node.node.stats().refutations, 0);
}

/// Makes the node refute the highest plausible incarnations, until it has reached `last`.
fn refute_up_to(node: &mut TestNode, by: &Peer, last: u32) {
    while node.node.me().incarnation.0 < last {
        let held = node.node.me().incarnation.0;
        let claimed = held.saturating_add(limits::INCARNATIONS_AHEAD).min(last);
        let accused = claim("me", 100, claimed, Status::Suspect, by.name);
        node.receive(by, Message::Gossip, &[accused]);
        if node.node.me().instance != Instance(100) {
            return;
        }
    }
}

/// Once the incarnations are exhausted, a refutation needs a new instance.
#[test]
fn a_refutation_after_the_last_incarnation_starts_a_new_instance() {
    let (mut node, a) = (TestNode::new(), peer("a", 11));
    node.meet(&[&a]);
    refute_up_to(&mut node, &a, u32::MAX);
    let me = node.node.me();
    assert_eq!(
        (me.instance, me.incarnation),
        (Instance(101), Incarnation(0))
    );
    assert_eq!(node.state("me"), "alive");
    node.receive(
        &a,
        Message::Ping {
            seq: 1,
            target: Instance(100),
        },
        &[],
    );
    assert!(
        node.sent()
            .iter()
            .any(|sent| sent.message == Message::Wrong { seq: 1 })
    );
}

#[test]
fn a_tag_change_after_the_last_incarnation_starts_a_new_instance() {
    let (mut node, a) = (TestNode::new(), peer("a", 11));
    node.meet(&[&a]);
    refute_up_to(&mut node, &a, u32::MAX - 1);
    assert_eq!(node.node.me().incarnation, Incarnation(u32::MAX));
    assert_eq!(
        node.call(|node, now| node.set_tag("zone", "b", now)),
        Ok(())
    );
    let me = node.node.me();
    assert_eq!(
        (me.instance, me.incarnation),
        (Instance(101), Incarnation(0))
    );
    assert_eq!(me.tags.value("zone"), Some("b"));
}

/// Both have the same instance number, and only one of them may supersede it.
#[test]
fn of_two_equal_instances_the_lower_address_supersedes_the_other() {
    for (host, supersedes) in [(44, true), (0, false)] {
        let (mut node, a) = (TestNode::new(), peer("a", 11));
        let twin = Peer {
            instance: 100,
            ..peer("me", host)
        };
        node.meet(&[&a]);
        node.receive(&a, Message::Gossip, &[Update::Record(twin.record())]);
        assert_eq!(node.node.identity().instance > Instance(100), supersedes);
        assert_eq!(node.stop, None);
    }
}

/// Datagrams for its previous instance still arrive, with gossip about members that do not know the
/// new one.
#[test]
fn a_restarted_node_waits_for_its_name_until_it_is_pinged() {
    let (mut node, a) = (TestNode::new(), peer("a", 11));
    let seed = a.addr.to_string();
    node.node.insist();
    node.call(|node, now| node.join(std::slice::from_ref(&seed), now))
        .expect("it is a seed");
    node.receive(&a, Message::Gossip, &[Update::Record(a.record())]);
    node.call(|node, now| node.handle_resolved(&seed, &[a.addr], now));
    assert_eq!(node.connects().len(), 1, "the seed is asked all the same");
    let current = node.node.me().instance;
    for (target, waits) in [(Instance(current.0 - 1), true), (current, false)] {
        let news = [Update::Record(a.record())];
        node.receive(&a, Message::Ping { seq: 1, target }, &news);
        assert_eq!(node.sent().is_empty(), waits, "it does not reveal itself");
        assert_eq!(node.node.waits_for_name(), waits);
        assert_eq!(node.node.lifecycle() == Lifecycle::Joining, waits);
    }
}
