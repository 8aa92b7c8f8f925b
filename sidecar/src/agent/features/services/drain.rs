//! The file that keeps a member drained across restarts of its agent.

use std::path::{Path, PathBuf};
use std::{fs, io};

use smol::lock::{Mutex, MutexGuard};

use super::ServiceFailure;
use crate::agent::blocking;

pub(super) struct File {
    path: PathBuf,
    turn: Mutex<()>,
}

impl File {
    pub(super) fn new(path: PathBuf) -> File {
        File {
            path,
            turn: Mutex::new(()),
        }
    }

    pub(super) fn exists(&self) -> bool {
        self.path.exists()
    }

    /// Creates or removes the file. The next change waits until the result is dropped.
    pub(super) async fn store(
        &self,
        is_draining: bool,
    ) -> Result<MutexGuard<'_, ()>, ServiceFailure> {
        let (turn, path) = (self.turn.lock().await, self.path.clone());
        let written = blocking::run(move || write(&path, is_draining)).await;
        written
            .map(|()| turn)
            .map_err(|error| ServiceFailure::Storage(self.path.clone(), error))
    }
}

fn write(path: &Path, is_draining: bool) -> io::Result<()> {
    let changed = match is_draining {
        true => fs::File::create_new(path).and_then(|file| file.sync_all()),
        false => fs::remove_file(path),
    };
    let unchanged = if is_draining {
        io::ErrorKind::AlreadyExists
    } else {
        io::ErrorKind::NotFound
    };
    changed.or_else(|error| {
        if error.kind() == unchanged {
            Ok(())
        } else {
            Err(error)
        }
    })?;
    let directory = path
        .parent()
        .filter(|parent| !parent.as_os_str().is_empty());
    fs::File::open(directory.unwrap_or(Path::new(".")))?.sync_all()
}
