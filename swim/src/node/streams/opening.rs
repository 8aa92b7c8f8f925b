//! Outbound streams: the handshake, if encryption is on, and the first frame for each purpose.

use super::super::outputs::Action;
use super::super::{Node, Timer};
use super::{Purpose, Stream};
use crate::detector::StreamProbe;
use crate::limits;
use crate::stream::StreamId;
use crate::time::Time;
use crate::wire::encryption::Channel;
use crate::wire::{Frame, encode_frame};

impl Node {
    /// Reports that the stream of an [`Action::Connect`] is connected.
    ///
    /// In this example, bert joins anna. `sent` drains a node, and returns the bytes that it sends
    /// on the stream:
    ///
    /// ```
    /// # use muster_swim::{Action, Config, Identity, Instance, Memory, Name, Node, Tags, Time};
    /// # use muster_swim::VoterKey;
    /// # type Outcome<T> = Result<T, Box<dyn std::error::Error>>;
    /// # fn member(name: &str, addr: &str) -> Outcome<Node> {
    /// #     let identity = Identity {
    /// #         cluster: Name::new("example")?,
    /// #         name: Name::new(name)?,
    /// #         addr: addr.parse()?,
    /// #         instance: Instance(1),
    /// #         tags: Tags::default(),
    /// #     };
    /// #     let memory = Memory::volatile(VoterKey::from_seed(&[name.as_bytes()[0]; 32]));
    /// #     Ok(Node::new(Config::lan(), identity, memory, 1, Time::ZERO)?)
    /// # }
    /// # /// Drains a node, and returns the bytes that it sends on its stream.
    /// # fn sent(node: &mut Node) -> Vec<u8> {
    /// #     while node.poll_transmit(&mut Vec::new()).is_some() {}
    /// #     while node.poll_event().is_some() {}
    /// #     let actions = std::iter::from_fn(|| node.poll_action());
    /// #     let sent = actions.filter_map(|action| match action {
    /// #         Action::Send { bytes, .. } => Some(bytes),
    /// #         _ => None,
    /// #     });
    /// #     sent.flatten().collect()
    /// # }
    /// # let now = Time::ZERO;
    /// # let mut anna = member("anna", "10.0.0.1:7946")?;
    /// # anna.handle_timeout(now);
    /// # sent(&mut anna);
    /// # let mut bert = member("bert", "10.0.0.2:7946")?;
    /// let seed = "anna.example:7946".to_owned();
    /// bert.join(&[seed.clone()], now)?;
    /// sent(&mut bert);
    /// bert.handle_resolved(&seed, &[anna.me().addr], now);
    /// let Some(Action::Connect { stream, to }) = bert.poll_action() else { panic!() };
    /// assert_eq!(to, anna.me().addr);
    /// sent(&mut bert);
    /// // Each side has its own ID for the stream.
    /// let theirs = anna.handle_stream_accepted(bert.me().addr, now).expect("there is room");
    /// sent(&mut anna);
    /// bert.handle_stream_connected(stream, now);
    /// for _ in 0..3 {
    ///     anna.handle_stream_data(theirs, &sent(&mut bert), now);
    ///     bert.handle_stream_data(stream, &sent(&mut anna), now);
    /// }
    /// assert_eq!(anna.digest(), bert.digest(), "they know the same members");
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    pub fn handle_stream_connected(&mut self, stream: StreamId, now: Time) {
        self.enter(now);
        let Some(open) = self.streams.open.get_mut(&stream) else {
            return;
        };
        let key = if let Purpose::Keys(offer) = &open.purpose {
            Some(offer.key)
        } else {
            None
        };
        let (channel, first) = Channel::call(&mut self.seal, key);
        open.channel = channel;
        let is_open = open.channel.is_open();
        if let Purpose::Probe { seq } = open.purpose {
            // The kernel accepts a connection even if the process is stalled.
            self.on_stream_probe(seq, StreamProbe::Accepted, now);
        }
        if is_open {
            return self.on_stream_open(stream, now);
        }
        self.actions.push_back(Action::Send {
            stream,
            bytes: first,
        });
        self.keep_stream(stream, now);
    }

    /// Sends the first frame on an outbound stream that is ready.
    pub(super) fn on_stream_open(&mut self, stream: StreamId, now: Time) {
        let Some(open) = self.streams.open.get(&stream) else {
            return;
        };
        match &open.purpose {
            Purpose::Probe { seq } => {
                let seq = *seq;
                let Some(round) = self.probes.get(seq) else {
                    return;
                };
                let (cluster, target) = (self.cluster.clone(), round.instance);
                let ping: Frame = Frame::Ping {
                    cluster,
                    target,
                    seq,
                };
                self.send_frame(stream, &ping);
            }
            Purpose::Pull(pull) => {
                let frame = if pull.asks_name {
                    encode_frame(&self.who_has_frame())
                } else {
                    encode_frame(&self.pull_frame())
                };
                self.send_bytes(stream, [frame]);
                if let Some(pull) = self.pull_on(stream) {
                    pull.spoke = true;
                }
            }
            Purpose::Catch(_) => {
                let frame = self.catch_frame();
                self.send_frame(stream, &frame);
            }
            Purpose::Consensus(frame) => {
                let frame = frame.clone();
                // The receiver closes the stream once it has the message.
                self.send_bytes(stream, [frame]);
            }
            Purpose::Link { to } => {
                let to = to.clone();
                self.introduce(stream, &to);
                self.set_timer(Timer::Stream(stream), now + limits::STREAM_IDLE);
            }
            Purpose::Holder { instance, .. } => {
                let instance = *instance;
                self.ask_holder(stream, instance);
            }
            Purpose::Keys(_) => self.offer_keys(stream, now),
            Purpose::Speaks(_) => {
                let frame = self.speaks_frame();
                self.send_frame(stream, &frame);
                if let Some(Purpose::Speaks(asked)) = self.streams.purpose_mut(stream) {
                    asked.spoke = true;
                }
            }
            Purpose::Calls => return self.on_call_open(stream),
            Purpose::Serve(_) | Purpose::Linked { .. } | Purpose::Called => return,
        }
        self.keep_stream(stream, now);
    }

    /// Closes the stream of a finished probe round.
    pub(in crate::node) fn close_stream_of_round(&mut self, round: u32) {
        let of_round = |stream: &Stream| match stream.purpose {
            Purpose::Probe { seq } => seq == round,
            Purpose::Pull(_)
            | Purpose::Serve(_)
            | Purpose::Catch(_)
            | Purpose::Consensus(_)
            | Purpose::Link { .. }
            | Purpose::Linked { .. }
            | Purpose::Holder { .. }
            | Purpose::Keys(_)
            | Purpose::Calls
            | Purpose::Called
            | Purpose::Speaks(_) => false,
        };
        let found = self
            .streams
            .open
            .iter()
            .find(|(_, stream)| of_round(stream));
        if let Some((&stream, _)) = found {
            self.streams.open.remove(&stream);
            self.timers.cancel(&Timer::Stream(stream));
            self.actions.push_back(Action::Close { stream });
        }
    }
}
