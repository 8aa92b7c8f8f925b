//! Joining: invalid seeds, retries, seeds that are this node, and superseding an earlier instance.

use std::net::SocketAddr;
use std::time::Duration;

use super::harness::{TestNode, address, identity};
use super::peers::{Network, Peer, peer};
use super::{ms, name, secs};
use crate::base::{Config, Time, limits};
use crate::members::Instance;
use crate::node::{Lifecycle, NewError, PersistentState, SeedError, SeedInfo, StreamEnd};
use crate::wire::{Frame, Message, Refusal, Update};

fn join(node: &mut TestNode, seeds: &[&str]) -> Result<(), SeedError> {
    let seeds: Vec<String> = seeds.iter().map(|seed| (*seed).to_owned()).collect();
    node.call(|node, now| node.join(&seeds, now))
}

fn resolved(node: &mut TestNode, seed: &str, addresses: &[SocketAddr]) {
    node.call(|node, now| node.handle_resolved(seed, addresses, now));
}

fn seed(node: &TestNode) -> SeedInfo {
    let [ref seed] = node.node.seeds()[..] else {
        panic!("one seed")
    };
    seed.clone()
}

#[test]
fn seeds_are_host_and_port() {
    let long = format!("{}:1", "h".repeat(limits::SEED_BYTES - 2));
    for text in [
        "n1:7946",
        "10.0.0.1:1",
        "[::1]:7946",
        "seed.example.com:65535",
        &long,
    ] {
        let mut node = TestNode::new();
        assert_eq!(join(&mut node, &[text]), Ok(()), "{text}");
        assert_eq!(node.resolves(), [text]);
    }
    let longer = format!("h{long}");
    for text in [
        "", "n1", ":7946", "n1:", "n1:0", "n1:65536", "n1:x", "::1:7946", "a b:1", "a\n:1", &longer,
    ] {
        let mut node = TestNode::new();
        assert_eq!(
            join(&mut node, &[text]),
            Err(SeedError::Malformed(text.to_owned()))
        );
        assert_eq!(node.node.lifecycle(), Lifecycle::Member, "{text}");
    }
}

#[test]
fn one_bad_seed_refuses_all() {
    let mut node = TestNode::new();
    let refused = join(&mut node, &["n1:7946", "n2", "n3:7946"]);
    assert_eq!(refused, Err(SeedError::Malformed("n2".to_owned())));
    assert_eq!((node.node.seeds(), node.resolves()), (vec![], vec![]));
}

#[test]
fn the_number_of_seeds_is_limited() {
    let mut node = TestNode::new();
    let all: Vec<String> = (0..limits::SEEDS).map(|n| format!("n{n}:7946")).collect();
    let all: Vec<&str> = all.iter().map(String::as_str).collect();
    assert_eq!(join(&mut node, &all), Ok(()));
    assert_eq!(join(&mut node, &["more:7946"]), Err(SeedError::TooMany));
    assert_eq!(
        join(&mut node, &all[..3]),
        Ok(()),
        "known ones may be tried again"
    );
    assert_eq!(node.node.seeds().len(), limits::SEEDS);
}

#[test]
fn a_node_without_seeds_is_a_member_and_one_with_seeds_is_joining() {
    let mut node = TestNode::new();
    assert_eq!(node.node.lifecycle(), Lifecycle::Member);
    assert_eq!(join(&mut node, &[]), Ok(()));
    assert_eq!(node.node.lifecycle(), Lifecycle::Member);
    assert_eq!(join(&mut node, &["n1:7946"]), Ok(()));
    assert_eq!(node.node.lifecycle(), Lifecycle::Joining);
}

/// The intervals between attempts to join, when `fail` makes each attempt fail.
fn pauses(fail: impl Fn(&mut TestNode)) -> Vec<f64> {
    let mut node = TestNode::new();
    join(&mut node, &["n1:7946"]).expect("a valid seed");
    let mut pauses = Vec::new();
    let mut tried = node.now;
    assert_eq!(node.resolves(), ["n1:7946"]);
    for _ in 0..8 {
        fail(&mut node);
        while node.resolves().is_empty() {
            node.now = node.deadline().expect("it retries forever");
            node.call(|node, now| node.handle_timeout(now));
        }
        pauses.push(node.now.since(tried).as_secs_f64());
        tried = node.now;
    }
    pauses
}

#[test]
fn the_pause_after_a_failure_doubles_up_to_the_reconnect_interval() {
    let refuse = |node: &mut TestNode| {
        resolved(node, "n1:7946", &[address(9)]);
        let [(stream, to)] = node.connects()[..] else {
            panic!("one stream")
        };
        assert_eq!(to, address(9));
        node.closed(stream, StreamEnd::Refused);
        assert_eq!(seed(node).last_error, Some(SeedError::Refused));
    };
    let unknown = |node: &mut TestNode| {
        resolved(node, "n1:7946", &[]);
        assert_eq!(seed(node).last_error, Some(SeedError::Unresolved));
    };
    for pauses in [pauses(refuse), pauses(unknown)] {
        for (pause, expected) in pauses
            .iter()
            .zip([1.0, 2.0, 4.0, 8.0, 16.0, 30.0, 30.0, 30.0])
        {
            let around = expected * 0.899..expected * 1.101;
            assert!(around.contains(pause), "{pauses:?}");
        }
    }
}

#[test]
fn a_seed_is_retried_if_resolution_never_completes() {
    for pause in pauses(|_| {}) {
        assert_eq!(pause, (2 * limits::STREAM_IDLE).as_secs_f64());
    }
}

#[test]
fn the_own_address_among_seeds_is_left_out() {
    let mut node = TestNode::new();
    join(&mut node, &["n1:7946"]).expect("a valid seed");
    resolved(&mut node, "n1:7946", &[address(1), address(9), address(1)]);
    let to: Vec<_> = node.connects().into_iter().map(|(_, to)| to).collect();
    assert_eq!(to, [address(9)]);
}

#[test]
fn a_node_that_is_its_only_seed_is_a_member() {
    let mut node = TestNode::new();
    join(&mut node, &["n1:7946"]).expect("a valid seed");
    resolved(&mut node, "n1:7946", &[address(1)]);
    assert_eq!(node.node.lifecycle(), Lifecycle::Member);
    assert!(seed(&node).joined);
    assert_eq!(node.connects(), []);
}

/// The name may later resolve to other members too, so it is resolved again, with backoff.
#[test]
fn a_seed_that_resolves_only_to_this_node_is_resolved_again() {
    let mut node = TestNode::new();
    join(&mut node, &["n1:7946"]).expect("a valid seed");
    node.resolves();
    resolved(&mut node, "n1:7946", &[address(1)]);
    node.wait(ms(1200));
    assert_eq!(node.resolves(), ["n1:7946"]);
    resolved(&mut node, "n1:7946", &[address(1), address(9)]);
    let to: Vec<_> = node.connects().into_iter().map(|(_, to)| to).collect();
    assert_eq!(to, [address(9)]);
}

/// It does not matter which side made contact.
#[test]
fn joining_ends_when_another_member_joins_this_one() {
    let mut network = Network::default();
    let a = network.add(
        TestNode::with(Config::lan(), identity("a", 1, 100)),
        Some(9),
    );
    assert_eq!(network.nodes[a].node.lifecycle(), Lifecycle::Joining);
    network.add(
        TestNode::with(Config::lan(), identity("b", 2, 100)),
        Some(1),
    );
    assert_eq!(network.nodes[a].node.lifecycle(), Lifecycle::Member);
}

/// A name may resolve to a whole cluster, and a few of its addresses are enough.
#[test]
fn a_seed_with_many_addresses_is_tried_at_few() {
    let mut node = TestNode::new();
    join(&mut node, &["all:7946"]).expect("a valid seed");
    let addresses: Vec<SocketAddr> = (10..200).map(address).collect();
    resolved(&mut node, "all:7946", &addresses);
    let streams = node.connects();
    assert_eq!(streams.len(), 2);
    node.closed(streams[0].0, StreamEnd::Refused);
    assert_eq!(
        node.node.lifecycle(),
        Lifecycle::Joining,
        "the other may still answer"
    );
    node.closed(streams[1].0, StreamEnd::Failed);
    assert_eq!(seed(&node).last_error, Some(SeedError::Unanswered));
}

#[test]
fn a_seed_that_accepts_but_never_answers_is_reported_as_stalled() {
    let mut node = TestNode::new();
    join(&mut node, &["a:7946"]).expect("a valid seed");
    resolved(&mut node, "a:7946", &[address(10)]);
    let (stream, _) = node.connects()[0];
    node.connected(stream);
    node.wait(limits::STREAM_IDLE);
    assert_eq!(seed(&node).last_error, Some(SeedError::Stalled));
}

#[test]
fn a_seeds_reason_for_refusing_is_reported() {
    let errors = [
        (Refusal::Cluster, SeedError::OtherCluster),
        (Refusal::Full, SeedError::Full),
    ];
    for (refusal, error) in errors {
        let mut node = TestNode::new();
        join(&mut node, &["n1:7946"]).expect("a valid seed");
        resolved(&mut node, "n1:7946", &[address(9)]);
        let [(stream, _)] = node.connects()[..] else {
            panic!("one stream")
        };
        node.connected(stream);
        node.read(stream, &Frame::Refuse(refusal));
        assert_eq!(seed(&node).last_error, Some(error));
        assert_eq!(node.node.lifecycle(), Lifecycle::Joining);
    }
}

#[test]
fn joining_makes_both_members_of_one_cluster() {
    let mut network = Network::default();
    let a = network.add(TestNode::with(Config::lan(), identity("a", 1, 100)), None);
    let b = network.add(
        TestNode::with(Config::lan(), identity("b", 2, 100)),
        Some(1),
    );
    assert_eq!(network.nodes[b].node.lifecycle(), Lifecycle::Member);
    assert!(seed(&network.nodes[b]).joined);
    assert_eq!(network.nodes[a].events(), ["b reachable"]);
    assert_eq!(network.nodes[b].events(), ["a reachable"]);
    assert_eq!(
        network.nodes[a].node.digest(),
        network.nodes[b].node.digest()
    );
}

#[test]
fn a_third_member_is_soon_known_to_all() {
    let mut network = Network::default();
    for (host, of) in [(1, "a"), (2, "b"), (3, "c")] {
        let node = TestNode::with(Config::lan(), identity(of, host, 100));
        network.add(node, (host > 1).then_some(1));
    }
    network.wait(ms(200));
    for node in &network.nodes {
        assert_eq!(
            node.node.members().count(),
            3,
            "at {}",
            node.node.identity().name
        );
    }
}

/// Seeds are checked one at a time and forever, however many there are (design: Healing).
#[test]
fn joined_seeds_are_checked_at_a_constant_rate() {
    for count in [1, 40] {
        let mut node = TestNode::new();
        let seeds: Vec<String> = (0..count).map(|n| format!("n{n}:7946")).collect();
        let seeds: Vec<&str> = seeds.iter().map(String::as_str).collect();
        join(&mut node, &seeds).expect("valid seeds");
        let a = peer("a", 11);
        node.meet(&[&a]);
        for seed in &seeds {
            resolved(&mut node, seed, &[a.addr]);
        }
        node.actions();
        node.wait(secs(30) * 20);
        let checks = node.resolves().len();
        assert!(
            (18..=22).contains(&checks),
            "{checks} checks of {count} seeds in twenty intervals"
        );
    }
}

/// A seed that is an alive member needs no stream (design: Dissemination).
#[test]
fn a_seed_check_pulls_only_from_non_members() {
    let mut node = TestNode::new();
    let a = peer("a", 11);
    node.meet(&[&a]);
    join(&mut node, &["all:7946"]).expect("a valid seed");
    resolved(&mut node, "all:7946", &[a.addr]);
    assert_eq!((seed(&node).joined, node.connects()), (true, vec![]));
    resolved(&mut node, "all:7946", &[a.addr, address(77)]);
    let to: Vec<_> = node.connects().into_iter().map(|(_, to)| to).collect();
    assert_eq!(to, [address(77)], "an address that nobody here has");
}

#[test]
fn dropped_datagrams_are_counted_by_reason() {
    let mut node = TestNode::new();
    let a = peer("a", 11);
    let good = a.datagram(0, &Message::Gossip, &[]);
    let mut other_cluster = good.clone();
    other_cluster[1] ^= 1;
    let mut other_version = good.clone();
    other_version[0] += 1;
    let truncated = &good[..good.len() - 1];
    let long = vec![1; limits::DATAGRAM_BYTES + 1];
    let me = Peer {
        instance: 100,
        ..peer("me", 1)
    };
    let own = me.datagram(0, &Message::Gossip, &[]);
    for datagram in [&other_cluster, &other_version, truncated, &long, &own] {
        node.call(|node, now| node.handle_datagram(a.addr, datagram, now));
    }
    let stats = node.node.stats();
    let dropped = &stats.dropped;
    let counted = [
        dropped.cluster,
        dropped.version,
        dropped.malformed,
        dropped.too_long,
        dropped.unexpected,
        stats.datagrams_received,
    ];
    assert_eq!(counted, [1, 1, 1, 1, 1, 0]);
    assert_eq!((node.sent(), node.events()), (vec![], vec![]));
}

/// An address that nobody can reach is refused like any other invalid setting.
#[test]
fn a_node_with_an_unusable_address_is_refused() {
    for text in ["0.0.0.0:7946", "192.0.2.1:0", "[::]:1", "224.0.0.1:1"] {
        let mut identity = identity("me", 1, 100);
        identity.addr = text.parse().expect("an address");
        let created = crate::Node::new(
            Config::lan(),
            identity,
            PersistentState::never_votes(),
            1,
            Time::ZERO,
        );
        assert_eq!(refused(created), "addr");
    }
    let config = Config {
        period: Duration::ZERO,
        ..Config::lan()
    };
    let created = crate::Node::new(
        config,
        identity("me", 1, 100),
        PersistentState::never_votes(),
        1,
        Time::ZERO,
    );
    assert_eq!(refused(created), "period");
}

/// The setting for which the node was refused.
fn refused(created: Result<crate::Node, NewError>) -> &'static str {
    match created {
        Err(NewError::Config(error)) => error.setting,
        Err(NewError::Stored { what }) => what,
        Ok(_) => "none",
    }
}

/// The cluster remembers a higher instance of this name. The clock went back, but the instance must
/// not.
#[test]
fn a_restart_after_the_clock_went_back_supersedes_the_earlier_instance() {
    for host in [2, 3] {
        let mut network = Network::default();
        let a = network.add(TestNode::with(Config::lan(), identity("a", 1, 100)), None);
        network.add(
            TestNode::with(Config::lan(), identity("b", 2, 500)),
            Some(1),
        );
        network.dead.push(1);
        network.nodes[a].events();
        let b = network.add(
            TestNode::with(Config::lan(), identity("b", host, 200)),
            Some(1),
        );
        // At another address, the earlier instance is pinged first, and does not answer.
        network.wait(secs(2));
        let new = network.nodes[b].node.identity().instance;
        assert!(new > Instance(500), "{new}");
        let known = network.nodes[a].node.member("b").expect("it is a member");
        assert_eq!((known.instance, known.addr), (new, address(host)));
        assert_eq!(known.state.as_str(), "alive");
        assert_eq!(network.nodes[b].stop, None);
        network.wait(secs(20));
        assert_eq!(network.nodes[a].state("b"), "alive");
    }
}

/// Gossip about the earlier instance may be the first thing that a node at the same address
/// receives.
#[test]
fn a_higher_instance_at_the_own_address_is_superseded_without_a_ping() {
    let (mut node, a) = (TestNode::new(), peer("a", 11));
    let former = Peer {
        instance: 700,
        ..peer("me", 1)
    };
    node.meet(&[&a]);
    node.receive(&a, Message::Gossip, &[Update::Record(former.record())]);
    assert!(node.node.identity().instance > Instance(700));
    assert_eq!(node.events(), ["me updated"]);
    assert_eq!(name("me"), node.node.identity().name);
}
