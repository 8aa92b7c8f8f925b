//! Detects the exit of a process that is not a child of the agent.

use std::io;
use std::os::fd::OwnedFd;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use rustix::io::Errno;
use rustix::process::{Pid, PidfdFlags, pidfd_open};
use smol::stream::StreamExt;
use smol::{Async, Timer};

use crate::proc_status::StatusFile;

/// How often a process is checked if there is no pidfd.
const POLL_INTERVAL: Duration = Duration::from_millis(100);

/// A watched process. Neither variant is affected by the reuse of its ID.
pub(super) enum ProcessWatch {
    /// The descriptor becomes readable when the process exits.
    Pidfd(Async<OwnedFd>),
    /// For kernels before Linux 5.3, and seccomp profiles that deny `pidfd_open`.
    Polled(StatusFile, Timer),
}

impl ProcessWatch {
    pub(super) fn new(pid: Pid) -> io::Result<ProcessWatch> {
        match pidfd_open(pid, PidfdFlags::empty()) {
            // It is never read, so it need not be non-blocking.
            Ok(pidfd) => Async::new_nonblocking(pidfd).map(ProcessWatch::Pidfd),
            Err(Errno::NOSYS | Errno::PERM | Errno::ACCESS | Errno::NODEV) => {
                let mut file = StatusFile::open(pid.as_raw_nonzero().get().unsigned_abs())?;
                file.read()?;
                Ok(ProcessWatch::Polled(file, Timer::interval(POLL_INTERVAL)))
            }
            Err(error) => Err(error.into()),
        }
    }

    /// Ready once the process has exited, whether or not it has been reaped.
    pub(super) fn poll_exit(&mut self, context: &mut Context<'_>) -> Poll<()> {
        match self {
            ProcessWatch::Pidfd(pidfd) => pidfd.poll_readable(context).map(drop),
            ProcessWatch::Polled(file, timer) => loop {
                ready!(timer.poll_next(context));
                let has_exited = match file.read() {
                    Ok(status) => status.has_exited,
                    // Other errors, such as a lack of memory, do not show that it has exited.
                    Err(error) => {
                        let errno = Errno::from_io_error(&error);
                        matches!(errno, Some(Errno::SRCH | Errno::NOENT))
                    }
                };
                if has_exited {
                    return Poll::Ready(());
                }
            },
        }
    }
}
