//! Tags: the key-value pairs that a member publishes.

use std::collections::BTreeMap;
use std::marker::PhantomData;
use std::sync::Arc;

use serde::ser::SerializeMap;
use serde::{Deserialize, Serialize};
use smallvec::SmallVec;

use super::manifest::Summary;
use super::profile::Profile;
use crate::base::limits;

/// The tag that carries a member's [`Summary`]. Older releases relay it like any other.
const SUMMARY_KEY: &str = "muster.services";

/// The same for its [`Profile`].
const PROFILE_KEY: &str = "muster.protocol";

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
    /// Only in a record. It counts against the limits, and is hidden from users.
    summary: Option<Arc<Summary>>,
    /// Only in a record, and hidden too. It is left out if the others leave no room.
    profile: Option<Arc<Profile>>,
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
        let map: BTreeMap<Box<str>, Box<str>> = pairs
            .into_iter()
            .map(|(k, v)| (k.as_ref().into(), v.as_ref().into()))
            .collect();
        Tags::default().with_map(map).checked()
    }

    fn with_map(&self, map: BTreeMap<Box<str>, Box<str>>) -> Tags {
        Tags {
            map: (!map.is_empty()).then(|| Arc::new(map.into_iter().collect())),
            summary: self.summary.clone(),
            profile: None,
        }
    }

    fn to_map(&self) -> BTreeMap<Box<str>, Box<str>> {
        self.map
            .iter()
            .flat_map(|tags| tags.iter().cloned())
            .collect()
    }

    fn checked(self) -> Result<Tags, TagError> {
        if self.on_wire().count() > limits::TAGS {
            return Err(TagError::TooMany);
        }
        for (key, value) in self.iter() {
            check_tag(key, value)?;
        }
        let profile = self.value(PROFILE_KEY);
        if profile.is_some_and(|value| self.profile.is_some() || Profile::parse(value).is_some()) {
            return Err(TagError::Key);
        }
        let bytes = self
            .on_wire()
            .map(|(key, value)| key.len() + value.len())
            .sum();
        if bytes > limits::TAGS_BYTES {
            return Err(TagError::TooLarge(bytes));
        }
        match self.value(SUMMARY_KEY) {
            Some(value) if self.summary.is_some() || Summary::is_valid(value) => Err(TagError::Key),
            Some(_) | None => Ok(self),
        }
    }

    pub(crate) fn summary(&self) -> Option<&Summary> {
        self.summary.as_deref()
    }

    pub(crate) fn profile(&self) -> Option<&Profile> {
        self.profile.as_deref()
    }

    /// Whether a profile may be missing only because the other tags leave no room for it.
    pub(crate) fn may_hide_profile(&self) -> bool {
        let bytes: usize = self
            .on_wire()
            .map(|(key, value)| key.len() + value.len())
            .sum();
        bytes + PROFILE_KEY.len() + Profile::BYTES > limits::TAGS_BYTES
            || self.on_wire().count() >= limits::TAGS
    }

    /// Whether they show that their member's release is too old (design: Releases).
    pub(crate) fn show_unsupported_release(&self) -> bool {
        !self
            .profile()
            .map_or_else(|| self.may_hide_profile(), Profile::is_supported)
    }

    /// Returns a copy with another summary and no profile, or an error if that does not fit.
    pub(crate) fn with_summary(&self, summary: Option<Summary>) -> Result<Tags, TagError> {
        let mut tags = self.visible();
        tags.summary = summary.map(Arc::new);
        tags.checked()
    }

    /// Returns `visible` with the summary of these tags, or an error if that does not fit.
    pub(crate) fn replaced_by(&self, visible: &Tags) -> Result<Tags, TagError> {
        let mut tags = visible.visible();
        tags.summary = self.summary.clone();
        tags.checked()
    }

    /// Adds the profile, if it fits.
    pub(crate) fn with_profile(self, profile: Option<Arc<Profile>>) -> Tags {
        let mut tags = self.clone();
        tags.profile = profile;
        tags.checked().unwrap_or(Tags {
            profile: None,
            ..self
        })
    }

    /// The tags of a member that publishes only a profile with this protocol version.
    #[cfg(test)]
    pub(crate) fn of_protocol(version: u8) -> Tags {
        Tags::default().with_profile(Profile::parse(&format!("{version},0,0")).map(Arc::new))
    }

    /// The tags as users see them.
    pub(crate) fn visible(&self) -> Tags {
        Tags {
            map: self.map.clone(),
            ..Tags::default()
        }
    }

    /// All keys and values including the hidden ones, sorted by key.
    pub(crate) fn on_wire(&self) -> impl Iterator<Item = (&str, &str)> {
        let profile = self.profile().map(|of| (PROFILE_KEY, of.as_str()));
        let summary = self.summary().map(|of| (SUMMARY_KEY, of.as_str()));
        let mut hidden = profile.into_iter().chain(summary).peekable();
        let mut visible = self.iter().peekable();
        std::iter::from_fn(move || {
            let is_first = |tag: &(&str, &str)| hidden.peek().is_none_or(|next| tag < next);
            visible.next_if(is_first).or_else(|| hidden.next())
        })
    }

    /// Returns a copy with `key` set to `value`; see the example of [`Tags::iter`].
    pub fn with(&self, key: &str, value: &str) -> Result<Tags, TagError> {
        let mut map = self.to_map();
        map.insert(key.into(), value.into());
        self.with_map(map).checked()
    }

    /// Returns a copy without `key`.
    #[must_use]
    pub fn without(&self, key: &str) -> Tags {
        let mut map = self.to_map();
        map.remove(key);
        self.with_map(map)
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
        formatter.debug_map().entries(self.on_wire()).finish()
    }
}

fn check_tag(key: &str, value: &str) -> Result<(), TagError> {
    let key_fits = !key.is_empty() && key.len() <= limits::TAG_KEY_BYTES;
    if !key_fits || key.chars().any(|c| c.is_control() || c == '=') {
        return Err(TagError::Key);
    }
    if value.chars().any(char::is_control) {
        return Err(TagError::Value(key.to_string()));
    }
    Ok(())
}

/// Validated tags that borrow from a received message. They are copied only if they are new.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct TagsRef<'a>(SmallVec<[(&'a str, &'a str); 2]>);

impl TagsRef<'_> {
    /// Whether they equal `tags`.
    pub(crate) fn equals(&self, tags: &Tags) -> bool {
        self.0.iter().copied().eq(tags.on_wire())
    }

    pub(crate) fn to_tags(&self) -> Tags {
        let pairs = self
            .0
            .iter()
            .map(|(key, value)| ((*key).into(), (*value).into()));
        let mut map: BTreeMap<Box<str>, Box<str>> = pairs.collect();
        let summary = map.get(SUMMARY_KEY).and_then(|text| Summary::parse(text));
        if summary.is_some() {
            map.remove(SUMMARY_KEY);
        }
        let profile = map.get(PROFILE_KEY).and_then(|text| Profile::parse(text));
        if profile.is_some() {
            map.remove(PROFILE_KEY);
        }
        Tags {
            map: (!map.is_empty()).then(|| Arc::new(map.into_iter().collect())),
            summary: summary.map(Arc::new),
            profile: profile.map(Arc::new),
        }
    }
}

impl Serialize for Tags {
    fn serialize<S: serde::Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        // The wire format needs the length up front.
        let mut map = serializer.serialize_map(Some(self.on_wire().count()))?;
        for (key, value) in self.on_wire() {
            map.serialize_entry(key, value)?;
        }
        map.end()
    }
}

impl<'de> Deserialize<'de> for Tags {
    fn deserialize<D: serde::Deserializer<'de>>(deserializer: D) -> Result<Tags, D::Error> {
        TagsRef::deserialize(deserializer).map(|tags| tags.to_tags())
    }
}

impl<'de: 'a, 'a> Deserialize<'de> for TagsRef<'a> {
    /// Rejects tags that exceed a limit, without copying any of them.
    fn deserialize<D: serde::Deserializer<'de>>(deserializer: D) -> Result<TagsRef<'a>, D::Error> {
        struct Visitor<'a>(PhantomData<&'a ()>);
        impl<'de: 'a, 'a> serde::de::Visitor<'de> for Visitor<'a> {
            type Value = TagsRef<'a>;

            fn expecting(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
                formatter.write_str("tags within their limits")
            }

            fn visit_map<A: serde::de::MapAccess<'de>>(
                self,
                mut map: A,
            ) -> Result<TagsRef<'a>, A::Error> {
                let (mut pairs, mut bytes) = (SmallVec::new(), 0);
                while let Some((key, value)) = map.next_entry::<&str, &str>()? {
                    if pairs.len() == limits::TAGS {
                        return Err(serde::de::Error::custom(TagError::TooMany));
                    }
                    check_tag(key, value).map_err(serde::de::Error::custom)?;
                    bytes += key.len() + value.len();
                    pairs.push((key, value));
                }
                if bytes > limits::TAGS_BYTES {
                    return Err(serde::de::Error::custom(TagError::TooLarge(bytes)));
                }
                Ok(TagsRef(pairs))
            }
        }
        deserializer.deserialize_map(Visitor(PhantomData))
    }
}
