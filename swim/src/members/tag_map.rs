//! The encoding of tags. In a record, the same map also carries the record's fields.

use std::marker::PhantomData;

use serde::ser::SerializeMap;
use serde::{Deserialize, Serialize};
use smallvec::SmallVec;

use super::tags::{check_room, check_tag};
use super::{Record, RecordFields, TagError, Tags};
use crate::base::{Fields, limits};

/// The record's fields follow this key, which no tag can have.
const FIELDS_KEY: &str = "";

/// The tags and fields of a record, for encoding.
pub(super) struct TagMap<'a> {
    pub(super) tags: &'a Tags,
    pub(super) fields: Option<&'a Fields>,
}

/// Validated tags and fields that borrow from a received message. They are copied only if they are
/// new.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct TagMapRef<'a> {
    pub(super) pairs: SmallVec<[(&'a str, &'a str); 2]>,
    pub(super) fields: Fields,
}

impl TagMapRef<'_> {
    /// Whether `record` has the same tags and fields.
    pub(super) fn matches(&self, record: &Record) -> bool {
        self.pairs.iter().copied().eq(record.tags.iter())
            && self.fields == *record.fields.encoded().unwrap_or(&Fields::default())
    }

    pub(super) fn to_tags(&self) -> Tags {
        Tags::unchecked(self.pairs.iter().copied())
    }

    pub(super) fn to_fields(&self) -> RecordFields {
        RecordFields::decode(self.fields.clone())
    }
}

impl Serialize for Tags {
    fn serialize<S: serde::Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let map = TagMap {
            tags: self,
            fields: None,
        };
        map.serialize(serializer)
    }
}

impl Serialize for TagMap<'_> {
    fn serialize<S: serde::Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        // The wire format needs the length up front.
        let entries = self.tags.len() + usize::from(self.fields.is_some());
        let mut map = serializer.serialize_map(Some(entries))?;
        if let Some(fields) = self.fields {
            map.serialize_entry(FIELDS_KEY, fields)?;
        }
        for (key, value) in self.tags.iter() {
            map.serialize_entry(key, value)?;
        }
        map.end()
    }
}

impl<'de> Deserialize<'de> for Tags {
    fn deserialize<D: serde::Deserializer<'de>>(deserializer: D) -> Result<Tags, D::Error> {
        TagMapRef::deserialize(deserializer).map(|tags| tags.to_tags())
    }
}

impl<'de: 'a, 'a> Deserialize<'de> for TagMapRef<'a> {
    /// Rejects tags that exceed a limit, without copying any of them.
    fn deserialize<D: serde::Deserializer<'de>>(
        deserializer: D,
    ) -> Result<TagMapRef<'a>, D::Error> {
        struct Visitor<'a>(PhantomData<&'a ()>);
        impl<'de: 'a, 'a> serde::de::Visitor<'de> for Visitor<'a> {
            type Value = TagMapRef<'a>;

            fn expecting(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
                formatter.write_str("tags within their limits")
            }

            fn visit_map<A: serde::de::MapAccess<'de>>(
                self,
                mut map: A,
            ) -> Result<TagMapRef<'a>, A::Error> {
                let (mut pairs, mut fields) = (SmallVec::new(), Fields::default());
                while let Some(key) = map.next_key::<&str>()? {
                    if key == FIELDS_KEY && fields.is_empty() {
                        fields = map.next_value()?;
                        continue;
                    }
                    if pairs.len() == limits::TAGS {
                        return Err(serde::de::Error::custom(TagError::TooMany));
                    }
                    let value = map.next_value()?;
                    check_tag(key, value).map_err(serde::de::Error::custom)?;
                    pairs.push((key, value));
                }
                check_room(pairs.iter().copied()).map_err(serde::de::Error::custom)?;
                let mut tags = TagMapRef { pairs, fields };
                if tags.fields.is_empty() {
                    tags.move_reserved_tags_to_fields();
                }
                Ok(tags)
            }
        }
        deserializer.deserialize_map(Visitor(PhantomData))
    }
}
