//! Pings, relays and stream probes, and the result of each kind of failure.

use std::collections::BTreeSet;

use super::harness::{TestNode, address};
use super::peers::{Peer, peer, pinged, stream_ack};
use super::suspicion::claimed;
use super::{ms, name, secs};
use crate::agreed_state::Finding;
use crate::base::{Config, limits};
use crate::members::{Instance, NameHash, Status};
use crate::node::{Action, StreamEnd, StreamId};
use crate::runtime::ToDetection;
use crate::wire::{CoordinatorMessage, Frame, Message, Refusal, RelayTarget};

/// Makes the node ping `target` and lets the ping time out. Returns the number of the round and its
/// stream.
fn unanswered(node: &mut TestNode, target: &Peer) -> (u32, StreamId) {
    let target_name = name(target.name);
    node.send(ToDetection::Probe(target_name.clone()));
    let seq = match node.messages_to(target.addr)[..] {
        [
            Message::Ping {
                seq,
                target: instance,
            },
        ] if instance == Instance(target.instance) => seq,
        ref other => panic!("one ping to the target, not {other:?}"),
    };
    node.actions();
    node.wait(ms(500));
    let connects = node.connects();
    let stream = connects
        .iter()
        .find(|(_, to)| *to == target.addr)
        .expect("a stream probe")
        .0;
    (seq, stream)
}

/// Takes the datagrams, and returns a peer that was asked to relay this round's ping.
fn relay_of<'a>(seq: u32, node: &mut TestNode, peers: &'a [Peer]) -> &'a Peer {
    let relay = node.sent().into_iter().find_map(|sent| {
        let asked = matches!(sent.message, Message::PingRequest { seq: of, .. } if of == seq);
        peers.iter().find(|peer| asked && peer.addr == sent.to)
    });
    relay.expect("somebody was asked")
}

/// A node with five peers, none of which answers.
fn among_five() -> (TestNode, [Peer; 5]) {
    let peers = [
        peer("a", 11),
        peer("b", 12),
        peer("c", 13),
        peer("d", 14),
        peer("e", 15),
    ];
    let mut node = TestNode::new();
    node.meet(&peers.each_ref());
    (node, peers)
}

/// Takes the events about `a`. The other members that the node pings meanwhile do not answer
/// either.
fn events_about_a(node: &mut TestNode) -> Vec<String> {
    let reported = node.events().into_iter();
    reported.filter(|event| event.starts_with("a ")).collect()
}

/// Sends a nack from every relay of the round `seq`. Returns the number of relays.
fn nack_all(node: &mut TestNode, peers: &[Peer], seq: u32) -> usize {
    let asked: Vec<_> = node
        .sent()
        .into_iter()
        .filter(|sent| matches!(sent.message, Message::PingRequest { seq: of, .. } if of == seq))
        .filter_map(|sent| peers.iter().find(|peer| peer.addr == sent.to))
        .collect();
    for relay in &asked {
        node.receive(relay, Message::Nack { seq }, &[]);
    }
    asked.len()
}

#[test]
fn a_ping_is_acked_to_where_it_came_from() {
    let mut node = TestNode::new();
    let a = peer("a", 11);
    node.receive(
        &a,
        Message::Ping {
            seq: 9,
            target: Instance(100),
        },
        &[],
    );
    assert_eq!(node.messages_to(a.addr), [Message::Ack { seq: 9 }]);
}

#[test]
fn a_ping_for_another_instance_is_answered_with_wrong() {
    let mut node = TestNode::new();
    let a = peer("a", 11);
    for instance in [99, 101] {
        node.receive(
            &a,
            Message::Ping {
                seq: 9,
                target: Instance(instance),
            },
            &[],
        );
        assert_eq!(
            node.messages_to(a.addr),
            [Message::Wrong { seq: 9 }],
            "instance {instance}"
        );
    }
}

#[test]
fn a_ping_timeout_asks_three_relays_and_opens_a_stream() {
    let (mut node, peers) = among_five();
    let target = &peers[0];
    let (seq, _) = unanswered(&mut node, target);
    let mut asked = BTreeSet::new();
    for sent in node.sent() {
        if let Message::PingRequest {
            seq: of,
            target: RelayTarget { addr, instance, .. },
        } = sent.message
            && of == seq
        {
            assert_eq!((addr, instance), (target.addr, Instance(target.instance)));
            assert_ne!(sent.to, target.addr, "nobody is asked to relay to itself");
            asked.insert(sent.to);
        }
    }
    assert_eq!(asked.len(), 3);
    assert_eq!(node.state("a"), "alive", "nobody is accused yet");
}

#[test]
fn a_refused_stream_and_nacks_end_the_round_immediately() {
    let (mut node, peers) = among_five();
    let (seq, stream) = unanswered(&mut node, &peers[0]);
    let before = node.now;
    node.close_link(&name("a"), Instance(peers[0].instance));
    node.closed(stream, StreamEnd::Refused);
    assert_eq!(node.state("a"), "alive");
    assert_eq!(nack_all(&mut node, &peers, seq), 3);
    assert_eq!(node.now, before, "no timeout was needed");
    assert_eq!(node.events(), ["a suspect by me, refused"]);
    assert_eq!(node.node.stats().probes_failed, 1);
    assert_eq!(node.node.health(), 0, "every relay answered");
}

#[test]
fn no_answer_and_no_stream_means_cut_off() {
    let (mut node, peers) = among_five();
    let (_, stream) = unanswered(&mut node, &peers[0]);
    node.closed(stream, StreamEnd::Failed);
    node.wait(ms(500));
    assert_eq!(events_about_a(&mut node), ["a suspect by me, cut-off"]);
    assert_eq!(
        node.node.health(),
        3,
        "three missing nacks worsen the local health"
    );
}

#[test]
fn an_open_stream_without_an_answer_is_a_stall() {
    let (mut node, peers) = among_five();
    let (seq, stream) = unanswered(&mut node, &peers[0]);
    node.connected(stream);
    let ping = Frame::Ping {
        cluster: name("test"),
        target: Instance(1011),
        seq,
    };
    assert_eq!(node.frames(stream), (vec![ping], false));
    node.wait(ms(1000));
    assert_eq!(events_about_a(&mut node), ["a suspect by me, stalled"]);
    assert!(
        node.actions().contains(&Action::Close { stream }),
        "the round's stream ends with it"
    );
}

#[test]
fn an_answer_on_the_stream_clears_the_target() {
    let (mut node, peers) = among_five();
    let (seq, stream) = unanswered(&mut node, &peers[0]);
    node.connected(stream);
    node.read(stream, &stream_ack(seq, 0));
    assert_eq!(node.node.stats().probes_answered, 1);
    assert!(node.actions().contains(&Action::Close { stream }));
    node.discard_pending();
    node.wait(ms(1000));
    assert!(!node.events().iter().any(|event| event.starts_with("a ")));
}

/// Where datagrams are blocked, updates must spread by streams alone.
#[test]
fn an_answer_on_the_stream_shows_whether_tables_differ() {
    for differs in [false, true] {
        let (mut node, peers) = among_five();
        let (seq, stream) = unanswered(&mut node, &peers[0]);
        node.connected(stream);
        // Long enough for the table to settle.
        node.wait(ms(100));
        node.connects();
        let digest = node.node.digest() ^ u64::from(differs);
        node.read(stream, &stream_ack(seq, digest));
        assert_eq!(node.connects().len(), usize::from(differs));
    }
}

#[test]
fn another_instance_on_the_stream_has_replaced_the_target() {
    let (mut node, peers) = among_five();
    let (_, stream) = unanswered(&mut node, &peers[0]);
    node.connected(stream);
    node.read(stream, &Frame::Refuse(Refusal::Instance));
    assert_eq!(node.events(), ["a suspect by me, replaced"]);
}

#[test]
fn an_ack_through_a_relay_clears_the_target_but_measures_nothing() {
    let (mut node, peers) = among_five();
    let (seq, stream) = unanswered(&mut node, &peers[0]);
    let relay = relay_of(seq, &mut node, &peers);
    // The nack comes first, because the target's answer may be late.
    node.receive(relay, Message::Nack { seq }, &[]);
    node.receive(relay, Message::Ack { seq }, &[]);
    assert_eq!(node.node.stats().probes_answered, 1);
    assert!(node.actions().contains(&Action::Close { stream }));
    assert_eq!(node.node.member("a").and_then(|member| member.rtt), None);
}

/// A relayed ping does not carry the suspicion, so the suspect would not refute it.
#[test]
fn a_suspect_that_answers_through_a_relay_is_pinged_again() {
    for is_suspect in [false, true] {
        let (mut node, peers) = among_five();
        let (seq, _) = unanswered(&mut node, &peers[0]);
        let relay = relay_of(seq, &mut node, &peers);
        if is_suspect {
            let suspicion = claimed(&peers[0], Status::Suspect, relay.name);
            node.receive(relay, Message::Gossip, &[suspicion]);
            node.sent();
        }
        node.receive(relay, Message::Ack { seq }, &[]);
        let sent = node.messages_to(peers[0].addr);
        assert_eq!(sent.iter().any(|one| pinged(one).is_some()), is_suspect);
    }
}

/// A requester may ask for any timeout. The relay caps it at that of a member in the worst health.
#[test]
fn a_relay_caps_the_requested_timeout() {
    let (mut node, peers) = among_five();
    let target = RelayTarget {
        timeout_ms: u16::MAX,
        addr: address(99),
        instance: Instance(1),
        name: NameHash::of("z"),
    };
    node.receive(&peers[0], Message::PingRequest { seq: 77, target }, &[]);
    let longest = Config::lan().probe_timeout_max * 2 * (u32::from(limits::HEALTH) + 1);
    node.sent();
    node.sleep(longest * 4 / 5);
    node.call(|node, now| node.handle_timeout(now));
    let sent = node.messages_to(peers[0].addr);
    assert!(sent.contains(&Message::Nack { seq: 77 }), "{sent:?}");
}

#[test]
fn a_direct_ack_measures_the_round_trip() {
    let (mut node, peers) = among_five();
    let target = &peers[0];
    node.send(ToDetection::Probe(name("a")));
    let [Message::Ping { seq, .. }] = node.messages_to(target.addr)[..] else {
        panic!("one ping to the target")
    };
    node.sleep(ms(3));
    node.receive(target, Message::Ack { seq }, &[]);
    assert_eq!(
        node.node.member("a").and_then(|member| member.rtt),
        Some(ms(3))
    );
}

/// If another member answers at the target's address, the target's process is gone.
#[test]
fn another_member_at_the_address_has_replaced_the_target() {
    let (mut node, peers) = among_five();
    node.send(ToDetection::Probe(name("a")));
    let [Message::Ping { seq, .. }] = node.messages_to(peers[0].addr)[..] else {
        panic!("one ping to the target")
    };
    let stranger = Peer {
        addr: peers[0].addr,
        ..peer("stranger", 77)
    };
    node.receive(&stranger, Message::Wrong { seq }, &[]);
    assert_eq!(node.events(), ["a suspect by me, replaced"]);
}

/// A restarted member answers as its new instance. That is an update, not a failure.
#[test]
fn a_new_instance_of_the_target_is_pulled_and_not_accused() {
    let (mut node, peers) = among_five();
    node.send(ToDetection::Probe(name("a")));
    let [Message::Ping { seq, .. }] = node.messages_to(peers[0].addr)[..] else {
        panic!("one ping to the target")
    };
    let restarted = Peer {
        instance: 5000,
        ..peers[0].clone()
    };
    node.receive(&restarted, Message::Wrong { seq }, &[]);
    assert_eq!(node.connects().len(), 1);
    node.wait(secs(2));
    assert!(
        !node
            .events()
            .iter()
            .any(|event| event.starts_with("a suspect"))
    );
}

/// A new instance may have another address, and the old one no longer answers.
#[test]
fn a_new_instance_is_pulled_from_its_new_address() {
    let (mut node, peers) = among_five();
    let moved = Peer {
        instance: 5000,
        addr: address(66),
        ..peers[0].clone()
    };
    node.receive(&moved, Message::Gossip, &[]);
    let to: Vec<_> = node.connects().into_iter().map(|(_, to)| to).collect();
    assert_eq!(to, [address(66)]);
}

#[test]
fn a_relay_passes_the_answer_on_under_the_askers_number() {
    let mut node = TestNode::new();
    let (asker, target) = (peer("a", 11), peer("b", 12));
    let request = RelayTarget {
        timeout_ms: 1000,
        addr: target.addr,
        instance: Instance(target.instance),
        name: NameHash::of(target.name),
    };
    node.receive(
        &asker,
        Message::PingRequest {
            seq: 70,
            target: request,
        },
        &[],
    );
    let [
        Message::Ping {
            seq,
            target: instance,
        },
    ] = node.messages_to(target.addr)[..]
    else {
        panic!("one ping to the target")
    };
    assert_eq!(instance, Instance(target.instance));
    node.receive(&target, Message::Ack { seq }, &[]);
    assert_eq!(node.messages_to(asker.addr), [Message::Ack { seq: 70 }]);
    node.wait(secs(2));
    assert!(
        !node
            .messages_to(asker.addr)
            .contains(&Message::Nack { seq: 70 })
    );
}

/// The nack is sent after 80% of the requester's timeout (Lifeguard, section IV-A).
#[test]
fn a_relay_nacks_before_the_asker_gives_up_and_passes_on_a_late_answer() {
    let mut node = TestNode::new();
    let (asker, target) = (peer("a", 11), peer("b", 12));
    let request = RelayTarget {
        timeout_ms: 1000,
        addr: target.addr,
        instance: Instance(target.instance),
        name: NameHash::of(target.name),
    };
    node.receive(
        &asker,
        Message::PingRequest {
            seq: 70,
            target: request,
        },
        &[],
    );
    let [Message::Ping { seq, .. }] = node.messages_to(target.addr)[..] else {
        panic!("one ping to the target")
    };
    node.wait(ms(799));
    assert_eq!(node.messages_to(asker.addr), []);
    node.wait(ms(1));
    assert_eq!(node.messages_to(asker.addr), [Message::Nack { seq: 70 }]);
    node.receive(&target, Message::Ack { seq }, &[]);
    assert_eq!(node.messages_to(asker.addr), [Message::Ack { seq: 70 }]);
}

pub(super) fn crowd(count: u16) -> Vec<Peer> {
    (0..count)
        .map(|n| peer(Box::leak(format!("p{n}").into_boxed_str()), 10 + n))
        .collect()
}

/// Each period has K successors and one random member, at any cluster size (design: Watching).
#[test]
fn pings_of_a_period_do_not_grow_with_the_cluster() {
    for count in [5, 50, 400] {
        let crowd = crowd(count);
        let crowd: Vec<&Peer> = crowd.iter().collect();
        let mut node = TestNode::new();
        node.meet(&crowd);
        let period = node.node.settings().period;
        let mut pings = 0;
        for _ in 0..10 {
            // No heartbeat becomes overdue during this period.
            node.node.detection.postpone_heartbeats(period);
            node.wait_among(&crowd, period);
            let sent = node.sent();
            pings += sent.iter().filter(|s| pinged(&s.message).is_some()).count();
        }
        assert!(
            (36..=44).contains(&pings),
            "{pings} pings in ten periods among {count}"
        );
    }
}

#[test]
fn successors_are_pinged_every_period_and_all_members_eventually() {
    let crowd = crowd(20);
    let crowd: Vec<&Peer> = crowd.iter().collect();
    let mut node = TestNode::new();
    node.meet(&crowd);
    let rings = node.node.rings();
    let successors: Vec<_> = rings
        .iter()
        .filter_map(|ring| ring.successor.as_ref())
        .map(|member| member.addr)
        .collect();
    let pinged = |node: &mut TestNode| -> BTreeSet<_> {
        let sent = node.sent();
        let pings = sent.iter().filter(|sent| pinged(&sent.message).is_some());
        pings.map(|sent| sent.to).collect()
    };
    let period = node.node.settings().period;
    node.wait_among(&crowd, period * 12 / 10);
    let mut all = pinged(&mut node);
    assert!(successors.iter().all(|successor| all.contains(successor)));
    node.wait_among(&crowd, period * 22);
    all.extend(pinged(&mut node));
    assert_eq!(
        all.len(),
        crowd.len(),
        "the random probes visit every member"
    );
}

/// A pause of this process is no evidence against others, so its rounds and timeouts do not count.
#[test]
fn a_node_that_ran_late_accuses_nobody() {
    let (mut node, peers) = among_five();
    let (_, stream) = unanswered(&mut node, &peers[0]);
    // Shorter than the stream's own timeout.
    node.sleep(secs(3));
    node.call(|node, now| node.handle_timeout(now));
    assert_eq!(node.node.stats().late, 1);
    assert!(node.node.stats().probes_void >= 1);
    assert!(
        node.actions().contains(&Action::Close { stream }),
        "a void round keeps no stream"
    );
    assert_eq!(node.events(), [""; 0]);
    assert_eq!(node.node.health(), 1);
}

#[test]
fn a_suspicion_does_not_run_while_this_node_sleeps() {
    let (mut node, peers) = among_five();
    let (seq, stream) = unanswered(&mut node, &peers[0]);
    node.closed(stream, StreamEnd::Failed);
    nack_all(&mut node, &peers, seq);
    assert_eq!(node.state("a"), "suspect");
    let left = |node: &TestNode| {
        let member = node
            .node
            .membership
            .table()
            .get("a")
            .expect("it is a member");
        member
            .suspicion
            .as_ref()
            .expect("it is suspect")
            .deadline()
            .since(node.now)
    };
    let before = left(&node);
    node.sleep(secs(60));
    node.receive(&peers[1], Message::Gossip, &[]);
    assert_eq!(node.state("a"), "suspect");
    assert!(
        left(&node) + secs(2) > before,
        "{:?} were left and now {:?}",
        before,
        left(&node)
    );
    assert!(node.node.health() > 0);
}

/// A witness tries both immediately, because a kernel accepts a stream however busy its processes
/// are (design: Verdicts).
#[test]
fn a_witness_pings_and_opens_a_stream_immediately() {
    let (mut node, peers) = among_five();
    let subject = &peers[0];
    let asker = (NameHash::of(peers[1].name), peers[1].addr);
    let instance = Instance(subject.instance);
    node.witness(name("a"), instance, Some(asker));
    let to: Vec<_> = node.connects().into_iter().map(|(_, to)| to).collect();
    assert_eq!(to, [subject.addr]);
    assert_eq!(node.messages_to(subject.addr).len(), 1);
}

/// With 25% packet loss, a single ping is often lost.
#[test]
fn a_witness_repeats_an_unanswered_ping_before_it_reports() {
    for answered in [false, true] {
        let (mut node, peers) = among_five();
        let (subject, asker) = (&peers[0], &peers[1]);
        let instance = Instance(subject.instance);
        let to = Some((NameHash::of(asker.name), asker.addr));
        node.witness(name("a"), instance, to);
        let asked = node.messages_to(subject.addr);
        let (seq, _) = pinged(&asked[0]).expect("a ping");
        if answered {
            node.receive(subject, Message::Ack { seq }, &[]);
        }
        node.wait(ms(600));
        let (mut again, mut reported) = (0, Vec::new());
        for sent in node.sent() {
            let is_new = matches!(sent.message, Message::Ping { seq: of, .. } if of != seq);
            again += usize::from(is_new && sent.to == subject.addr);
            if let Message::Coordinator(CoordinatorMessage::ProbeReport { finding, .. }) =
                sent.message
            {
                reported.push((sent.to, finding == Finding::Reached));
            }
        }
        assert_eq!(reported, [(asker.addr, answered)]);
        assert_eq!(again, 3 * usize::from(!answered), "answered: {answered}");
    }
}

/// The coordinator does not wait longer for such a witness, which may be the only one.
#[test]
fn a_witness_with_poor_local_health_reports_in_the_usual_time() {
    let (mut node, peers) = among_five();
    let (subject, asker) = (&peers[0], &peers[1]);
    for _ in 0..limits::HEALTH {
        node.sleep(secs(2));
        node.wait(ms(1));
    }
    assert_eq!(node.node.health(), limits::HEALTH);
    let to = Some((NameHash::of(asker.name), asker.addr));
    node.witness(name("a"), Instance(subject.instance), to);
    node.wait(Config::lan().probe_timeout_max + ms(10));
    let is_report = |of| {
        matches!(
            of,
            Message::Coordinator(CoordinatorMessage::ProbeReport { .. })
        )
    };
    assert!(node.messages_to(asker.addr).into_iter().any(is_report));
}

/// An answer proves only that the member was alive when the ping was sent.
#[test]
fn a_witness_reports_a_late_ack_unless_its_ping_is_older_than_the_tolerance() {
    for (took, expected) in [(ms(1_500), &[false, true][..]), (ms(2_100), &[false])] {
        let (mut node, peers) = among_five();
        let (subject, asker) = (&peers[0], &peers[1]);
        let to = Some((NameHash::of(asker.name), asker.addr));
        node.witness(name("a"), Instance(subject.instance), to);
        let (seq, _) = pinged(&node.messages_to(subject.addr)[0]).expect("a ping");
        node.wait(took);
        for sender in [asker, subject, subject] {
            node.receive(sender, Message::Ack { seq }, &[]);
        }
        let mut reached = Vec::new();
        for message in node.messages_to(asker.addr) {
            if let Message::Coordinator(CoordinatorMessage::ProbeReport { finding, .. }) = message {
                reached.push(finding == Finding::Reached);
            }
        }
        assert_eq!(reached, expected);
        assert_eq!(node.node.member("a").and_then(|of| of.rtt), Some(took));
    }
}

/// If other round-trip times are known, an unmeasured member does not need the maximum timeout.
#[test]
fn an_unmeasured_member_gets_the_round_trip_of_the_slowest_successor() {
    let crowd = crowd(20);
    let mut node = TestNode::new();
    node.meet(&crowd.iter().collect::<Vec<_>>());
    let places = node.node.rings();
    let successors = places.iter().filter_map(|place| place.successor.as_ref());
    let successors: BTreeSet<_> = successors.map(|member| member.addr).collect();
    let (near, far): (Vec<_>, Vec<_>) = crowd
        .iter()
        .partition(|peer| successors.contains(&peer.addr));
    let round_trip = |node: &TestNode| {
        node.node
            .membership
            .table()
            .round_trip_of(far[0].name, node.node.settings(), node.now)
    };
    assert_eq!(round_trip(&node).estimate(), None, "nothing is known yet");
    for (at, peer) in near.iter().enumerate() {
        let of = name(peer.name);
        node.sent();
        node.send(ToDetection::Probe(of.clone()));
        let pings = node.messages_to(peer.addr);
        let (seq, _) = pings.iter().find_map(pinged).expect("a ping");
        node.sleep(ms(20 + at as u64));
        node.receive(peer, Message::Ack { seq }, &[]);
    }
    let slowest = ms(20 + near.len() as u64 - 1);
    assert_eq!(round_trip(&node).estimate(), Some(slowest));
}

/// A firewall that is being reloaded may briefly reject traffic to a live process.
#[test]
fn a_refusal_ends_a_round_only_after_a_link_has_closed() {
    for ended in [false, true] {
        let (mut node, peers) = among_five();
        let a = &peers[0];
        if ended {
            node.close_link(&name("a"), Instance(a.instance));
        }
        node.send(ToDetection::Probe(name("a")));
        node.call(|node, now| node.handle_refused(a.addr, now));
        let stream = node
            .connects()
            .first()
            .expect("a stream is tried immediately")
            .0;
        node.closed(stream, StreamEnd::Refused);
        let expected = if ended { "suspect" } else { "alive" };
        assert_eq!(node.state("a"), expected);
    }
}
