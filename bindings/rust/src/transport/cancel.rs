//! Cancels a long-lived request from another thread.

use std::io;
use std::os::fd::OwnedFd;
use std::sync::{Arc, Condvar, Mutex, MutexGuard, PoisonError, Weak};
use std::time::Duration;

use muster_peer::fork::{Generation, ProcessLocal};
use rustix::net::{Shutdown, shutdown};

use crate::error::Error;
use crate::transport::connection::Connection;
use crate::transport::waiting::Readiness;

/// Cancels the request of a [`PendingLines`](crate::PendingLines), from any thread.
///
/// ```no_run
/// use muster_client::{Client, Request};
///
/// let request = Request::new("POST", "/v1/locks/broker");
/// if let Some(lines) = Client::find(None)?.begin_lines(&request)? {
///     let canceller = lines.canceller();
///     std::thread::spawn(move || canceller.cancel());
/// }
/// # Ok::<(), muster_client::Error>(())
/// ```
#[derive(Clone, Debug)]
pub struct Canceller {
    shared: Arc<Shared>,
    generation: Generation,
}

#[derive(Debug, Default)]
struct Shared {
    state: Mutex<State>,
    cancelled: Condvar,
}

#[derive(Debug, Default)]
struct State {
    is_cancelled: bool,
    socket: Weak<ProcessLocal<OwnedFd>>,
}

impl Canceller {
    pub(crate) fn new() -> Canceller {
        Canceller {
            shared: Arc::default(),
            generation: Generation::current(),
        }
    }

    /// Closes the connection, which releases a lock and wakes a thread that waits for a line. Does
    /// nothing in a forked child. See the example of [`Canceller`].
    pub fn cancel(&self) {
        if self.generation.is_inherited() {
            return;
        }
        let mut state = self.state();
        state.is_cancelled = true;
        if let Some(socket) = state.socket.upgrade() {
            let _ = shutdown(&*socket, Shutdown::Both);
        }
        self.shared.cancelled.notify_all();
    }

    /// Waits until the time is over. Fails as soon as the request is cancelled.
    pub(crate) fn sleep(&self, time: Duration) -> Result<(), Error> {
        let cancelled = &self.shared.cancelled;
        drop(cancelled.wait_timeout_while(self.state(), time, |state| !state.is_cancelled));
        self.check()
    }

    /// Like [`Canceller::sleep`], but ends when `awaited` is met. If that has a descriptor, it must
    /// be the request's connection.
    pub(crate) fn wait(&self, awaited: Readiness<'_>, time: Duration) -> Result<(), Error> {
        if awaited.descriptor.is_none() {
            return self.sleep(awaited.limit(time));
        }
        awaited.block(time, None)?;
        self.check()
    }

    fn check(&self) -> Result<(), Error> {
        match self.is_cancelled() {
            true => Err(Error::closed()),
            false => Ok(()),
        }
    }

    /// Makes `connection` the one to close. Fails if the request is already cancelled.
    pub(crate) fn follow(&self, connection: &Connection) -> io::Result<()> {
        let mut state = self.state();
        if state.is_cancelled {
            return Err(io::Error::other("the request was cancelled"));
        }
        state.socket = connection.socket();
        Ok(())
    }

    /// Leaves the connection alone from now on, because another request may get it. If it was shut
    /// down already, that request's write fails, and it takes another connection.
    pub(crate) fn unfollow(&self) {
        if !self.generation.is_inherited() {
            self.state().socket = Weak::new();
        }
    }

    /// Whether the request was cancelled, or belongs to the parent of this process.
    pub(crate) fn is_cancelled(&self) -> bool {
        self.generation.is_inherited() || self.state().is_cancelled
    }

    /// Whether another clone exists.
    pub(crate) fn is_shared(&self) -> bool {
        Arc::strong_count(&self.shared) > 1
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.shared
            .state
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
    }
}
