//! Fuzz targets for bytes from the network: decoding, decryption, and delivery to a node.

use std::time::Duration;

use super::steps::ring;
use super::world::{Setup, World, address, cluster};
use crate::agreed_state::{Cut, Lineage, Roster, Voter, VoterId};
use crate::agreement::{decode_roster, encode_roster};
use crate::base::Config;
use crate::members::NameHash;
use crate::node::{Node, StreamId};
use crate::wire::checks::{accept_datagram, accept_stream, frames, frames_in_pieces};
use crate::wire::encryption::{Channel, Crypto, Plaintext};
use crate::wire::{ClusterNameHash, Frame};

/// Delivers the input to a node as a datagram, both in plaintext and encrypted.
pub fn datagram(input: &[u8]) {
    let taken = accept_datagram(input, ClusterNameHash::of(&cluster()));
    let mut encrypted = input.to_vec();
    if taken.is_ok() {
        seal("n1").encrypt_datagram("n1", NameHash::of("n1"), &mut encrypted);
    }
    // Forming an encrypted cluster is slow, so do it for only some inputs.
    let encrypts = input.len().is_multiple_of(8);
    for keys in [false].into_iter().chain(encrypts.then_some(true)) {
        let mut world = pair(keys);
        for bytes in [input, &encrypted] {
            world.call(0, |node, now| {
                node.handle_datagram(address(8), bytes, now);
            });
        }
        world.live(Duration::from_millis(20));
    }
    assert_decrypts_only_intact(input);
}

/// Only decodes the input as a datagram.
pub fn decode_datagram(input: &[u8]) {
    let _ = accept_datagram(input, ClusterNameHash::of(&cluster()));
}

/// Only decodes the input as stream frames, and applies their cuts to a roster, which must survive
/// being stored.
pub fn decode_stream(input: &[u8]) {
    accept_stream(input);
    for frame in frames(input).0 {
        let Frame::Cuts { lineage, cuts, .. } = frame else {
            continue;
        };
        let mut roster = Roster::genesis(
            Lineage {
                generation: 0,
                ..lineage
            },
            Voter {
                name: cluster(),
                id: VoterId(1),
            },
        );
        for (cut, _) in cuts {
            let cut = Cut {
                leader: None,
                voters: None,
                ..Cut::clone(&cut)
            };
            roster.apply_encoded(&cut, &cut.encoded());
            assert_eq!(
                decode_roster(&encode_roster(&roster)).as_ref(),
                Some(&roster)
            );
        }
    }
}

fn assert_decrypts_only_intact(input: &[u8]) {
    let mut encrypted = b"\x01".to_vec();
    encrypted.extend(
        input
            .iter()
            .take(crate::base::limits::PLAIN_DATAGRAM_BYTES - 1),
    );
    let (plain, mut decrypted) = (encrypted.clone(), Vec::new());
    let to = NameHash::of("n2");
    seal("n1").encrypt_datagram("n1", to, &mut encrypted);
    let other = seal("n2");
    let origin = other.decrypt_datagram(NameHash::of("n3"), &encrypted, &mut decrypted);
    assert!(origin.is_err(), "nor does it open to others");
    let origin = other.decrypt_datagram(to, &encrypted, &mut decrypted);
    assert!(origin.is_ok() && decrypted == plain, "it opens as it was");
    let place = usize::from(input.first().copied().unwrap_or_default()) % encrypted.len();
    encrypted[place] ^= 1 << (input.len() % 8);
    let origin = other.decrypt_datagram(to, &encrypted, &mut decrypted);
    assert!(origin.is_err(), "what was changed does not open");
}

/// Checks that the input gives the same frames however it is split, and delivers it on an incoming
/// and an outgoing stream.
pub fn stream(input: &[u8]) {
    decode_stream(input);
    let whole = frames(input);
    assert_eq!(frames_in_pieces(input, 1), whole);
    assert_eq!(frames_in_pieces(input, 7), whole);
    let mut world = pair(false);
    let accepted = world.call(0, |node, now| node.handle_stream_accepted(address(8), now));
    if let Some(Some(stream)) = accepted {
        world.greet(
            0,
            stream,
            &crate::wire::checks::greeting(&super::world::cluster()),
        );
        feed(&mut world, stream, input);
    }
    // No node has this address, so the input serves as the seed's response.
    let seed = address(9).to_string();
    world.call(0, |node, now| drop(node.join(&[seed], now)));
    world.live(Duration::from_millis(5));
    if let Some((_, stream)) = world.insider.stream(&mut super::script::Script(&[])) {
        world.greet(0, stream, &crate::wire::checks::welcome());
        feed(&mut world, stream, input);
    }
    world.live(Duration::from_millis(20));
}

fn feed(world: &mut World, stream: StreamId, input: &[u8]) {
    let pieces = input.chunks(input.len() / 2 + 1);
    pieces.for_each(|piece| world.say(0, stream, piece));
}

/// Delivers the input to both ends of an encrypted stream, before, during and after the handshake.
pub fn handshake(input: &[u8]) {
    for keys in [true, false] {
        let mut world = World::new(setup(keys), 1);
        world.connect_insider(0);
        if let Some((at, stream)) = world.insider.stream(&mut super::script::Script(&[])) {
            world.call(at, |node: &mut Node, now| {
                node.handle_stream_data(stream, input, now);
            });
            world.check();
        }
    }
    assert_split_invariant(Channel::called, input);
    assert_split_invariant(|| Channel::call(&mut seal("n1"), Some(0)).0, input);
    corrupt_handshake(input);
}

fn seal(of: &str) -> Crypto {
    let mut entropy = [3; 32];
    entropy[..of.len()].copy_from_slice(of.as_bytes());
    let mut seal = Crypto::new(cluster(), entropy);
    seal.set(Some(ring()), Plaintext::Refuse);
    seal
}

/// Checks that the result does not depend on how the input is split, and that it yields no
/// plaintext.
fn assert_split_invariant(channel: impl Fn() -> Channel, input: &[u8]) {
    let mut whole_seal = seal("n2");
    let whole = channel().take(&mut whole_seal, input);
    assert!(whole.plain.is_empty(), "nobody sealed that");
    let (mut channel, mut seal) = (channel(), seal("n2"));
    let (mut reply, mut fault) = (Vec::new(), None);
    for byte in input.chunks(1) {
        let taken = channel.take(&mut seal, byte);
        assert!(taken.plain.is_empty(), "nobody sealed that");
        reply.extend(taken.reply);
        if taken.fault.is_some() {
            fault = taken.fault;
            break;
        }
    }
    assert_eq!((reply, fault), (whole.reply, whole.fault));
}

/// Runs a valid handshake, in which one byte may be corrupted in transit, and then sends the input.
fn corrupt_handshake(input: &[u8]) {
    let [where_to, place, change, rest @ ..] = input else {
        return;
    };
    let (mut ours, mut theirs) = (seal("n1"), seal("n2"));
    let (mut caller, mut first) = Channel::call(&mut ours, Some(0));
    let mut called = Channel::called();
    let corrupt = |bytes: &mut Vec<u8>| {
        let place = usize::from(*place) % bytes.len();
        bytes[place] ^= change;
    };
    if where_to % 3 == 0 {
        corrupt(&mut first);
    }
    let mut answer = called.take(&mut theirs, &first).reply;
    if where_to % 3 == 1 && !answer.is_empty() {
        corrupt(&mut answer);
    }
    let taken = caller.take(&mut ours, &answer);
    let honest = where_to % 3 == 2 || *change == 0;
    assert_eq!(taken.is_open, honest, "only an honest handshake opens");
    if !honest {
        return;
    }
    let mut encrypted = caller.seal(rest.to_vec().into());
    assert_eq!(&*called.take(&mut theirs, &encrypted).plain, rest);
    encrypted = called.seal(rest.to_vec().into());
    assert_eq!(&*caller.take(&mut ours, &encrypted).plain, rest);
    let forged = caller.take(&mut ours, rest);
    assert!(forged.plain.is_empty(), "nobody sealed that");
}

/// Two members that know each other, both with keys or both without.
fn pair(keys: bool) -> World {
    let mut world = World::new(setup(keys), 2);
    world.gather();
    world
}

fn setup(keys: bool) -> Setup {
    Setup {
        config: Config::local(),
        keys: keys.then(ring),
        plaintext: Plaintext::Refuse,
        votes: true,
    }
}
