//! The wrapper's own children: its helper processes, and the orphans of a guard that failed.

use std::collections::BTreeSet;
use std::io;
use std::os::fd::OwnedFd;
use std::os::unix::net::UnixStream;
use std::os::unix::process::CommandExt;
use std::process::{self, Stdio};
use std::sync::{Mutex, MutexGuard, OnceLock, PoisonError};

use muster_peer::SignalState;
use rustix::process::{Pid, Signal, getpid, set_child_subreaper};
use smol::Timer;
use smol::process::{Child, Command};

use super::{RESCAN, UNKILLABLE, report_unkillable};
use crate::clock::since_boot;
use crate::descendants::{self, Process};

/// The ids of all helpers of this process.
static HELPERS: Mutex<BTreeSet<i32>> = Mutex::new(BTreeSet::new());

/// The descendants that the wrapper inherited across `exec`.
static INHERITED: OnceLock<Vec<Pid>> = OnceLock::new();

/// A guard or a witness.
pub(super) struct Helper(Child);

impl Helper {
    /// Starts this program under another name, with a socket as its standard input. The name keeps
    /// it out of `pkill muster`, and its signals are blocked from its first instruction.
    pub(super) fn spawn(name: &str) -> io::Result<(Helper, UnixStream)> {
        let (ours, theirs) = UnixStream::pair()?;
        let mut command = process::Command::new("/proc/self/exe");
        SignalState::ALL_BLOCKED.apply_to(command.arg0(name));
        let mut command = Command::from(command);
        command.stdin(OwnedFd::from(theirs)).stdout(Stdio::null());
        let helper = Helper(command.spawn()?);
        helpers().insert(helper.id());
        Ok((helper, ours))
    }

    pub(super) fn kill(&mut self) {
        let _ = self.0.kill();
    }

    /// Waits until it has exited. Left as a zombie, it would burden an init that does not reap.
    pub(super) async fn reap(&mut self) {
        let _ = self.0.status().await;
    }

    /// Kills this guard, and returns when none of its descendants is left. The other guards and
    /// their descendants keep running. Requires [`adopt_orphans`].
    pub(super) async fn kill_with_descendants(&mut self) {
        self.kill();
        let mut report_at = Some(since_boot() + UNKILLABLE);
        // A process that keeps forking can escape a listing, so one empty result proves nothing.
        let mut empty_scans = 0;
        while empty_scans < 2 {
            let mut spared = unrelated();
            spared.retain(|pid| pid.as_raw_pid() != self.id());
            let alive = descendants::list(&spared);
            empty_scans = if alive.is_empty() { empty_scans + 1 } else { 0 };
            for process in &alive {
                process.signal(Signal::KILL);
            }
            if !alive.is_empty() && report_at.take_if(|at| since_boot() >= *at).is_some() {
                report_unkillable(&alive);
            }
            Timer::after(report_at.map_or(RESCAN * 25, |_| RESCAN)).await;
        }
        descendants::reap(&unrelated());
    }

    fn id(&self) -> i32 {
        self.0.id().cast_signed()
    }
}

impl Drop for Helper {
    fn drop(&mut self) {
        helpers().remove(&self.id());
    }
}

/// From now on, the descendants of a guard that is killed become children of this process.
pub(super) fn adopt_orphans() -> io::Result<()> {
    set_child_subreaper(Some(getpid()))?;
    INHERITED.get_or_init(|| descendants::list(&[]).iter().map(Process::pid).collect());
    Ok(())
}

/// The children that are not orphans of a guard.
fn unrelated() -> Vec<Pid> {
    let mut pids = INHERITED.get().cloned().unwrap_or_default();
    pids.extend(helpers().iter().copied().filter_map(Pid::from_raw));
    pids
}

fn helpers() -> MutexGuard<'static, BTreeSet<i32>> {
    HELPERS.lock().unwrap_or_else(PoisonError::into_inner)
}
