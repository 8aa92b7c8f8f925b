//! Passes the ledgers of locks on to the agent's next instance (design: Ledgers of locks).

use std::path::{Path, PathBuf};
use std::time::Duration;
use std::{fs, io};

use muster_swim::{Node, Time};
use smol::Timer;
use smol::future::or;

use super::blocking;
use super::state_file::{Found, Location};
use crate::atomic_file::{self, Lasts};

const NAME: &str = "ledgers";

/// How long a hung disk may delay the exit.
const WRITE_TIMEOUT: Duration = Duration::from_secs(5);

/// Leases run out during a restart, which needs no sync. Only a power failure does.
const SYNC_TIMEOUT: Duration = Duration::from_millis(250);

/// Exists only while no agent runs in its directory.
pub(crate) struct LedgerFile {
    data_dir: PathBuf,
}

impl LedgerFile {
    pub(crate) fn new(data_dir: &Path) -> LedgerFile {
        LedgerFile {
            data_dir: data_dir.to_owned(),
        }
    }

    /// Gives the stored ledgers to a new node. A damaged file is moved aside.
    pub(crate) fn restore(&self, node: &mut Node, now: Time) -> io::Result<()> {
        let path = self.data_dir.join(NAME);
        let error = match Location::DataDirectory(&self.data_dir).read(NAME, u64::MAX)? {
            Found::Nothing => return Ok(()),
            Found::Bytes(bytes) => match node.restore_lock_ledgers(&bytes, now) {
                Ok(()) => return Ok(()),
                Err(error) => error.to_string(),
            },
            Found::Foreign(foreign) => foreign.to_string(),
        };
        let aside = atomic_file::with_suffix(&path, "damaged");
        let is_moved = fs::rename(&path, &aside).is_ok();
        tracing::warn!(
            file = %if is_moved { aside } else { path }.display(),
            error,
            consequence = "a lock's ledger is lost unless another member has a copy",
            "ledgers-not-restored"
        );
        Ok(())
    }

    /// Call this once nothing can end the agent without [`LedgerFile::store`], except a crash. A
    /// snapshot of a running agent's disk then has no ledger that a later write could outdate.
    pub(crate) fn remove(&self) {
        if let Err(error) = atomic_file::remove(&self.data_dir.join(NAME)) {
            tracing::debug!(%error, "ledgers-not-removed");
        }
    }

    /// Call this when the node has handled its last input.
    pub(crate) async fn store(self, ledgers: Vec<u8>) {
        let path = self.data_dir.join(NAME);
        let write = {
            let path = path.clone();
            move || atomic_file::replace(&path, &ledgers, Lasts::UntilReboot)
        };
        let timeout = Err(io::ErrorKind::TimedOut.into());
        let mut result = or(blocking::run(write), after(WRITE_TIMEOUT, timeout)).await;
        if result.is_ok() {
            let sync = move || {
                fs::File::open(&path)?.sync_all()?;
                atomic_file::sync_directory_of(&path)
            };
            result = or(blocking::run(sync), after(SYNC_TIMEOUT, Ok(()))).await;
        }
        if let Err(error) = result {
            tracing::warn!(
                %error,
                consequence = "a lock's ledger is lost unless another member has a copy",
                "ledgers-not-stored"
            );
        }
    }
}

async fn after(delay: Duration, result: io::Result<()>) -> io::Result<()> {
    Timer::after(delay).await;
    result
}
