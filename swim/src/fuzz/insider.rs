//! A simulated peer that has the cluster key and sends arbitrary messages.

use std::collections::BTreeMap;
use std::net::SocketAddr;

use super::script::Script;
use super::world::{Datagram, World, address, cluster, name};
use crate::base::limits;
use crate::members::{Incarnation, Instance, Name, NameHash};
use crate::node::{Node, StreamId};
use crate::wire::encryption::{Channel, Crypto, Keyring, Plaintext};
use crate::wire::{self, ClusterNameHash, Header, VERSION, ViewHeader};

/// The insider's host number, which is above those of the nodes.
const HOST: usize = 8;

/// Maximum number of streams that the insider keeps.
const STREAMS: usize = 8;

/// A peer that has the key but does not follow the protocol.
#[derive(Debug)]
pub(super) struct Insider {
    seal: Crypto,
    /// The view information from the last datagram that it observed.
    view_header: ViewHeader,
    /// Its streams by host and stream id, each with the bytes that are still to be sent.
    streams: BTreeMap<(usize, StreamId), (Channel, Vec<u8>)>,
    /// The greeting, or its answer, that is still to be sent on each stream.
    openings: BTreeMap<(usize, StreamId), wire::Frame>,
    decrypted: Vec<u8>,
}

impl Insider {
    pub(super) fn new(keys: Option<Keyring>, plaintext: Plaintext) -> Insider {
        let mut seal = Crypto::new(cluster(), [9; 32]);
        seal.set(keys, plaintext);
        Insider {
            seal,
            view_header: ViewHeader::default(),
            streams: BTreeMap::new(),
            openings: BTreeMap::new(),
            decrypted: Vec::new(),
        }
    }

    /// Observes a datagram from a node, and asserts that it can be decoded.
    pub(super) fn observe(&mut self, datagram: &Datagram) {
        let (to, datagram) = (receiver(datagram.to), &datagram.bytes);
        let mut decrypted = std::mem::take(&mut self.decrypted);
        // The node's keys may have changed.
        if self
            .seal
            .decrypt_datagram(to, datagram, &mut decrypted)
            .is_ok()
        {
            let said = wire::decode(&decrypted, ClusterNameHash::of(&cluster()));
            self.view_header = said
                .expect("a node says what others take")
                .header
                .view_header;
        }
        self.decrypted = decrypted;
    }

    /// A node opened a stream to the insider.
    pub(super) fn called(&mut self, at: usize, stream: StreamId) {
        self.keep(at, stream, Channel::called(), Vec::new());
        self.openings.insert((at, stream), wire::checks::welcome());
    }

    fn keep(&mut self, at: usize, stream: StreamId, channel: Channel, first: Vec<u8>) {
        if self.streams.len() == STREAMS {
            self.streams.pop_first();
        }
        self.streams.insert((at, stream), (channel, first));
    }

    /// A node sent data on one of the insider's streams.
    pub(super) fn hear(&mut self, at: usize, stream: StreamId, bytes: &[u8]) {
        if let Some((channel, reply)) = self.streams.get_mut(&(at, stream)) {
            let taken = channel.take(&mut self.seal, bytes);
            reply.extend(taken.reply);
        }
    }

    /// A node closed one of the insider's streams.
    pub(super) fn lose(&mut self, at: usize, stream: StreamId) {
        self.streams.remove(&(at, stream));
    }

    /// Chooses one of the insider's streams.
    pub(super) fn stream(&self, script: &mut Script<'_>) -> Option<(usize, StreamId)> {
        let at = script.below(self.streams.len().max(1));
        self.streams.keys().rev().nth(at).copied()
    }

    /// Modifies a datagram and encrypts it again. Returns `None` if it cannot be decrypted.
    pub(super) fn tamper(
        &mut self,
        datagram: &Datagram,
        script: &mut Script<'_>,
    ) -> Option<Vec<u8>> {
        let (to, mut plain) = (receiver(datagram.to), Vec::new());
        self.seal
            .decrypt_datagram(to, &datagram.bytes, &mut plain)
            .ok()?;
        let at = script.below(plain.len().max(1));
        match script.below(4) {
            0 => plain.truncate(at.max(1)),
            1 => {
                let rest = script.bytes();
                plain.truncate(plain.len() - at);
                plain.extend_from_slice(rest);
            }
            _ => {
                let change = script.byte();
                let end = plain.len();
                if let Some(byte) = plain.get_mut(end.saturating_sub(at + 1)) {
                    *byte ^= change;
                }
            }
        }
        Some(self.encrypted(plain, to))
    }

    fn encrypted(&mut self, mut plain: Vec<u8>, to: NameHash) -> Vec<u8> {
        plain.truncate(limits::PLAIN_DATAGRAM_BYTES);
        let said = wire::decode(&plain, ClusterNameHash::of(&cluster()));
        let from = said.map_or_else(|_| "x".to_owned(), |said| said.header.from.to_owned());
        self.seal.encrypt_datagram(&from, to, &mut plain);
        plain
    }
}

/// The name hash of the member at an address.
fn receiver(at: SocketAddr) -> NameHash {
    let mut hosts = 0..=HOST;
    let host = hosts.find(|host| address(*host) == at).unwrap_or(HOST);
    NameHash::of(name(host).as_str())
}

impl World {
    /// A datagram with a valid header, from any sender, followed by arbitrary bytes.
    pub(super) fn forge(&mut self, script: &mut Script<'_>) -> Datagram {
        let (to, from) = (script.below(self.hosts.len()), script.below(HOST + 1));
        let target = &self.hosts[to].node;
        let (name, addr) = self.whoever(from);
        let known = target.member(name.as_str());
        let instance = known.as_ref().map_or(Instance(500), |known| known.instance);
        let incarnation = known.map_or(0, |known| known.incarnation.0);
        let instance = match script.below(8) {
            0 => Instance(instance.0.saturating_add(1)),
            1 => Instance(u64::MAX),
            2 => Instance(0),
            _ => instance,
        };
        let incarnation = match script.below(8) {
            0 => incarnation.saturating_add(1),
            1 => u32::MAX,
            _ => incarnation,
        };
        let digest = match script.below(4) {
            0 => u64::from(script.byte()),
            _ => target.digest(),
        };
        let mut view_header = self.insider.view_header;
        match script.below(8) {
            0 => view_header = ViewHeader::default(),
            1 => view_header.view.0 = view_header.view.0.saturating_add(script.byte().into()),
            2 => view_header.view.0 = limits::VIEWS - 1,
            3 => view_header.quorum_age = script.byte(),
            _ => {}
        }
        let header = Header {
            cluster: ClusterNameHash::of(&cluster()),
            from: name.as_str(),
            instance,
            incarnation: Incarnation(incarnation),
            digest: digest.to_le_bytes(),
            view_header,
        };
        let mut plain = Vec::new();
        wire::encode_head(&header, &wire::Message::Gossip, &mut plain);
        // Replace the message, which is one byte.
        plain.pop();
        plain.extend_from_slice(script.bytes());
        Datagram {
            from: addr,
            to: address(to),
            bytes: self.insider.encrypted(plain, receiver(address(to))),
        }
    }

    fn whoever(&self, at: usize) -> (Name, SocketAddr) {
        let known = at < self.hosts.len();
        let at = if known { at } else { HOST };
        (name(at), address(at))
    }

    /// The insider opens a stream to a node.
    pub(super) fn connect_insider(&mut self, at: usize) {
        let from = address(HOST);
        let stream = self.call(at, |node, now| node.handle_stream_accepted(from, now));
        if let Some(Some(stream)) = stream {
            let (channel, first) = Channel::call(&mut self.insider.seal, None);
            self.insider.keep(at, stream, channel, first);
            self.insider
                .openings
                .insert((at, stream), wire::checks::greeting(&cluster()));
        }
    }

    /// The insider sends a frame with a valid header and an arbitrary body.
    pub(super) fn forge_frame(&mut self, script: &mut Script<'_>) {
        let Some((at, stream)) = self.insider.stream(script) else {
            return;
        };
        self.shake_hands(at, stream);
        let (choice, body) = (script.byte(), script.bytes());
        let kind = choice % 16;
        // One stream in 16 begins like that of an unsupported release.
        if let Some(opening) = self
            .insider
            .openings
            .remove(&(at, stream))
            .filter(|_| choice < 240)
        {
            self.greet(at, stream, &opening);
        }
        let length = u32::try_from(body.len()).expect("an input is short");
        let mut frame = length.to_le_bytes().to_vec();
        frame.extend_from_slice(&[VERSION, kind]);
        frame.extend_from_slice(body);
        let Some((channel, _)) = self.insider.streams.get_mut(&(at, stream)) else {
            return;
        };
        let bytes = channel.seal(frame.into());
        self.say(at, stream, &bytes);
    }

    /// Sends a greeting or its answer, without which a node refuses most frames.
    pub(super) fn greet(&mut self, at: usize, stream: StreamId, opening: &wire::Frame) {
        let frame = wire::encode_frame(opening);
        let bytes = match self.insider.streams.get_mut(&(at, stream)) {
            Some((channel, _)) => channel.seal(frame).to_vec(),
            None => frame.to_vec(),
        };
        self.say(at, stream, &bytes);
    }

    /// Sends the insider's pending handshake messages until none is left.
    pub(super) fn shake_hands(&mut self, at: usize, stream: StreamId) {
        while let Some((_, reply)) = self.insider.streams.get_mut(&(at, stream))
            && !reply.is_empty()
        {
            let bytes = std::mem::take(reply);
            self.say(at, stream, &bytes);
        }
    }

    /// Delivers bytes on a node's stream.
    pub(super) fn say(&mut self, at: usize, stream: StreamId, bytes: &[u8]) {
        self.call(at, |node: &mut Node, now| {
            node.handle_stream_data(stream, bytes, now);
        });
    }
}
