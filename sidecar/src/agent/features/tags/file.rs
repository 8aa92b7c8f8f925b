//! The file that keeps a member's tags until its host reboots.

use std::collections::BTreeMap;
use std::io::{Read, Write};
use std::os::unix::fs::{MetadataExt, OpenOptionsExt};
use std::path::PathBuf;
use std::{fs, io};

use muster_swim::Tags;
use rustix::fs::{Mode, OFlags};
use serde::{Deserialize, Serialize};

use super::TagState;
use crate::agent::state_file;
use crate::settings::Settings;

const BOOT_ID: &str = "/proc/sys/kernel/random/boot_id";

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
        // Other users may be able to create files in the directory of the socket.
        let flags = OFlags::RDONLY | OFlags::CLOEXEC | OFlags::NOFOLLOW | OFlags::NONBLOCK;
        let file = fs::File::from(rustix::fs::open(&self.path, flags, Mode::empty())?);
        if file.metadata()?.uid() != rustix::process::geteuid().as_raw() {
            return Err(io::Error::other("it belongs to another user"));
        }
        let mut bytes = Vec::new();
        file.take(MAX_BYTES).read_to_end(&mut bytes)?;
        let stored: Contents = serde_json::from_slice(&bytes)?;
        let is_own = stored.cluster == self.cluster && stored.member == self.member;
        if !is_own || stored.boot_id != boot_id()? {
            return Ok(TagState::default());
        }
        Ok(TagState {
            configured: Tags::new(stored.configured).map_err(io::Error::other)?,
            published: Tags::new(stored.published).map_err(io::Error::other)?,
        })
    }

    /// Replaces the file atomically. It needs no sync: the page cache lasts until the next boot.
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
        let new = state_file::with_suffix(&self.path, "new");
        state_file::remove(&new)?;
        let mut options = fs::File::options();
        options.write(true).create_new(true).mode(0o600);
        options.open(&new)?.write_all(&bytes)?;
        fs::rename(new, &self.path)
    }
}

fn boot_id() -> io::Result<String> {
    fs::read_to_string(BOOT_ID)
        .map(|id| id.trim().to_owned())
        .map_err(|error| io::Error::other(format!("cannot read {BOOT_ID}: {error}")))
}
