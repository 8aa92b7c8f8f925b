//! The node's streams: accepting them, dispatching their frames, and closing those that make no
//! progress.

mod opening;
mod purpose;

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;

use super::ends::Ends;
use super::long_messages::LongMessages;
use super::outputs::Action;
use super::syncing::{Pull, Serve};
use super::{Node, Timer};
use crate::detector::StreamProbe;
use crate::event::Silence;
use crate::limits;
use crate::members::RecordRef;
use crate::stream::{StreamEnd, StreamId};
use crate::time::Time;
use crate::wire::encryption::{Channel, Fault, KeyId};
use crate::wire::wiped::Wiped;
use crate::wire::{CallMessage, Frame, FrameReader, Refusal, encode_frame};
pub(super) use purpose::Purpose;

#[derive(Debug)]
struct Stream {
    purpose: Purpose,
    channel: Channel,
    reader: FrameReader,
    ends: Option<Ends>,
}

/// The open streams.
#[derive(Debug, Default)]
pub(super) struct Streams {
    open: BTreeMap<StreamId, Stream>,
    /// Inbound streams that have not delivered a valid frame yet, oldest first.
    strangers: BTreeSet<StreamId>,
    last: u64,
    pub(super) messages: LongMessages,
}

impl Streams {
    pub(super) fn len(&self) -> usize {
        self.open.len()
    }

    fn add(&mut self, purpose: Purpose) -> Option<StreamId> {
        if self.open.len() >= limits::STREAMS {
            return None;
        }
        self.last += 1;
        let id = StreamId(self.last);
        self.open.insert(
            id,
            Stream {
                purpose,
                // Replaced when an outbound stream connects.
                channel: Channel::called(),
                reader: FrameReader::default(),
                ends: None,
            },
        );
        Some(id)
    }

    /// The buffered bytes of incomplete frames.
    #[cfg(test)]
    pub(super) fn held(&self) -> usize {
        let held = |open: &Stream| open.reader.held() + open.channel.held();
        self.open.values().map(held).sum()
    }

    /// The key that encrypts a stream.
    pub(super) fn key(&self, stream: StreamId) -> Option<KeyId> {
        self.open.get(&stream)?.channel.key()
    }

    /// The endpoints of a stream, if the caller has set them.
    pub(super) fn ends(&self, stream: StreamId) -> Option<Ends> {
        self.open.get(&stream)?.ends
    }

    pub(super) fn set_ends(&mut self, stream: StreamId, ends: Ends) {
        if let Some(open) = self.open.get_mut(&stream) {
            open.ends = Some(ends);
        }
    }

    pub(super) fn purpose(&self, stream: StreamId) -> Option<&Purpose> {
        Some(&self.open.get(&stream)?.purpose)
    }

    pub(super) fn purpose_mut(&mut self, stream: StreamId) -> Option<&mut Purpose> {
        Some(&mut self.open.get_mut(&stream)?.purpose)
    }

    /// The number of streams whose purpose matches.
    pub(super) fn count(&self, is_it: impl Fn(&Purpose) -> bool) -> usize {
        self.open
            .values()
            .filter(|open| is_it(&open.purpose))
            .count()
    }

    /// Removes all streams and returns their IDs.
    pub(super) fn drain(&mut self) -> Vec<StreamId> {
        self.strangers.clear();
        std::mem::take(&mut self.open).into_keys().collect()
    }
}

impl Node {
    /// Registers an inbound stream. On `None`, the caller must close it: there are too many
    /// streams, or the node has stopped. See the example of [`Node::handle_stream_connected`].
    pub fn handle_stream_accepted(&mut self, from: SocketAddr, now: Time) -> Option<StreamId> {
        self.enter(now);
        if !self.is_active() {
            return None;
        }
        let Some(stream) = self.streams.add(Purpose::Serve(Serve::new(from.ip()))) else {
            self.stats.dropped.busy += 1;
            return None;
        };
        self.stats.streams_accepted += 1;
        if self.streams.strangers.len() >= limits::STRANGERS
            && let Some(&oldest) = self.streams.strangers.first()
        {
            self.stats.dropped.busy += 1;
            self.end_stream(oldest, StreamEnd::Closed, true, now);
        }
        self.streams.strangers.insert(stream);
        self.set_timer(Timer::Stream(stream), now + limits::STRANGER);
        Some(stream)
    }

    /// Handles bytes from a stream. They must be in order, but may be split anywhere. See the
    /// example of [`Node::handle_stream_connected`].
    pub fn handle_stream_data(&mut self, stream: StreamId, data: &[u8], now: Time) {
        self.enter(now);
        let Some(open) = self.streams.open.get_mut(&stream) else {
            return;
        };
        let taken = open.channel.take(&mut self.seal, data);
        open.reader.push(&taken.plain);
        // Frames borrow from the reader, so it is moved out while they are handled.
        let mut reader = std::mem::take(&mut open.reader);
        let rosters = self.replica.rosters();
        self.keep_stream(stream, now);
        if !taken.reply.is_empty() {
            let bytes = taken.reply;
            self.actions.push_back(Action::Send { stream, bytes });
        }
        if taken.is_open {
            self.on_stream_open(stream, now);
        }
        while self.streams.open.contains_key(&stream) {
            match reader.next_of(&rosters, self.config.protocol) {
                Ok(Some(frame)) => {
                    if self.streams.strangers.remove(&stream) {
                        self.keep_stream(stream, now);
                    }
                    self.on_frame(stream, frame, now);
                }
                Ok(None) => break,
                Err(reason) => {
                    self.stats.dropped.count(reason);
                    self.end_stream(stream, StreamEnd::Closed, true, now);
                }
            }
        }
        reader.forget();
        self.on_begun(stream, &reader, now);
        if let Some(open) = self.streams.open.get_mut(&stream) {
            open.reader = reader;
        }
        if let Some(fault) = taken.fault {
            self.on_fault(stream, fault, now);
        }
    }

    /// Closes a stream that can no longer be decrypted.
    fn on_fault(&mut self, stream: StreamId, fault: Fault, now: Time) {
        match fault {
            Fault::Dropped(reason) => self.stats.dropped.count(reason),
            Fault::Rejected => self.on_key_unread(stream, now),
        }
        self.end_stream(stream, StreamEnd::Closed, true, now);
    }

    /// Reports that a stream has closed, or failed to connect. See the example of [`StreamEnd`].
    pub fn handle_stream_closed(&mut self, stream: StreamId, end: StreamEnd, now: Time) {
        self.enter(now);
        self.end_stream(stream, end, false, now);
    }

    pub(super) fn on_stream_timeout(&mut self, stream: StreamId, now: Time) {
        self.end_stream(stream, StreamEnd::Failed, true, now);
    }

    fn on_frame(&mut self, stream: StreamId, frame: Frame<RecordRef<'_>>, now: Time) {
        self.hear_somebody(now);
        let Some(open) = self.streams.open.get_mut(&stream) else {
            return;
        };
        match (&mut open.purpose, frame) {
            (
                Purpose::Serve(_),
                Frame::Ping {
                    cluster,
                    target,
                    seq,
                },
            ) => {
                let answer: Frame = if cluster != self.cluster {
                    self.stats.dropped.cluster += 1;
                    Frame::Refuse(Refusal::Cluster)
                } else if target != self.me.instance {
                    Frame::Refuse(Refusal::Instance)
                } else {
                    Frame::Ack {
                        seq,
                        digest: self.table.digest().total(),
                        outlook: self.outlook(now),
                    }
                };
                self.send_frame(stream, &answer);
            }
            (Purpose::Serve(serve), Frame::WhoHas { cluster, name }) if serve.may_tell_name() => {
                serve.on_name_told();
                self.on_who_has(stream, &cluster, &name, now);
            }
            (Purpose::Pull(pull), Frame::State { from, members, .. }) if pull.asks_name => {
                self.on_name_told(stream, &from, &members, now);
            }
            (Purpose::Holder { addr, instance }, Frame::Ack { .. }) => {
                let (addr, instance) = (*addr, *instance);
                self.give_way(addr, instance, now);
            }
            (Purpose::Holder { .. }, Frame::Refuse(_)) => {
                self.end_stream(stream, StreamEnd::Closed, true, now);
            }
            // Only once per stream, because the answer may be as large as the table.
            (
                Purpose::Serve(serve),
                Frame::Pull {
                    cluster,
                    record,
                    buckets,
                },
            ) if !serve.expects_state() => {
                self.on_pull(stream, &cluster, record, &buckets, now);
            }
            (Purpose::Serve(serve), Frame::State { members, last, .. })
                if serve.expects_state() =>
            {
                self.on_returned_state(stream, &members, last, now);
            }
            (
                Purpose::Pull(pull),
                Frame::State {
                    from,
                    buckets,
                    members,
                    last,
                },
            ) => {
                pull.on_buckets(buckets);
                self.on_pulled_state(stream, &from, &members, last, now);
            }
            (Purpose::Pull(pull), Frame::Refuse(refusal)) => {
                pull.refused = Some(refusal.into());
                self.end_stream(stream, StreamEnd::Closed, true, now);
            }
            (
                Purpose::Probe { seq },
                Frame::Ack {
                    seq: acked,
                    digest,
                    outlook,
                },
            ) if *seq == acked => self.on_stream_ack(acked, digest, outlook, now),
            (
                Purpose::Serve(serve),
                Frame::Catch {
                    cluster,
                    lineage,
                    view,
                },
            ) if serve.may_tell_views() => {
                serve.on_views_told();
                self.on_catch(stream, &cluster, lineage, view, now);
            }
            (
                Purpose::Serve(_),
                Frame::Consensus {
                    cluster,
                    from,
                    tag,
                    configuration,
                    message_id,
                    bytes,
                    signature,
                },
            ) => {
                if cluster == self.cluster {
                    let message = (message_id, &*bytes, &signature);
                    self.agree(|replica, cx| {
                        replica.on_consensus_message(from.as_str(), tag, configuration, message, cx)
                    });
                } else {
                    self.stats.dropped.cluster += 1;
                }
                self.end_stream(stream, StreamEnd::Closed, true, now);
            }
            (
                Purpose::Catch(_),
                Frame::Cuts {
                    lineage,
                    first,
                    cuts,
                },
            ) => {
                self.agree(|replica, _| replica.on_cuts(lineage, first, cuts));
                self.end_stream(stream, StreamEnd::Closed, true, now);
            }
            (
                Purpose::Catch(_),
                Frame::Roster {
                    head,
                    standings,
                    removed,
                    last,
                    signature,
                },
            ) => {
                let end = last.then_some(signature);
                if self.on_roster(stream, head, standings, removed, end) {
                    self.end_stream(stream, StreamEnd::Closed, true, now);
                }
            }
            (Purpose::Catch(_), Frame::Refuse(_)) => {
                self.end_stream(stream, StreamEnd::Closed, true, now);
            }
            (
                Purpose::Serve(_),
                Frame::Link {
                    cluster,
                    from,
                    instance,
                    target,
                },
            ) => self.on_link(stream, &cluster, (from, instance), target, now),
            (Purpose::Link { to }, Frame::Linked) => {
                let to = to.clone();
                self.on_linked(stream, &to, now);
            }
            (Purpose::Link { to: with } | Purpose::Linked { by: with }, Frame::Unlink) => {
                let with = with.clone();
                self.on_unlink(stream, &with, now);
            }
            (
                Purpose::Link { to: with } | Purpose::Linked { by: with },
                Frame::LinkEnd { own, other },
            ) => {
                let with = with.clone();
                self.on_link_end(stream, &with, Ends { own, other });
            }
            (Purpose::Link { to }, Frame::Refuse(refusal)) => {
                let to = to.clone();
                self.on_link_refused(stream, &to, refusal, now);
            }
            (Purpose::Probe { seq }, Frame::Refuse(_)) => {
                let seq = *seq;
                self.on_round_failed(seq, Some(Silence::Replaced), now);
            }
            (
                Purpose::Serve(_) | Purpose::Pull(_) | Purpose::Catch(_) | Purpose::Keys(_),
                Frame::Keys {
                    cluster,
                    generation,
                    keys,
                },
            ) => self.on_keys(stream, &cluster, generation, &keys, now),
            (Purpose::Keys(_), Frame::KeysHeld(held)) => self.on_keys_held(stream, held, now),
            (Purpose::Serve(_), Frame::Speaks { cluster, .. }) if cluster == self.cluster => {
                let frame = self.speaks_frame();
                self.send_frame(stream, &frame);
            }
            (Purpose::Speaks(asked), Frame::Speaks { protocol, .. }) => {
                let asked = asked.clone();
                self.on_speaks(&asked, protocol);
                self.end_stream(stream, StreamEnd::Closed, true, now);
            }
            (
                Purpose::Serve(_),
                Frame::Call(CallMessage::Hello {
                    cluster,
                    from,
                    instance,
                }),
            ) => self.on_hello(stream, (cluster, from, instance), now),
            (Purpose::Called, Frame::Call(message)) => self.on_called(stream, message),
            (Purpose::Calls, Frame::Call(message)) => self.on_call_said(stream, message),
            (
                Purpose::Serve(_)
                | Purpose::Calls
                | Purpose::Called
                | Purpose::Pull(_)
                | Purpose::Probe { .. }
                | Purpose::Catch(_)
                | Purpose::Consensus(_)
                | Purpose::Link { .. }
                | Purpose::Linked { .. }
                | Purpose::Holder { .. }
                | Purpose::Keys(_)
                | Purpose::Speaks(_),
                _,
            ) => {
                self.stats.dropped.unexpected += 1;
                self.end_stream(stream, StreamEnd::Closed, true, now);
            }
        }
    }

    /// Opens a stream. Returns `None` if there are too many, or if this node has stopped, which an
    /// earlier part of the current datagram may have caused.
    pub(super) fn open_stream(
        &mut self,
        to: SocketAddr,
        purpose: Purpose,
        now: Time,
    ) -> Option<StreamId> {
        let asks_holder = matches!(purpose, Purpose::Holder { .. }) && self.lost_name();
        if !self.is_active() && !asks_holder {
            return None;
        }
        let Some(stream) = self.streams.add(purpose) else {
            self.stats.dropped.busy += 1;
            return None;
        };
        self.stats.streams_opened += 1;
        self.actions.push_back(Action::Connect { stream, to });
        let patience = self.streams.purpose(stream).map(Purpose::patience);
        self.set_timer(
            Timer::Stream(stream),
            now + patience.unwrap_or(limits::STREAM_IDLE),
        );
        Some(stream)
    }

    pub(super) fn send_frame(&mut self, stream: StreamId, frame: &Frame) {
        self.send_bytes(stream, [encode_frame(frame)]);
    }

    /// Sends encoded frames. They are dropped if the stream is not ready yet.
    pub(super) fn send_bytes(&mut self, stream: StreamId, frames: impl IntoIterator<Item = Wiped>) {
        let Some(open) = self.streams.open.get_mut(&stream) else {
            return;
        };
        let sends = frames.into_iter().map(|frame| open.channel.seal(frame));
        let sends = sends.filter(|bytes| !bytes.is_empty());
        let sends = sends.map(|bytes| Action::Send { stream, bytes });
        self.actions.extend(sends);
    }

    /// Restarts a stream's idle timeout after progress. Links have no timeout, and an
    /// unauthenticated peer keeps its original deadline.
    fn keep_stream(&mut self, stream: StreamId, now: Time) {
        let open = self.streams.open.get(&stream);
        let is_known = !self.streams.strangers.contains(&stream);
        let purpose = open.map(|open| &open.purpose);
        if is_known && let Some(purpose) = purpose.filter(|purpose| !purpose.is_link()) {
            let patience = purpose.patience();
            self.set_timer(Timer::Stream(stream), now + patience);
        }
    }

    /// Removes a stream and notifies its owner. With `close`, also asks the caller to close it.
    pub(super) fn end_stream(&mut self, stream: StreamId, end: StreamEnd, close: bool, now: Time) {
        let Some(open) = self.streams.open.remove(&stream) else {
            return;
        };
        self.streams.messages.forget(stream);
        self.streams.strangers.remove(&stream);
        self.timers.cancel(&Timer::Stream(stream));
        if close {
            self.actions.push_back(Action::Close { stream });
        }
        // A close by this node is no evidence about the peer.
        let end = if close && end == StreamEnd::Closed {
            StreamEnd::Reset
        } else {
            end
        };
        match open.purpose {
            Purpose::Probe { seq } => match end {
                StreamEnd::Refused => self.on_stream_probe(seq, StreamProbe::Refused, now),
                StreamEnd::Failed => self.on_stream_probe(seq, StreamProbe::Failed, now),
                // The stream was accepted. The round's timeout detects the missing answer.
                StreamEnd::Closed | StreamEnd::Reset => {}
            },
            Purpose::Pull(pull) => self.on_pull_over(stream, *pull, end, now),
            Purpose::Catch(_) => self.agree(|replica, cx| replica.on_catch_up_closed(stream, cx)),
            Purpose::Link { to } => self.on_our_link_over(stream, &to, end, now),
            Purpose::Linked { by } => self.on_their_link_over(stream, &by, end, now),
            Purpose::Holder { .. } => self.on_holder_gone(now),
            Purpose::Keys(offer) => self.on_offer_over(offer, now),
            Purpose::Speaks(asked) => self.on_speaker_over(stream, &asked, end, now),
            Purpose::Consensus(_) => {
                self.agree(|replica, cx| replica.on_stream_message_closed(stream, cx))
            }
            Purpose::Calls => self.on_call_over(stream, end),
            Purpose::Called => self.on_caller_closed(stream),
            Purpose::Serve(_) => {}
        }
    }

    /// The state of the pull on this stream, if it is one.
    pub(super) fn pull_on(&mut self, stream: StreamId) -> Option<&mut Pull> {
        match self.streams.purpose_mut(stream)? {
            Purpose::Pull(pull) => Some(pull),
            Purpose::Probe { .. }
            | Purpose::Serve(_)
            | Purpose::Catch(_)
            | Purpose::Consensus(_)
            | Purpose::Link { .. }
            | Purpose::Linked { .. }
            | Purpose::Holder { .. }
            | Purpose::Keys(_)
            | Purpose::Calls
            | Purpose::Called
            | Purpose::Speaks(_) => None,
        }
    }

    /// The state of this inbound stream, if it is serving requests.
    pub(super) fn serve_on(&mut self, stream: StreamId) -> Option<&mut Serve> {
        match self.streams.purpose_mut(stream)? {
            Purpose::Serve(serve) => Some(serve),
            Purpose::Probe { .. }
            | Purpose::Pull(_)
            | Purpose::Catch(_)
            | Purpose::Consensus(_)
            | Purpose::Link { .. }
            | Purpose::Linked { .. }
            | Purpose::Holder { .. }
            | Purpose::Keys(_)
            | Purpose::Calls
            | Purpose::Called
            | Purpose::Speaks(_) => None,
        }
    }
}
