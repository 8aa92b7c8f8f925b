//! The file that keeps a member drained across restarts of its agent.

use std::io::Write;
use std::path::{Path, PathBuf};
use std::{fs, io};

use muster_swim::{Node, Time};
use smol::lock::{Mutex, MutexGuard};

use super::ServiceFailure;
use crate::agent::blocking;
use crate::agent::state_file::{self, Found, Location};

const NAME: &str = "draining";

/// What the file contains if the locks are drained too. Earlier releases only see that it exists.
const LOCKS: &[u8] = b"locks\n";

/// A change of whether this member is drained.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Drain {
    Off,
    /// Endpoints and shards. Locks stay as they are.
    On,
    WithLocks,
}

impl Drain {
    pub(super) fn apply(self, node: &mut Node, now: Time) {
        match self {
            Drain::Off => node.set_draining(false, now),
            Drain::On => node.set_draining(true, now),
            Drain::WithLocks => node.drain_locks(now),
        }
    }
}

pub(super) struct File {
    path: PathBuf,
    turn: Mutex<()>,
}

impl File {
    pub(super) fn open(location: Location<'_>) -> io::Result<(File, Drain)> {
        let drain = match location.read(NAME, LOCKS.len() as u64 + 1)? {
            Found::Nothing => Drain::Off,
            Found::Bytes(text) if text == LOCKS => Drain::WithLocks,
            Found::Bytes(_) | Found::Foreign(_) => Drain::On,
        };
        let file = File {
            path: location.path(NAME),
            turn: Mutex::new(()),
        };
        Ok((file, drain))
    }

    /// Creates or removes the file. The next change waits until the result is dropped.
    pub(super) async fn store(&self, drain: Drain) -> Result<MutexGuard<'_, ()>, ServiceFailure> {
        let (turn, path) = (self.turn.lock().await, self.path.clone());
        let written = blocking::run(move || write(&path, drain)).await;
        written
            .map(|()| turn)
            .map_err(|error| ServiceFailure::Storage(self.path.clone(), error))
    }
}

fn write(path: &Path, drain: Drain) -> io::Result<()> {
    if drain == Drain::Off {
        state_file::remove(path)?;
    } else {
        let mut options = fs::File::options();
        let mut file = options
            .write(true)
            .create(true)
            .truncate(false)
            .open(path)?;
        file.write_all(if drain == Drain::WithLocks {
            LOCKS
        } else {
            b""
        })?;
        file.sync_all()?;
    }
    state_file::sync_directory_of(path)
}
