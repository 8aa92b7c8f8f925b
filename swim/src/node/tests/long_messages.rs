//! Consensus messages on streams. Large ones are accepted only from voters, and only a few at a
//! time.

use super::harness::TestNode;
use super::name;
use super::peers::peer;
use super::views::{LINEAGE, voting};
use crate::agreed_state::{MessageId, SignedHash, key_of};
use crate::base::limits;
use crate::members::Instance;
use crate::node::{Action, StreamEnd, StreamId};
use crate::wire::{Frame, LineageHash, encode_frame};

const MESSAGE_ID: MessageId = MessageId {
    instance: Instance(2000),
    number: 1,
    by_stream: true,
};

/// A signed frame with an invalid consensus message of this length.
fn message(from: &str, configuration: u32, bytes: usize) -> Vec<u8> {
    let frame: Frame = Frame::Consensus {
        cluster: name("test"),
        from: name(from),
        lineage_hash: LineageHash::of(LINEAGE),
        signature: key_of(from).sign(&SignedHash::message(
            LINEAGE,
            configuration,
            key_of("me").id(),
            MESSAGE_ID,
            &vec![0xff; bytes],
        )),
        configuration,
        message_id: MESSAGE_ID,
        bytes: vec![0xff; bytes],
    };
    encode_frame(&frame).into_plain()
}

impl TestNode {
    /// Receives these bytes on a new stream. Returns the stream and whether it is still open.
    fn receive_on_new_stream(&mut self, bytes: &[u8]) -> (StreamId, bool) {
        let stream = self.accept();
        self.call(|node, now| node.handle_stream_data(stream, bytes, now));
        let closed =
            |action: Action| matches!(action, Action::Close { stream: of } if of == stream);
        let open = !self.actions().into_iter().any(closed);
        (stream, open)
    }
}

#[test]
fn only_voters_may_send_large_messages() {
    let (a, b, non_voter) = (peer("a", 11), peer("b", 12), peer("c", 13));
    let mut node = voting(&[&a, &b]);
    node.meet(&[&non_voter]);
    let most = limits::CONSENSUS_BYTES;
    let begun = |frame: &[u8]| frame[..1000].to_vec();
    assert!(node.receive_on_new_stream(&begun(&message("a", 3, most))).1);
    for wrong in [
        message("c", 3, most),
        message("me", 3, most),
        message("a", 2, most),
    ] {
        let before = node.node.stats().dropped.unexpected;
        assert!(!node.receive_on_new_stream(&begun(&wrong)).1);
        assert_eq!(node.node.stats().dropped.unexpected, before + 1);
    }
    // Nor does the node wait for the rest of a frame that is not allowed on an inbound stream.
    let roster = message("a", 3, most);
    for kind in [2, 4, 7, 8] {
        let mut begun = begun(&roster);
        begun[..4].copy_from_slice(&60_000u32.to_le_bytes());
        begun[5] = kind;
        let length = if kind == 2 { 900u32 } else { 60_000 };
        begun[..4].copy_from_slice(&length.to_le_bytes());
        begun.truncate(600);
        assert!(!node.receive_on_new_stream(&begun).1, "kind {kind}");
    }
    // A complete message is read, and found to be malformed.
    let malformed = node.node.stats().dropped.malformed;
    assert!(
        !node.receive_on_new_stream(&message("b", 3, most)).1,
        "a stream carries only one message"
    );
    assert_eq!(node.node.stats().dropped.malformed, malformed + 1);
}

#[test]
fn only_a_few_partial_messages_per_voter_are_buffered() {
    let (a, b) = (peer("a", 11), peer("b", 12));
    let mut node = voting(&[&a, &b]);
    let part = 64 * 1024;
    let frames = ["a", "b"].map(|from| message(from, 3, limits::CONSENSUS_BYTES));
    let mut open = Vec::new();
    for count in 0..200 {
        let (stream, stays) = node.receive_on_new_stream(&frames[count % 2][..part]);
        assert!(stays, "the newest is accepted");
        open.push(stream);
    }
    let held: usize = node.node.shared.transport.buffered();
    let most = 2 * limits::LONG_MESSAGES_OF_ONE * part;
    assert!(held <= most, "{held} of {most}");
    let alive = open.iter().rev().take(2 * limits::LONG_MESSAGES_OF_ONE);
    for stream in alive {
        assert!(node.node.shared.transport.role(*stream).is_some());
    }
    let busy = node.node.stats().dropped.busy;
    assert_eq!(busy, 200 - 2 * limits::LONG_MESSAGES_OF_ONE as u64);
    // Closing a stream frees its slot.
    let last = open[199];
    node.call(|node, now| node.handle_stream_closed(last, StreamEnd::Closed, now));
    node.receive_on_new_stream(&frames[1][..part]);
    assert_eq!(node.node.stats().dropped.busy, busy);
}

#[test]
fn a_message_is_buffered_until_its_sender_is_known() {
    let (a, b) = (peer("a", 11), peer("b", 12));
    let mut node = voting(&[&a, &b]);
    let frame = message("a", 3, limits::CONSENSUS_BYTES);
    let (stream, _) = node.receive_on_new_stream(&frame[..7]);
    for at in 7..40 {
        let byte = &frame[at..=at];
        node.call(|node, now| node.handle_stream_data(stream, byte, now));
        assert!(node.node.shared.transport.role(stream).is_some());
    }
    let endless = message("x", 3, limits::CONSENSUS_BYTES);
    let mut garbage = endless[..6].to_vec();
    garbage.resize(600, 0xff);
    assert!(
        !node.receive_on_new_stream(&garbage).1,
        "it never names anybody"
    );
}
