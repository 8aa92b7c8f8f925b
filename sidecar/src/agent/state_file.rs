//! The small files in which drains, tags and registrations survive a restart of the agent.

use std::io::{Read, Write};
use std::os::unix::fs::{MetadataExt, OpenOptionsExt};
use std::path::{Path, PathBuf};
use std::{fs, io};

use rustix::fs::{Mode, OFlags};

const BOOT_ID: &str = "/proc/sys/kernel/random/boot_id";

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Lasts {
    /// This needs no sync, because the page cache lasts as long.
    UntilReboot,
    Forever,
}

/// The file with this name: in the data directory, or else next to the socket.
pub(crate) fn path(name: &str, data_dir: Option<&Path>, socket: &Path) -> PathBuf {
    data_dir.map_or_else(|| with_suffix(socket, name), |dir| dir.join(name))
}

pub(super) fn with_suffix(path: &Path, suffix: &str) -> PathBuf {
    let mut path = path.as_os_str().to_owned();
    path.push(format!(".{suffix}"));
    path.into()
}

/// Succeeds if the file does not exist.
pub(super) fn remove(path: &Path) -> io::Result<()> {
    match fs::remove_file(path) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
        other => other,
    }
}

pub(super) fn read(path: &Path, most: u64) -> io::Result<Vec<u8>> {
    // Other users may be able to create files in the directory of the socket.
    let flags = OFlags::RDONLY | OFlags::CLOEXEC | OFlags::NOFOLLOW | OFlags::NONBLOCK;
    let file = fs::File::from(rustix::fs::open(path, flags, Mode::empty())?);
    if file.metadata()?.uid() != rustix::process::geteuid().as_raw() {
        return Err(io::Error::other("it belongs to another user"));
    }
    let mut bytes = Vec::new();
    file.take(most).read_to_end(&mut bytes)?;
    Ok(bytes)
}

/// Replaces the file atomically with one that only this user can read.
pub(super) fn replace(path: &Path, bytes: &[u8], lasts: Lasts) -> io::Result<()> {
    let new = with_suffix(path, "new");
    remove(&new)?;
    let mut file = fs::File::options()
        .write(true)
        .create_new(true)
        .mode(0o600)
        .open(&new)?;
    file.write_all(bytes)?;
    if lasts == Lasts::UntilReboot {
        return fs::rename(new, path);
    }
    file.sync_all()?;
    fs::rename(new, path)?;
    sync_directory_of(path)
}

pub(super) fn sync_directory_of(path: &Path) -> io::Result<()> {
    let directory = path
        .parent()
        .filter(|parent| !parent.as_os_str().is_empty());
    fs::File::open(directory.unwrap_or(Path::new(".")))?.sync_all()
}

pub(super) fn boot_id() -> io::Result<String> {
    fs::read_to_string(BOOT_ID)
        .map(|id| id.trim().to_owned())
        .map_err(|error| io::Error::other(format!("cannot read {BOOT_ID}: {error}")))
}
