//! Voters sign views and consensus messages, so that no other member can forge them.
//!
//! A voter's id is a hash of its public key, and rosters list voters by id. A member that has a
//! roster can therefore verify the cut that follows it. Signatures are Ed25519 (RFC 8032).

use std::fmt;

use blake2::Blake2s256;
use blake2::digest::{FixedOutput, Update};
use ed25519_dalek::{Signer, SigningKey, VerifyingKey};
use serde::{Deserialize, Serialize};
use zeroize::Zeroizing;

use super::cut::{Lineage, Voter};
use crate::base::{View, VoterId};
use crate::members::Instance;

/// A voter's secret key, from which its [`VoterId`] is derived. It is generated when the voter's
/// storage is created, and is lost with it.
///
/// ```
/// use muster_swim::VoterKey;
///
/// // A real program uses random bytes.
/// let key = VoterKey::from_seed(&[7; 32]);
/// let kept = key.to_seed();
/// assert_eq!(VoterKey::from_seed(&kept).id(), key.id());
/// ```
#[derive(Clone, PartialEq, Eq)]
pub struct VoterKey(SigningKey);

impl VoterKey {
    /// Creates a key from 32 random bytes.
    pub fn from_seed(seed: &[u8; 32]) -> VoterKey {
        VoterKey(SigningKey::from_bytes(seed))
    }

    /// The seed that the key was created from. Store it where nobody else can read it.
    pub fn to_seed(&self) -> Zeroizing<[u8; 32]> {
        Zeroizing::new(self.0.to_bytes())
    }

    /// The id of the voter that has this key.
    pub fn id(&self) -> VoterId {
        id_of(self.0.verifying_key().as_bytes())
    }

    /// With a salt, an unrelated key that only the owner of this one can derive.
    pub(crate) fn salted(&self, salt: Option<u64>) -> VoterKey {
        let Some(salt) = salt else {
            return self.clone();
        };
        let seed = hash(
            "muster salted key",
            &[self.0.as_bytes(), &salt.to_le_bytes()],
        );
        VoterKey::from_seed(&Zeroizing::new(seed))
    }

    pub(crate) fn sign(&self, signed_hash: &SignedHash) -> Signature {
        let signature = self.0.sign(&signed_hash.0);
        Signature {
            key: self.0.verifying_key().to_bytes(),
            r: *signature.r_bytes(),
            s: *signature.s_bytes(),
        }
    }

    /// A cheap substitute for a signature in simulations, where the verifier also has the key. It
    /// costs one hash instead of hundreds of thousands of instructions, and still requires the key.
    #[cfg(feature = "sim")]
    pub(crate) fn simulated_signature(&self, signed_hash: &SignedHash) -> Signature {
        Signature {
            key: self.0.verifying_key().to_bytes(),
            r: hash("muster simulation", &[self.0.as_bytes(), &signed_hash.0]),
            s: [0; 32],
        }
    }
}

impl fmt::Debug for VoterKey {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.debug_tuple("VoterKey").field(&self.id()).finish()
    }
}

/// A 64-bit hash of a public key. Finding another key with the same id takes about 2^64 attempts.
fn id_of(key: &[u8; 32]) -> VoterId {
    let [a, b, c, d, e, f, g, h, ..] = hash("muster voter", &[key]);
    VoterId(u64::from_le_bytes([a, b, c, d, e, f, g, h]).max(1))
}

fn hash(context: &str, parts: &[&[u8]]) -> [u8; 32] {
    let mut hash = Blake2s256::default();
    // No context is a prefix of another, so no separator is needed.
    hash.update(context.as_bytes());
    for part in parts {
        hash.update(part);
    }
    hash.finalize_fixed().into()
}

/// The hash that a voter signs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct SignedHash([u8; 32]);

impl SignedHash {
    /// States that the encoded `cut` was committed and produced `view`.
    pub(crate) fn cut(lineage: Lineage, view: View, cut: &[u8]) -> SignedHash {
        SignedHash::of("muster cut", lineage, view.0, cut)
    }

    /// States that the encoded `roster` is the roster of `view`.
    pub(crate) fn roster(lineage: Lineage, view: View, roster: &[u8]) -> SignedHash {
        SignedHash::of("muster roster", lineage, view.0, roster)
    }

    /// Covers a consensus message, its recipient and its configuration.
    pub(crate) fn message(
        lineage: Lineage,
        configuration: u32,
        to: VoterId,
        message_id: MessageId,
        bytes: &[u8],
    ) -> SignedHash {
        let numbers = [
            to.0,
            message_id.instance.0,
            message_id.number,
            message_id.by_stream.into(),
        ];
        let numbers = numbers.map(u64::to_le_bytes);
        let inner = hash("muster addressee", &[&numbers.concat(), bytes]);
        SignedHash::of("muster letter", lineage, configuration.into(), &inner)
    }

    fn of(context: &str, lineage: Lineage, number: u64, bytes: &[u8]) -> SignedHash {
        SignedHash(hash(
            context,
            &[
                &lineage.family.to_le_bytes(),
                &lineage.generation.to_le_bytes(),
                &number.to_le_bytes(),
                bytes,
            ],
        ))
    }
}

/// Identifies a voter's message, so that replays are rejected.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct MessageId {
    /// The sender's instance.
    pub(crate) instance: Instance,
    /// Counts the sender's messages, from [`MessageId::FIRST`].
    pub(crate) number: u64,
    pub(crate) by_stream: bool,
}

impl MessageId {
    /// The value of the counter before the first message.
    pub(crate) const FIRST: u64 = 1 << 32;
}

/// A voter's signature, with the public key that identifies the voter.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Signature {
    key: [u8; 32],
    r: [u8; 32],
    s: [u8; 32],
}

impl Signature {
    /// The voter that the signature claims to be from. This does not verify it.
    pub(crate) fn voter(&self) -> VoterId {
        id_of(&self.key)
    }

    /// Whether it claims to be from one of these voters.
    pub(crate) fn is_from(&self, voters: &[Voter]) -> bool {
        let voter = self.voter();
        voters.iter().any(|known| known.id == voter)
    }

    /// Verifies the signature.
    pub(crate) fn verify(&self, signed_hash: &SignedHash) -> bool {
        let signature = ed25519_dalek::Signature::from_components(self.r, self.s);
        let key = VerifyingKey::from_bytes(&self.key);
        key.is_ok_and(|key| key.verify_strict(&signed_hash.0, &signature).is_ok())
    }

    /// An invalid signature, for tests.
    #[cfg(test)]
    pub(crate) const fn invalid() -> Signature {
        Signature {
            key: [7; 32],
            r: [8; 32],
            s: [9; 32],
        }
    }
}

/// The key of a member in tests.
#[cfg(test)]
pub(crate) fn key_of(name: &str) -> VoterKey {
    let mut seed = [0; 32];
    seed[..name.len()].copy_from_slice(name.as_bytes());
    VoterKey::from_seed(&seed)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::members::Name;

    const LINEAGE: Lineage = Lineage {
        family: 5,
        generation: 1,
    };

    const MESSAGE_ID: MessageId = MessageId {
        instance: Instance(100),
        number: 4,
        by_stream: false,
    };

    fn key(seed: u8) -> VoterKey {
        VoterKey::from_seed(&[seed; 32])
    }

    #[test]
    fn a_signature_is_valid_only_for_its_content_and_signer() {
        let signed_hash = SignedHash::cut(LINEAGE, View(7), b"cut");
        let signature = key(1).sign(&signed_hash);
        assert!(signature.verify(&signed_hash));
        assert_eq!(signature.voter(), key(1).id());
        assert_ne!(key(1).id(), key(2).id());
        assert_ne!(key(1).id(), VoterId::NEVER);
        let voters = |seed| {
            let name = Name::new("a").expect("a name");
            let id = key(seed).id();
            [Voter { name, id }]
        };
        assert!(signature.is_from(&voters(1)) && !signature.is_from(&voters(2)));

        let other = Lineage {
            generation: 2,
            ..LINEAGE
        };
        for wrong in [
            SignedHash::cut(other, View(7), b"cut"),
            SignedHash::cut(LINEAGE, View(8), b"cut"),
            SignedHash::cut(LINEAGE, View(7), b"cu"),
            SignedHash::roster(LINEAGE, View(7), b"cut"),
            SignedHash::message(LINEAGE, 7, key(1).id(), MESSAGE_ID, b"cut"),
        ] {
            assert!(!signature.verify(&wrong), "{wrong:?}");
        }
        assert!(!Signature::invalid().verify(&signed_hash));
    }

    #[test]
    fn a_message_signature_covers_the_recipient_and_id() {
        let signed_hash =
            |to, message_id| SignedHash::message(LINEAGE, 3, to, message_id, b"letter");
        let signature = key(1).sign(&signed_hash(key(2).id(), MESSAGE_ID));
        assert!(signature.verify(&signed_hash(key(2).id(), MESSAGE_ID)));
        assert!(!signature.verify(&signed_hash(key(3).id(), MESSAGE_ID)));
        let next = MessageId {
            number: 5,
            ..MESSAGE_ID
        };
        assert!(!signature.verify(&signed_hash(key(2).id(), next)));
    }

    #[test]
    fn a_signature_with_a_flipped_bit_is_invalid() {
        let signed_hash = SignedHash::cut(LINEAGE, View(7), b"cut");
        let bytes = postcard::to_allocvec(&key(1).sign(&signed_hash)).expect("into memory");
        assert_eq!(bytes.len(), crate::base::limits::SIGNATURE_BYTES);
        for bit in 0..bytes.len() * 8 {
            let mut changed = bytes.clone();
            changed[bit / 8] ^= 1 << (bit % 8);
            let changed: Signature =
                postcard::from_bytes(&changed).expect("any bytes decode as a signature");
            let of_another = changed.voter() != key(1).id();
            assert!(of_another || !changed.verify(&signed_hash), "bit {bit}");
        }
    }

    #[test]
    fn debug_output_hides_the_key() {
        let shown = format!("{:?}", key(0xab));
        assert!(
            !shown.contains("171") && !shown.contains("ab, ab"),
            "{shown}"
        );
    }
}
