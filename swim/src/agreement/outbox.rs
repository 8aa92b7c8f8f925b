//! Sends consensus messages to the other voters: as datagrams, or on a dedicated stream if they are
//! large.
//!
//! Log messages must arrive in order (`consensus/session.rs`). A large message is slower than the
//! ones after it, so those wait until it has arrived.

use std::collections::{BTreeMap, VecDeque};

use super::surroundings::Context;
use super::{MessageId, Outgoing, Output, Replica, Said, VoterId};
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
    under_way: BTreeMap<VoterId, (StreamId, VecDeque<Outgoing>)>,
}

impl Outbox {
    pub(crate) fn new() -> Outbox {
        Outbox {
            last: MessageId::FIRST,
            under_way: BTreeMap::new(),
        }
    }

    /// Queues a message that has to wait, or drops it if the queue is full. Returns the message if
    /// it can be sent now.
    fn put_off(&mut self, to: VoterId, message: Outgoing) -> Option<Outgoing> {
        match self.under_way.get_mut(&to) {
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
    pub(crate) fn send_message(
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
        let Some(message) = self.outbox.put_off(to, message) else {
            return;
        };
        let by_stream = message.bytes.len() > limits::DATAGRAM_CONSENSUS_BYTES;
        self.outbox.last += 1;
        let message_id = MessageId {
            instance: cx.me.instance,
            number: self.outbox.last,
            by_stream,
        };
        let said = |lineage| Said::message(lineage, configuration, to, message_id, &message.bytes);
        let Some(signature) = self.sign(said) else {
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
        self.put_out(Output::Send {
            to: addr,
            frame: encode_frame(&frame),
            holds_up: message.is_ordered.then_some(to),
        });
    }

    /// Records that a log message is in flight on `stream`. Later ones to that voter wait for it.
    pub(crate) fn on_message_under_way(&mut self, to: VoterId, stream: StreamId) {
        let under_way = (stream, VecDeque::new());
        self.outbox.under_way.insert(to, under_way);
    }

    /// Sends the messages that waited for a stream, once it has been read or has failed.
    pub(crate) fn on_message_over(&mut self, stream: StreamId, cx: &mut Context<'_>) {
        let under_way = self.outbox.under_way.iter();
        let to = under_way
            .clone()
            .find(|(_, (of, _))| *of == stream)
            .map(|(to, _)| *to);
        let waited = to.and_then(|to| self.outbox.under_way.remove(&to));
        let configuration = self.voting.as_ref().map(|of| of.configuration);
        if let (Some((_, waited)), Some(configuration)) = (waited, configuration) {
            for message in waited {
                self.send_message(message, configuration, cx);
            }
        }
    }

    /// Discards queued messages, which mean nothing in a new voter configuration.
    pub(crate) fn empty_outbox(&mut self) {
        self.outbox.under_way.clear();
    }
}
