//! Sends consensus messages to the other voters: as datagrams, or on a dedicated stream if they are
//! large.
//!
//! Log messages must arrive in order (`consensus/session.rs`). A large message is slower than the
//! ones after it, so those wait until it has arrived.

use std::collections::{BTreeMap, VecDeque};

use super::surroundings::Context;
use super::{Outgoing, Output, Replica};
use crate::history::{MessageId, SignedHash, VoterId};
use crate::limits;
use crate::members::NameHash;
use crate::stream::StreamId;
use crate::wire::{CoordinatorMessage, Frame, encode_frame};

/// Numbers and orders this node's messages to other voters.
#[derive(Debug)]
pub(crate) struct Outbox {
    /// The number of the last message.
    last: u64,
    /// For each voter, the stream of a log message in flight, and the messages queued behind it.
    in_flight: BTreeMap<VoterId, (StreamId, VecDeque<Outgoing>)>,
}

impl Outbox {
    pub(crate) fn new() -> Outbox {
        Outbox {
            last: MessageId::FIRST,
            in_flight: BTreeMap::new(),
        }
    }

    /// Queues a message that has to wait, or drops it if the queue is full. Returns the message if
    /// it can be sent now.
    fn defer(&mut self, to: VoterId, message: Outgoing) -> Option<Outgoing> {
        match self.in_flight.get_mut(&to) {
            Some((_, waiting)) if message.is_ordered => {
                if waiting.len() < limits::MESSAGES_WAITING {
                    waiting.push_back(message);
                }
                None
            }
            _ => Some(message),
        }
    }
}

impl Replica {
    pub(super) fn send_message(
        &mut self,
        message: Outgoing,
        configuration: u32,
        cx: &mut Context<'_>,
    ) {
        let voting = self.voting.as_ref();
        let Some(voter) = voting.and_then(|voting| voting.voter(message.to)) else {
            return;
        };
        let Some(member) = cx.members.get(voter.name.as_str()) else {
            return;
        };
        let addr = member.statement.record.addr;
        let (to, name) = (voter.id, NameHash::of(voter.name.as_str()));
        let Some(message) = self.outbox.defer(to, message) else {
            return;
        };
        let by_stream = message.bytes.len() > limits::DATAGRAM_CONSENSUS_BYTES;
        self.outbox.last += 1;
        let message_id = MessageId {
            instance: cx.me.instance,
            number: self.outbox.last,
            by_stream,
        };
        let signed_hash =
            |lineage| SignedHash::message(lineage, configuration, to, message_id, &message.bytes);
        let Some(signature) = self.sign(signed_hash) else {
            return;
        };
        let bytes = message.bytes;
        if !by_stream {
            let message = CoordinatorMessage::Consensus {
                configuration,
                message_id,
                bytes,
                signature,
            };
            return self.send((name, addr), message);
        }
        let frame: Frame = Frame::Consensus {
            cluster: cx.cluster.clone(),
            from: cx.me.name.clone(),
            tag: self.tag(),
            configuration,
            message_id,
            bytes,
            signature,
        };
        self.emit(Output::Send {
            to: addr,
            frame: encode_frame(&frame),
            blocks: message.is_ordered.then_some(to),
        });
    }

    /// Records that a log message is in flight on `stream`. Later ones to that voter wait for it.
    pub(super) fn on_stream_message_opened(&mut self, to: VoterId, stream: StreamId) {
        let in_flight = (stream, VecDeque::new());
        self.outbox.in_flight.insert(to, in_flight);
    }

    /// Sends the messages that waited for a stream, once it has been read or has failed.
    pub(super) fn on_stream_message_closed(&mut self, stream: StreamId, cx: &mut Context<'_>) {
        let in_flight = self.outbox.in_flight.iter();
        let to = in_flight
            .clone()
            .find(|(_, (of, _))| *of == stream)
            .map(|(to, _)| *to);
        let waited = to.and_then(|to| self.outbox.in_flight.remove(&to));
        let configuration = self.voting.as_ref().map(|of| of.configuration);
        if let (Some((_, waited)), Some(configuration)) = (waited, configuration) {
            for message in waited {
                self.send_message(message, configuration, cx);
            }
        }
    }

    /// Discards queued messages, which mean nothing in a new voter configuration.
    pub(super) fn empty_outbox(&mut self) {
        self.outbox.in_flight.clear();
    }
}
