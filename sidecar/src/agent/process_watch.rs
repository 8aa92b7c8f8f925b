//! Detects the exit of a process that is not a child of the agent.

use std::io;
use std::os::fd::OwnedFd;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use rustix::event::{PollFd, PollFlags, Timespec, poll};
use rustix::io::Errno;
use rustix::process::{Pid, PidfdFlags, pidfd_open};
use smol::stream::StreamExt;
use smol::{Async, Timer};

use crate::proc_status::StatusFile;

/// How often a process is checked if there is no pidfd.
const POLL_INTERVAL: Duration = Duration::from_millis(100);

/// A watched process. Neither variant is affected by the reuse of its ID.
pub(crate) enum ProcessWatch {
    /// The descriptor becomes readable when the process exits.
    Pidfd(Async<OwnedFd>),
    /// For kernels before Linux 5.3, and seccomp profiles that deny `pidfd_open`.
    Polled(StatusFile, Timer),
}

impl ProcessWatch {
    pub(crate) fn new(pid: Pid) -> io::Result<ProcessWatch> {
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

    /// `None` if the process has exited already, although its ID still exists.
    pub(crate) fn if_running(mut self) -> Option<ProcessWatch> {
        let is_running = match &mut self {
            ProcessWatch::Pidfd(pidfd) => {
                let mut watched = [PollFd::new(pidfd, PollFlags::IN)];
                poll(&mut watched, Some(&Timespec::default())) == Ok(0)
            }
            ProcessWatch::Polled(file, _) => file.read().is_ok_and(|status| !status.has_exited),
        };
        is_running.then_some(self)
    }

    /// Ready once the process has exited, whether or not it has been reaped.
    pub(crate) fn poll_exit(&mut self, context: &mut Context<'_>) -> Poll<()> {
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
