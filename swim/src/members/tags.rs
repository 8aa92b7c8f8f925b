//! Tags: the key-value pairs that a member publishes.

use std::collections::BTreeMap;
use std::sync::Arc;

use super::migrations::is_reserved;
use crate::base::limits;

/// A member's tags, sorted by key. There are at most 64, with a combined size of at most 1 KiB.
///
/// The value is immutable and cheap to clone. A member publishes changed tags under a new
/// incarnation.
///
/// ```
/// use muster_swim::{TagError, Tags};
///
/// let tags = Tags::new([("zone", "a"), ("role", "db")])?;
/// assert_eq!(tags.value("zone"), Some("a"));
/// assert_eq!(tags.without("zone").value("zone"), None);
/// # Ok::<(), TagError>(())
/// ```
#[derive(Clone, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Tags {
    /// Sorted by key. For the usual few tags, a map would take several times the room.
    map: Option<Arc<Box<[Tag]>>>,
}

type Tag = (Box<str>, Box<str>);

/// Why a tag was refused. Nothing was changed.
///
/// ```
/// use muster_swim::{TagError, Tags};
///
/// let error = Tags::new([("zone", "a\n")]).unwrap_err();
/// assert_eq!(error, TagError::Value("zone".to_owned()));
/// assert_eq!(error.to_string(), r#"the value of tag "zone" must not contain control characters"#);
/// ```
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum TagError {
    /// The key is empty, too long or contains a forbidden character.
    #[error("a tag key must be 1 to {max} bytes of printable characters, without '='", max = limits::TAG_KEY_BYTES)]
    Key,
    /// The value of this key contains a control character.
    #[error("the value of tag {0:?} must not contain control characters")]
    Value(String),
    /// The combined size exceeds [`limits::TAGS_BYTES`].
    #[error("the member's tags would total {0} bytes; the limit is {max}", max = limits::TAGS_BYTES)]
    TooLarge(usize),
    /// There are more than [`limits::TAGS`] tags.
    #[error("a member can have at most {max} tags", max = limits::TAGS)]
    TooMany,
}

impl Tags {
    /// Validates key-value pairs and creates tags from them. If a key is repeated, its last value
    /// wins.
    pub fn new<K: AsRef<str>, V: AsRef<str>>(
        pairs: impl IntoIterator<Item = (K, V)>,
    ) -> Result<Tags, TagError> {
        let tags = Tags::unchecked(pairs);
        for (key, value) in tags.iter() {
            check_tag(key, value)?;
            if is_reserved(key, value) {
                return Err(TagError::Key);
            }
        }
        check_room(tags.iter())?;
        Ok(tags)
    }

    pub(super) fn unchecked<K: AsRef<str>, V: AsRef<str>>(
        pairs: impl IntoIterator<Item = (K, V)>,
    ) -> Tags {
        let map: BTreeMap<Box<str>, Box<str>> = pairs
            .into_iter()
            .map(|(k, v)| (k.as_ref().into(), v.as_ref().into()))
            .collect();
        Tags {
            map: (!map.is_empty()).then(|| Arc::new(map.into_iter().collect())),
        }
    }

    /// Returns a copy with `key` set to `value`; see the example of [`Tags::iter`].
    pub fn with(&self, key: &str, value: &str) -> Result<Tags, TagError> {
        Tags::new(self.iter().chain([(key, value)]))
    }

    /// Returns a copy without `key`.
    #[must_use]
    pub fn without(&self, key: &str) -> Tags {
        Tags::unchecked(self.iter().filter(|tag| tag.0 != key))
    }

    /// The value of `key`.
    pub fn value(&self, key: &str) -> Option<&str> {
        let tags = self.map.as_ref()?;
        let at = tags.binary_search_by(|(known, _)| (**known).cmp(key));
        Some(&tags[at.ok()?].1)
    }

    /// The keys and values, sorted by key.
    ///
    /// ```
    /// use muster_swim::{TagError, Tags};
    ///
    /// let tags = Tags::new([("zone", "a")])?.with("role", "db")?;
    /// assert!(tags.iter().eq([("role", "db"), ("zone", "a")]));
    /// assert_eq!(tags.len(), 2);
    /// # Ok::<(), TagError>(())
    /// ```
    pub fn iter(&self) -> impl Iterator<Item = (&str, &str)> {
        self.map
            .iter()
            .flat_map(|tags| tags.iter())
            .map(|(key, value)| (&**key, &**value))
    }

    /// The number of tags.
    pub fn len(&self) -> usize {
        self.map.as_ref().map_or(0, |map| map.len())
    }

    /// Whether there are no tags.
    pub fn is_empty(&self) -> bool {
        self.map.is_none()
    }
}

impl std::fmt::Debug for Tags {
    fn fmt(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        formatter.debug_map().entries(self.iter()).finish()
    }
}

pub(super) fn check_room<'a>(
    tags: impl Iterator<Item = (&'a str, &'a str)>,
) -> Result<(), TagError> {
    let (count, bytes) = tags.fold((0, 0), |(count, bytes), (key, value)| {
        (count + 1, bytes + key.len() + value.len())
    });
    if count > limits::TAGS {
        return Err(TagError::TooMany);
    }
    if bytes > limits::TAGS_BYTES {
        return Err(TagError::TooLarge(bytes));
    }
    Ok(())
}

pub(super) fn check_tag(key: &str, value: &str) -> Result<(), TagError> {
    let key_fits = !key.is_empty() && key.len() <= limits::TAG_KEY_BYTES;
    if !key_fits || key.chars().any(|c| c.is_control() || c == '=') {
        return Err(TagError::Key);
    }
    if value.chars().any(char::is_control) {
        return Err(TagError::Value(key.to_string()));
    }
    Ok(())
}
