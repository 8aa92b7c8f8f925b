//! The duties of process 1 in a container.
//!
//! The kernel drops every signal for which process 1 has no handler, and makes it the parent of all
//! orphans. The main thread takes care of both while the command runs in a second thread.

use std::process::{self, ExitCode};
use std::{panic, thread};

use async_signal::{Signal, Signals};
use muster_peer::SignalState;
use nix::sys::wait::{WaitPidFlag, WaitStatus, waitpid};
use rustix::process::getpid;
use smol::future::{or, pending};
use smol::stream::StreamExt;

/// The usual size of a main thread's stack.
const STACK_BYTES: usize = 8 * 1024 * 1024;

/// What TERM and INT do to a command of `muster`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Termination {
    /// They terminate it immediately.
    Default,
    /// It has its own handlers.
    Handled,
}

/// Runs `command`, with the duties of an init if this is process 1.
pub(crate) fn run_as_init(
    termination: Termination,
    command: impl FnOnce() -> ExitCode + Send + 'static,
) -> ExitCode {
    if !getpid().is_init() {
        return command();
    }
    let mut handled = vec![Signal::Child];
    if termination == Termination::Default {
        handled.extend([Signal::Term, Signal::Int, Signal::Hup, Signal::Quit]);
        handled.retain(|signal| !SignalState::at_start().ignores(*signal as i32));
    }
    let Ok(mut signals) = Signals::new(handled) else {
        return command();
    };
    let (running, finished) = smol::channel::bounded::<()>(1);
    let worker = thread::Builder::new().stack_size(STACK_BYTES);
    let worker = worker.spawn(move || {
        let _running = running;
        command()
    });
    let worker = worker.expect("a new process can start a thread");
    let duties = async {
        reap_orphans();
        while let Some(Ok(signal)) = signals.next().await {
            if signal != Signal::Child {
                process::exit(128 + signal as i32);
            }
            reap_orphans();
        }
        pending().await
    };
    let _closed = smol::block_on(or(finished.recv(), duties));
    worker
        .join()
        .unwrap_or_else(|why| panic::resume_unwind(why))
}

/// Orphans become children of the main thread. `__WNOTHREAD` leaves the children of other threads,
/// and their exit statuses, to the code that started them.
fn reap_orphans() {
    let flags = WaitPidFlag::WNOHANG | WaitPidFlag::__WNOTHREAD;
    while waitpid(None, Some(flags)).is_ok_and(|status| status != WaitStatus::StillAlive) {}
}
