//! Cluster keys and the keyring.

use std::fmt;
use std::str::FromStr;

use base64ct::{Base64, Encoding};
use serde::{Deserialize, Deserializer, Serialize, Serializer};
use zeroize::{Zeroize, Zeroizing};

use super::Plaintext;
use crate::base::bounded::at_most;
use crate::base::{Time, limits};

/// A cluster key: 32 random bytes, with base64 as its text form. Only [`Key::reveal`] exposes it,
/// and it is zeroed when dropped. The bytes are boxed, so moving a key or resizing a list of keys
/// leaves no copy behind.
///
/// ```
/// use muster_swim::{Key, KeyError};
///
/// // A real program must use random bytes.
/// let key = Key::new([1; 32]);
/// assert_eq!(Key::parse(&key.reveal())?, key);
/// assert_eq!(format!("{key:?}"), format!("Key({})", key.id()));
/// # Ok::<(), KeyError>(())
/// ```
#[derive(Clone, PartialEq, Eq)]
pub struct Key(Box<[u8; KEY_BYTES]>);

const KEY_BYTES: usize = 32;

/// Identifies a key without revealing it. It is the first eight bytes of a keyed hash, written as
/// sixteen hexadecimal digits.
///
/// ```
/// use muster_swim::{KeyError, KeyId};
///
/// let id: KeyId = "0123456789abcdef".parse()?;
/// assert_eq!(id.to_string(), "0123456789abcdef");
/// # Ok::<(), KeyError>(())
/// ```
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct KeyId([u8; 8]);

/// Why a key or a change to a keyring was refused. Nothing was changed.
///
/// ```
/// use muster_swim::{Key, KeyError};
///
/// let error = Key::parse("too short").unwrap_err();
/// assert_eq!(error, KeyError::Malformed);
/// assert!(error.to_string().starts_with("a key must be 32 bytes in base64"));
/// ```
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum KeyError {
    /// The text is not 32 bytes in base64.
    #[error(
        "a key must be 32 bytes in base64 (44 characters); create one with `muster keys generate`"
    )]
    Malformed,
    /// The id is not sixteen hexadecimal digits.
    #[error("a key id must be 16 hexadecimal digits; `muster keys list` shows this cluster's ids")]
    MalformedId,
    /// The keyring would have no key.
    #[error("a keyring must have at least one key")]
    Empty,
    /// The keyring would have more than [`limits::KEYS`] keys.
    #[error("a keyring can have at most {max} keys; remove one first", max = limits::KEYS)]
    TooMany,
    /// The key is already in the keyring.
    #[error("key {0} is already in the keyring")]
    Known(KeyId),
    /// The key is not in the keyring.
    #[error("key {0} is not in the keyring; `muster keys list` shows the installed keys")]
    Unknown(KeyId),
    /// The key is the primary key, which encrypts outgoing traffic.
    #[error("key {0} is the primary key, which encrypts traffic: switch to another key first")]
    IsPrimary(KeyId),
    /// The key is the only one in the keyring.
    #[error("key {0} is the only key: add another key and switch to it first")]
    Last(KeyId),
}

impl Key {
    /// Creates a key from these bytes, which must be random.
    pub fn new(mut bytes: [u8; KEY_BYTES]) -> Key {
        let key = Key(Box::new(bytes));
        bytes.zeroize();
        key
    }

    /// Parses a key from base64.
    pub fn parse(text: &str) -> Result<Key, KeyError> {
        let mut key = Key::new([0; KEY_BYTES]);
        let length = Base64::decode(text, &mut *key.0).map(<[u8]>::len);
        match length {
            Ok(KEY_BYTES) => Ok(key),
            Ok(_) | Err(_) => Err(KeyError::Malformed),
        }
    }

    /// Returns the key in base64. Use this only to write the key file.
    pub fn reveal(&self) -> Zeroizing<String> {
        Zeroizing::new(Base64::encode_string(&*self.0))
    }

    /// The key's id.
    pub fn id(&self) -> KeyId {
        let hash = self.derive("muster key id");
        let mut id = [0; 8];
        id.copy_from_slice(&hash[..8]);
        KeyId(id)
    }

    pub(super) fn bytes(&self) -> &[u8; KEY_BYTES] {
        &self.0
    }
}

impl Drop for Key {
    fn drop(&mut self) {
        self.0.zeroize();
    }
}

impl fmt::Debug for Key {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Key({})", self.id())
    }
}

impl KeyId {
    /// The byte that identifies the key on the wire. Two keys may have the same one.
    pub(crate) fn number(self) -> u8 {
        self.0[0]
    }
}

impl fmt::Display for KeyId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:016x}", u64::from_be_bytes(self.0))
    }
}

impl fmt::Debug for KeyId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{self}")
    }
}

impl FromStr for KeyId {
    type Err = KeyError;

    fn from_str(text: &str) -> Result<KeyId, KeyError> {
        let digits = text.len() == 16 && text.bytes().all(|byte| byte.is_ascii_hexdigit());
        let number = digits.then(|| u64::from_str_radix(text, 16));
        match number {
            Some(Ok(number)) => Ok(KeyId(number.to_be_bytes())),
            Some(Err(_)) | None => Err(KeyError::MalformedId),
        }
    }
}

/// One member's copy of the cluster's keys, of which there are 1 to [`limits::KEYS`]. The first is
/// the primary key, which encrypts. All of them decrypt.
///
/// ```
/// use muster_swim::{Key, KeyError, Keyring};
///
/// let (old, new) = (Key::new([1; 32]), Key::new([2; 32]));
/// let ring = Keyring::new(1, vec![(old, None)])?.with(new.clone())?;
/// assert_eq!(ring.with_primary(new.id())?.primary(), new.id());
/// # Ok::<(), KeyError>(())
/// ```
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Keyring {
    generation: u64,
    held: Vec<Held>,
    /// The keys that only the operator distributes.
    private: Vec<KeyId>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
struct Held {
    key: Key,
    /// When the key expires. Never set for the primary key.
    until: Option<Time>,
    /// Whether the key was added and has not been the primary key since.
    is_new: bool,
}

/// The metadata of a key in a keyring.
///
/// ```
/// use muster_swim::{Key, KeyError, Keyring};
///
/// let ring = Keyring::new(1, vec![(Key::new([1; 32]), None)])?.with(Key::new([2; 32]))?;
/// let new: Vec<_> = ring.infos().filter(|info| info.is_new).collect();
/// assert_eq!(new[0].id, Key::new([2; 32]).id());
/// # Ok::<(), KeyError>(())
/// ```
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct KeyInfo {
    /// The key's id.
    pub id: KeyId,
    /// When the key expires, if it has been removed with a grace period.
    pub until: Option<Time>,
    /// Whether the key was added and has not been the primary key since.
    pub is_new: bool,
}

/// The keys that a member has, and its plaintext policy; see the example of
/// [`KeyHolder`](crate::KeyHolder).
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct HeldKeys {
    /// The number of changes to its keyring.
    pub generation: u64,
    /// The ids of its keys, starting with the primary key.
    #[serde(deserialize_with = "at_most::<{ limits::KEYS }, _, _>")]
    pub ids: Vec<KeyId>,
    /// How it treats unencrypted traffic.
    pub plaintext: Plaintext,
}

impl HeldKeys {
    pub(crate) fn lacks(&self, id: KeyId) -> bool {
        !self.ids.contains(&id)
    }

    pub(crate) fn encrypts_with(&self, id: KeyId) -> bool {
        self.ids.first() == Some(&id)
    }
}

/// A key as it is sent to another member on an encrypted stream.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct WireKey {
    #[serde(serialize_with = "write_key", deserialize_with = "read_key")]
    key: Key,
    /// The seconds until the key expires, if it does.
    left_s: Option<u32>,
    is_new: bool,
}

impl fmt::Debug for WireKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "WireKey({})", self.key.id())
    }
}

fn write_key<S: Serializer>(key: &Key, serializer: S) -> Result<S::Ok, S::Error> {
    key.0.serialize(serializer)
}

fn read_key<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Key, D::Error> {
    let bytes = Zeroizing::new(<[u8; KEY_BYTES]>::deserialize(deserializer)?);
    Ok(Key::new(*bytes))
}

impl Keyring {
    /// Creates a keyring from keys and their optional expiry times. The first key is the primary
    /// key. The generation is capped at [`limits::KEY_CHANGES`].
    pub fn new(generation: u64, keys: Vec<(Key, Option<Time>)>) -> Result<Keyring, KeyError> {
        if keys.is_empty() {
            return Err(KeyError::Empty);
        }
        if keys.len() > limits::KEYS {
            return Err(KeyError::TooMany);
        }
        let mut held: Vec<Held> = Vec::with_capacity(keys.len());
        for (key, until) in keys {
            if held.iter().any(|other| other.key == key) {
                return Err(KeyError::Known(key.id()));
            }
            let (until, is_new) = (until.filter(|_| !held.is_empty()), false);
            held.push(Held { key, until, is_new });
        }
        let generation = generation.min(limits::KEY_CHANGES);
        Ok(Keyring {
            generation,
            held,
            private: Vec::new(),
        })
    }

    /// Marks the keys with these ids as new: added, but not yet used for encryption.
    ///
    /// ```
    /// use muster_swim::{Key, KeyError, KeyId, Keyring};
    ///
    /// let (old, new) = (Key::new([1; 32]), Key::new([2; 32]));
    /// let ring = Keyring::new(1, vec![(old, None)])?.with(new)?;
    /// // A program stores these in its key file, and restores the keyring at startup:
    /// let keys: Vec<_> = ring.keys().map(|key| (key.clone(), None)).collect();
    /// let new: Vec<KeyId> = ring.infos().filter(|info| info.is_new).map(|info| info.id).collect();
    /// assert_eq!(Keyring::new(ring.generation(), keys)?.with_new(&new), ring);
    /// # Ok::<(), KeyError>(())
    /// ```
    #[must_use]
    pub fn with_new(mut self, ids: &[KeyId]) -> Keyring {
        for held in self.held.iter_mut().skip(1) {
            held.is_new = held.until.is_none() && ids.contains(&held.key.id());
        }
        self
    }

    /// Marks keys that only the operator distributes, because another key has leaked. While a node
    /// has one, it sends no key to other members, and accepts none from them.
    ///
    /// ```
    /// use muster_swim::{Key, Keyring};
    ///
    /// let (leaked, new) = (Key::new([1; 32]), Key::new([2; 32]));
    /// let ring = Keyring::new(0, vec![(leaked, None), (new.clone(), None)])?;
    /// assert_eq!(ring.with_private(&[new.id()]).private(), [new.id()]);
    /// # Ok::<(), muster_swim::KeyError>(())
    /// ```
    #[must_use]
    pub fn with_private(mut self, ids: &[KeyId]) -> Keyring {
        self.private = ids.to_vec();
        self
    }

    /// The private keys. See the example of [`Keyring::with_private`].
    pub fn private(&self) -> &[KeyId] {
        &self.private
    }

    /// What a peer may see that has proved to have this key.
    pub(crate) fn shown_under(&self, key: KeyId) -> Keyring {
        let mut shown = self.clone();
        if !self.private.is_empty() {
            shown.generation = 0;
            shown.held.retain(|held| held.key.id() == key);
        }
        shown
    }

    pub(crate) fn check_invariants(&self) {
        assert!((1..=limits::KEYS).contains(&self.held.len()));
        assert!(self.generation <= limits::KEY_CHANGES);
        for (at, held) in self.held.iter().enumerate() {
            let mut before = self.held[..at].iter();
            assert!(before.all(|other| other.key != held.key), "each is one");
            let is_primary = at == 0;
            assert!(!is_primary || held.until.is_none(), "the primary one stays");
            assert!(!held.is_new || !is_primary && held.until.is_none());
        }
    }

    /// The number of changes to the keyring; see the example of [`Keyring::with_new`].
    pub fn generation(&self) -> u64 {
        self.generation
    }

    /// The keys, starting with the primary key; see the example of [`Keyring::with_new`].
    pub fn keys(&self) -> impl Iterator<Item = &Key> {
        self.held.iter().map(|held| &held.key)
    }

    /// The metadata of each key, starting with the primary key; see the example of [`KeyInfo`].
    pub fn infos(&self) -> impl Iterator<Item = KeyInfo> + '_ {
        self.held.iter().map(|held| KeyInfo {
            id: held.key.id(),
            until: held.until,
            is_new: held.is_new,
        })
    }

    /// The id of the primary key.
    pub fn primary(&self) -> KeyId {
        // A keyring is never empty.
        self.held
            .first()
            .map_or(KeyId([0; 8]), |held| held.key.id())
    }

    /// Returns a copy with one more key, for decryption only. If the key is already present and
    /// about to expire, its expiry is cancelled.
    pub fn with(&self, key: Key) -> Result<Keyring, KeyError> {
        let mut held = self.held.clone();
        if let Some(at) = held.iter().position(|held| held.key == key) {
            if held.remove(at).until.is_none() {
                return Err(KeyError::Known(key.id()));
            }
        } else if held.len() >= limits::KEYS {
            return Err(KeyError::TooMany);
        }
        let (until, is_new) = (None, true);
        held.push(Held { key, until, is_new });
        Ok(self.changed(held))
    }

    /// Returns a copy with this key as the primary key.
    pub fn with_primary(&self, id: KeyId) -> Result<Keyring, KeyError> {
        let at = self.place_of(id)?;
        let mut held = self.held.clone();
        let mut chosen = held.remove(at);
        (chosen.until, chosen.is_new) = (None, false);
        held.insert(0, chosen);
        Ok(self.changed(held))
    }

    /// Returns a copy in which this key is removed, either immediately or at `until`.
    ///
    /// ```
    /// use muster_swim::{Key, KeyError, Keyring};
    ///
    /// let (old, new) = (Key::new([1; 32]), Key::new([2; 32]));
    /// let ring = Keyring::new(1, vec![(new.clone(), None), (old.clone(), None)])?;
    /// assert_eq!(ring.without(new.id(), None), Err(KeyError::IsPrimary(new.id())));
    /// assert_eq!(ring.without(old.id(), None)?.keys().count(), 1);
    /// # Ok::<(), KeyError>(())
    /// ```
    pub fn without(&self, id: KeyId, until: Option<Time>) -> Result<Keyring, KeyError> {
        let at = self.place_of(id)?;
        if self.held.len() == 1 {
            return Err(KeyError::Last(id));
        }
        if at == 0 {
            return Err(KeyError::IsPrimary(id));
        }
        let mut held = self.held.clone();
        match until {
            Some(_) => (held[at].until, held[at].is_new) = (until, false),
            None => drop(held.remove(at)),
        }
        Ok(self.changed(held))
    }

    /// Returns the same keys with the next generation, which outranks other keyrings of the current
    /// one.
    pub(crate) fn renewed(&self) -> Keyring {
        self.changed(self.held.clone())
    }

    /// Whether the keyring has this key, and it is not about to expire.
    pub(crate) fn keeps(&self, id: KeyId) -> bool {
        let mut infos = self.infos();
        infos.any(|info| info.id == id && info.until.is_none())
    }

    fn changed(&self, held: Vec<Held>) -> Keyring {
        let generation = (self.generation + 1).min(limits::KEY_CHANGES);
        Keyring {
            generation,
            held,
            private: self.private.clone(),
        }
    }

    fn place_of(&self, id: KeyId) -> Result<usize, KeyError> {
        let at = self.held.iter().position(|held| held.key.id() == id);
        at.ok_or(KeyError::Unknown(id))
    }

    /// Returns a copy without the expired keys, or `None` if none has expired. The generation stays
    /// the same, because every member expires keys by itself.
    pub(crate) fn expired(&self, now: Time) -> Option<Keyring> {
        let is_over = |held: &Held| held.until.is_some_and(|until| until <= now);
        self.held.iter().any(is_over).then(|| Keyring {
            generation: self.generation,
            private: self.private.clone(),
            held: self
                .held
                .iter()
                .filter(|held| !is_over(held))
                .cloned()
                .collect(),
        })
    }

    /// When the next key expires.
    pub(crate) fn next_expiry(&self) -> Option<Time> {
        self.held.iter().filter_map(|held| held.until).min()
    }

    /// Whether this keyring should replace `other`: it has a higher generation, or the same
    /// generation and a strict superset of the keys. A key file that was edited by hand thus
    /// applies to its own member and can add keys to others, but never removes any. Expiring keys
    /// are ignored, so a member whose clock is behind cannot bring them back.
    pub(crate) fn outranks(&self, other: &Keyring) -> bool {
        let has = |key: &Key| self.lasting().any(|ours| ours == key);
        let is_more = self.lasting().count() > other.lasting().count() && other.lasting().all(has);
        let is_later =
            self.generation > other.generation || self.generation == other.generation && is_more;
        is_later && self.private.is_empty() && other.private.is_empty()
    }

    fn lasting(&self) -> impl Iterator<Item = &Key> {
        let lasting = self.held.iter().filter(|held| held.until.is_none());
        lasting.map(|held| &held.key)
    }

    /// Converts the keys to their wire form.
    pub(crate) fn to_wire(&self, now: Time) -> Vec<WireKey> {
        let left = |until: Time| u32::try_from(until.since(now).as_secs()).unwrap_or(u32::MAX);
        let wire = |held: &Held| WireKey {
            key: held.key.clone(),
            left_s: held.until.map(left),
            is_new: held.is_new,
        };
        self.held.iter().map(wire).collect()
    }

    /// Builds a keyring from its wire form.
    pub(crate) fn from_wire(
        generation: u64,
        keys: &[WireKey],
        now: Time,
    ) -> Result<Keyring, KeyError> {
        let until = |left: u32| now + std::time::Duration::from_secs(left.into());
        let read = |key: &WireKey| (key.key.clone(), key.left_s.map(until));
        let ring = Keyring::new(generation, keys.iter().map(read).collect())?;
        let new = keys.iter().filter(|key| key.is_new);
        let new: Vec<KeyId> = new.map(|key| key.key.id()).collect();
        Ok(ring.with_new(&new))
    }
}

#[cfg(test)]
mod tests;
