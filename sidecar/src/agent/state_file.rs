//! The small files in which drains, tags and registrations survive a restart of the agent.

use std::io::Read;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::{fs, io};

use rustix::fs::{Mode, OFlags};

use super::storage::LOCK_FILE;
use crate::atomic_file::with_suffix;

const BOOT_ID: &str = "/proc/sys/kernel/random/boot_id";

const OTHERS_WRITE: u32 = 0o002;

/// Where the files are: in the data directory, or else next to the socket.
#[derive(Clone, Copy)]
pub(crate) enum Location<'a> {
    DataDirectory(&'a Path),
    NextToSocket(&'a Path),
}

/// The result of a successful look at a file.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Found {
    Nothing,
    Bytes(Vec<u8>),
    Foreign(Foreign),
}

/// A file that another user may have planted. It was not read.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
#[error("it belongs to user {owner}, in a directory in which other users can create files")]
pub(super) struct Foreign {
    owner: u32,
}

impl Location<'_> {
    pub(super) fn path(self, name: &str) -> PathBuf {
        match self {
            Location::DataDirectory(dir) => dir.join(name),
            Location::NextToSocket(socket) => with_suffix(socket, name),
        }
    }

    /// Reads up to `most` bytes. An error says nothing about the contents, so the caller must not
    /// move, replace or remove the file because of it.
    pub(super) fn read(self, name: &str, most: u64) -> io::Result<Found> {
        let path = self.path(name);
        self.read_path(&path, most).map_err(|error| {
            let advice = "the file was left unchanged, so fix this error and start again";
            io::Error::new(
                error.kind(),
                format!("{}: {error}; {advice}", path.display()),
            )
        })
    }

    fn read_path(self, path: &Path, most: u64) -> io::Result<Found> {
        // The owner comes first, or another user could prevent the start with a file that does not
        // open.
        let owner = match fs::symlink_metadata(path) {
            Ok(metadata) => metadata.uid(),
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(Found::Nothing),
            Err(error) => return Err(error),
        };
        if !self.trusts(owner)? {
            return Ok(Found::Foreign(Foreign { owner }));
        }
        let flags = OFlags::RDONLY | OFlags::CLOEXEC | OFlags::NOFOLLOW | OFlags::NONBLOCK;
        let file = fs::File::from(rustix::fs::open(path, flags, Mode::empty())?);
        // The file may have been replaced meanwhile.
        let owner = file.metadata()?.uid();
        if !self.trusts(owner)? {
            return Ok(Found::Foreign(Foreign { owner }));
        }
        let mut bytes = Vec::new();
        file.take(most).read_to_end(&mut bytes)?;
        Ok(Found::Bytes(bytes))
    }

    /// Whether a file with this owner counts as the agent's own.
    ///
    /// NFS, SMB and EFS may give the agent's files any owner. The socket and the lock file show
    /// which, and a user that can replace those controls the agent's clients or its votes anyway.
    /// So do all users that can write to a private data directory.
    fn trusts(self, owner: u32) -> io::Result<bool> {
        if owner == rustix::process::geteuid().as_raw() {
            return Ok(true);
        }
        let own_file = match self {
            Location::DataDirectory(dir) if fs::metadata(dir)?.mode() & OTHERS_WRITE == 0 => {
                return Ok(true);
            }
            Location::DataDirectory(dir) => dir.join(LOCK_FILE),
            Location::NextToSocket(socket) => socket.to_owned(),
        };
        Ok(fs::symlink_metadata(own_file)?.uid() == owner)
    }
}

pub(super) fn boot_id() -> io::Result<String> {
    fs::read_to_string(BOOT_ID)
        .map(|id| id.trim().to_owned())
        .map_err(|error| io::Error::other(format!("cannot read {BOOT_ID}: {error}")))
}
