//! Agreed views. False claims about them cost little, and do not block real updates.

use super::harness::{TestNode, address, identity};
use super::peers::{Peer, peer};
use super::{ms, name, secs};
use crate::Quorum;
use crate::agreed_state::{
    Change, Cut, Lineage, Roster, Signature, SignedHash, View, Voter, Voters, key_of,
};
use crate::agreement::{Encounter, Input, ROSTER, encode_roster};
use crate::base::{Config, Role, limits};
use crate::members::{Instance, Status};
use crate::node::{PersistentState, RecoverError, StreamEnd, StreamId};
use crate::runtime::{EventKind, ToMembership};
use crate::wire::{CoordinatorMessage, Frame, LineageHash, Message, Update, ViewHeader};

pub(super) const LINEAGE: Lineage = Lineage {
    family: 7,
    generation: 0,
};

pub(super) const VIEW: View = View(20);

fn voter(of: &str) -> Voter {
    Voter {
        name: name(of),
        id: key_of(of).id(),
    }
}

/// A node that knows a view in which it and these peers are the voters.
pub(super) fn voting(with: &[&Peer]) -> TestNode {
    let memory = PersistentState::volatile(key_of("me"));
    let mut node = TestNode::with_memory(Config::lan(), identity("me", 1, 100), memory);
    node.meet(with);
    let mut roster = Roster::genesis(LINEAGE, voter("me"));
    let others = with.iter().map(|peer| voter(peer.name));
    roster.head.voters = Voters {
        configuration: 3,
        voters: others.chain([voter("me")]).collect(),
    };
    (roster.head.view, roster.head.base) = (VIEW, VIEW);
    node.with_replica(|replica, cx| replica.adopt(roster, cx));
    node.discard_pending();
    node
}

pub(super) fn view_header(view: u64) -> ViewHeader {
    ViewHeader {
        lineage: LineageHash::of(LINEAGE),
        view: View(view),
        quorum_age: u8::MAX,
    }
}

impl TestNode {
    /// Receives a datagram in which a peer advertises this view.
    pub(super) fn advertise(&mut self, peer: &Peer, view: u64) {
        let digest = self.node.digest();
        let bytes = peer.datagram_with_outlook(view_header(view), digest, &Message::Gossip, &[]);
        self.call(|node, now| node.handle_datagram(peer.addr, &bytes, now));
    }

    /// Takes the catch-up streams that the node has opened, with their destinations.
    pub(super) fn catch_ups(&mut self) -> Vec<(StreamId, std::net::SocketAddr)> {
        let catch_ups = self.connects().into_iter();
        catch_ups
            .filter(|(stream, _)| self.node.shared.transport.role(*stream) == Some(Role::CatchUp))
            .collect()
    }

    fn view(&self) -> View {
        self.node.replica.view()
    }
}

fn next_cut() -> Frame {
    let cut = Cut::default();
    let hash = SignedHash::cut(LINEAGE, VIEW.next(), &cut.encoded());
    Frame::Cuts {
        lineage: LINEAGE,
        first: VIEW.next(),
        cuts: vec![(cut.into(), key_of("me").sign(&hash))],
    }
}

#[test]
fn an_implausible_view_is_not_requested() {
    let (a, b) = (peer("a", 11), peer("b", 12));
    let mut node = voting(&[&a, &b]);
    let ahead = VIEW.0 + limits::VIEWS_AHEAD + 1;
    for view in [ahead, limits::VIEWS + 1, 1 << 63, u64::MAX] {
        node.advertise(&a, view);
        assert_eq!(node.catch_ups(), []);
    }
    assert_eq!(node.node.stats().dropped.absurd, 4);
    node.advertise(&b, VIEW.0 + 1);
    assert_eq!(node.catch_ups().len(), 1);
}

#[test]
fn a_falsely_advertised_view_does_not_block_catching_up() {
    let (liar, honest) = (peer("a", 11), peer("b", 12));
    for answers in [true, false] {
        let mut node = voting(&[&liar, &honest]);
        // The liar sends a hundred datagrams for each one of the honest peer.
        let mut lies = 0;
        let mut asked = None;
        for round in 0..600 {
            node.advertise(&liar, VIEW.0 + 1_000_000);
            if round % 100 == 99 {
                node.advertise(&honest, VIEW.0 + 1);
            }
            for (stream, to) in node.catch_ups() {
                if to == honest.addr {
                    asked = Some(stream);
                } else {
                    lies += 1;
                    node.connected(stream);
                    if answers {
                        let nothing = Frame::Cuts {
                            lineage: LINEAGE,
                            first: VIEW.next(),
                            cuts: vec![],
                        };
                        node.read(stream, &nothing);
                    }
                }
            }
            if asked.is_some() {
                break;
            }
            node.wait(ms(10));
        }
        let stream = asked.expect("the honest one is asked");
        assert!(lies >= 1);
        node.connected(stream);
        node.read(stream, &next_cut());
        assert_eq!(node.view(), VIEW.next());
    }
}

#[test]
fn an_unreachable_peer_is_asked_again() {
    let a = peer("a", 11);
    let mut node = voting(&[&a, &peer("b", 12)]);
    node.advertise(&a, VIEW.0 + 1);
    let (stream, _) = node.catch_ups()[0];
    node.closed(stream, StreamEnd::Failed);
    node.wait(secs(4));
    node.catch_ups();
    node.advertise(&a, VIEW.0 + 1);
    let catch_ups = node.catch_ups();
    assert_eq!(catch_ups.len(), 1);
    node.connected(catch_ups[0].0);
    node.read(catch_ups[0].0, &next_cut());
    assert_eq!(node.view(), VIEW.next());
}

#[test]
fn a_falsely_advertised_view_does_not_block_recovery() {
    let (liar, other) = (peer("a", 11), peer("b", 12));
    let mut node = voting(&[&liar, &other]);
    node.wait_among(&[&liar, &other], secs(1));
    node.catch_ups();
    node.advertise(&liar, VIEW.0 + 5);
    let survivors = [name("me"), name("a"), name("b")];
    let refused = node.call(|node, now| node.recover(&survivors, std::time::Duration::ZERO, now));
    assert!(
        matches!(refused, Err(RecoverError::Behind { .. })),
        "the claim may be true: {refused:?}"
    );
    let (stream, _) = node.catch_ups()[0];
    node.closed(stream, StreamEnd::Closed);
    node.advertise(&liar, VIEW.0 + 5);
    let done = node.call(|node, now| node.recover(&survivors, std::time::Duration::ZERO, now));
    assert_eq!(done, Ok(()));
    assert_eq!(node.node.agreement(node.now).quorum, Quorum::Held);
    assert!(
        node.events
            .iter()
            .any(|event| matches!(event.kind, EventKind::QuorumRegained { recovered: true }))
    );
}

impl TestNode {
    /// Whether a member is in the view.
    fn is_in_view(&self, of: &str) -> bool {
        let roster = self.node.replica.roster();
        roster.is_some_and(|roster| roster.entry(of).is_some())
    }
}

/// A node that may vote and knows no other member.
pub(super) fn newcomer() -> TestNode {
    let memory = PersistentState::volatile(key_of("me"));
    TestNode::with_memory(Config::lan(), identity("me", 1, 100), memory)
}

/// A node that has formed a cluster and is its only voter.
pub(super) fn founder() -> TestNode {
    let mut node = newcomer();
    node.wait(secs(2));
    assert!(node.is_in_view("me"), "it decides alone");
    node
}

/// No message from another voter prompts it to start a new term.
#[test]
fn a_sole_voter_still_decides_as_a_new_instance() {
    let mut node = founder();
    node.send(ToMembership::Supersede(Instance(1000)));
    node.wait(secs(1));
    assert!(node.node.me().instance > Instance(1000));
    assert!(
        node.node.decides(node.now),
        "{:?}",
        node.node.agreement(node.now)
    );
}

#[test]
fn a_cluster_formed_after_losing_all_storage_has_higher_epochs() {
    let began = 1_700_000_000;
    let epoch = |start_s: u64| {
        let memory = PersistentState::volatile(key_of("me"));
        let me = identity("me", 1, start_s * 1_000_000);
        let mut node = TestNode::with_memory(Config::lan(), me, memory);
        node.wait(secs(2));
        node.node.replica.epoch().0
    };
    assert_eq!([epoch(began), epoch(began + 60)], [began + 1, began + 61]);
}

/// A founder that is still alone may have lost its storage. The members that it meets may then
/// belong to its previous history, which it must follow.
#[test]
fn a_single_member_cluster_admits_nobody_from_another_history() {
    let mut node = founder();
    let (other, free) = (peer("a", 11), peer("b", 12));
    let record = Update::Record(other.record());
    let digest = node.node.digest();
    let bytes = other.datagram_with_outlook(view_header(7), digest, &Message::Gossip, &[record]);
    node.call(|node, now| node.handle_datagram(other.addr, &bytes, now));
    node.wait(ms(300));
    assert_eq!(node.state("a"), "none");
    // A member of an earlier release passes the record on.
    node.receive(&free, Message::Gossip, &[Update::Record(other.record())]);
    node.wait(ms(300));
    assert_eq!(node.state("a"), "alive");
    assert!(!node.is_in_view("a"), "it belongs to another history");
    node.meet(&[&free]);
    node.wait_among(&[&free], secs(1));
    assert!(node.is_in_view("b"), "it belongs to no history");
}

#[test]
fn a_member_known_only_by_gossip_is_admitted_after_the_first() {
    let mut node = founder();
    let (first, gossiped) = (peer("a", 11), peer("b", 12));
    let records = [&first, &gossiped].map(|peer| Update::Record(peer.record()));
    node.receive(&first, Message::Gossip, &records);
    node.wait(ms(300));
    assert!(node.is_in_view("a"));
    assert!(!node.is_in_view("b"), "it is first asked for its history");
    node.wait(ms(1_200));
    assert!(
        node.is_in_view("b"),
        "it need not have sent anything itself"
    );
}

impl TestNode {
    /// Commits a cut as the only voter.
    pub(super) fn decide(&mut self, cut: Cut) {
        let proposed = self.with_replica(|replica, cx| replica.decide(cut, cx));
        assert!(proposed, "it is the coordinator and no cut is pending");
    }
}

#[test]
fn gossip_does_not_revive_a_removed_instance() {
    let mut node = founder();
    let mut gone = peer("a", 11);
    node.meet(&[&gone]);
    node.wait(ms(300));
    assert!(node.is_in_view("a"));
    let left = Change::Left {
        name: name("a"),
        instance: Instance(gone.instance),
    };
    node.decide(Cut {
        changes: vec![left],
        ..Cut::default()
    });
    let status = |node: &TestNode| {
        let held = node
            .node
            .membership
            .table()
            .get("a")
            .expect("it is remembered");
        held.statement.status
    };
    assert_eq!(status(&node), Status::Unreachable);
    node.events();
    gone.incarnation = 5;
    node.receive(&gone, Message::Gossip, &[Update::Record(gone.record())]);
    node.wait(ms(300));
    assert_eq!(status(&node), Status::Unreachable);
    assert_eq!(node.state("a"), "left");
    assert!(!node.events().contains(&"a reachable".to_owned()));
    assert!(!node.is_in_view("a"));
    // A newer instance is admitted.
    gone.instance += 1;
    node.receive(&gone, Message::Gossip, &[Update::Record(gone.record())]);
    node.wait(ms(300));
    assert!(node.is_in_view("a"));
}

#[test]
fn an_instance_skipped_by_a_cut_is_reported_once() {
    let held = peer("a", 11);
    let mut node = voting(&[&held, &peer("b", 12)]);
    let up = |instance: u64| Change::Up {
        name: name("a"),
        instance: Instance(instance),
        removals: 0,
    };
    let (before, after) = (Instance(held.instance - 1), held.instance + 1);
    let mut apply = |changes: Vec<Change>| {
        let cut = Cut {
            changes,
            ..Cut::default()
        };
        node.with_replica(|replica, cx| replica.apply_unsigned(cut, cx));
        node.events()
    };
    apply(vec![up(before.0)]);
    let left = Change::Left {
        name: name("a"),
        instance: before,
    };
    let events = apply(vec![left, up(after)]);
    let of_held = events.iter().filter(|event| event.contains("replaced by"));
    assert_eq!(of_held.count(), 1, "{events:?}");
}

#[test]
fn the_removal_of_a_just_superseded_instance_is_reported() {
    let mut node = voting(&[&peer("a", 11), &peer("b", 12)]);
    let mut apply = |instance: u64, superseded: Option<u64>| {
        let up = Change::Up {
            name: name("me"),
            instance: Instance(instance),
            removals: 0,
        };
        let cut = Cut {
            changes: vec![up],
            ..Cut::default()
        };
        node.call(|node, _| {
            if let Some(superseded) = superseded {
                node.send(ToMembership::Supersede(Instance(superseded)));
            }
            node.with_replica(|replica, cx| replica.apply_unsigned(cut, cx));
            node.run();
        });
        let of_itself = |event: &crate::Event| {
            matches!(event.kind, EventKind::SelfRemoved { .. }).then_some(event.member.instance)
        };
        let events: Vec<Instance> = node.events.iter().filter_map(of_itself).collect();
        node.events();
        events
    };
    assert_eq!(apply(100, None), []);
    // Its clock was set back, so an earlier process with its name counts as the newer instance.
    assert_eq!(apply(140, Some(140)), [Instance(100)]);
    // A removal is reported only once, and only for an instance that was a member.
    assert_eq!(apply(145, Some(1_000_000)), []);
}

#[test]
fn a_configuration_ends_when_its_log_reaches_the_size_limit() {
    let mut node = founder();
    let configuration = |node: &TestNode| {
        let roster = node.node.replica.roster().expect("it has a history");
        roster.head.voters.configuration
    };
    let first = configuration(&node);
    // The cuts remove members that were never in the view.
    let left = |number: usize| Change::Left {
        name: name(&format!("{number:0>128}")),
        instance: Instance(1),
    };
    let cut = Cut {
        changes: (0..300).map(left).collect(),
        ..Cut::default()
    };
    let bytes = postcard::to_allocvec(&cut).map_or(0, |bytes| bytes.len());
    assert!(bytes <= limits::CUT_BYTES);
    for count in 1..20 {
        node.decide(cut.clone());
        let due = count * bytes >= limits::LOG_BYTES;
        assert_eq!(configuration(&node) > first, due, "after {count} cuts");
    }
}

#[test]
fn a_pushed_view_far_ahead_counts_as_an_advertised_one() {
    let (liar, honest) = (peer("a", 11), peer("b", 12));
    let mut node = voting(&[&liar, &honest]);
    let push = Message::Coordinator(CoordinatorMessage::Cut {
        view: View(VIEW.0 + 9),
        cut: vec![],
        signature: Signature::invalid(),
    });
    let bytes = liar.datagram_with_outlook(view_header(VIEW.0 + 9), node.node.digest(), &push, &[]);
    node.call(|node, now| node.handle_datagram(liar.addr, &bytes, now));
    let catch_ups = node.catch_ups();
    assert_eq!(
        catch_ups.iter().map(|ask| ask.1).collect::<Vec<_>>(),
        [liar.addr]
    );
    node.closed(catch_ups[0].0, StreamEnd::Closed);
    node.call(|node, now| node.handle_datagram(liar.addr, &bytes, now));
    assert_eq!(node.catch_ups(), []);
    node.advertise(&honest, VIEW.0 + 1);
    assert_eq!(node.catch_ups()[0].1, honest.addr);
    assert_eq!(address(12), honest.addr);
}

/// The roster of another history, with this founder and these members.
fn of_another_history(family: u64, founder: &str, members: &[&Peer]) -> Roster {
    let lineage = Lineage {
        family,
        generation: 0,
    };
    let mut roster = Roster::genesis(lineage, voter(founder));
    let ups = members.iter().map(|peer| Change::Up {
        name: name(peer.name),
        instance: Instance(peer.instance),
        removals: 0,
    });
    roster.apply(&Cut {
        changes: ups.collect(),
        ..Cut::default()
    });
    roster
}

/// A seed leads the node to the cluster of this roster.
fn meet_cluster(node: &mut TestNode, roster: Roster) {
    let (tag, at) = (LineageHash::of(roster.head.lineage), peer("a", 11).addr);
    node.send(Input::Met(Encounter {
        lineage_hash: tag,
        lineage: roster.head.lineage,
        addr: at,
        is_asked: true,
        is_own_seed: true,
        has_quorum: false,
        is_deserted: false,
        shares_address: true,
    }));
    node.send(Input::Roster(Box::new((roster, None))));
}

/// A former sole voter that abandoned its history for a larger one, which has shrunk since. Also
/// returns the roster of the abandoned history.
fn after_abandoning_its_history() -> (TestNode, Roster) {
    let mut node = founder();
    let own = node.node.replica.roster().expect("it founded one").clone();
    let (a, b) = (peer("a", 11), peer("b", 12));
    let larger = of_another_history(u64::MAX, "a", &[&a, &b]);
    meet_cluster(&mut node, larger.clone());
    let mut alone = larger;
    alone.apply(&Cut {
        changes: vec![Change::Left {
            name: name("b"),
            instance: Instance(b.instance),
        }],
        ..Cut::default()
    });
    let hash = SignedHash::roster(alone.head.lineage, alone.head.view, &encode_roster(&alone));
    let signature = Some(key_of("a").sign(&hash));
    node.with_replica(|replica, cx| replica.consider(alone, signature, cx));
    assert!(
        node.node.replica.voter().voting().is_none(),
        "it no longer votes"
    );
    assert_ne!(
        node.node.replica.lineage_hash(),
        LineageHash::of(own.head.lineage)
    );
    (node, own)
}

#[test]
fn a_former_sole_voter_resumes_its_history() {
    let (mut node, own) = after_abandoning_its_history();
    let view = own.head.view;
    meet_cluster(&mut node, own);
    assert_eq!(node.view(), view);
    node.wait(secs(3));
    let before = node.view();
    let c = peer("c", 13);
    node.meet(&[&c]);
    node.wait_among(&[&c], secs(1));
    assert!(node.is_in_view("c"), "its decisions count again");
    assert!(node.view() > before);
    let voting = node.node.replica.voter().voting().expect("it votes");
    assert_eq!(voting.reached(), node.view());
}

#[test]
fn a_former_voter_does_not_resume_an_older_or_shared_history() {
    let (mut node, own) = after_abandoning_its_history();
    let tag = node.node.replica.lineage_hash();
    let mut older = own.clone();
    older.head.view = View(own.head.view.0 - 1);
    let mut shared = own;
    shared.head.voters.voters.push(voter("x"));
    for roster in [older, shared] {
        meet_cluster(&mut node, roster);
        assert_eq!(node.node.replica.lineage_hash(), tag);
    }
}

/// The node's clients never saw the removed instance, so nothing has changed for them.
#[test]
fn a_new_member_reports_no_removals_from_before_it_joined() {
    let mut node = TestNode::new();
    let (a, b) = (peer("a", 11), peer("b", 12));
    node.meet(&[&a, &b]);
    let mut former = a.clone();
    former.instance -= 1;
    let mut roster = of_another_history(9, "b", &[&former, &b]);
    let changes = vec![Change::Left {
        name: name("a"),
        instance: Instance(former.instance),
    }];
    roster.apply(&Cut {
        changes,
        ..Cut::default()
    });
    roster.apply(&Cut {
        changes: vec![Change::Up {
            name: name("a"),
            instance: Instance(a.instance),
            removals: 0,
        }],
        ..Cut::default()
    });
    node.with_replica(|replica, cx| replica.adopt(roster, cx));
    let events = node.events();
    let of_a: Vec<_> = events
        .iter()
        .filter(|event| event.starts_with("a "))
        .collect();
    assert_eq!(of_a, ["a up in 3"], "{events:?}");
}

#[test]
fn a_cut_of_another_history_is_ignored_but_not_counted_as_forged() {
    let mut node = voting(&[&peer("a", 11), &peer("b", 12)]);
    let other = Lineage {
        family: LINEAGE.family + 1,
        generation: 0,
    };
    let bytes = Cut::default().encoded();
    for (lineage, forged) in [(other, 0), (LINEAGE, 1)] {
        let signature = key_of("a").sign(&SignedHash::cut(other, VIEW.next(), &bytes));
        let tag = LineageHash::of(lineage);
        node.with_replica(|replica, cx| replica.on_cut(tag, VIEW.next(), (&bytes, signature), cx));
        assert_eq!(node.view(), VIEW);
        assert_eq!(node.node.stats().dropped.forged, forged);
    }
}

/// The clock was set back, so the node starts with the number of a removed instance.
#[test]
fn a_restarted_node_does_not_continue_as_a_removed_instance() {
    let mut former = peer("me", 1);
    former.instance = 100;
    let mut roster = of_another_history(9, "b", &[&former, &peer("b", 12)]);
    roster.apply(&Cut {
        changes: vec![Change::Left {
            name: name("me"),
            instance: Instance(100),
        }],
        ..Cut::default()
    });
    let memory = PersistentState {
        stored: vec![(ROSTER.to_vec(), encode_roster(&roster))],
        ..PersistentState::volatile(key_of("me"))
    };
    let node = TestNode::with_memory(Config::lan(), identity("me", 1, 100), memory);
    assert!(node.node.me().instance > Instance(100));
}

#[test]
fn a_quorum_from_before_the_start_of_the_clock_is_not_taken_for_a_recent_one() {
    let (a, b) = (peer("a", 11), peer("b", 12));
    for (quorum_age, expected) in [(8, Quorum::Held), (200, Quorum::Forming)] {
        let mut node = voting(&[&a, &b]);
        assert!(node.now.since(crate::Time::ZERO) < limits::QUORUM_AGE_STEP * 8);
        let theirs = ViewHeader {
            quorum_age,
            ..view_header(VIEW.0)
        };
        let bytes = a.datagram_with_outlook(theirs, node.node.digest(), &Message::Gossip, &[]);
        node.call(|node, now| node.handle_datagram(a.addr, &bytes, now));
        assert_eq!(node.node.agreement(node.now).quorum, expected);
        let ours = node.with_replica(|replica, cx| replica.view_header(cx));
        assert_eq!(ours.quorum_age, quorum_age);
    }
}
