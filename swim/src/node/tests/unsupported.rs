//! Peers of a release before 0.7. `tests/compat/upgrade` tests the real ones.

use super::harness::{TestNode, identity};
use super::peers::peer;
use super::{name, secs};
use crate::members::{Instance, Record, RecordFields};
use crate::wire::{CallPart, Frame, Message, PartKind, Refusal, Route, Update};
use crate::{Config, PersistentState, RecoverError, SeedError, UnsupportedPeer, VoterKey};

#[test]
fn a_request_without_a_greeting_is_refused_and_its_sender_is_named_until_it_is_upgraded() {
    let (mut node, old) = (TestNode::new(), peer("old", 11));
    let pull = Frame::Pull {
        cluster: name("test"),
        record: old.record(),
        buckets: vec![0],
    };
    let stream = node.accept_silent(old.addr);
    node.read(stream, &pull);
    assert_eq!(
        node.frames(stream),
        (vec![Frame::Refuse(Refusal::Full)], true)
    );
    assert_eq!(node.state("old"), "none");
    assert_eq!(
        node.node.unsupported_peers(node.now),
        [UnsupportedPeer {
            host: old.addr.ip(),
            name: Some(name("old")),
            is_previous_release: false,
            cluster_must_rise: false,
        }]
    );
    let recovery = node.call(|node, now| node.recover(&[], std::time::Duration::ZERO, now));
    let refusal = RecoverError::Unnamed(old.addr.ip().to_string());
    assert_eq!(recovery, Err(refusal), "its cluster may have a quorum");

    let stream = node.accept_from(old.addr);
    node.read(stream, &pull);
    assert_eq!(node.state("old"), "alive");
    assert_eq!(node.node.unsupported_peers(node.now), []);
}

#[test]
fn an_unsupported_seed_is_reported_and_its_gossip_is_dropped() {
    let (mut node, old) = (TestNode::new(), peer("old", 11));
    node.answer_to_greetings = Frame::Refuse(Refusal::Instance);
    let seeds = ["old:7946".to_owned()];
    node.call(|node, now| node.join(&seeds, now)).unwrap();
    node.call(|node, now| node.handle_resolved(&seeds[0], &[old.addr], now));
    let (stream, _) = node.connects()[0];
    node.connected(stream);
    assert_eq!(node.node.seeds()[0].last_error, Some(SeedError::Earlier));
    assert_eq!(
        node.node.unsupported_peers(node.now),
        [UnsupportedPeer {
            host: old.addr.ip(),
            name: None,
            is_previous_release: false,
            cluster_must_rise: false,
        }]
    );
    node.receive(&old, Message::Gossip, &[Update::Record(old.record())]);
    assert_eq!(node.state("old"), "none");
    assert_eq!(node.node.unsupported_peers(node.now + secs(100)), []);
}

#[test]
fn an_unsupported_member_may_probe_over_a_stream_but_not_call() {
    let (mut node, old) = (TestNode::new(), peer("old", 11));
    let record = Record {
        fields: RecordFields::of_protocol(6),
        ..old.record()
    };
    node.receive(&peer("a", 12), Message::Gossip, &[Update::Record(record)]);
    let (seq, target) = (5, Instance(100));
    let stream = node.accept_silent(old.addr);
    node.read(
        stream,
        &Frame::Ping {
            cluster: name("test"),
            target,
            seq,
        },
    );
    assert!(matches!(node.frames(stream).0[..], [Frame::Ack { .. }]));

    let part = CallPart {
        route: Route::Direct,
        kind: PartKind::Renewal(name("muster.locks")),
        session: Instance(1),
        number: 1,
        hash: [0; 8],
        index: 0,
        count: 1,
        bytes: Vec::new(),
    };
    node.receive(&old, Message::Call(Box::new(part)), &[]);
    assert_eq!(node.node.stats().dropped.version, 1);
}

#[test]
fn the_coordinator_admits_only_members_of_a_supported_release() {
    for (protocol, is_admitted) in [(8, false), (9, false), (10, true)] {
        let memory = PersistentState::volatile(VoterKey::from_seed(&[7; 32]));
        let mut node = TestNode::with_memory(Config::lan(), identity("me", 1, 100), memory);
        node.wait(secs(1));
        let other = peer("other", 11);
        let record = Record {
            fields: RecordFields::of_protocol(protocol),
            ..other.record()
        };
        node.receive(&other, Message::Gossip, &[Update::Record(record)]);
        node.wait_among(&[&other], secs(5));
        assert_eq!(
            node.node.member("other").unwrap().verdict.is_some(),
            is_admitted
        );
    }
}
