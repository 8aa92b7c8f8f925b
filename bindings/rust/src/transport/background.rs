//! The thread behind a handle, and the state that the two share.

use std::os::fd::{AsFd, BorrowedFd};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Mutex, PoisonError};
#[cfg(feature = "async")]
use std::task::{Context, Poll, ready};
use std::thread::{self, JoinHandle};
use std::time::{Duration, Instant};

use event_listener::Event;
use muster_peer::fork::{Generation, without_signals};
use rustix::event::PollFlags;

use crate::error::Error;
use crate::transport::waiting::{Wakeup, Woken, system, wait};

/// A thread that is stopped and joined when this is dropped. It must watch its [`Stop`] in every
/// wait, so that dropping does not block.
#[derive(Debug)]
pub(crate) struct Background {
    stop: Wakeup,
    _thread: Thread,
}

/// A thread that blocks all signals, and is joined when this is dropped.
#[derive(Debug)]
pub(crate) struct Thread {
    handle: Option<JoinHandle<()>>,
    generation: Generation,
}

/// Readable once the thread must exit.
pub(crate) struct Stop(Wakeup);

impl Background {
    pub(crate) fn spawn(
        name: &str,
        run: impl FnOnce(&Stop) + Send + 'static,
    ) -> Result<Background, Error> {
        let stop = Wakeup::new().map_err(system)?;
        let given = Stop(stop.clone());
        Ok(Background {
            stop,
            _thread: Thread::spawn(name, move || run(&given))?,
        })
    }

    pub(crate) fn stop(&self) {
        self.stop.set();
    }
}

impl Drop for Background {
    fn drop(&mut self) {
        self.stop();
    }
}

impl Thread {
    pub(crate) fn spawn(name: &str, run: impl FnOnce() + Send + 'static) -> Result<Thread, Error> {
        let handle = without_signals(|| thread::Builder::new().name(name.into()).spawn(run));
        let what = "start a thread";
        Ok(Thread {
            handle: Some(handle.map_err(|error| Error::System { what, error })?),
            generation: Generation::current(),
        })
    }
}

impl Drop for Thread {
    fn drop(&mut self) {
        match self.handle.take() {
            Some(thread) if !self.generation.is_inherited() => drop(thread.join()),
            // The thread does not exist in this process.
            thread => std::mem::forget(thread),
        }
    }
}

impl Stop {
    pub(crate) fn is_set(&self) -> bool {
        let woken = wait(&[(self.as_fd(), PollFlags::IN)], Duration::ZERO);
        matches!(woken, Ok(Woken::Ready))
    }

    /// Waits until a descriptor is readable or the time is over. Fails if the thread must exit.
    pub(crate) fn sleep(&self, others: &[BorrowedFd<'_>], time: Duration) -> Result<(), Error> {
        let all = others.iter().copied().chain([self.as_fd()]);
        wait(&Vec::from_iter(all.map(|one| (one, PollFlags::IN))), time)?;
        match self.is_set() {
            true => Err(Error::closed()),
            false => Ok(()),
        }
    }
}

impl AsFd for Stop {
    fn as_fd(&self) -> BorrowedFd<'_> {
        self.0.as_fd()
    }
}

/// State for which a program can wait.
pub(crate) trait Awaited {
    /// Whether a wait has something to return.
    fn is_ready(&self) -> bool;
}

/// Shared state that wakes threads, tasks and event loops. Its descriptor is readable exactly while
/// the state is ready.
#[derive(Debug)]
pub(crate) struct Monitor<T> {
    state: Mutex<T>,
    is_ready: AtomicBool,
    ready: Wakeup,
    tasks: Event,
}

impl<T: Awaited> Monitor<T> {
    pub(crate) fn new(state: T) -> Result<Monitor<T>, Error> {
        Ok(Monitor {
            state: Mutex::new(state),
            is_ready: AtomicBool::new(false),
            ready: Wakeup::new().map_err(system)?,
            tasks: Event::new(),
        })
    }

    /// Reads or changes the state. Fails in a forked child, where the mutex may be locked forever.
    pub(crate) fn with<R>(&self, act: impl FnOnce(&mut T) -> R) -> Result<R, Error> {
        if self.ready.is_inherited() {
            return Err(Error::inherited());
        }
        let mut state = self.state.lock().unwrap_or_else(PoisonError::into_inner);
        let (result, is_ready) = (act(&mut state), state.is_ready());
        match (self.is_ready.swap(is_ready, Ordering::SeqCst), is_ready) {
            (true, false) => _ = self.ready.take(),
            (false, true) => {
                self.ready.set();
                drop(state);
                self.tasks.notify(usize::MAX);
            }
            (true, true) | (false, false) => {}
        }
        Ok(result)
    }

    /// Whether a wait would block. It takes no mutex, so a tight loop cannot starve the thread.
    pub(crate) fn is_quiet(&self) -> bool {
        !self.ready.is_inherited() && !self.is_ready.load(Ordering::SeqCst)
    }

    /// Like [`Monitor::with`], but does nothing in a forked child.
    pub(crate) fn update(&self, change: impl FnOnce(&mut T)) {
        drop(self.with(change));
    }

    /// Calls `take` whenever the state is ready, until it returns something or the time is over.
    pub(crate) fn wait<R>(
        &self,
        timeout: Duration,
        mut take: impl FnMut() -> Result<Option<R>, Error>,
    ) -> Result<Option<R>, Error> {
        let begun = Instant::now();
        loop {
            let (taken, left) = (take()?, timeout.saturating_sub(begun.elapsed()));
            if taken.is_some() || left.is_zero() {
                return Ok(taken);
            }
            wait(&[(self.as_fd(), PollFlags::IN)], left)?;
        }
    }

    /// Like [`Monitor::wait`], for a task.
    #[cfg(feature = "async")]
    pub(crate) fn poll<R>(
        &self,
        listener: &mut Option<event_listener::EventListener>,
        context: &mut Context<'_>,
        mut take: impl FnMut() -> Result<Option<R>, Error>,
    ) -> Poll<Result<R, Error>> {
        loop {
            if let Some(taken) = take()? {
                return Poll::Ready(Ok(taken));
            }
            match listener {
                None => *listener = Some(self.tasks.listen()),
                Some(notified) => {
                    ready!(std::pin::Pin::new(notified).poll(context));
                    *listener = None;
                }
            }
        }
    }
}

impl<T> AsFd for Monitor<T> {
    fn as_fd(&self) -> BorrowedFd<'_> {
        self.ready.as_fd()
    }
}
