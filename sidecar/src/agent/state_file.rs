//! The small files in which drains and tags survive a restart of the agent.

use std::path::{Path, PathBuf};
use std::{fs, io};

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
