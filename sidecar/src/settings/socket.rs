//! The default location of the local socket.

use std::fs;
use std::io;
use std::os::unix::fs::{DirBuilderExt, MetadataExt};
use std::path::{Path, PathBuf};

pub use muster_client::socket_candidates;

/// The maximum length of a socket path: `sun_path` has 108 bytes, including the terminating NUL.
pub const PATH_BYTES: usize = 107;

/// The default socket path: the first of [`socket_candidates`] that is meant for this user.
pub fn default_socket() -> PathBuf {
    let mut candidates = socket_candidates();
    // Without `XDG_RUNTIME_DIR`, the first candidate is in `/run/muster`, which is for root.
    let has_first = candidates.len() > 2 || rustix::process::geteuid().is_root();
    let place = if has_first { 0 } else { candidates.len() - 1 };
    candidates.swap_remove(place)
}

/// Creates the directory of a default socket. The directory in `/tmp` must be private and owned by
/// this user, because anyone could have created it first.
pub fn prepare_directory(socket: &Path) -> io::Result<()> {
    let Some(directory) = socket.parent() else {
        return Ok(());
    };
    if directory == private_directory() {
        return prepare_private(directory);
    }
    fs::create_dir_all(directory)
}

fn prepare_private(directory: &Path) -> io::Result<()> {
    match fs::DirBuilder::new().mode(0o700).create(directory) {
        Err(error) if error.kind() == io::ErrorKind::AlreadyExists => {}
        made => return made,
    }
    let found = fs::symlink_metadata(directory)?;
    let owner = rustix::process::geteuid().as_raw();
    if found.is_dir() && found.uid() == owner && found.mode() & 0o077 == 0 {
        return Ok(());
    }
    Err(io::Error::other(format!(
        "{} must be a directory with mode 0700 that user {owner} owns",
        directory.display()
    )))
}

/// The directory of the last candidate, which is in `/tmp`.
fn private_directory() -> PathBuf {
    let mut last = socket_candidates().pop().unwrap_or_default();
    last.pop();
    last
}
