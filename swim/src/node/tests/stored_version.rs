//! A history that an earlier release has stored at cluster version 7 or 8. `tests/compat/upgrade`
//! tests the real data directories.

use super::harness::{TestNode, address, identity};
use super::peers::{Network, peer};
use super::views::LINEAGE;
use super::{name, secs};
use crate::agreed_state::{
    AgreedTiming, Change, Cut, Roster, StateUpdate, Version, Voter, Voters, key_of,
};
use crate::agreement::{ROSTER, encode_roster};
use crate::base::{ProtocolSettings, limits};
use crate::members::Instance;
use crate::wire::{Frame, LineageHash, Message, Versions};
use crate::{Action, Config, Node, PersistentState, SeedError};

const NAMES: [&str; 3] = ["a", "b", "c"];

/// The versions that no member runs any more, each with its format.
const OBSOLETE: [(u8, u64); 2] = [(7, 2), (8, 3)];

/// The roster of a downgrade to this version, with an outstanding lease of a minute.
fn old_roster(number: u8, voters: usize, is_held: bool) -> Roster {
    let voter = |member: &&str| Voter {
        name: name(member),
        id: key_of(member).id(),
    };
    let admission = |member: &&str| Change::Up {
        name: name(member),
        instance: Instance(10),
        removals: 0,
    };
    let update = StateUpdate {
        version: Some(Version { number, is_held }),
        timing: Some(AgreedTiming {
            bound: secs(60),
            ..AgreedTiming::default()
        }),
        ..StateUpdate::default()
    };
    let mut roster = Roster::genesis(LINEAGE, voter(&NAMES[0]));
    roster.apply(&Cut {
        voters: Some(Voters {
            configuration: 2,
            voters: NAMES[..voters].iter().map(voter).collect(),
        }),
        ..Cut::of(NAMES[..voters].iter().map(admission).collect(), &update)
    });
    roster
}

fn start(at: usize, roster: &Roster, release: u8) -> TestNode {
    let memory = PersistentState {
        durable: true,
        stored: vec![(ROSTER.to_vec(), encode_roster(roster))],
        ..PersistentState::volatile(key_of(NAMES[at]))
    };
    let mut settings = ProtocolSettings::from(Config::lan());
    settings.release = release;
    let (mut node, me) = (TestNode::new(), identity(NAMES[at], at as u16 + 1, 100));
    node.node = Node::new(settings, me, memory, 1, node.now).unwrap();
    node
}

#[test]
fn a_sole_voter_raises_the_version_and_keeps_the_bound_and_the_hold() {
    let results = [(false, limits::PROTOCOL), (true, limits::OLDEST_PROTOCOL)];
    let cases =
        OBSOLETE.map(|(stored, _)| results.map(|(is_held, number)| (stored, is_held, number)));
    for (stored, is_held, number) in cases.into_iter().flatten() {
        let mut network = Network::default();
        network.add(
            start(0, &old_roster(stored, 1, is_held), limits::PROTOCOL),
            None,
        );
        network.wait(secs(5));
        let replica = &network.nodes[0].node.replica;
        assert_eq!(replica.version(), Version { number, is_held });
        assert_eq!(replica.agreed_timing().unwrap().bound, secs(60));
        assert_eq!(replica.roster().unwrap().parts().0, [], "no note remains");
    }
}

#[test]
fn a_voter_without_a_majority_keeps_its_format() {
    for (number, stored) in OBSOLETE {
        let mut node = start(0, &old_roster(number, 3, false), limits::PROTOCOL);
        let mut formats = Vec::new();
        for _ in 0..20 {
            node.wait(secs(1));
            for action in node.actions() {
                if let Action::Save { ticket, writes } = action {
                    formats.push(writes.iter().rev().find_map(crate::Write::format));
                    node.call(|node, now| node.handle_saved(ticket, true, now));
                }
            }
        }
        assert!(!formats.is_empty(), "it tests its disk");
        assert!(formats.iter().flatten().all(|format| *format == stored));
    }
}

#[test]
fn only_a_majority_of_this_release_raises_the_version() {
    let (mut network, roster) = (Network::default(), old_roster(8, 3, false));
    network.add(start(0, &roster, limits::PROTOCOL), None);
    network.add(start(1, &roster, limits::OLDEST_PROTOCOL), Some(1));
    network.wait(secs(20));
    let versions = |network: &Network| -> Vec<u8> {
        let nodes = network.nodes.iter();
        nodes
            .map(|node| node.node.cluster_version().number)
            .collect()
    };
    assert_eq!(versions(&network), [8, 8]);
    network.add(start(2, &roster, limits::PROTOCOL), Some(1));
    network.wait(secs(40));
    assert_eq!(versions(&network), [limits::OLDEST_PROTOCOL; 3]);
}

/// A voter that remembers an address sends its votes there, without opening a stream first.
#[test]
fn datagrams_count_only_from_known_members_of_this_release() {
    let mut node = start(0, &old_roster(8, 3, false), limits::PROTOCOL);
    let (voter, seq, target) = (peer("b", 2), 5, Instance(100));
    node.receive(&voter, Message::Ping { seq, target }, &[]);
    assert_eq!(node.messages_to(voter.addr), []);
    assert_eq!(node.node.stats().dropped.version, 1);
}

#[test]
fn a_new_agent_reports_a_seed_whose_cluster_has_not_risen() {
    let mut node = TestNode::new();
    let Frame::Welcome {
        position, versions, ..
    } = &mut node.answer_to_greetings
    else {
        unreachable!("the harness welcomes every stream");
    };
    position.view_header.lineage = LineageHash::of(LINEAGE);
    position.view_header.view = crate::View(5);
    *versions = Some(Versions {
        common: limits::OLDEST_PROTOCOL,
        cluster: 8,
    });
    let seeds = ["old:7946".to_owned()];
    node.call(|node, now| node.join(&seeds, now)).unwrap();
    node.call(|node, now| node.handle_resolved(&seeds[0], &[address(11)], now));
    let (stream, _) = node.connects()[0];
    node.connected(stream);
    assert_eq!(node.node.seeds()[0].last_error, Some(SeedError::Earlier));
    let [peer] = &node.node.unsupported_peers(node.now)[..] else {
        panic!("one peer is refused");
    };
    assert!(peer.is_previous_release && peer.cluster_must_rise);
}
