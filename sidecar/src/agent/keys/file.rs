//! Key file I/O: reads that cannot block on a pipe or a device, and atomic replacement.

use std::fs::{self, File, FileType, Metadata, OpenOptions};
use std::io::{self, Read, Write};
use std::os::unix::fs::{FileTypeExt, MetadataExt, OpenOptionsExt, PermissionsExt, fchown};
use std::path::{Path, PathBuf};

use muster_swim::Keyring;
use rustix::fs::{FlockOperation, OFlags, flock};
use rustix::io::Errno;
use rustix::process::geteuid;
use zeroize::Zeroizing;

use super::{KeyFileError, Parsed, parse};
use crate::atomic_file::{self, Draft};
use crate::clock::Clock;

/// The size limit, ample for eight keys and some comments.
pub(crate) const FILE_BYTES: usize = 16 * 1024;

/// The prefix of the temporary files that replace a key file.
const TEMP_PREFIX: &str = ".muster-keys-";

/// Reads and parses a key file. Blocks if its disk hangs.
pub(crate) fn read(path: &Path, clock: &Clock) -> Result<Keyring, KeyFileError> {
    let text = contents(path)?;
    parse(path, &text, clock).map(|Parsed { ring, .. }| ring)
}

/// Reads a key file, after checking its type and permissions.
pub(crate) fn contents(path: &Path) -> Result<Zeroizing<String>, KeyFileError> {
    let unreadable = |error| KeyFileError::Unreadable {
        path: path.into(),
        error,
    };
    // Check the type first, because merely opening a device can have side effects.
    check_kind(path, &fs::metadata(path).map_err(unreadable)?)?;
    let file = open(path).map_err(unreadable)?;
    let meta = file.metadata().map_err(unreadable)?;
    check_kind(path, &meta)?;
    let mode = meta.mode() & 0o777;
    // Group read access is allowed, because that is how secrets are mounted into containers.
    if mode & FORBIDDEN_BITS != 0 {
        return Err(KeyFileError::Open {
            path: path.into(),
            mode,
        });
    }
    // Allocate once: a reallocation would leave key material in freed memory.
    let mut text = Zeroizing::new(String::with_capacity(FILE_BYTES + 2));
    let limit = FILE_BYTES as u64 + 1;
    file.take(limit)
        .read_to_string(&mut text)
        .map_err(unreadable)?;
    if text.len() > FILE_BYTES {
        return Err(KeyFileError::TooLong { path: path.into() });
    }
    Ok(text)
}

/// Opens without blocking, because the path may have become a FIFO since it was checked.
fn open(path: &Path) -> io::Result<File> {
    let mut options = OpenOptions::new();
    let flags = OFlags::NONBLOCK | OFlags::NOCTTY;
    options.read(true).custom_flags(flags.bits().cast_signed());
    options.open(path)
}

/// The forbidden mode bits: write access for the group, and any access for others.
const FORBIDDEN_BITS: u32 = 0o027;

fn check_kind(path: &Path, meta: &Metadata) -> Result<(), KeyFileError> {
    if meta.is_file() {
        return Ok(());
    }
    let what = kind(meta.file_type());
    Err(KeyFileError::NoFile {
        path: path.into(),
        what,
    })
}

fn kind(kind: FileType) -> &'static str {
    if kind.is_dir() {
        "a directory"
    } else if kind.is_fifo() {
        "a named pipe"
    } else if kind.is_socket() {
        "a socket"
    } else {
        "a device"
    }
}

/// The file's path with symbolic links resolved, and its directory.
pub(crate) fn resolve(path: &Path) -> (PathBuf, PathBuf) {
    let path = fs::canonicalize(path).unwrap_or_else(|_| path.into());
    let folder = atomic_file::directory_of(&path).to_owned();
    (path, folder)
}

/// Replaces a key file atomically. Blocks.
pub(crate) fn replace(path: &Path, text: &str) -> io::Result<()> {
    let (path, _) = resolve(path);
    let draft = locked_draft(&path)?;
    if let Ok(before) = fs::metadata(&path) {
        copy_ownership(draft.file(), &before)?;
    }
    draft.file().write_all(text.as_bytes())?;
    draft.file().sync_all()?;
    draft.publish()?;
    // The file has been replaced, so a failure to sync the directory is not reported.
    let _ = atomic_file::sync_directory_of(&path);
    Ok(())
}

/// Creates a temporary file and locks it. An unlocked one is therefore known to be stale.
fn locked_draft(path: &Path) -> io::Result<Draft> {
    loop {
        let draft = Draft::shared(path, TEMP_PREFIX)?;
        // Another agent's cleanup may have found the file before it was locked. On a file system
        // without locks, no cleanup happens.
        let locked = flock(draft.file(), FlockOperation::NonBlockingLockExclusive);
        if locked != Err(Errno::WOULDBLOCK) && draft.file().metadata()?.nlink() > 0 {
            return Ok(draft);
        }
    }
}

/// Copies the old file's owner, group and mode, as far as this process is permitted to.
fn copy_ownership(file: &File, before: &Metadata) -> io::Result<()> {
    let mut mode = before.mode() & 0o777 & !FORBIDDEN_BITS;
    if fchown(file, Some(before.uid()), Some(before.gid())).is_err()
        && fchown(file, None, Some(before.gid())).is_err()
        && file.metadata()?.gid() != before.gid()
    {
        // Do not give the old group's access to a different group.
        mode &= 0o700;
    }
    if file.metadata()?.uid() != before.uid() {
        mode |= 0o600;
    }
    file.set_permissions(fs::Permissions::from_mode(mode))
}

/// Removes the temporary files of processes that died while writing.
pub(crate) fn remove_stale_files(path: &Path) {
    let (_, folder) = resolve(path);
    let Ok(entries) = fs::read_dir(folder) else {
        return;
    };
    // A temporary file gets the key file's owner, from `copy_ownership` or from a network share.
    let key_owner = fs::metadata(path).ok().map(|meta| meta.uid());
    let owners = [Some(geteuid().as_raw()), key_owner];
    for entry in entries.flatten() {
        let is_file = |meta: Metadata| meta.is_file() && owners.contains(&Some(meta.uid()));
        let has_prefix = entry.file_name().to_string_lossy().starts_with(TEMP_PREFIX);
        if has_prefix && entry.metadata().is_ok_and(is_file) {
            // Best effort.
            let _ = remove_unlocked(&entry.path());
        }
    }
}

fn remove_unlocked(path: &Path) -> io::Result<()> {
    let mut options = OpenOptions::new();
    let flags = OFlags::NONBLOCK | OFlags::NOCTTY | OFlags::NOFOLLOW;
    let file = options
        .read(true)
        .custom_flags(flags.bits().cast_signed())
        .open(path)?;
    flock(&file, FlockOperation::NonBlockingLockExclusive)?;
    fs::remove_file(path)
}

#[cfg(test)]
mod tests;
