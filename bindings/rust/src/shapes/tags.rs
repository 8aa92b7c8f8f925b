//! The tags of the local member.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

/// The response of `GET /v1/tags`.
///
/// ```no_run
/// # let client = muster_client::Client::find(None)?;
/// let list = client.ask(&muster_client::operations::tags())?;
/// println!("{} tags", list.tags.len());
/// # Ok::<(), muster_client::Error>(())
/// ```
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[non_exhaustive]
pub struct TagList {
    /// The tags, sorted by key.
    pub tags: Vec<Tag>,
}

/// A tag of this member.
///
/// ```no_run
/// # let client = muster_client::Client::find(None)?;
/// for tag in client.ask(&muster_client::operations::tags())?.tags {
///     println!("{}={} ({})", tag.key, tag.value, tag.source);
/// }
/// # Ok::<(), muster_client::Error>(())
/// ```
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[non_exhaustive]
pub struct Tag {
    /// The tag's key.
    pub key: String,
    /// The published value.
    pub value: String,
    /// `settings` if the settings have this value, and otherwise `api`. More values may be added.
    pub source: String,
}

/// Changes of this member's tags, which are made together.
///
/// The body of `POST /v1/tags`.
///
/// ```
/// let mut changes = muster_client::shapes::TagChanges::default();
/// changes.set.insert("role".to_owned(), "db".to_owned());
/// assert_eq!(serde_json::to_string(&changes)?, r#"{"set":{"role":"db"}}"#);
/// # Ok::<(), serde_json::Error>(())
/// ```
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
#[non_exhaustive]
pub struct TagChanges {
    /// The tags to set, after the removals.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub set: BTreeMap<String, String>,
    /// The keys of the tags to remove. Each must exist.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub remove: Vec<String>,
}
