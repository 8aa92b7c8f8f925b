//! Names of members and clusters.

use std::borrow::Borrow;
use std::fmt;

use serde::{Deserialize, Serialize};
use smol_str::SmolStr;
use xxhash_rust::xxh3::xxh3_64;

use crate::base::limits;

/// The unique name of a member: 1 to 128 bytes of printable UTF-8.
///
/// A name of up to 23 bytes is stored inline, which saves a cache miss in each table lookup.
///
/// ```
/// use muster_swim::{Name, NameError};
///
/// assert_eq!(Name::new("worker-17")?.as_str(), "worker-17");
/// assert_eq!(Name::new(""), Err(NameError::Empty));
/// # Ok::<(), NameError>(())
/// ```
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Name(SmolStr);

/// Why a string is not a valid name.
///
/// ```
/// use muster_swim::{Name, NameError};
///
/// let error = Name::new("").unwrap_err();
/// assert_eq!(error, NameError::Empty);
/// assert_eq!(error.to_string(), "a name must not be empty");
/// ```
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum NameError {
    /// It is empty.
    #[error("a name must not be empty")]
    Empty,
    /// It is longer than [`limits::NAME_BYTES`].
    #[error("the name is {0} bytes long; the limit is {max}", max = limits::NAME_BYTES)]
    TooLong(usize),
    /// It contains a control character, or starts or ends with white space.
    #[error("a name must consist of printable characters, and must not start or end with a space")]
    Unprintable,
}

impl Name {
    /// Validates `text` and creates a name from it.
    pub fn new(text: &str) -> Result<Name, NameError> {
        check(text)?;
        Ok(Name(SmolStr::new(text)))
    }

    /// The name as text.
    pub fn as_str(&self) -> &str {
        &self.0
    }
}

/// A validated name that borrows from a received message. It is copied only if it is new.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct NameRef<'a>(&'a str);

impl<'a> NameRef<'a> {
    pub(crate) fn as_str(self) -> &'a str {
        self.0
    }

    pub(crate) fn to_name(self) -> Name {
        Name(SmolStr::new(self.0))
    }
}

/// A hash of a name, for places where the name is too long or must not be readable. It need not
/// resist collisions, because only holders of the cluster key can choose names.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub(crate) struct NameHash([u8; 8]);

impl NameHash {
    pub(crate) fn of(name: &str) -> NameHash {
        NameHash(xxh3_64(name.as_bytes()).to_le_bytes())
    }

    pub(crate) fn bytes(self) -> [u8; 8] {
        self.0
    }
}

impl From<[u8; 8]> for NameHash {
    fn from(bytes: [u8; 8]) -> NameHash {
        NameHash(bytes)
    }
}

/// Checks that `text` is a valid name.
pub(crate) fn check(text: &str) -> Result<(), NameError> {
    if text.is_empty() {
        return Err(NameError::Empty);
    }
    if text.len() > limits::NAME_BYTES {
        return Err(NameError::TooLong(text.len()));
    }
    // Fast path: in printable ASCII, only a space at either end is invalid.
    let bytes = text.as_bytes();
    if bytes.iter().all(|byte| matches!(byte, b' '..=b'~')) {
        let spaced = bytes.first() == Some(&b' ') || bytes.last() == Some(&b' ');
        return if spaced {
            Err(NameError::Unprintable)
        } else {
            Ok(())
        };
    }
    // Line and paragraph separators would break a listing, like control characters.
    let unprintable = |c: char| c.is_control() || matches!(c, '\u{2028}' | '\u{2029}' | '\u{feff}');
    if text.chars().any(unprintable) || text.trim() != text {
        return Err(NameError::Unprintable);
    }
    Ok(())
}

impl Borrow<str> for Name {
    fn borrow(&self) -> &str {
        &self.0
    }
}

impl fmt::Display for Name {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.pad(&self.0)
    }
}

impl fmt::Debug for Name {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Debug::fmt(&*self.0, formatter)
    }
}

impl Serialize for Name {
    fn serialize<S: serde::Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_str(&self.0)
    }
}

impl<'de> Deserialize<'de> for Name {
    fn deserialize<D: serde::Deserializer<'de>>(deserializer: D) -> Result<Name, D::Error> {
        NameRef::deserialize(deserializer).map(NameRef::to_name)
    }
}

impl<'de: 'a, 'a> Deserialize<'de> for NameRef<'a> {
    fn deserialize<D: serde::Deserializer<'de>>(deserializer: D) -> Result<NameRef<'a>, D::Error> {
        let text = <&str>::deserialize(deserializer)?;
        check(text).map_err(serde::de::Error::custom)?;
        Ok(NameRef(text))
    }
}
