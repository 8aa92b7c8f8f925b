//! Encryption and decryption of datagrams.

use chacha20poly1305::AeadInOut;

use super::Crypto;
use crate::base::limits;
use crate::members::{Instance, NameHash};
use crate::wire::{DropReason, ENCRYPTED, VERSION};

const NONCE_BYTES: usize = 24;
const TAG_BYTES: usize = 16;

/// The bytes before the ciphertext: version, key number and nonce.
const HEAD_BYTES: usize = 2 + NONCE_BYTES;

const _: () = assert!(
    HEAD_BYTES + TAG_BYTES == 1 + limits::SEAL_BYTES,
    "a plain datagram's version is not encrypted"
);

/// The origin of a decrypted datagram, taken from its nonce.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Origin {
    sender: NameHash,
    process: [u8; 8],
    counter: u64,
}

impl Crypto {
    /// Encrypts a datagram from the member `from` in place, if encryption is on. It decrypts only
    /// for the member `to`.
    pub(crate) fn encrypt_datagram(&mut self, from: &str, to: NameHash, datagram: &mut Vec<u8>) {
        if !self.encrypts() {
            return;
        }
        self.counter += 1;
        let mut nonce = [0; NONCE_BYTES];
        nonce[..8].copy_from_slice(&NameHash::of(from).bytes());
        nonce[8..16].copy_from_slice(&self.process);
        nonce[16..].copy_from_slice(&self.counter.to_le_bytes());
        let Some(key) = self.primary() else { return };
        let length = datagram.len();
        datagram.resize(length - 1 + HEAD_BYTES, 0);
        datagram.copy_within(1..length, HEAD_BYTES);
        datagram[0] = ENCRYPTED;
        datagram[1] = key.id.number();
        datagram[2..HEAD_BYTES].copy_from_slice(&nonce);
        let associated = self.associated(key.id.number(), to);
        let (_, body) = datagram.split_at_mut(HEAD_BYTES);
        let tag = key
            .datagrams
            .encrypt_inout_detached(&nonce.into(), &associated, body.into())
            .expect("a datagram is shorter than the cipher allows");
        datagram.extend_from_slice(&tag);
    }

    /// Decrypts a datagram for the member `me` into `plain`. If plaintext is accepted, a plaintext
    /// datagram is copied unchanged and has no origin.
    pub(crate) fn decrypt_datagram(
        &self,
        me: NameHash,
        datagram: &[u8],
        plain: &mut Vec<u8>,
    ) -> Result<Option<Origin>, DropReason> {
        plain.clear();
        if datagram.len() > limits::DATAGRAM_BYTES {
            return Err(DropReason::TooLong);
        }
        let (&version, rest) = datagram.split_first().ok_or(DropReason::Malformed)?;
        if version != ENCRYPTED {
            if !self.accepts_plaintext() {
                return Err(DropReason::Unencrypted);
            }
            plain.extend_from_slice(datagram);
            return Ok(None);
        }
        let (&number, rest) = rest.split_first().ok_or(DropReason::Malformed)?;
        let (nonce, body) = rest
            .split_first_chunk::<NONCE_BYTES>()
            .ok_or(DropReason::Malformed)?;
        let (body, tag) = body
            .split_last_chunk::<TAG_BYTES>()
            .ok_or(DropReason::Malformed)?;
        let [sender, process, counter] = thirds(nonce);
        let (sender, counter) = (NameHash::from(sender), u64::from_le_bytes(counter));
        let mut keys = self.numbered(number).peekable();
        if keys.peek().is_none() {
            return Err(DropReason::Key);
        }
        if !self.windows.may_be_new(sender, process, counter) {
            return Err(DropReason::Replayed);
        }
        let associated = self.associated(number, me);
        for key in keys {
            plain.clear();
            plain.push(VERSION);
            plain.extend_from_slice(body);
            let buffer = (&mut plain[1..]).into();
            let decrypted =
                key.datagrams
                    .decrypt_inout_detached(nonce.into(), &associated, buffer, tag.into());
            if decrypted.is_ok() {
                return Ok(Some(Origin {
                    sender,
                    process,
                    counter,
                }));
            }
        }
        Err(DropReason::Forged)
    }

    /// Checks that a decrypted datagram's sender matches its nonce, and that it is not a replay.
    /// `current` is the sender's known instance. A process that has not been seen before is
    /// rejected if it claims an earlier instance.
    pub(crate) fn hear(
        &mut self,
        origin: Origin,
        from: &str,
        instance: Instance,
        current: Option<Instance>,
    ) -> Result<(), DropReason> {
        if origin.sender != NameHash::of(from) {
            return Err(DropReason::Forged);
        }
        let Origin {
            sender,
            process,
            counter,
        } = origin;
        if self
            .windows
            .hear(sender, process, (instance, current), counter)
        {
            Ok(())
        } else {
            Err(DropReason::Replayed)
        }
    }

    /// The associated data of a datagram. The receiver and the cluster name are not transmitted,
    /// because both sides know them.
    fn associated(&self, number: u8, to: NameHash) -> smallvec::SmallVec<[u8; 128]> {
        let mut bytes = smallvec::SmallVec::new();
        bytes.extend_from_slice(&[ENCRYPTED, number]);
        bytes.extend_from_slice(&to.bytes());
        bytes.extend_from_slice(self.cluster.as_str().as_bytes());
        bytes
    }
}

fn thirds(nonce: &[u8; NONCE_BYTES]) -> [[u8; 8]; 3] {
    let mut parts = [[0; 8]; 3];
    for (part, bytes) in parts.iter_mut().zip(nonce.chunks_exact(8)) {
        part.copy_from_slice(bytes);
    }
    parts
}
