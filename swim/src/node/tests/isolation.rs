//! A node that receives nothing accuses nobody to the coordinator, and resumes when traffic
//! returns.

use std::collections::BTreeSet;

use super::harness::TestNode;
use super::heartbeats::among_thirty;
use super::peers::{Peer, peer, pinged};
use super::traffic::{following_among, reported};
use super::{ms, name, secs};
use crate::members::Name;
use crate::wire::Message;

#[test]
fn an_isolated_node_reports_nobody_until_it_receives_a_datagram() {
    let peers = ["a", "b", "c", "d"].map(|name| peer(name, 11 + u16::from(name.as_bytes()[0])));
    let others: Vec<&Peer> = peers.iter().collect();
    let mut node = following_among(&others);
    node.wait(secs(5));
    assert_eq!(reported(&mut node), []);
    let suspects = others
        .iter()
        .map(|other| name(other.name))
        .filter(|other| node.state(other.as_str()) == "suspect");
    let suspects: Vec<Name> = suspects.collect();
    let asked = |node: &TestNode| {
        let runs = |name: &&Name| node.node.detection.probes().runs_for(name);
        suspects.iter().filter(runs).count()
    };
    while asked(&node) == suspects.len() {
        node.wait(ms(10));
    }
    // It probes its suspects again.
    node.discard_pending();
    node.receive(&peers[0], Message::Gossip, &[]);
    assert!(
        !suspects.is_empty() && asked(&node) == suspects.len(),
        "{suspects:?}"
    );
    // Only the member that still does not answer is reported.
    node.wait_answering(0, &others[..3], secs(5));
    let subjects: BTreeSet<String> = reported(&mut node).into_iter().map(|(of, _)| of).collect();
    assert_eq!(subjects, BTreeSet::from(["d".to_owned()]));
}

#[test]
fn an_isolated_node_probes_no_additional_members() {
    let (mut node, crowd, _) = among_thirty();
    let everybody: Vec<&Peer> = crowd.iter().collect();
    node.wait_among(&everybody, secs(10));
    node.discard_pending();
    node.wait(secs(12));
    let pings = node.sent().into_iter();
    let pings = pings.filter(|sent| pinged(&sent.message).is_some());
    let asked: BTreeSet<_> = pings.map(|sent| sent.to).collect();
    // Its buddies, and one random member per period.
    assert!(asked.len() <= 9, "it pings {} members", asked.len());
}

#[test]
fn an_isolated_node_uses_no_relays() {
    let (mut node, _, _) = among_thirty();
    let relays = |node: &mut TestNode| {
        let sent = node.sent().into_iter();
        sent.filter(|sent| matches!(sent.message, Message::PingRequest { .. }))
            .count()
    };
    node.wait(secs(8));
    assert!(
        relays(&mut node) > 0,
        "it has not detected its isolation yet"
    );
    node.wait(secs(12));
    assert_eq!(relays(&mut node), 0);
}
