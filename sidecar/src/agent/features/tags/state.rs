//! How the tags of the settings combine with the changes that were made through the API.

use std::collections::BTreeMap;

use muster_client::shapes::TagChanges;
use muster_swim::{TagError, Tags};

use crate::agent::command_error::CommandError;

/// A member's tags. Every difference between the two sets was made through the API.
#[derive(Clone, Debug, Default)]
pub(crate) struct TagState {
    pub(crate) configured: Tags,
    pub(crate) published: Tags,
}

impl TagState {
    pub(super) fn has_changes(&self) -> bool {
        self.configured.iter().ne(self.published.iter())
    }

    pub(super) fn is_same(&self, other: &TagState) -> bool {
        self.configured.iter().eq(other.configured.iter())
            && self.published.iter().eq(other.published.iter())
    }

    /// The state after all of these changes. Only the result must be within the limits.
    pub(super) fn with(&self, changes: &TagChanges) -> Result<TagState, CommandError> {
        let mut tags = BTreeMap::from_iter(self.published.iter());
        for key in &changes.remove {
            if self.published.value(key).is_none() {
                return Err(CommandError::NoSuchTag(key.clone()));
            }
            tags.remove(key.as_str());
        }
        tags.extend(changes.set.iter().map(|(key, value)| (&**key, &**value)));
        Ok(TagState {
            configured: self.configured.clone(),
            published: Tags::new(tags)?,
        })
    }

    /// The tags to publish with new settings, and the changes that no longer fit. A key that has
    /// changed in the settings follows the settings.
    pub(crate) fn merge(&self, configured: &Tags) -> (Tags, Vec<(&str, TagError)>) {
        let is_unchanged = |key: &str| self.configured.value(key) == configured.value(key);
        let (mut tags, mut dropped) = (configured.clone(), Vec::new());
        for (key, _) in configured.iter() {
            if is_unchanged(key) && self.published.value(key).is_none() {
                tags = tags.without(key);
            }
        }
        let mut kept: Vec<_> = self.published.iter().collect();
        kept.retain(|(key, _)| is_unchanged(key));
        // Shorter values go first, because the others may need the room that they free.
        kept.sort_by_key(|(key, value)| tags.value(key).is_none_or(|old| old.len() < value.len()));
        for (key, value) in kept {
            match tags.with(key, value) {
                Ok(more) => tags = more,
                Err(error) => dropped.push((key, error)),
            }
        }
        (tags, dropped)
    }
}
