//! Waits that end when a signal handler runs. Those of the Rust client continue instead.

#![allow(unsafe_code, reason = "the standard library hides interruptions")]

use std::os::fd::{AsFd, AsRawFd, BorrowedFd};
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};
use std::task::{Context, Wake, Waker};
use std::time::Duration;
use std::{pin, ptr};

use nix::errno::Errno;
use nix::libc;

use crate::deadline::Deadline;
use crate::failure::Failure;

/// Limits one system call, so that its timeout fits on every platform.
const LONGEST_SLEEP: Duration = Duration::from_secs(3600);

/// Calls `take` whenever `source` is readable, until it returns something.
pub(crate) fn until_taken<S: AsFd, T>(
    mut source: S,
    timeout_ms: i64,
    mut take: impl FnMut(&mut S) -> Result<Option<T>, Failure>,
) -> Result<T, Failure> {
    let deadline = Deadline::after(timeout_ms);
    loop {
        match take(&mut source)? {
            Some(taken) => return Ok(taken),
            None => poll(source.as_fd(), &time_left(deadline)?)?,
        }
    }
}

/// Runs a future. It needs no descriptor, so thousands of threads can wait.
pub(crate) fn until_complete(future: impl Future, timeout_ms: i64) -> Result<(), Failure> {
    let (deadline, futex) = (Deadline::after(timeout_ms), Arc::new(Futex::default()));
    let (waker, mut future) = (Waker::from(Arc::clone(&futex)), pin::pin!(future));
    let mut context = Context::from_waker(&waker);
    loop {
        let wakeups = futex.0.load(Ordering::Acquire);
        if future.as_mut().poll(&mut context).is_ready() {
            return Ok(());
        }
        futex.call(libc::FUTEX_WAIT, wakeups, Some(&time_left(deadline)?))?;
    }
}

fn time_left(deadline: Deadline) -> Result<libc::timespec, Failure> {
    match deadline.left().min(LONGEST_SLEEP) {
        Duration::ZERO => Err(Failure::timeout(deadline.waited())),
        left => Ok(*nix::sys::time::TimeSpec::from(left).as_ref()),
    }
}

fn poll(descriptor: BorrowedFd<'_>, time: &libc::timespec) -> Result<(), Failure> {
    let mut wanted = libc::pollfd {
        fd: descriptor.as_raw_fd(),
        events: libc::POLLIN,
        revents: 0,
    };
    // SAFETY: both pointers are valid during the call, and the signal mask may be NULL.
    woken(unsafe { libc::ppoll(&raw mut wanted, 1, time, ptr::null()) }.into())
}

fn woken(result: libc::c_long) -> Result<(), Failure> {
    match Errno::result(result) {
        Ok(_) | Err(Errno::EAGAIN | Errno::ETIMEDOUT) => Ok(()),
        Err(Errno::EINTR) => Err(Failure::interrupted()),
        Err(error) => Err(Failure::system("wait", error)),
    }
}

/// Counts the wakeups of one thread.
#[derive(Default)]
struct Futex(AtomicU32);

impl Futex {
    fn call(
        &self,
        operation: i32,
        value: u32,
        time: Option<&libc::timespec>,
    ) -> Result<(), Failure> {
        let operation = operation | libc::FUTEX_PRIVATE_FLAG;
        let time = time.map_or(ptr::null(), ptr::from_ref);
        // SAFETY: both pointers are valid during the call, and the timeout may be NULL.
        woken(unsafe { libc::syscall(libc::SYS_futex, self.0.as_ptr(), operation, value, time) })
    }
}

impl Wake for Futex {
    fn wake(self: Arc<Futex>) {
        self.0.fetch_add(1, Ordering::Release);
        drop(self.call(libc::FUTEX_WAKE, 1, None));
    }
}
