//! Table synchronization: when a node pulls, and what each side sends.

use super::harness::{TestNode, identity};
use super::peers::{Network, Peer, peer};
use super::{fullest_tags, ms, name, secs};
use crate::agreed_state::VoterId;
use crate::base::{Config, limits};
use crate::members::{self, Instance, Record, Status, fullest_apps};
use crate::node::{Action, StreamEnd, StreamId};
use crate::runtime::ToSync;
use crate::wire::{Entry, Frame, Message, Update};

/// A digest that no table of these tests has.
const OTHER: u64 = 0x5555_5555_5555_5555;

pub(super) fn held(record: Record, status: Status) -> Entry {
    Entry {
        record,
        status,
        lost_for_s: 0,
    }
}

pub(super) fn state(from: &str, buckets: Vec<u64>, members: Vec<Entry>) -> Frame {
    Frame::State {
        from: name(from),
        buckets,
        members,
        last: true,
    }
}

fn pull_of(peer: &Peer, buckets: Vec<u64>) -> Frame {
    Frame::Pull {
        cluster: name("test"),
        record: peer.record(),
        buckets,
    }
}

fn names(entries: &[Entry]) -> Vec<&str> {
    entries
        .iter()
        .map(|entry| entry.record.name.as_str())
        .collect()
}

/// Takes the frames sent on a stream, and returns the members in them.
fn entries_sent_on(node: &mut TestNode, stream: StreamId) -> Vec<Entry> {
    let (frames, _) = node.frames(stream);
    let members = |frame| {
        let Frame::State { members, .. } = frame else {
            panic!("a state, not {frame:?}")
        };
        members
    };
    frames.into_iter().flat_map(members).collect()
}

/// A node with `count` peers whose table has not changed for a while.
pub(super) fn settled_among(count: u16) -> (TestNode, Vec<Peer>) {
    let mut node = TestNode::new();
    let named = |n| peer(Box::leak(format!("p{n}").into_boxed_str()), 10 + n);
    let peers: Vec<Peer> = (0..count).map(named).collect();
    let everybody: Vec<&Peer> = peers.iter().collect();
    node.meet(&everybody);
    node.wait_among(&everybody, secs(3));
    node.discard_pending();
    (node, peers)
}

/// Triggers a pull from `from` and connects it. Returns the stream and the bucket digests of the
/// request.
pub(super) fn pulling(node: &mut TestNode, from: &Peer) -> (StreamId, Vec<u64>) {
    node.receive_digest(from, OTHER);
    let [(stream, to)] = node.connects()[..] else {
        panic!("one pull")
    };
    assert_eq!(to, from.addr);
    node.connected(stream);
    let (frames, _) = node.frames(stream);
    let [
        Frame::Pull {
            ref record,
            ref buckets,
            ..
        },
    ] = frames[..]
    else {
        panic!("a pull, not {frames:?}")
    };
    assert_eq!(record.name, name("me"));
    (stream, buckets.clone())
}

#[test]
fn an_equal_digest_pulls_nothing() {
    let (mut node, peers) = settled_among(3);
    node.receive(&peers[0], Message::Gossip, &[]);
    assert_eq!(node.connects(), []);
}

/// Tables differ briefly while an update spreads, and gossip repairs that without a stream.
#[test]
fn a_difference_is_pulled_once_the_own_table_has_settled() {
    let (mut node, peers) = settled_among(3);
    let news = Peer {
        incarnation: 1,
        ..peers[1].clone()
    };
    node.receive(&news, Message::Gossip, &[Update::Record(news.record())]);
    node.receive_digest(&peers[0], OTHER);
    node.sleep(ms(50));
    node.receive_digest(&peers[0], OTHER);
    assert_eq!(node.connects(), [], "its own table changed just now");
    let everybody: Vec<&Peer> = peers.iter().collect();
    node.wait_among(&everybody, node.node.settings().gossip_interval * 11);
    node.receive_digest(&peers[0], OTHER);
    assert_eq!(node.connects().len(), 1);
}

/// A table that changes constantly must not keep the node from pulling a member that it lacks.
#[test]
fn a_lasting_difference_is_pulled_even_if_the_table_keeps_changing() {
    let (mut node, peers) = settled_among(3);
    let mut pulled_after = None;
    for step in 0..60u32 {
        let news = Peer {
            incarnation: 1 + step,
            ..peers[1].clone()
        };
        let update = Update::Record(news.record());
        let bytes = news.datagram(OTHER, &Message::Gossip, &[update]);
        node.call(|node, now| node.handle_datagram(news.addr, &bytes, now));
        if node.node.stats().pulls > 0 {
            pulled_after = Some(ms(100) * step);
            break;
        }
        // Nobody answers the node's pings, because an equal digest in an ack would end the
        // difference.
        node.wait(ms(100));
    }
    let after = pulled_after.expect("it was pulled");
    assert!(after >= node.node.settings().period / 4, "{after:?}");
}

#[test]
fn pulls_run_one_at_a_time_with_a_pause() {
    let (mut node, peers) = settled_among(3);
    let (stream, _) = pulling(&mut node, &peers[0]);
    node.receive_digest(&peers[1], OTHER);
    assert_eq!(node.connects(), [], "one runs");
    node.closed(stream, StreamEnd::Closed);
    node.receive_digest(&peers[1], OTHER);
    assert_eq!(node.connects(), [], "one has just run");
    node.sleep(node.node.settings().period / 8);
    node.call(|node, now| node.handle_timeout(now));
    node.actions();
    node.receive_digest(&peers[1], OTHER);
    assert_eq!(node.connects().len(), 1);
}

/// A stalled peer must not delay a refutation until its stream times out.
#[test]
fn a_pull_that_hangs_holds_up_others_for_half_a_period_only() {
    let (mut node, peers) = settled_among(3);
    pulling(&mut node, &peers[0]);
    let half = node.node.settings().period / 2;
    node.sleep(half - ms(1));
    node.call(|node, now| node.handle_timeout(now));
    node.actions();
    node.receive_digest(&peers[1], OTHER);
    assert_eq!(node.connects(), [], "it may still answer");
    node.sleep(ms(1));
    node.receive_digest(&peers[1], OTHER);
    assert_eq!(node.connects().len(), 1);
}

#[test]
fn only_the_buckets_that_differ_are_sent() {
    let (mut node, peers) = settled_among(60);
    let count = node.node.membership.table().bucket_count();
    assert!(count >= 8, "{count} buckets");
    let mut buckets = node.node.membership.table().digest().fold(count);
    buckets[3] ^= 1;
    let stream = node.accept();
    node.read(stream, &pull_of(&peers[0], buckets));
    let entries = entries_sent_on(&mut node, stream);
    let in_bucket = |of: &str| members::bucket(&name(of), count) == 3;
    let mut expected: Vec<&str> = peers
        .iter()
        .map(|peer| peer.name)
        .chain(["me"])
        .filter(|of| in_bucket(of))
        .collect();
    let mut entries = names(&entries);
    expected.sort_unstable();
    entries.sort_unstable();
    assert_eq!(entries, expected);
    assert!(!entries.is_empty() && entries.len() < 60);
}

#[test]
fn nothing_is_sent_for_an_equal_table() {
    let (mut node, peers) = settled_among(60);
    let buckets = node.node.membership.table().digest().fold(16);
    let stream = node.accept();
    node.read(stream, &pull_of(&peers[0], buckets));
    assert_eq!(entries_sent_on(&mut node, stream), []);
}

#[test]
fn the_puller_returns_its_newer_entries_and_closes() {
    let (mut node, peers) = settled_among(2);
    let (stream, buckets) = pulling(&mut node, &peers[0]);
    assert_eq!(buckets.len(), 1);
    let [p0, p1] = &peers[..] else {
        panic!("two peers")
    };
    let newer = Peer {
        incarnation: 3,
        ..p0.clone()
    };
    let stranger = peer("stranger", 77);
    let theirs = vec![
        held(newer.record(), Status::Alive),
        held(stranger.record(), Status::Alive),
    ];
    node.read(stream, &state("p0", vec![OTHER], theirs));
    let (frames, closed) = node.frames(stream);
    let [
        Frame::State {
            ref members,
            last: true,
            ..
        },
    ] = frames[..]
    else {
        panic!("one state, not {frames:?}")
    };
    let mut returned = names(members);
    returned.sort_unstable();
    assert_eq!(
        returned,
        ["me", p1.name],
        "what the other side did not have"
    );
    assert!(closed);
    assert_eq!(node.state("stranger"), "alive");
    assert_eq!(
        node.node.member("p0").map(|member| member.incarnation.0),
        Some(3)
    );
}

#[test]
fn returned_entries_are_merged_and_end_the_stream() {
    let (mut node, peers) = settled_among(2);
    let stream = node.accept();
    node.read(stream, &pull_of(&peers[0], vec![OTHER]));
    assert_eq!(entries_sent_on(&mut node, stream).len(), 3);
    let members = vec![held(peer("stranger", 77).record(), Status::Alive)];
    node.read(stream, &state("p0", vec![], members));
    assert_eq!(node.state("stranger"), "alive");
    assert!(node.actions().contains(&Action::Close { stream }));
}

/// The accuser is the table's owner, because this node has not probed the member.
#[test]
fn a_suspicion_in_a_table_is_attributed_to_its_owner() {
    let (mut node, peers) = settled_among(3);
    let (stream, _) = pulling(&mut node, &peers[0]);
    let members = vec![held(peers[1].record(), Status::Suspect)];
    node.read(stream, &state("p0", vec![OTHER], members));
    assert_eq!(node.events(), ["p1 suspect by p0"]);
    let lost = vec![held(peer("lost", 77).record(), Status::Unreachable)];
    let stream = node.accept();
    node.read(stream, &pull_of(&peers[2], vec![OTHER]));
    node.read(stream, &state("p2", vec![], lost));
    assert_eq!(node.events(), ["lost unreachable, told by p2"]);
}

/// A response may be as large as the table, so a stream allows only one request.
#[test]
fn a_second_pull_on_a_stream_is_refused() {
    let (mut node, peers) = settled_among(3);
    let stream = node.accept();
    for _ in 0..2 {
        node.read(stream, &pull_of(&peers[0], vec![OTHER]));
    }
    let (frames, closed) = node.frames(stream);
    assert_eq!((frames.len(), closed), (1, true));
    assert_eq!(node.node.stats().dropped.unexpected, 1);
}

/// Every frame of a full table stays within the limit, even with the largest records.
#[test]
fn a_large_table_is_sent_in_frames_within_the_limit() {
    let mut node = TestNode::new();
    let longest = |n: u64| Record {
        name: name(&format!("{n:0>128}")),
        addr: "[2001:db8:ffff:ffff:ffff:ffff:ffff:ffff]:65535"
            .parse()
            .expect("an address"),
        instance: Instance(crate::base::limits::INSTANCES - n),
        incarnation: crate::Incarnation(u32::MAX),
        tags: fullest_tags(),
        fields: Default::default(),
        voter: VoterId(u64::MAX),
        returns: u32::MAX,
        apps: fullest_apps(),
    };
    for n in 0..200 {
        let stream = node.accept();
        let buckets = node.node.membership.table().digest().fold(1);
        let record = longest(n);
        node.read(
            stream,
            &Frame::Pull {
                cluster: name("test"),
                record,
                buckets,
            },
        );
        node.closed(stream, StreamEnd::Closed);
    }
    node.discard_pending();
    let stream = node.accept();
    // Pull as a joining member, with the maximum number of buckets.
    let buckets = vec![OTHER; limits::DIGEST_BUCKETS];
    node.read(stream, &pull_of(&peer("joiner", 99), buckets));
    let sizes: Vec<usize> = node
        .actions
        .iter()
        .filter_map(|action| match action {
            Action::Send { bytes, .. } => Some(bytes.len() - 6),
            Action::Connect { .. }
            | Action::Close { .. }
            | Action::Resolve { .. }
            | Action::Save { .. }
            | Action::KeepKeys { .. }
            | Action::Answered { .. }
            | Action::Stopped(_) => None,
        })
        .collect();
    assert!(sizes.len() > 3, "{sizes:?}");
    assert!(
        sizes.iter().all(|size| *size <= limits::FRAME_STATE_BYTES),
        "{sizes:?}"
    );
    let (frames, _) = node.frames(stream);
    let parts = |frame: &Frame| {
        let Frame::State {
            buckets,
            members,
            last,
            ..
        } = frame
        else {
            panic!("a state, not {frame:?}")
        };
        (buckets.len(), members.len(), *last)
    };
    let parts: Vec<(usize, usize, bool)> = frames.iter().map(parts).collect();
    let last: Vec<bool> = parts.iter().map(|(.., last)| *last).collect();
    assert_eq!(last.iter().position(|last| *last), Some(frames.len() - 1));
    let digests: Vec<usize> = parts.iter().map(|(buckets, ..)| *buckets).collect();
    assert_eq!(
        digests[0],
        limits::DIGEST_BUCKETS,
        "they come first, and once"
    );
    assert_eq!(digests.iter().sum::<usize>(), limits::DIGEST_BUCKETS);
    assert_eq!(
        parts.iter().map(|(_, members, _)| members).sum::<usize>(),
        201
    );
}

#[test]
fn a_member_that_pulls_while_it_leaves_returns_its_departure() {
    let (mut node, peers) = settled_among(1);
    let (stream, _) = pulling(&mut node, &peers[0]);
    node.call(|node, now| node.leave(now));
    let bytes = crate::wire::encode_frame(&state("p0", vec![0], Vec::new()));
    node.call(|node, now| node.handle_stream_data(stream, &bytes, now));
    let me = node.node.identity().name;
    let returned = entries_sent_on(&mut node, stream);
    let own = returned.iter().find(|of| of.record.name == me);
    assert_eq!(own.map(|of| of.status), Some(Status::Left));
}

/// An endless response would exhaust the memory.
#[test]
fn an_answer_longer_than_any_table_is_cut_off() {
    let (mut node, peers) = settled_among(1);
    let (stream, _) = pulling(&mut node, &peers[0]);
    let each = 1000;
    let mut frames = 0;
    while !node.actions.contains(&Action::Close { stream }) {
        assert!(
            frames * each <= limits::MEMBERS,
            "the stream is never closed"
        );
        // Members that have left, so that the table need not store them.
        let gone = |n: usize| {
            let record = Record {
                name: name(&format!("x{n}")),
                ..peer("x", 5).record()
            };
            held(record, Status::Left)
        };
        let members = (frames * each..(frames + 1) * each).map(gone).collect();
        let frame = Frame::State {
            from: name("p0"),
            buckets: vec![],
            members,
            last: false,
        };
        let bytes = crate::wire::encode_frame(&frame);
        node.node.handle_stream_data(stream, &bytes, node.now);
        while let Some(action) = node.node.poll_action() {
            node.actions.push(action);
        }
        frames += 1;
    }
    assert_eq!(node.node.stats().dropped.too_long, 1);
}

/// Two nodes share hundreds of members, and the stream carries only what differs.
#[test]
fn two_tables_become_equal_and_cost_what_differs() {
    let mut network = Network::default();
    network.add(TestNode::with(Config::lan(), identity("a", 1, 100)), None);
    network.add(
        TestNode::with(Config::lan(), identity("b", 2, 100)),
        Some(1),
    );
    for n in 0..400 {
        let crowd = peer(Box::leak(format!("p{n}").into_boxed_str()), 10 + n);
        for node in &mut network.nodes {
            node.receive(&crowd, Message::Gossip, &[Update::Record(crowd.record())]);
        }
    }
    network.nodes.iter_mut().for_each(TestNode::discard_pending);
    let only = [peer("only-a", 900), peer("only-b", 901)];
    for (node, only) in network.nodes.iter_mut().zip(&only) {
        node.receive(only, Message::Gossip, &[Update::Record(only.record())]);
        node.discard_pending();
    }
    network.stream_bytes = 0;
    let to = network.nodes[1].node.identity().addr;
    network.nodes[0].send(ToSync::Pull(to));
    network.deliver();
    assert_eq!(
        network.nodes[0].node.digest(),
        network.nodes[1].node.digest()
    );
    for node in &network.nodes {
        assert_eq!(
            (node.state("only-a"), node.state("only-b")),
            ("alive", "alive")
        );
    }
    // Two lists of 128 digests of up to ten bytes, and a few members of about thirty bytes each.
    assert!(
        network.stream_bytes < 4000,
        "{} bytes for two members",
        network.stream_bytes
    );
}

/// The record does not fit in a datagram, so it is announced, and pulled from the announcer.
#[test]
fn tags_too_long_for_a_datagram_reach_everybody() {
    let mut network = Network::default();
    for (at, of) in ["a", "b", "c"].into_iter().enumerate() {
        let node = TestNode::with(Config::lan(), identity(of, 1 + at as u16, 100));
        network.add(node, (at > 0).then_some(1));
    }
    network.wait(secs(5));
    network.nodes[0].call(|node, now| node.set_tags(fullest_tags(), now));
    network.deliver();
    network.wait(secs(5));
    for node in &network.nodes {
        let member = node.node.member("a").expect("it is a member");
        assert_eq!(
            member.tags,
            fullest_tags(),
            "at {}",
            node.node.identity().name
        );
    }
}
