//! The record of the datagrams exchanged with each buddy.

use super::harness::{TestNode, identity};
use super::peers::peer;
use super::{ms, name};
use crate::base::{Config, Time, limits};
use crate::members::Instance;
use crate::node::ContactInfo;
use crate::runtime::ToDetection;
use crate::wire::Message;

fn contacts(node: &TestNode) -> [Option<Time>; 3] {
    match &node.node.contacts()[..] {
        [
            ContactInfo {
                heard,
                answered,
                unanswered,
                ..
            },
        ] => [*heard, *answered, *unanswered],
        other => panic!("one buddy, not {other:?}"),
    }
}

fn ping(node: &mut TestNode) -> u32 {
    node.sent();
    node.send(ToDetection::Probe(name("a")));
    match node.messages_to(peer("a", 11).addr)[..] {
        [Message::Ping { seq, .. }] => seq,
        ref other => panic!("one ping, not {other:?}"),
    }
}

#[test]
fn both_directions_of_traffic_are_tracked() {
    let (mut node, a, relay) = (TestNode::new(), peer("a", 11), peer("b", 12));
    node.meet(&[&a]);
    node.discard_pending();
    let before = contacts(&node);
    node.sleep(ms(5));
    let seq = ping(&mut node);
    let asked = node.now;
    assert_eq!(contacts(&node), [before[0], before[1], Some(asked)]);
    node.sleep(ms(5));
    node.receive(
        &a,
        Message::Ping {
            seq: 1,
            target: Instance(100),
        },
        &[],
    );
    let heard = node.now;
    assert_eq!(
        contacts(&node),
        [Some(heard), before[1], Some(asked)],
        "the inbound direction works"
    );
    node.sleep(ms(5));
    node.receive(&relay, Message::Ack { seq }, &[]);
    assert_eq!(
        contacts(&node),
        [Some(heard), before[1], Some(asked)],
        "the ack came from another member"
    );
    node.receive(&a, Message::Ack { seq }, &[]);
    assert_eq!(contacts(&node), [Some(node.now), Some(node.now), None]);
}

#[test]
fn the_first_unanswered_ping_is_kept() {
    let (mut node, a) = (TestNode::new(), peer("a", 11));
    node.meet(&[&a]);
    node.discard_pending();
    ping(&mut node);
    let first = node.now;
    node.call(|node, _| node.detection.void_probes());
    node.sleep(ms(700));
    ping(&mut node);
    assert_eq!(contacts(&node)[2], Some(first));
}

#[test]
fn contacts_are_kept_only_for_buddies_and_are_bounded() {
    let config = Config {
        rings: limits::RINGS,
        ..Config::lan()
    };
    let mut node = TestNode::with(config, identity("me", 1, 100));
    node.call(|node, _| step!(node.detection.note_traffic(Some("stranger"))));
    assert_eq!(node.node.contacts(), []);
    // Each new member may displace a buddy. More are displaced than the list can hold.
    for host in 0..300 {
        let name: &'static str = Box::leak(format!("m{host}").into_boxed_str());
        node.meet(&[&peer(name, 11 + host)]);
        // Each call checks the invariants, which include the limit of the list.
        node.call(|node, _| step!(node.detection.note_traffic(Some(name))));
    }
    let contacts = node.node.contacts();
    assert_eq!(
        contacts.len(),
        node.node.membership.table().rings().buddies().len()
    );
    assert!(
        contacts.iter().all(|contact| contact.heard.is_some()),
        "{contacts:?}"
    );
}
