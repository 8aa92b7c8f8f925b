//! Finds a running `muster dev`, so that an error can name its socket.

use std::fs;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

use socket2::{Domain, SockAddr, Socket, Type};

use crate::settings::temporary_root;

/// How the name of a demo's directory begins.
pub(crate) const PREFIX: &str = "muster-dev-";

/// The parent of those directories. Its path is short enough for their sockets.
pub(crate) fn root() -> PathBuf {
    temporary_root(&format!("/{PREFIX}123456/n9999.sock"))
}

/// How to reach a demo, if one is running.
pub(crate) fn advice() -> Option<String> {
    let quoted = socket()?.display().to_string().replace('\'', r"'\''");
    Some(format!(
        "use the running `muster dev` with: export MUSTER_SOCKET='{quoted}'"
    ))
}

/// A socket of one of this user's demos on which an agent listens.
fn socket() -> Option<PathBuf> {
    let user = rustix::process::geteuid().as_raw();
    let entries = |path: PathBuf| fs::read_dir(path).into_iter().flatten().flatten();
    let mut sockets: Vec<PathBuf> = entries(root())
        .filter(|demo| demo.file_name().to_string_lossy().starts_with(PREFIX))
        .filter(|demo| demo.metadata().is_ok_and(|of| of.uid() == user))
        .flat_map(|demo| entries(demo.path()).map(|file| file.path()))
        .filter(|path| path.extension().is_some_and(|of| of == "sock"))
        .collect();
    sockets.sort();
    sockets.into_iter().find(|path| is_listening(path))
}

/// Does not wait for a paused agent whose backlog is full.
fn is_listening(path: &Path) -> bool {
    Socket::new(Domain::UNIX, Type::STREAM.nonblocking(), None)
        .and_then(|socket| socket.connect(&SockAddr::unix(path)?))
        .is_ok()
}
