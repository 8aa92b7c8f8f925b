//! The file that keeps a member's tags until its host reboots.

use std::collections::BTreeMap;
use std::io;
use std::path::PathBuf;

use muster_swim::Tags;
use serde::{Deserialize, Serialize};

use super::TagState;
use crate::agent::state_file::{self, Lasts, boot_id};
use crate::settings::Settings;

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
    pub(super) fn new(path: PathBuf, settings: &Settings) -> File {
        File {
            path,
            cluster: settings.cluster.to_string(),
            member: settings.name.to_string(),
        }
    }

    /// The state is empty if it is from an earlier boot, or of another member.
    pub(super) fn read(&self) -> io::Result<TagState> {
        let stored: Contents = serde_json::from_slice(&state_file::read(&self.path, MAX_BYTES)?)?;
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
            return state_file::remove(&self.path);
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
        state_file::replace(&self.path, &bytes, Lasts::UntilReboot)
    }
}
