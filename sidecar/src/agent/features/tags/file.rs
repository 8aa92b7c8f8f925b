//! The file that keeps a member's tags until its host reboots.

use std::collections::BTreeMap;
use std::io;
use std::path::PathBuf;

use muster_swim::Tags;
use serde::{Deserialize, Serialize};

use super::TagState;
use crate::agent::state_file::{Found, Location, boot_id};
use crate::atomic_file::{self, Lasts};
use crate::settings::Settings;

const NAME: &str = "tags";

/// Well above two full sets of tags in which every character is escaped.
const MAX_BYTES: u64 = 64 * 1024;

#[derive(Serialize, Deserialize)]
struct Contents {
    boot_id: String,
    cluster: String,
    member: String,
    configured: BTreeMap<String, String>,
    published: BTreeMap<String, String>,
}

#[derive(Clone)]
pub(super) struct File {
    pub(super) path: PathBuf,
    cluster: String,
    member: String,
}

impl File {
    pub(super) fn new(location: Location<'_>, settings: &Settings) -> File {
        File {
            path: location.path(NAME),
            cluster: settings.cluster.to_string(),
            member: settings.name.to_string(),
        }
    }

    /// `None` if there is no file. Invalid contents are logged, and give an empty state.
    pub(super) fn read(&self, location: Location<'_>) -> io::Result<Option<TagState>> {
        let state = match location.read(NAME, MAX_BYTES)? {
            Found::Nothing => return Ok(None),
            Found::Bytes(bytes) => self.decode(&bytes),
            Found::Foreign(foreign) => Err(io::Error::other(foreign)),
        };
        Ok(Some(state.unwrap_or_else(|error| {
            tracing::warn!(
                file = %self.path.display(),
                %error,
                consequence = "this member has only the tags of its settings",
                "tags-not-restored"
            );
            TagState::default()
        })))
    }

    /// The state is empty if it is from an earlier boot, or of another member.
    fn decode(&self, bytes: &[u8]) -> io::Result<TagState> {
        let stored: Contents = serde_json::from_slice(bytes)?;
        let is_own = stored.cluster == self.cluster && stored.member == self.member;
        if !is_own || stored.boot_id != boot_id()? {
            return Ok(TagState::default());
        }
        Ok(TagState {
            configured: Tags::new(stored.configured).map_err(io::Error::other)?,
            published: Tags::new(stored.published).map_err(io::Error::other)?,
        })
    }

    pub(super) fn write(&self, state: &TagState) -> io::Result<()> {
        if !state.has_changes() {
            return atomic_file::remove(&self.path);
        }
        let map = |tags: &Tags| {
            tags.iter()
                .map(|(key, value)| (key.into(), value.into()))
                .collect()
        };
        let bytes = serde_json::to_vec(&Contents {
            boot_id: boot_id()?,
            cluster: self.cluster.clone(),
            member: self.member.clone(),
            configured: map(&state.configured),
            published: map(&state.published),
        })?;
        atomic_file::replace(&self.path, &bytes, Lasts::UntilReboot)
    }
}
