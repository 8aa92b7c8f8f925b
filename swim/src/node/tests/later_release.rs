//! A peer of a later release, which adds a field to each extensible form.

use super::catch_up::{LINEAGE, following, outlook_of, receive, start_catch_up};
use super::harness::{TestNode, identity};
use super::name;
use super::peers::peer;
use crate::agreed_state::{Cut, Lineage, SignedHash, StateUpdate, Version, View, key_of};
use crate::agreement::{ROSTER, encode_roster};
use crate::base::{Field, limits};
use crate::members::{Record, RecordFields, Tags};
use crate::wire::{CoordinatorMessage, Frame, Message, Update};
use crate::{Action, Config, PersistentState};

const LATER: Field<u32> = Field::new(200);

fn answer(node: &mut TestNode, request: &Frame) -> Frame {
    let stream = node.accept();
    node.read(stream, request);
    node.frames(stream).0.pop().expect("it answers")
}

fn catch_up(node: &mut TestNode, lineage: Option<Lineage>) -> Frame {
    answer(
        node,
        &Frame::Catch {
            cluster: name("test"),
            lineage,
            view: View(7),
        },
    )
}

/// A node that has received a cut with a later field, and that cut.
fn informed() -> (TestNode, Cut) {
    let (mut node, a) = following();
    let update = StateUpdate {
        version: Some(Version {
            number: limits::PROTOCOL,
            is_held: false,
        }),
        ..StateUpdate::default()
    };
    let cut = Cut {
        fields: update.fields().with(LATER, Some(&4711)),
        ..Cut::default()
    };
    let signature = key_of("a").sign(&SignedHash::cut(LINEAGE, View(8), &cut.encoded()));
    let message = CoordinatorMessage::Cut {
        view: View(8),
        cut: cut.encoded().to_vec(),
        signature,
    };
    receive(
        &mut node,
        &a,
        outlook_of(LINEAGE, 8),
        &Message::Coordinator(message),
    );
    (node, cut)
}

#[test]
fn a_cut_is_applied_and_relayed_unchanged() {
    let (mut node, cut) = informed();
    let Frame::Cuts { cuts, .. } = catch_up(&mut node, Some(LINEAGE)) else {
        panic!("no cuts")
    };
    assert_eq!(*cuts[0].0, cut);
}

#[test]
fn a_roster_is_stored_and_relayed_unchanged() {
    let ((mut node, _), a) = (informed(), peer("a", 11));
    let roster = catch_up(&mut node, None);
    assert!(matches!(&roster, Frame::Roster { fields, .. } if fields.get(LATER) == Some(4711)));
    let start = |stored| {
        TestNode::with_memory(
            Config::lan(),
            identity("other", 2, 100),
            PersistentState {
                key: None,
                durable: true,
                stored,
            },
        )
    };
    let mut other = start(Vec::new());
    other.meet(&[&a]);
    let (stream, _) = start_catch_up(&mut other, &a, outlook_of(LINEAGE, 8));
    other.read(stream, &roster);
    let mut stored = Vec::new();
    for action in other.actions() {
        if let Action::Save { writes, .. } = action {
            stored.extend(
                writes
                    .into_iter()
                    .filter_map(|of| Some((of.key, of.value?))),
            );
        }
    }
    assert!(stored.contains(&(
        ROSTER.to_vec(),
        encode_roster(node.node.replica.roster().unwrap())
    )));
    assert_eq!(catch_up(&mut start(stored), None), roster);
}

#[test]
fn a_record_is_relayed_unchanged_and_shows_no_field_to_users() {
    let ((mut node, _), later) = (informed(), peer("later", 12));
    let fields = RecordFields::of_protocol(limits::PROTOCOL + 1)
        .encoded()
        .unwrap()
        .with(LATER, Some(&4711));
    let visible = Tags::new([("zone", "a")]).unwrap();
    let record = Record {
        tags: visible.clone(),
        fields: RecordFields::decode(fields),
        ..later.record()
    };
    node.receive(&later, Message::Gossip, &[Update::Record(record.clone())]);
    assert_eq!(node.node.member("later").unwrap().tags, visible);
    let request = Frame::WhoHas {
        cluster: name("test"),
        name: name("later"),
    };
    let Frame::State { members, .. } = answer(&mut node, &request) else {
        panic!("no members")
    };
    assert_eq!(members[0].record, record);
}
