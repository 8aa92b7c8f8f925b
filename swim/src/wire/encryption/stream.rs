//! Encryption and decryption of streams.

use std::fmt;

use snow::params::{CipherChoice, DHChoice, HashChoice};
use snow::resolvers::{BoxedCryptoResolver, CryptoResolver, DefaultResolver};
use snow::types::{Cipher, Dh, Hash, Random};
use snow::{Builder, HandshakeState, TransportState};

use rand::rngs::StdRng;
use rand::{Rng as _, RngExt as _, SeedableRng as _};

use super::{Crypto, Derived, KeyId};
use crate::wire::wiped::Wiped;
use crate::wire::{DropReason, VERSION};

const PATTERN: &str = "Noise_NNpsk0_25519_ChaChaPoly_BLAKE2s";

/// Follows the version and the key number. Read as part of a plain frame's length, it would exceed
/// every limit.
const MARK: [u8; 2] = [0xff, 0xff];

/// The size of the prefix that starts an encrypted stream.
const PREAMBLE_BYTES: usize = 4;

/// The reply to a stream that cannot be decrypted. It is the only plaintext that an encrypting node
/// sends. It reveals nothing, and serves only to give a peer with the wrong key a useful error.
const REJECTION: [u8; PREAMBLE_BYTES] = [VERSION, 0, 0xfe, 0xff];

/// The size of the length prefix of each message.
const LENGTH_BYTES: usize = 2;
const TAG_BYTES: usize = 16;

/// The size of each handshake message: an ephemeral key and a tag (Noise, section 7.5, NNpsk0).
const HANDSHAKE_BYTES: usize = 48;

/// Maximum plaintext size of one message. A stream buffers at most one incomplete message.
const CHUNK_BYTES: usize = 16 * 1024;

/// The encryption state of one stream.
pub(crate) struct Channel {
    stage: Stage,
    /// Received bytes that do not yet form a complete message.
    held: Vec<u8>,
    key: Option<KeyId>,
}

enum Stage {
    /// An incoming stream. Its first bytes will show whether it is encrypted.
    Incoming,
    /// An outgoing stream that waits for the handshake response.
    Handshaking(Box<HandshakeState>),
    Encrypted(Box<TransportState>),
    /// An outgoing plaintext stream that has not received a response yet.
    AwaitingPlain,
    Plain,
}

impl fmt::Debug for Channel {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let stage = match self.stage {
            Stage::Incoming => "incoming",
            Stage::Handshaking(_) => "handshaking",
            Stage::Encrypted(_) => "encrypted",
            Stage::AwaitingPlain => "awaiting-plain",
            Stage::Plain => "plain",
        };
        f.debug_struct("Channel")
            .field("stage", &stage)
            .field("held", &self.held.len())
            .field("key", &self.key)
            .finish()
    }
}

/// The result of processing received bytes.
#[derive(Debug, Default)]
pub(crate) struct Received {
    /// The decrypted data.
    pub(crate) plain: Wiped,
    /// Bytes to send immediately.
    pub(crate) reply: Vec<u8>,
    /// Set when the handshake of an outgoing stream completes, so that its request can be sent.
    pub(crate) is_open: bool,
    /// Set if the stream must be closed.
    pub(crate) fault: Option<Fault>,
}

/// Why a stream must be closed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Fault {
    /// The received bytes are invalid.
    Dropped(DropReason),
    /// The peer replied that it cannot decrypt this node's traffic.
    Rejected,
    /// The stream has outlived its key, as those between members do in every key rotation.
    KeyRemoved,
}

impl Channel {
    /// Creates the state of an incoming stream.
    pub(crate) fn called() -> Channel {
        Channel::at(Stage::Incoming)
    }

    fn at(stage: Stage) -> Channel {
        Channel {
            stage,
            held: Vec::new(),
            key: None,
        }
    }

    /// Creates the state of an outgoing stream, and returns the first bytes to send. `key` selects
    /// a key by its position in the keyring. It forces encryption whenever there is a keyring, even
    /// if other traffic is sent in plaintext.
    pub(crate) fn call(seal: &mut Crypto, key: Option<usize>) -> (Channel, Vec<u8>) {
        if !(seal.encrypts() || key.is_some() && seal.keys.is_some()) {
            return (Channel::at(Stage::AwaitingPlain), Vec::new());
        }
        let rng = seal.rng.random();
        let keys = seal.keys.as_ref();
        let key = keys.and_then(|keys| keys.derived.get(key.unwrap_or_default()));
        let begun = key.and_then(|key| {
            let mut handshake = begin(seal, key, rng, true)?;
            let mut first = vec![VERSION, key.id.number(), MARK[0], MARK[1]];
            append_handshake(&mut handshake, &mut first)?;
            Some((handshake, first, key.id))
        });
        match begun {
            Some((handshake, first, key)) => {
                let mut channel = Channel::at(Stage::Handshaking(Box::new(handshake)));
                channel.key = Some(key);
                (channel, first)
            }
            // This channel never opens, so nothing is sent on it.
            None => (Channel::called(), Vec::new()),
        }
    }

    /// Whether data can be sent.
    pub(crate) fn is_open(&self) -> bool {
        match self.stage {
            Stage::Encrypted(_) | Stage::AwaitingPlain | Stage::Plain => true,
            Stage::Incoming | Stage::Handshaking(_) => false,
        }
    }

    /// The key that encrypts the stream, once it is open.
    pub(crate) fn key(&self) -> Option<KeyId> {
        self.key.filter(|_| self.is_open())
    }

    /// The number of buffered bytes.
    #[cfg(test)]
    pub(crate) fn held(&self) -> usize {
        self.held.len()
    }

    /// Returns the bytes to send for `plain`. They are empty if the stream is not open yet.
    pub(crate) fn seal(&mut self, plain: Wiped) -> Vec<u8> {
        let transport = match &mut self.stage {
            Stage::AwaitingPlain | Stage::Plain => return plain.into_plain(),
            Stage::Incoming | Stage::Handshaking(_) => return Vec::new(),
            Stage::Encrypted(transport) => transport,
        };
        let messages = plain.len().div_ceil(CHUNK_BYTES);
        let mut encrypted = Vec::with_capacity(plain.len() + messages * (LENGTH_BYTES + TAG_BYTES));
        for chunk in plain.chunks(CHUNK_BYTES) {
            let start = encrypted.len();
            let length = chunk.len() + TAG_BYTES;
            encrypted.extend_from_slice(&length_of(length));
            encrypted.resize(start + LENGTH_BYTES + length, 0);
            let place = &mut encrypted[start + LENGTH_BYTES..];
            transport
                .write_message(chunk, place)
                .expect("a chunk has room, and 2^64 messages are never sent");
        }
        encrypted
    }

    /// Processes received bytes. A stream fails once its key has been removed, so a peer cannot
    /// keep using an old key through a stream that is already open.
    pub(crate) fn take(&mut self, seal: &mut Crypto, data: &[u8]) -> Received {
        let mut received = Received::default();
        if self.key.is_some_and(|key| !seal.has(key)) {
            received.fault = Some(Fault::KeyRemoved);
            return received;
        }
        if let Stage::Plain = self.stage {
            received.plain.extend_from_slice(data);
            return received;
        }
        self.held.extend_from_slice(data);
        let mut at = 0;
        while received.fault.is_none() {
            let rest = &self.held[at..];
            let step = match &mut self.stage {
                Stage::Incoming => Channel::on_preamble(seal, rest, &mut received),
                Stage::Handshaking(handshake) => {
                    on_handshake_response(handshake, rest, &mut received)
                }
                Stage::Encrypted(transport) => on_message(transport, rest, &mut received),
                Stage::AwaitingPlain => on_plain_response(rest, &mut received),
                Stage::Plain => {
                    received.plain.extend_from_slice(rest);
                    at = self.held.len();
                    break;
                }
            };
            match step {
                Step::Wait => break,
                Step::Used(count) => at += count,
                Step::Encrypted(count, transport, key) => {
                    at += count;
                    self.key = key.or(self.key);
                    self.stage = Stage::Encrypted(transport);
                }
                Step::Plain => self.stage = Stage::Plain,
                Step::Answered(count) => {
                    at += count;
                    let stage = std::mem::replace(&mut self.stage, Stage::Incoming);
                    match finished(stage) {
                        Some(transport) => {
                            self.stage = Stage::Encrypted(transport);
                            received.is_open = true;
                        }
                        None => received.fault = Some(Fault::Dropped(DropReason::Forged)),
                    }
                }
            }
        }
        self.held.drain(..at);
        if self.held.is_empty() {
            // Free the buffer, because a link stays open and idle for a long time.
            self.held = Vec::new();
        }
        received
    }

    /// Handles the first bytes of an incoming stream.
    fn on_preamble(seal: &mut Crypto, rest: &[u8], received: &mut Received) -> Step {
        let Some(preamble) = rest.first_chunk::<PREAMBLE_BYTES>() else {
            return Step::Wait;
        };
        let [version, number, mark @ ..] = *preamble;
        if mark != MARK {
            if seal.accepts_plaintext() {
                return Step::Plain;
            }
            return refuse(received, DropReason::Unencrypted);
        }
        if version != VERSION {
            return refuse(received, DropReason::Version);
        }
        if seal.numbered(number).next().is_none() {
            return refuse(received, DropReason::Key);
        }
        let Some(first) = rest.get(PREAMBLE_BYTES..) else {
            return Step::Wait;
        };
        let Some((message, count)) = handshake_message(first, received) else {
            return Step::Wait;
        };
        let rng: [u8; 32] = seal.rng.random();
        let mut answered = None;
        for key in seal.numbered(number) {
            answered = begin(seal, key, rng, false).and_then(|mut handshake| {
                handshake.read_message(message, &mut []).ok()?;
                let mut reply = Vec::with_capacity(LENGTH_BYTES + HANDSHAKE_BYTES);
                append_handshake(&mut handshake, &mut reply)?;
                let transport = handshake.into_transport_mode().ok()?;
                Some((reply, transport, key.id))
            });
            if answered.is_some() {
                break;
            }
        }
        let Some((reply, transport, id)) = answered else {
            return refuse(received, DropReason::Forged);
        };
        received.reply = reply;
        Step::Encrypted(PREAMBLE_BYTES + count, Box::new(transport), Some(id))
    }
}

enum Step {
    /// More bytes are needed.
    Wait,
    /// This many bytes were consumed.
    Used(usize),
    /// This many bytes were consumed, and the handshake of an incoming stream is complete.
    Encrypted(usize, Box<TransportState>, Option<KeyId>),
    /// This many bytes were consumed, and the handshake of an outgoing stream is complete.
    Answered(usize),
    /// The stream is not encrypted.
    Plain,
}

fn refuse(received: &mut Received, reason: DropReason) -> Step {
    received.reply = REJECTION.to_vec();
    received.fault = Some(Fault::Dropped(reason));
    Step::Wait
}

/// Handles the response to this node's handshake.
fn on_handshake_response(
    handshake: &mut HandshakeState,
    rest: &[u8],
    received: &mut Received,
) -> Step {
    if rest.starts_with(&REJECTION) {
        received.fault = Some(Fault::Rejected);
        return Step::Wait;
    }
    if REJECTION.starts_with(rest) {
        return Step::Wait;
    }
    let Some((message, count)) = handshake_message(rest, received) else {
        return Step::Wait;
    };
    match handshake.read_message(message, &mut []) {
        Ok(_) => Step::Answered(count),
        Err(_) => {
            received.fault = Some(Fault::Dropped(DropReason::Forged));
            Step::Wait
        }
    }
}

/// Handles the first response on a plaintext stream: either frames, or the peer's rejection.
fn on_plain_response(rest: &[u8], received: &mut Received) -> Step {
    if rest.starts_with(&REJECTION) {
        received.fault = Some(Fault::Rejected);
        Step::Wait
    } else if REJECTION.starts_with(rest) {
        Step::Wait
    } else {
        Step::Plain
    }
}

fn finished(stage: Stage) -> Option<Box<TransportState>> {
    match stage {
        Stage::Handshaking(handshake) => handshake.into_transport_mode().ok().map(Box::new),
        Stage::Incoming | Stage::Encrypted(_) | Stage::AwaitingPlain | Stage::Plain => None,
    }
}

/// Decrypts one transport message.
fn on_message(transport: &mut TransportState, rest: &[u8], received: &mut Received) -> Step {
    let Some((length, body)) = rest.split_first_chunk::<LENGTH_BYTES>() else {
        return Step::Wait;
    };
    let length = usize::from(u16::from_le_bytes(*length));
    if !(TAG_BYTES..=CHUNK_BYTES + TAG_BYTES).contains(&length) {
        received.fault = Some(Fault::Dropped(DropReason::Malformed));
        return Step::Wait;
    }
    let Some(message) = body.get(..length) else {
        return Step::Wait;
    };
    let start = received.plain.len();
    received.plain.extend_zeroed(length - TAG_BYTES);
    match transport.read_message(message, &mut received.plain[start..]) {
        Ok(_) => Step::Used(LENGTH_BYTES + length),
        Err(_) => {
            received.plain.truncate(start);
            received.fault = Some(Fault::Dropped(DropReason::Forged));
            Step::Wait
        }
    }
}

/// Returns a complete handshake message and its size including the length prefix. A wrong length is
/// rejected without waiting for the body.
fn handshake_message<'a>(rest: &'a [u8], received: &mut Received) -> Option<(&'a [u8], usize)> {
    let (length, body) = rest.split_first_chunk::<LENGTH_BYTES>()?;
    if usize::from(u16::from_le_bytes(*length)) != HANDSHAKE_BYTES {
        received.fault = Some(Fault::Dropped(DropReason::Malformed));
        return None;
    }
    let message = body.get(..HANDSHAKE_BYTES)?;
    Some((message, LENGTH_BYTES + HANDSHAKE_BYTES))
}

fn append_handshake(handshake: &mut HandshakeState, bytes: &mut Vec<u8>) -> Option<()> {
    let mut message = [0; HANDSHAKE_BYTES];
    let length = handshake.write_message(&[], &mut message).ok()?;
    bytes.extend_from_slice(&length_of(length));
    bytes.extend_from_slice(message.get(..length)?);
    Some(())
}

fn length_of(length: usize) -> [u8; LENGTH_BYTES] {
    u16::try_from(length)
        .expect("messages are bounded by their chunks")
        .to_le_bytes()
}

/// Builds the initial handshake state. It never returns `None`, because its parameters are
/// constants.
fn begin(seal: &Crypto, key: &Derived, rng: [u8; 32], initiates: bool) -> Option<HandshakeState> {
    let params = PATTERN.parse().ok()?;
    let mut prologue = b"muster stream".to_vec();
    prologue.extend_from_slice(&[VERSION, key.id.number()]);
    prologue.extend_from_slice(seal.cluster.as_str().as_bytes());
    let resolver: BoxedCryptoResolver = Box::new(Resolver(rng));
    let builder = Builder::with_resolver(params, resolver);
    let builder = builder.prologue(&prologue).ok()?;
    let builder = builder.psk(0, &key.streams).ok()?;
    let handshake = if initiates {
        builder.build_initiator()
    } else {
        builder.build_responder()
    };
    handshake.ok()
}

/// Provides snow's default primitives with the node's own random numbers, because the core must not
/// call the operating system.
struct Resolver([u8; 32]);

struct SeededRng(StdRng);

impl Random for SeededRng {
    fn try_fill_bytes(&mut self, dest: &mut [u8]) -> Result<(), snow::Error> {
        self.0.fill_bytes(dest);
        Ok(())
    }
}

impl CryptoResolver for Resolver {
    fn resolve_rng(&self) -> Option<Box<dyn Random>> {
        Some(Box::new(SeededRng(StdRng::from_seed(self.0))))
    }

    fn resolve_dh(&self, choice: &DHChoice) -> Option<Box<dyn Dh>> {
        DefaultResolver.resolve_dh(choice)
    }

    fn resolve_hash(&self, choice: &HashChoice) -> Option<Box<dyn Hash>> {
        DefaultResolver.resolve_hash(choice)
    }

    fn resolve_cipher(&self, choice: &CipherChoice) -> Option<Box<dyn Cipher>> {
        DefaultResolver.resolve_cipher(choice)
    }
}
