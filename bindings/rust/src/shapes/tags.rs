//! The tags of the local member.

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
