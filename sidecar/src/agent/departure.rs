//! Passes a departure that the voters have not committed on to the agent's next instance (design:
//! Restarts).

use std::io;
use std::path::{Path, PathBuf};
use std::time::Duration;

use muster_swim::{Instance, MemberInfo, Verdict};
use smol::Timer;
use smol::future::or;

use super::blocking;
use super::state_file::{Found, Location};
use crate::atomic_file::{self, Lasts};

/// How long a hung disk may delay the exit.
const WRITE_TIMEOUT: Duration = Duration::from_millis(250);

const NAME: &str = "departure";

/// Holds the number of an instance. A stale one does no harm, because no number is reused.
pub(crate) struct DepartureFile {
    data_dir: PathBuf,
}

impl DepartureFile {
    pub(crate) fn new(data_dir: &Path) -> DepartureFile {
        DepartureFile {
            data_dir: data_dir.to_owned(),
        }
    }

    /// `None` unless the file has a number. Without one, the voters declare that instance dead.
    pub(crate) fn read(&self) -> Option<Instance> {
        let Ok(Found::Bytes(bytes)) = Location::DataDirectory(&self.data_dir).read(NAME, 32) else {
            return None;
        };
        str::from_utf8(&bytes).ok()?.parse().ok().map(Instance)
    }

    /// Call this after a graceful stop. It does not sync, because leases run out meanwhile.
    pub(crate) async fn update(self, me: MemberInfo) {
        let path = self.data_dir.join(NAME);
        let written = blocking::run(move || match me.verdict {
            Some(Verdict::Up) => {
                let number = me.instance.0.to_string();
                atomic_file::replace(&path, number.as_bytes(), Lasts::UntilReboot)
            }
            Some(Verdict::Left | Verdict::Dead) => atomic_file::remove(&path),
            // This instance was never admitted, so the previous one may still be in the view.
            None => Ok(()),
        });
        let late = async {
            Timer::after(WRITE_TIMEOUT).await;
            Err(io::ErrorKind::TimedOut.into())
        };
        if let Err(error) = or(written, late).await {
            tracing::warn!(%error, "departure-not-stored");
        }
    }
}
