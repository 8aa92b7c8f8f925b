//! Non-blocking operations, and the blocking and async drivers that run them to completion.

use std::io;
use std::os::fd::{AsFd, BorrowedFd, OwnedFd};
use std::sync::Arc;
use std::time::{Duration, Instant};

use muster_peer::fork::ProcessLocal;
use rustix::event::{EventfdFlags, PollFd, PollFlags, Timespec, eventfd, poll};
use rustix::io::Errno;

use crate::error::Error;

/// The delay before a retry if no agent is listening yet, or its listen queue is full.
const RETRY_DELAY: Duration = Duration::from_millis(20);

/// An operation that proceeds in non-blocking steps.
pub(crate) trait Pollable {
    type Output;

    /// Makes as much progress as possible, and returns the result once there is one.
    fn advance(&mut self) -> Result<Option<Self::Output>, Error>;

    /// What to wait for before the next `advance`.
    fn awaits(&self) -> Readiness<'_>;

    /// The error to return when the timeout expires.
    fn timeout_error(&mut self, waited: Duration) -> Error;
}

impl<W: Pollable> Pollable for &mut W {
    type Output = W::Output;

    fn advance(&mut self) -> Result<Option<W::Output>, Error> {
        W::advance(self)
    }

    fn awaits(&self) -> Readiness<'_> {
        W::awaits(self)
    }

    fn timeout_error(&mut self, waited: Duration) -> Error {
        W::timeout_error(self, waited)
    }
}

/// An operation that fails at its own deadline, however it is driven.
#[derive(Debug)]
pub(crate) struct Timed<W> {
    pub(crate) work: W,
    begun: Instant,
    timeout: Duration,
}

impl<W> Timed<W> {
    pub(crate) fn new(work: W, timeout: Duration) -> Timed<W> {
        let begun = Instant::now();
        Timed {
            work,
            begun,
            timeout,
        }
    }
}

impl<W: Pollable> Pollable for Timed<W> {
    type Output = W::Output;

    fn advance(&mut self) -> Result<Option<W::Output>, Error> {
        let is_late = self.begun.elapsed() >= self.timeout;
        match self.work.advance()? {
            None if is_late => Err(self.work.timeout_error(self.timeout)),
            output => Ok(output),
        }
    }

    fn awaits(&self) -> Readiness<'_> {
        (self.work.awaits()).or_at(self.begun.checked_add(self.timeout))
    }

    fn timeout_error(&mut self, waited: Duration) -> Error {
        self.work.timeout_error(waited)
    }
}

/// The conditions of which any one lets an operation make progress.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Readiness<'a> {
    /// This descriptor is readable.
    pub(super) descriptor: Option<BorrowedFd<'a>>,
    /// Whether to wait for the descriptor to be writable too.
    pub(super) sends: bool,
    /// This time has come.
    pub(super) at: Option<Instant>,
}

impl<'a> Readiness<'a> {
    /// Waits for the descriptor to be readable.
    pub(crate) fn from(descriptor: BorrowedFd<'a>) -> Readiness<'a> {
        Readiness {
            descriptor: Some(descriptor),
            sends: false,
            at: None,
        }
    }

    /// Waits until `at`, or for the descriptor to be readable.
    pub(crate) fn until(at: Instant, descriptor: Option<BorrowedFd<'a>>) -> Readiness<'a> {
        Readiness {
            descriptor,
            sends: false,
            at: Some(at),
        }
    }

    /// Also waits for the descriptor to be writable, if `sends`.
    pub(crate) fn or_writable(self, sends: bool) -> Readiness<'a> {
        Readiness { sends, ..self }
    }

    /// Also waits for this time.
    pub(crate) fn or_at(self, at: Option<Instant>) -> Readiness<'a> {
        let at = self.at.into_iter().chain(at).min();
        Readiness { at, ..self }
    }

    /// Shortens a timeout to the awaited time.
    pub(super) fn limit(&self, timeout: Duration) -> Duration {
        let ahead = |at: Instant| at.saturating_duration_since(Instant::now());
        self.at.map_or(timeout, |at| timeout.min(ahead(at)))
    }

    /// Blocks until a condition is met, or for `timeout`. Fails once `stop` is readable.
    pub(super) fn block(
        self,
        timeout: Duration,
        stop: Option<BorrowedFd<'_>>,
    ) -> Result<(), Error> {
        let flags = match self.sends {
            true => PollFlags::IN | PollFlags::OUT,
            false => PollFlags::IN,
        };
        let left = self.limit(timeout);
        let descriptor = self.descriptor.map(|descriptor| (descriptor, flags));
        let Some(stop) = stop.map(|stop| (stop, PollFlags::IN)) else {
            return wait(descriptor.as_slice(), left).map(drop);
        };
        wait(&[stop, descriptor.unwrap_or(stop)], left)?;
        match wait(&[stop], Duration::ZERO)? {
            Woken::Ready => Err(Error::cancelled()),
            Woken::Late | Woken::Signal => Ok(()),
        }
    }

    /// Waits only briefly.
    pub(crate) fn or_moment(self) -> Readiness<'a> {
        self.or_at(Readiness::moment().at)
    }

    /// Waits briefly, for a condition that can only be polled.
    pub(crate) fn moment() -> Readiness<'a> {
        Readiness::until(Instant::now() + RETRY_DELAY, None)
    }
}

/// Runs an operation to completion on this thread. Signals do not interrupt it.
pub(crate) fn finish<W: Pollable>(work: &mut W, timeout: Duration) -> Result<W::Output, Error> {
    finish_unless(work, timeout, None)
}

/// Like [`finish`], but fails once `stop` is readable.
pub(crate) fn finish_unless<W: Pollable>(
    work: &mut W,
    timeout: Duration,
    stop: Option<BorrowedFd<'_>>,
) -> Result<W::Output, Error> {
    run_for(work, timeout, stop)?.ok_or_else(|| work.timeout_error(timeout))
}

/// Like [`finish_unless`], but returns `None` at the timeout.
pub(crate) fn run_for<W: Pollable>(
    work: &mut W,
    timeout: Duration,
    stop: Option<BorrowedFd<'_>>,
) -> Result<Option<W::Output>, Error> {
    let begun = Instant::now();
    loop {
        if let Some(output) = work.advance()? {
            return Ok(Some(output));
        }
        let left = timeout.saturating_sub(begun.elapsed());
        if left.is_zero() {
            return Ok(None);
        }
        work.awaits().block(left, stop)?;
    }
}

/// A descriptor that another thread can make readable. It does nothing in a forked child.
#[derive(Clone, Debug)]
pub(crate) struct Wakeup(Arc<ProcessLocal<OwnedFd>>);

impl Wakeup {
    pub(crate) fn new() -> io::Result<Wakeup> {
        let flags = EventfdFlags::CLOEXEC | EventfdFlags::NONBLOCK;
        Ok(Wakeup(Arc::new(ProcessLocal::open(|| eventfd(0, flags))?)))
    }

    pub(crate) fn is_inherited(&self) -> bool {
        self.0.is_inherited()
    }

    /// Makes the descriptor readable.
    pub(crate) fn set(&self) {
        if !self.is_inherited() {
            // This fails only if the counter would overflow, and then it is readable anyway.
            let _ = rustix::io::write(&self.0, &1_u64.to_ne_bytes());
        }
    }

    /// Resets the descriptor, and returns whether it was readable.
    pub(crate) fn take(&self) -> bool {
        !self.is_inherited() && rustix::io::read(&self.0, &mut [0_u8; 8][..]).is_ok()
    }
}

impl AsFd for Wakeup {
    fn as_fd(&self) -> BorrowedFd<'_> {
        self.0.as_fd()
    }
}

/// Why a wait ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Woken {
    Ready,
    Late,
    Signal,
}

/// Waits until one of the descriptors is ready.
pub(crate) fn wait(
    descriptors: &[(BorrowedFd<'_>, PollFlags)],
    timeout: Duration,
) -> Result<Woken, Error> {
    let watched = descriptors.iter();
    let mut watched: Vec<PollFd<'_>> = watched
        .map(|(descriptor, flags)| PollFd::from_borrowed_fd(*descriptor, *flags))
        .collect();
    // A timeout that does not fit into a `timespec` counts as infinite.
    let timeout = Timespec::try_from(timeout).ok();
    match poll(&mut watched, timeout.as_ref()) {
        Ok(0) => Ok(Woken::Late),
        Ok(_) => Ok(Woken::Ready),
        Err(Errno::INTR) => Ok(Woken::Signal),
        Err(error) => Err(Error::System {
            what: "wait for the agent",
            error: error.into(),
        }),
    }
}

#[cfg(feature = "async")]
pub(crate) use task::finish as finish_async;

#[cfg(feature = "async")]
mod task {
    use std::future::{Future, poll_fn};
    use std::io;
    use std::pin::Pin;
    use std::task::Poll;
    use std::time::{Duration, Instant};

    use async_io::{Async, Timer};

    use super::{Pollable, Readiness};
    use crate::error::Error;

    /// Runs an operation to completion on any async runtime.
    pub(crate) async fn finish<W: Pollable>(
        work: &mut W,
        timeout: Duration,
    ) -> Result<W::Output, Error> {
        let deadline = Instant::now().checked_add(timeout);
        loop {
            if let Some(output) = work.advance()? {
                return Ok(output);
            }
            if deadline.is_some_and(|deadline| Instant::now() >= deadline) {
                return Err(work.timeout_error(timeout));
            }
            let ready = ready(work.awaits(), deadline).await;
            ready.map_err(|error| Error::System {
                what: "wait for the agent",
                error,
            })?;
        }
    }

    async fn ready(awaited: Readiness<'_>, deadline: Option<Instant>) -> io::Result<()> {
        let watched = awaited.descriptor.map(Async::new_nonblocking).transpose()?;
        let first = awaited.at.into_iter().chain(deadline).min();
        let mut timer = first.map_or_else(Timer::never, Timer::at);
        poll_fn(|context| {
            if let Some(watched) = &watched {
                let readable = watched.poll_readable(context);
                if readable.is_ready() {
                    return readable;
                }
                if awaited.sends && watched.poll_writable(context).is_ready() {
                    return Poll::Ready(Ok(()));
                }
            }
            Pin::new(&mut timer).poll(context).map(|_| Ok(()))
        })
        .await
    }
}

pub(crate) fn system(error: impl Into<io::Error>) -> Error {
    Error::System {
        what: "watch the connection to the agent",
        error: error.into(),
    }
}
