//! Checks a frame's kind before its body is buffered. Only consensus messages are large, and only a
//! few per voter are buffered at a time.

use std::collections::{BTreeMap, VecDeque};

use super::Node;
use super::streams::Purpose;
use crate::limits;
use crate::stream::{StreamEnd, StreamId};
use crate::time::Time;
use crate::wire::{ConsensusHead, FrameKind, FrameReader};

/// The streams with a partly received consensus message, by voter index, oldest first.
#[derive(Debug, Default)]
pub(super) struct LongMessages(BTreeMap<usize, VecDeque<StreamId>>);

impl LongMessages {
    /// Registers a partly received message. If the voter is over its limit, returns its oldest
    /// stream to close, whose message is superseded or stuck.
    fn on_begun(&mut self, voter: usize, stream: StreamId) -> Option<StreamId> {
        let streams = self.0.entry(voter).or_default();
        if streams.contains(&stream) {
            return None;
        }
        streams.push_back(stream);
        (streams.len() > limits::LONG_MESSAGES_OF_ONE)
            .then(|| streams.pop_front())
            .flatten()
    }

    pub(super) fn forget(&mut self, stream: StreamId) {
        for streams in self.0.values_mut() {
            streams.retain(|known| *known != stream);
        }
        self.0.retain(|_, streams| !streams.is_empty());
    }
}

impl Purpose {
    /// Whether a frame of this kind is valid on such a stream.
    fn expects(&self, kind: FrameKind) -> bool {
        match kind {
            FrameKind::Ping
            | FrameKind::Pull
            | FrameKind::Catch
            | FrameKind::Consensus
            | FrameKind::Link
            | FrameKind::WhoHas => matches!(self, Purpose::Serve(_)),
            FrameKind::Speaks => matches!(self, Purpose::Serve(_) | Purpose::Speaks(_)),
            FrameKind::Linked => matches!(self, Purpose::Link { .. }),
            FrameKind::Unlink | FrameKind::LinkEnd => {
                matches!(self, Purpose::Link { .. } | Purpose::Linked { .. })
            }
            FrameKind::Ack => matches!(self, Purpose::Probe { .. } | Purpose::Holder { .. }),
            FrameKind::State => match self {
                Purpose::Serve(serve) => serve.expects_state(),
                Purpose::Pull(_) => true,
                Purpose::Probe { .. }
                | Purpose::Catch(_)
                | Purpose::Consensus(_)
                | Purpose::Link { .. }
                | Purpose::Linked { .. }
                | Purpose::Holder { .. }
                | Purpose::Keys(_)
                | Purpose::Calls
                | Purpose::Called
                | Purpose::Speaks(_) => false,
            },
            FrameKind::Keys => match self {
                Purpose::Serve(_) | Purpose::Pull(_) | Purpose::Catch(_) | Purpose::Keys(_) => true,
                Purpose::Probe { .. }
                | Purpose::Consensus(_)
                | Purpose::Holder { .. }
                | Purpose::Link { .. }
                | Purpose::Speaks(_)
                | Purpose::Calls
                | Purpose::Called
                | Purpose::Linked { .. } => false,
            },
            FrameKind::Call => match self {
                Purpose::Serve(_) | Purpose::Calls | Purpose::Called => true,
                Purpose::Probe { .. }
                | Purpose::Pull(_)
                | Purpose::Catch(_)
                | Purpose::Consensus(_)
                | Purpose::Link { .. }
                | Purpose::Linked { .. }
                | Purpose::Holder { .. }
                | Purpose::Keys(_)
                | Purpose::Speaks(_) => false,
            },
            FrameKind::KeysHeld => matches!(self, Purpose::Keys(_)),
            FrameKind::Cuts | FrameKind::Roster => matches!(self, Purpose::Catch(_)),
            FrameKind::Refuse => match self {
                Purpose::Probe { .. }
                | Purpose::Pull(_)
                | Purpose::Catch(_)
                | Purpose::Holder { .. }
                | Purpose::Link { .. } => true,
                Purpose::Serve(_)
                | Purpose::Consensus(_)
                | Purpose::Keys(_)
                | Purpose::Speaks(_)
                | Purpose::Calls
                | Purpose::Called
                | Purpose::Linked { .. } => false,
            },
        }
    }
}

impl Node {
    /// Closes the stream if its partly received frame is not acceptable.
    pub(super) fn on_begun(&mut self, stream: StreamId, reader: &FrameReader, now: Time) {
        let (Some(kind), Some(purpose)) = (reader.begun(), self.streams.purpose_mut(stream)) else {
            return;
        };
        if !purpose.expects(kind) {
            self.stats.dropped.unexpected += 1;
            return self.end_stream(stream, StreamEnd::Closed, true, now);
        }
        if kind != FrameKind::Consensus {
            return;
        }
        match reader.consensus_head() {
            None => {}
            Some(Ok(head)) => self.on_message_begun(stream, &head, now),
            Some(Err(reason)) => {
                self.stats.dropped.count(reason);
                self.end_stream(stream, StreamEnd::Closed, true, now);
            }
        }
    }

    fn on_message_begun(&mut self, stream: StreamId, head: &ConsensusHead, now: Time) {
        let is_ours = head.cluster == self.cluster && head.from != self.me.name;
        let number = is_ours.then(|| self.replica.sender_of(head)).flatten();
        let Some(number) = number else {
            self.stats.dropped.unexpected += 1;
            return self.end_stream(stream, StreamEnd::Closed, true, now);
        };
        if let Some(oldest) = self.streams.messages.on_begun(number.place(), stream) {
            self.stats.dropped.busy += 1;
            self.end_stream(oldest, StreamEnd::Closed, true, now);
        }
    }
}
