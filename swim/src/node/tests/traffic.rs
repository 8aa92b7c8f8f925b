//! The traffic that a new view or an accusation causes. Nothing is requested, compared or sent
//! twice.

use super::catch_up::{LINEAGE, entry, head, outlook_of, signed};
use super::harness::TestNode;
use super::peers::{Peer, peer};
use super::suspicion::{claimed, updates_about};
use super::views::founder;
use super::{ms, name, secs};
use crate::agreed_state::{Change, Cut, Epoch, Leader, Roster, SignedHash, View, key_of};
use crate::base::{Role, Time};
use crate::members::{Instance, Status};
use crate::node::StreamId;
use crate::runtime::ProbeFailure;
use crate::wire::{CoordinatorMessage, Frame, Message, Update};

/// A digest that no table of these tests has.
const OTHER: u64 = 0x5555_5555_5555_5555;

/// An idle node that has adopted the roster of `a` at view 7, which contains these peers and the
/// node.
pub(super) fn following_among(peers: &[&Peer]) -> TestNode {
    let mut node = TestNode::new();
    node.meet(peers);
    let others = peers.iter().map(|peer| entry(peer.name, peer.instance));
    let entries = others.chain([entry("me", 100)]).collect();
    let roster = Roster::from_parts(head(LINEAGE), entries, Vec::new(), &Default::default())
        .expect("it can be");
    node.with_replica(|replica, cx| replica.adopt(roster, cx));
    node.wait_among(peers, secs(3));
    node.discard_pending();
    node
}

/// Receives a message that advertises this view and this digest.
fn advertise(node: &mut TestNode, from: &Peer, view: u64, digest: u64, message: &Message) {
    let bytes = from.datagram_with_outlook(outlook_of(LINEAGE, view), digest, message, &[]);
    node.call(|node, now| node.handle_datagram(from.addr, &bytes, now));
}

/// Takes the streams that the node has opened: those for catching up, and those for pulls.
fn opened(node: &mut TestNode) -> (Vec<StreamId>, Vec<StreamId>) {
    let (mut catches, mut pulls) = (vec![], vec![]);
    for (stream, _) in node.connects() {
        match node.node.shared.transport.role(stream) {
            Some(Role::CatchUp) => catches.push(stream),
            Some(Role::Pull) => pulls.push(stream),
            Some(_) | None => {}
        }
    }
    (catches, pulls)
}

/// The cut that leads to view 8, as it is pushed.
fn next_cut() -> Message {
    let cut = Cut::default().encoded();
    Message::Coordinator(CoordinatorMessage::Cut {
        view: View(8),
        signature: key_of("a").sign(&SignedHash::cut(LINEAGE, View(8), &cut)),
        cut: cut.to_vec(),
    })
}

#[test]
fn a_view_that_arrives_with_its_cut_is_not_requested() {
    let a = peer("a", 11);
    let mut node = following_among(&[&a]);
    let digest = node.node.digest();
    advertise(&mut node, &a, 8, digest, &next_cut());
    assert_eq!(node.node.agreement(node.now).view, View(8));
    assert_eq!(opened(&mut node), (vec![], vec![]));
}

#[test]
fn a_node_that_is_behind_catches_up_before_it_compares_tables() {
    let a = peer("a", 11);
    for same in [true, false] {
        let mut node = following_among(&[&a]);
        let theirs = if same { node.node.digest() } else { OTHER };
        advertise(
            &mut node,
            &a,
            8,
            theirs,
            &Message::Coordinator(CoordinatorMessage::View),
        );
        let (catches, pulls) = opened(&mut node);
        assert_eq!((catches.len(), pulls.len()), (1, 0));
        node.connected(catches[0]);
        let response = Frame::Cuts {
            lineage: LINEAGE,
            first: View(8),
            cuts: signed(8, &[Cut::default()]),
        };
        node.read(catches[0], &response);
        assert_eq!(node.node.agreement(node.now).view, View(8));
        let pulls = opened(&mut node).1.len();
        assert_eq!(pulls, usize::from(!same), "equal tables: {same}");
    }
}

/// The peer may get no response from which it could see that it is behind.
#[test]
fn a_node_that_is_ahead_compares_tables_immediately() {
    let a = peer("a", 11);
    let mut node = following_among(&[&a]);
    advertise(&mut node, &a, 6, OTHER, &Message::Gossip);
    let (catches, pulls) = opened(&mut node);
    assert_eq!((catches.len(), pulls.len()), (0, 1));
}

#[test]
fn a_verdict_is_not_gossiped() {
    let (a, b) = (peer("a", 11), peer("b", 12));
    let mut node = founder();
    node.meet(&[&a, &b]);
    node.wait_among(&[&a, &b], secs(1));
    // The suspicion is already spreading when the verdict is committed.
    node.receive(&b, Message::Gossip, &[claimed(&a, Status::Suspect, "b")]);
    node.sent();
    let left = Change::Left {
        name: name("a"),
        instance: Instance(a.instance),
    };
    node.decide(Cut {
        changes: vec![left],
        ..Cut::default()
    });
    let sent = &node.sent;
    let is_cut = |message: &Message| {
        matches!(
            message,
            Message::Coordinator(CoordinatorMessage::Cut { .. })
        )
    };
    assert!(sent.iter().any(|sent| is_cut(&sent.message)));
    node.wait_among(&[&b], secs(10));
    // A ping to the removed member itself notifies it of its status.
    node.sent.retain(|sent| sent.to != a.addr);
    assert_eq!(updates_about(&mut node, "a"), []);
}

/// Whether an update about `a` is sent soon, and whether it is also pushed in a datagram of its
/// own.
fn sent_and_pushed(node: &mut TestNode, among: &[&Peer]) -> (bool, bool) {
    node.wait_answering(0, among, secs(3));
    let (mut is_sent, mut pushed) = (false, false);
    for sent in node.sent() {
        let about = |update: &Update| match update {
            Update::Record(record) => record.name.as_str() == "a",
            Update::Claim { name, .. } => name.as_str() == "a",
        };
        let is_about_a = sent.updates.iter().any(about);
        is_sent |= is_about_a;
        pushed |= is_about_a && sent.message == Message::Gossip;
    }
    (is_sent, pushed)
}

#[test]
fn frequent_hints_are_only_piggybacked_while_there_is_a_coordinator() {
    let peers = ["a", "b", "c"].map(|name| peer(name, 11 + u16::from(name.as_bytes()[0])));
    let [a, b, c] = &peers;
    let refuting = Peer {
        incarnation: a.incarnation + 1,
        ..peer("a", 11 + u16::from(b'a'))
    };
    let updates = [
        (b, claimed(a, Status::Suspect, "b")),
        (c, claimed(a, Status::Suspect, "c")),
        (b, claimed(a, Status::Unreachable, "b")),
        (c, claimed(a, Status::Unreachable, "c")),
        (c, Update::Record(refuting.record())),
    ];
    for (decides, latest) in [true, false]
        .iter()
        .flat_map(|d| [0, 1, 4].map(|l| (*d, l)))
    {
        let mut node = if decides { founder() } else { TestNode::new() };
        node.meet(&[a, b, c]);
        node.wait_among(&[a, b, c], secs(1));
        // Its budget for pushing hints is exhausted.
        node.node.gossip.exhaust_belief_pushes(node.now);
        for (by, update) in &updates[..=latest] {
            // Let the peers answer the probes that the previous update caused.
            node.wait_answering(0, &[a, b, c], ms(1));
            node.discard_pending();
            node.receive(by, Message::Gossip, std::slice::from_ref(update));
        }
        let present = if latest == 4 { &refuting } else { a };
        let found = sent_and_pushed(&mut node, &[present, b, c]);
        let update = &updates[latest].1;
        assert_eq!(found, (true, !decides), "decides: {decides}, {update:?}");
    }
}

#[test]
fn hints_are_pushed_while_they_are_rare() {
    let peers = ["a", "b", "c"].map(|name| peer(name, 11 + u16::from(name.as_bytes()[0])));
    let [a, b, c] = &peers;
    let mut node = founder();
    node.meet(&[a, b, c]);
    node.wait_among(&[a, b, c], secs(1));
    node.receive(b, Message::Gossip, &[claimed(a, Status::Suspect, "b")]);
    assert_eq!(sent_and_pushed(&mut node, &[a, b, c]), (true, true));
}

#[test]
fn an_accuser_notifies_the_watchers_of_the_suspect() {
    let peers = ["a", "b", "c"].map(|name| peer(name, 11 + u16::from(name.as_bytes()[0])));
    let [a, b, c] = &peers;
    let mut node = founder();
    node.meet(&[a, b, c]);
    node.wait_among(&[a, b, c], secs(1));
    node.node.gossip.exhaust_belief_pushes(node.now);
    node.discard_pending();
    while node.state("a") == "alive" {
        node.wait_among(&[b, c], ms(100));
        assert!(node.now < Time::from_nanos(20_000_000_000), "it is pinged");
    }
    for other in [b, c] {
        let is_notified = node.sent.iter().any(|sent| {
            let accuses = sent.updates.contains(&claimed(a, Status::Suspect, "me"));
            sent.to == other.addr && sent.message == Message::Gossip && accuses
        });
        assert!(is_notified, "{} watches it", other.name);
    }
}

/// Takes the failure reports that the node has sent, as subjects and numbers.
pub(super) fn reported(node: &mut TestNode) -> Vec<(String, u32)> {
    let reports = node.sent().into_iter().filter_map(|sent| {
        let Message::Coordinator(CoordinatorMessage::Report { subject, seq, .. }) = sent.message
        else {
            return None;
        };
        Some((subject.to_string(), seq))
    });
    reports.collect()
}

/// A node that has reported `b`, `c` and `d` in turn, and has had no acknowledgment for a long
/// time.
fn with_unacknowledged_reports() -> (TestNode, [Peer; 4]) {
    let peers = ["a", "b", "c", "d"].map(|name| peer(name, 11 + u16::from(name.as_bytes()[0])));
    let others: Vec<&Peer> = peers.iter().collect();
    let mut node = following_among(&others);
    for accused in &peers[1..] {
        let (subject, instance) = (name(accused.name), Instance(accused.instance));
        node.with_replica(|replica, cx| {
            replica.handle(
                crate::agreement::Input::Report(subject, instance, ProbeFailure::CutOff),
                cx,
            )
        });
        let first = reported(&mut node);
        assert_eq!(first.len(), 1, "only the new one: {first:?}");
        assert_eq!(first[0].0, accused.name);
        node.sleep(ms(10));
    }
    node.wait_among(&others, secs(4));
    let subjects = |reports: Vec<(String, u32)>| {
        let mut subjects: Vec<String> = reports.into_iter().map(|report| report.0).collect();
        subjects.sort();
        subjects.dedup();
        subjects
    };
    assert_eq!(
        subjects(reported(&mut node)),
        ["b", "c", "d"],
        "at first all are repeated"
    );
    node.wait_among(&others, secs(4));
    assert_eq!(
        subjects(reported(&mut node)),
        ["b"],
        "then only the oldest is"
    );
    (node, peers)
}

#[test]
fn only_the_oldest_report_is_repeated_until_it_is_acknowledged() {
    let (mut node, peers) = with_unacknowledged_reports();
    node.wait_among(&peers.iter().collect::<Vec<_>>(), secs(2));
    let mut confirmed = reported(&mut node).pop().expect("it is repeated");
    for next in ["c", "d"] {
        let seq = confirmed.1;
        let response = Message::Coordinator(CoordinatorMessage::Reported { seq });
        advertise(&mut node, &peers[0], 7, 0, &response);
        node.wait(ms(1));
        let reports = reported(&mut node);
        assert_eq!(reports.len(), 1, "{reports:?}");
        assert_eq!(reports[0].0, next);
        confirmed = reports[0].clone();
    }
}

#[test]
fn a_new_coordinator_immediately_gets_the_unacknowledged_reports() {
    let (mut node, [a, ..]) = with_unacknowledged_reports();
    let leader = Leader {
        epoch: Epoch(3),
        coordinator: name("a"),
        instance: Instance(a.instance),
    };
    let cut = Cut {
        leader: Some(leader),
        ..Cut::default()
    };
    node.with_replica(|replica, cx| replica.apply_unsigned(cut, cx));
    node.wait(ms(1));
    let reports = reported(&mut node);
    assert_eq!(reports[0].0, "b", "{reports:?}");
}
