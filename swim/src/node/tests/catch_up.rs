//! Agreed state from other members is accepted if it is plausible, and rejected otherwise.

use std::sync::Arc;

use super::harness::{TestNode, identity};
use super::peers::{KNOWS_NO_VIEW, Peer, peer};
use super::{ms, name, secs};
use crate::agreed_state::{
    Change, Cut, Epoch, Evidence, Leader, Lineage, Reason, Removal, Roster, RosterEntry,
    RosterHead, Signed, SignedHash, Testimony, Verdict, View, Voter, Voters, key_of,
};
use crate::agreement::{encode_roster, encoded_size_bound};
use crate::base::{Config, limits};
use crate::members::Instance;
use crate::node::{PersistentState, RecoverError, StreamId};
use crate::wire::{CoordinatorMessage, Frame, LineageHash, Message, Update, ViewHeader};

pub(super) const LINEAGE: Lineage = Lineage {
    family: 5,
    generation: 3,
};

/// The head of a roster at view 7, whose coordinator is `a`.
pub(super) fn head(lineage: Lineage) -> RosterHead {
    RosterHead {
        lineage,
        view: View(7),
        leader: Some(Leader {
            epoch: Epoch(2),
            coordinator: name("a"),
            instance: Instance(1011),
        }),
        voters: voters(4),
        base: View(6),
        chain: 1,
    }
}

fn voters(configuration: u32) -> Voters {
    let a = Voter {
        name: name("a"),
        id: key_of("a").id(),
    };
    Voters {
        configuration,
        voters: vec![a],
    }
}

pub(super) fn entry(of: &str, instance: u64) -> RosterEntry {
    RosterEntry {
        name: name(of),
        instance: Instance(instance),
        since: View(1),
        is_marked: false,
        removals: 0,
    }
}

pub(super) fn outlook_of(lineage: Lineage, view: u64) -> ViewHeader {
    ViewHeader {
        lineage: LineageHash::of(lineage),
        view: View(view),
        quorum_age: u8::MAX,
    }
}

/// Receives a message with this outlook in its header.
pub(super) fn receive(
    node: &mut TestNode,
    from: &Peer,
    view_header: ViewHeader,
    message: &Message,
) {
    let bytes = from.datagram_with_outlook(view_header, node.node.digest(), message, &[]);
    node.call(|node, now| node.handle_datagram(from.addr, &bytes, now));
}

/// Receives this outlook from `from`. Returns the node's catch-up stream and its request.
pub(super) fn start_catch_up(
    node: &mut TestNode,
    from: &Peer,
    view_header: ViewHeader,
) -> (StreamId, Frame) {
    node.wait(secs(3));
    node.actions();
    receive(node, from, view_header, &Message::Gossip);
    let connect = |node: &mut TestNode| {
        let mut connects = node.connects().into_iter();
        let (stream, _) = connects
            .find(|of| of.1 == from.addr)
            .expect("it catches up");
        node.connected(stream);
        stream
    };
    if node.node.replica.claimed_lineage() != view_header.lineage {
        // The meeting comes first.
        let meeting = connect(node);
        let generations = (0..10).chain([u32::MAX]).map(|generation| Lineage {
            generation,
            ..LINEAGE
        });
        let theirs = crate::wire::Introduction {
            name: name(from.name),
            position: crate::wire::Position {
                instance: Instance(from.instance),
                view_header,
                configuration: 1,
                coordinator: None,
            },
            addr: from.addr,
            lineage: generations
                .into_iter()
                .find(|of| LineageHash::of(*of) == view_header.lineage),
            is_to_seed: false,
            knows_address: true,
            is_deserted: false,
        };
        node.read(meeting, &Frame::Meet(Box::new(theirs)));
    }
    let stream = connect(node);
    let asked = node.frames(stream).0.pop().expect("it asks");
    (stream, asked)
}

/// Receives a whole roster from `from`. Returns whether the node has adopted it.
pub(super) fn adopts(
    node: &mut TestNode,
    from: &Peer,
    head: RosterHead,
    entries: Vec<RosterEntry>,
) -> bool {
    adopts_with(node, from, head, entries, Vec::new())
}

/// The fields of a roster that a member can join.
pub(super) fn supported_version() -> crate::base::Fields {
    let update = crate::agreed_state::StateUpdate {
        version: Some(crate::agreed_state::Version::OLDEST),
        ..Default::default()
    };
    update.fields()
}

fn adopts_with(
    node: &mut TestNode,
    from: &Peer,
    head: RosterHead,
    entries: Vec<RosterEntry>,
    removed: Vec<Removal>,
) -> bool {
    let (stream, _) = start_catch_up(node, from, outlook_of(head.lineage, head.view.0));
    let fields = supported_version();
    let (lists, lineage, view) = ((entries.clone(), removed.clone()), head.lineage, head.view);
    let roster = Roster::from_parts(head.clone(), lists.0, lists.1, &fields);
    let hash = roster.map(|roster| SignedHash::roster(lineage, view, &encode_roster(&roster)));
    let response = Frame::Roster {
        head: Box::new(head.clone()),
        entries,
        removed,
        last: true,
        signature: hash.map(|hash| key_of("a").sign(&hash)),
        fields,
    };
    node.read(stream, &response);
    let agreement = node.node.agreement(node.now);
    (agreement.lineage, agreement.view) == (Some(head.lineage), head.view)
}

/// A node that has adopted the roster of `a`, and `a`.
pub(super) fn following() -> (TestNode, Peer) {
    let mut node = TestNode::new();
    let a = peer("a", 11);
    node.meet(&[&a]);
    let members = vec![entry("a", 1011), entry("me", 100)];
    assert!(adopts(&mut node, &a, head(LINEAGE), members));
    (node, a)
}

/// Receives these bytes as the next cut. Returns the node's view and its count of malformed input.
fn push_cut(node: &mut TestNode, from: &Peer, cut: Vec<u8>) -> (u64, u64) {
    let view = node.node.agreement(node.now).view;
    let message = Message::Coordinator(CoordinatorMessage::Cut {
        view: view.next(),
        signature: key_of("a").sign(&SignedHash::cut(LINEAGE, view.next(), &cut)),
        cut,
    });
    receive(node, from, outlook_of(LINEAGE, view.0), &message);
    let view = node.node.agreement(node.now).view;
    (view.0, node.node.stats().dropped.malformed)
}

/// Cuts for consecutive views from `first` on, signed by `a`.
pub(super) fn signed(first: u64, cuts: &[Cut]) -> Vec<Signed> {
    let numbered = cuts.iter().zip(0..);
    numbered
        .map(|(cut, number)| {
            let view = View(first.saturating_add(number));
            let hash = SignedHash::cut(LINEAGE, view, &cut.encoded());
            (Arc::new(cut.clone()), key_of("a").sign(&hash))
        })
        .collect()
}

fn encoded(cut: &Cut) -> Vec<u8> {
    postcard::to_stdvec(cut).expect("it serializes")
}

#[test]
fn a_node_that_is_behind_catches_up() {
    let (mut node, a) = following();
    assert_eq!(node.node.member("a").map(|a| a.voter), Some(true));
    let (stream, asked) = start_catch_up(&mut node, &a, outlook_of(LINEAGE, 9));
    let expected = Frame::Catch {
        cluster: name("test"),
        lineage: Some(LINEAGE),
        view: View(7),
    };
    assert_eq!(asked, expected);
    let cuts = signed(8, &[Cut::default(), Cut::default()]);
    node.read(
        stream,
        &Frame::Cuts {
            lineage: LINEAGE,
            first: View(8),
            cuts,
        },
    );
    assert_eq!(node.node.agreement(node.now).view, View(9));
}

#[test]
fn the_only_other_member_is_asked_again_after_a_failed_pull() {
    let (mut node, a) = following();
    let ahead = outlook_of(LINEAGE, node.node.replica.view().0 + 1);
    let (stream, _) = start_catch_up(&mut node, &a, ahead);
    node.call(|node, now| node.handle_stream_closed(stream, crate::StreamEnd::Reset, now));
    node.actions();
    receive(&mut node, &a, ahead, &Message::Gossip);
    assert!(node.connects().iter().any(|of| of.1 == a.addr));
}

#[test]
fn cuts_that_do_not_start_at_the_next_view_change_nothing() {
    for first in [0, 6, 9, u64::MAX - 1, u64::MAX] {
        let (mut node, a) = following();
        let (stream, _) = start_catch_up(&mut node, &a, outlook_of(LINEAGE, limits::VIEWS_AHEAD));
        let cuts = signed(first, &[Cut::default(), Cut::default()]);
        node.read(
            stream,
            &Frame::Cuts {
                lineage: LINEAGE,
                first: View(first),
                cuts,
            },
        );
        // Even where the cuts overlap the known views, none leads to the next one.
        assert_eq!(node.node.agreement(node.now).view, View(7), "{first}");
    }
}

#[test]
fn a_cut_that_cannot_be_the_next_one_is_malformed() {
    let leader = |epoch| Cut {
        leader: Some(Leader {
            epoch: Epoch(epoch),
            coordinator: name("a"),
            instance: Instance(1011),
        }),
        ..Cut::default()
    };
    let voting = |configuration| Cut {
        voters: Some(voters(configuration)),
        ..Cut::default()
    };
    let trailing = |cut: &Cut| [encoded(cut), vec![0]].concat();
    let cases = [
        (encoded(&Cut::default()), true),
        (trailing(&Cut::default()), false),
        (encoded(&leader(3)), true),
        (encoded(&leader(4)), true),
        (encoded(&leader(crate::base::limits::EPOCHS + 1)), false),
        (encoded(&leader(u64::MAX)), false),
        (encoded(&voting(5)), true),
        (encoded(&voting(4)), false),
        (encoded(&voting(6)), false),
        (encoded(&voting(u32::MAX)), false),
    ];
    for (bytes, fits) in cases {
        let (mut node, a) = following();
        let about = format!("{bytes:?}");
        let expected = if fits { (8, 0) } else { (7, 1) };
        assert_eq!(push_cut(&mut node, &a, bytes), expected, "{about}");
    }
}

#[test]
fn a_roster_with_impossible_numbers_is_malformed() {
    let corruptions: [fn(&mut RosterHead); 4] = [
        |head| head.view = View(u64::MAX),
        |head| head.lineage.generation = u32::MAX,
        |head| head.voters.configuration = u32::MAX,
        |head| head.base = View(8),
    ];
    for corrupt in corruptions {
        let (mut node, a) = following();
        let mut head = head(Lineage {
            generation: 4,
            ..LINEAGE
        });
        corrupt(&mut head);
        assert!(!adopts(&mut node, &a, head.clone(), Vec::new()), "{head:?}");
        assert_eq!(node.node.stats().dropped.malformed, 1, "{head:?}");
        assert_eq!(node.node.agreement(node.now).view, View(7));
    }
}

/// A response may be as large as the roster, so a repeated request closes the stream.
#[test]
fn a_second_catch_up_request_closes_the_stream() {
    let (mut node, _) = following();
    let stream = node.accept();
    let ask = Frame::Catch {
        cluster: name("test"),
        lineage: None,
        view: View(0),
    };
    node.read(stream, &ask);
    let (frames, closed) = node.frames(stream);
    assert!(matches!(frames[..], [Frame::Roster { last: true, .. }]));
    assert!(!closed, "a pull may follow");
    node.read(stream, &ask);
    assert_eq!(node.frames(stream), (vec![], true));
    assert_eq!(node.node.stats().dropped.unexpected, 1);
}

/// A whole roster may arrive long after the view that removed the node.
#[test]
fn a_removal_learned_late_is_reported_with_its_view() {
    let (mut node, a) = following();
    node.events();
    let removed = Removal {
        name: name("me"),
        instance: Instance(100),
        view: View(9),
        verdict: Verdict::Dead,
        removals: 1,
        is_retired: false,
    };
    let later = RosterHead {
        view: View(600),
        base: View(599),
        ..head(LINEAGE)
    };
    let members = vec![entry("a", 1011)];
    assert!(adopts_with(&mut node, &a, later, members, vec![removed]));
    let events = node.events();
    assert!(events.contains(&"me removed in 9".to_owned()), "{events:?}");
}

/// There is no later instance number, so the node reports its removal and keeps its instance.
#[test]
fn a_node_removed_at_the_last_instance_number_keeps_it() {
    let me = identity("me", 1, limits::INSTANCES);
    let mut node = TestNode::with(Config::lan(), me);
    let a = peer("a", 11);
    node.meet(&[&a]);
    let members = vec![entry("a", 1011), entry("me", limits::INSTANCES)];
    assert!(adopts(&mut node, &a, head(LINEAGE), members));
    node.events();
    let gone = Change::Left {
        name: name("me"),
        instance: Instance(limits::INSTANCES),
    };
    let cut = Cut {
        changes: vec![gone],
        ..Cut::default()
    };
    assert_eq!(push_cut(&mut node, &a, encoded(&cut)), (8, 0));
    assert_eq!(node.events(), ["me removed in 8"]);
    assert_eq!(node.node.me().instance, Instance(limits::INSTANCES));
}

/// A view advertised in one history says nothing about the history that replaced it.
#[test]
fn a_view_advertised_in_an_older_history_does_not_block_recovery() {
    let me = identity("me", 1, 100);
    let memory = PersistentState::volatile(key_of("me"));
    let mut node = TestNode::with_memory(Config::lan(), me, memory);
    // A seed that never answers keeps the node from forming its own cluster.
    node.call(|node, now| node.join(&["n1:7946".to_owned()], now))
        .expect("a valid seed");
    let a = peer("a", 11);
    node.meet(&[&a]);
    assert!(adopts(&mut node, &a, head(LINEAGE), Vec::new()));
    receive(&mut node, &a, outlook_of(LINEAGE, 900), &Message::Gossip);
    let recover = |node: &mut TestNode| {
        let alive = node.node.members();
        let alive = alive.filter(|member| member.state == crate::State::Alive);
        let survivors: Vec<_> = alive.map(|member| member.name).collect();
        node.call(|node, now| node.recover(&survivors, std::time::Duration::ZERO, now))
    };
    let behind = RecoverError::Behind {
        name: "a".to_owned(),
        view: View(900),
    };
    assert_eq!(recover(&mut node), Err(behind));
    let newer = Lineage {
        generation: 4,
        ..LINEAGE
    };
    let later = RosterHead {
        view: View(1007),
        base: View(1006),
        ..head(newer)
    };
    node.sleep(secs(60));
    assert!(adopts(&mut node, &a, later, Vec::new()));
    node.receive(&a, Message::Gossip, &[Update::Record(a.record())]);
    assert_eq!(recover(&mut node), Ok(()));
    let agreement = node.node.agreement(node.now);
    // The node has become the coordinator, and a member of its own view.
    assert_eq!(agreement.view, View(2009));
    let generation = agreement.lineage.map(|held| held.generation);
    assert_eq!(generation, Some(1 << 16), "the first among no members");
}

#[test]
fn a_member_in_no_history_is_not_asked() {
    let (mut node, a) = following();
    node.wait(secs(3));
    node.actions();
    receive(&mut node, &a, KNOWS_NO_VIEW, &Message::Gossip);
    assert_eq!(node.connects(), []);
}

/// The size that a coordinator reserves for a change is an upper bound.
#[test]
fn no_change_exceeds_its_size_bound() {
    let longest = || name(&"n".repeat(limits::NAME_BYTES));
    for by in [name("b"), longest()] {
        for count in [0, 1, limits::TESTIMONIES] {
            for reason in [Reason::DegradedTooLong, Reason::Operator { at: by.clone() }] {
                let testimony = Testimony {
                    by: by.clone(),
                    asked: true,
                    finding: crate::agreed_state::Finding::Unreached(crate::ProbeFailure::Replaced),
                    after_ms: u32::MAX,
                    weight: 100,
                };
                let change = Change::Dead {
                    name: by.clone(),
                    instance: Instance(u64::MAX),
                    removals: 1,
                    evidence: Arc::new(Evidence {
                        reason,
                        testimonies: vec![testimony; count],
                        took_ms: u32::MAX,
                    }),
                };
                let bytes = postcard::to_stdvec(&change).expect("it serializes").len();
                assert!(
                    bytes <= encoded_size_bound(&change),
                    "{bytes} bytes: {change:?}"
                );
            }
        }
    }
}

/// A node that never votes sets no timer for forming a cluster.
#[test]
fn a_node_that_never_votes_does_not_try_to_form_a_cluster() {
    let mut node = TestNode::new();
    node.wait(ms(1));
    let reason = |node: &TestNode| node.node.poll_timeout().map(|deadline| deadline.reason);
    for _ in 0..20 {
        assert_ne!(reason(&node), Some("found"));
        let at = node.deadline().expect("a live node has a deadline");
        node.wait(at - node.now);
    }
}
