//! Encryption. Without a cluster key, nobody can read, forge or replay traffic, or join
//! (design: Closed by default, Wire).
//!
//! An encrypted datagram is `[version | 0x80][key number][nonce, 24 bytes][ciphertext][tag, 16
//! bytes]`. The ciphertext is the plain datagram without its version, under XChaCha20-Poly1305. The
//! nonce is `[sender, 8][process, 8][counter, 8]`: a hash of the sender's name, a random number
//! chosen when its process started, and a counter. It is never reused, needs no clock, and orders
//! the sender's datagrams for a replay window as in RFC 4303, section 3.4.3. The associated data is
//! the version, the key number, a hash of the receiver's name and the cluster name.
//!
//! An encrypted stream starts with `[version][key number][0xff, 0xff]`, which no plain frame does.
//! Messages of the form `[length, u16][bytes]` follow: the two messages of the handshake
//! `Noise_NNpsk0_25519_ChaChaPoly_BLAKE2s`, and then transport messages (Noise, revision 34,
//! sections 7.5 and 9).

mod datagram;
mod keyring;
mod replay;
mod stream;

#[cfg(test)]
mod tests;

use std::fmt;

use blake2::Blake2sMac256;
use blake2::digest::{FixedOutput, KeyInit, Update};
use chacha20poly1305::XChaCha20Poly1305;
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};
use serde::{Deserialize, Serialize};
use strum::IntoStaticStr;
use zeroize::Zeroizing;

pub(crate) use datagram::Origin;
pub(crate) use keyring::WireKey;
pub use keyring::{HeldKeys, Key, KeyError, KeyId, KeyInfo, Keyring};
pub(crate) use replay::Windows;
pub(crate) use stream::{Channel, Fault};

use crate::base::Time;
use crate::members::Name;

/// How a node that has a key treats unencrypted traffic.
///
/// ```
/// use muster_swim::Plaintext;
///
/// assert_eq!(Plaintext::default(), Plaintext::Refuse);
/// assert_eq!(Plaintext::Accept.as_str(), "accept");
/// ```
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, IntoStaticStr)]
#[strum(serialize_all = "kebab-case")]
pub enum Plaintext {
    /// Encrypt all traffic, and drop unencrypted traffic.
    #[default]
    Refuse,
    /// Encrypt all traffic, but also accept unencrypted traffic. This is the second step of
    /// enabling encryption.
    Accept,
    /// Send unencrypted traffic, and accept both kinds. This is the first step of enabling
    /// encryption.
    Send,
}

impl Plaintext {
    /// The value used in settings and JSON.
    pub fn as_str(self) -> &'static str {
        self.into()
    }
}

/// A node's encryption state: its keys, its nonce counter and its replay windows.
pub(crate) struct Crypto {
    cluster: Name,
    keys: Option<Keys>,
    plaintext: Plaintext,
    rng: StdRng,
    process: [u8; 8],
    counter: u64,
    windows: Windows,
}

/// A keyring and the derived keys, in the same order.
struct Keys {
    ring: Keyring,
    derived: Vec<Derived>,
}

struct Derived {
    id: KeyId,
    datagrams: XChaCha20Poly1305,
    /// The Noise pre-shared key for streams.
    streams: Zeroizing<[u8; 32]>,
}

impl Crypto {
    /// Starts without a key, so nothing is encrypted.
    pub(crate) fn new(cluster: Name, entropy: [u8; 32]) -> Crypto {
        let mut rng = StdRng::from_seed(entropy);
        Crypto {
            cluster,
            keys: None,
            plaintext: Plaintext::default(),
            process: rng.random(),
            counter: 0,
            windows: Windows::default(),
            rng,
        }
    }

    pub(crate) fn keyring(&self) -> Option<&Keyring> {
        self.keys.as_ref().map(|keys| &keys.ring)
    }

    /// Whether traffic under this key can still be decrypted.
    pub(crate) fn has(&self, id: KeyId) -> bool {
        let ring = self.keyring();
        ring.is_some_and(|ring| ring.keys().any(|key| key.id() == id))
    }

    pub(crate) fn plaintext(&self) -> Plaintext {
        self.plaintext
    }

    /// Replaces the keyring and the plaintext policy.
    pub(crate) fn set(&mut self, ring: Option<Keyring>, plaintext: Plaintext) {
        self.plaintext = plaintext;
        self.keys = ring.map(|ring| Keys {
            derived: ring.keys().map(Derived::of).collect(),
            ring,
        });
    }

    /// Drops the expired keys, and returns whether there were any.
    pub(crate) fn expire(&mut self, now: Time) -> bool {
        let ring = self.keyring().and_then(|ring| ring.expired(now));
        let expires = ring.is_some();
        if expires {
            self.set(ring, self.plaintext);
        }
        expires
    }

    /// Whether outgoing traffic is encrypted.
    pub(crate) fn encrypts(&self) -> bool {
        match self.plaintext {
            Plaintext::Refuse | Plaintext::Accept => self.keys.is_some(),
            Plaintext::Send => false,
        }
    }

    /// Whether unencrypted traffic is accepted.
    pub(crate) fn accepts_plaintext(&self) -> bool {
        match self.plaintext {
            Plaintext::Refuse => self.keys.is_none(),
            Plaintext::Accept | Plaintext::Send => true,
        }
    }

    /// A cryptographically secure random number.
    pub(crate) fn draw(&mut self) -> u32 {
        self.rng.random()
    }

    fn primary(&self) -> Option<&Derived> {
        self.keys.as_ref()?.derived.first()
    }

    /// The keys with this number. There is usually at most one.
    fn numbered(&self, number: u8) -> impl Iterator<Item = &Derived> {
        let each = self.keys.iter().flat_map(|keys| &keys.derived);
        each.filter(move |derived| derived.id.number() == number)
    }
}

impl Derived {
    /// The cluster key is used only to derive other keys.
    fn of(key: &Key) -> Derived {
        let datagrams = key.derive("muster datagrams");
        Derived {
            id: key.id(),
            datagrams: XChaCha20Poly1305::new((&*datagrams).into()),
            streams: key.derive("muster streams"),
        }
    }
}

impl Key {
    fn derive(&self, context: &str) -> Zeroizing<[u8; 32]> {
        let mut mac = Blake2sMac256::new(self.bytes().into());
        mac.update(context.as_bytes());
        Zeroizing::new(mac.finalize_fixed().into())
    }
}

impl fmt::Debug for Crypto {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Crypto")
            .field("keyring", &self.keyring())
            .field("plaintext", &self.plaintext)
            .finish_non_exhaustive()
    }
}
