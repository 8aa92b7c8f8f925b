//! The files that keep a member and its configured services drained across restarts of its agent.

use std::cell::RefCell;
use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::{fs, io};

use muster_swim::Drain;
use smol::lock::{Mutex, MutexGuard};

use super::ServiceFailure;
use crate::agent::blocking;
use crate::agent::state_file::{Found, Location};
use crate::atomic_file::{self, Lasts};

const NAME: &str = "draining";

const NAME_OF_APPS: &str = "draining-apps";

/// Above the most apps with the longest names.
const APPS_BYTES: u64 = 64 * 1024;

/// What the file contains if the locks are drained too. Earlier releases only see that it exists.
const LOCKS: &[u8] = b"locks\n";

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

/// The drained services of configuration files. No client could restore their drains. The file has
/// one name per line.
pub(super) struct AppsFile {
    path: PathBuf,
    apps: RefCell<BTreeSet<String>>,
    turn: Mutex<()>,
}

impl AppsFile {
    pub(super) fn open(location: Location<'_>) -> io::Result<AppsFile> {
        let bytes = match location.read(NAME_OF_APPS, APPS_BYTES)? {
            Found::Bytes(bytes) => bytes,
            Found::Nothing | Found::Foreign(_) => Vec::new(),
        };
        let text = String::from_utf8_lossy(&bytes);
        Ok(AppsFile {
            path: location.path(NAME_OF_APPS),
            apps: RefCell::new(text.lines().map(str::to_owned).collect()),
            turn: Mutex::new(()),
        })
    }

    pub(super) fn apps(&self) -> BTreeSet<String> {
        self.apps.borrow().clone()
    }

    /// Changes the set. The next change waits until the result is dropped.
    pub(super) async fn store(
        &self,
        change: impl FnOnce(&mut BTreeSet<String>),
    ) -> Result<MutexGuard<'_, ()>, ServiceFailure> {
        let (turn, path, mut apps) = (self.turn.lock().await, self.path.clone(), self.apps());
        change(&mut apps);
        let text: String = apps.iter().flat_map(|app| [app.as_str(), "\n"]).collect();
        blocking::run(move || atomic_file::replace(&path, text.as_bytes(), Lasts::Forever))
            .await
            .map_err(|error| ServiceFailure::Storage(self.path.clone(), error))?;
        self.apps.replace(apps);
        Ok(turn)
    }
}

fn write(path: &Path, drain: Drain) -> io::Result<()> {
    match drain {
        Drain::Off => atomic_file::remove(path)?,
        Drain::On => {
            let mut options = fs::File::options();
            let options = options.write(true).create(true).truncate(false);
            options.open(path)?.sync_all()?;
        }
        // A failed write must not leave an empty file, which would drain the next instance.
        Drain::WithLocks => return atomic_file::replace(path, LOCKS, Lasts::Forever),
    }
    atomic_file::sync_directory_of(path)
}
