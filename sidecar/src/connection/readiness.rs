//! Waits for readable stream sockets in the agent thread's own epoll set.
//!
//! smol's reactor has a thread of its own, so each message would wake two threads. It still serves
//! the threads that have no such set, and all waits for writability.

use std::cell::RefCell;
use std::collections::HashMap;
use std::io;
use std::os::fd::{AsFd, OwnedFd};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::task::{Context, Poll, Waker, ready};

use rustix::event::epoll::{self, EventData, EventFlags};
use smol::Async;
use smol::future::yield_now;

/// The first token of a stream socket. Lower ones belong to the owner of the epoll set.
const FIRST_TOKEN: u64 = 1 << 32;

thread_local! {
    static CURRENT: RefCell<Option<Arc<Sources>>> = const { RefCell::new(None) };
}

/// An epoll set, and the stream sockets in it.
#[derive(Debug)]
pub(crate) struct Sources {
    pub(crate) epoll: OwnedFd,
    table: Mutex<Table>,
    is_check_requested: AtomicBool,
}

#[derive(Debug, Default)]
struct Table {
    added: u64,
    sources: HashMap<u64, Source>,
}

#[derive(Debug, Default)]
struct Source {
    /// Everything has been read, and no event has arrived since.
    is_drained: bool,
    /// The peer has closed the socket. No further event reports that.
    is_closed: bool,
    waker: Option<Waker>,
}

/// Restores the thread's previous set when it is dropped.
pub(crate) struct Entered(Option<Arc<Sources>>);

/// The readiness of one socket for reading.
#[derive(Debug)]
pub(crate) struct Readable(Option<(Arc<Sources>, u64)>);

/// Yields until this thread has checked its sockets, and scheduled the tasks of the readable ones.
/// A busy thread otherwise checks them only at intervals.
pub(crate) async fn check_sockets() {
    if let Some(sources) = CURRENT.with_borrow(Clone::clone) {
        sources.is_check_requested.store(true, Ordering::Relaxed);
        yield_now().await;
    }
}

impl Sources {
    pub(crate) fn new(epoll: OwnedFd) -> Arc<Sources> {
        Arc::new(Sources {
            epoll,
            table: Mutex::default(),
            is_check_requested: AtomicBool::new(false),
        })
    }

    /// Whether a task is in [`check_sockets`]. Returns true once for each request.
    pub(crate) fn take_check_request(&self) -> bool {
        self.is_check_requested.swap(false, Ordering::Relaxed)
    }

    /// Makes this thread's new sockets join the set. It must wait on the set meanwhile.
    pub(crate) fn enter(self: &Arc<Sources>) -> Entered {
        Entered(CURRENT.replace(Some(Arc::clone(self))))
    }

    /// Handles an event, unless its token is not that of a stream socket.
    pub(crate) fn notify(&self, token: u64, flags: EventFlags) {
        let waker = self.table().sources.get_mut(&token).and_then(|source| {
            source.is_drained = false;
            source.is_closed |=
                flags.intersects(EventFlags::RDHUP | EventFlags::HUP | EventFlags::ERR);
            source.waker.take()
        });
        if let Some(waker) = waker {
            waker.wake();
        }
    }

    fn add(self: Arc<Sources>, socket: impl AsFd) -> Option<(Arc<Sources>, u64)> {
        let mut table = self.table();
        let token = FIRST_TOKEN + table.added;
        let flags = EventFlags::IN | EventFlags::RDHUP | EventFlags::ET;
        epoll::add(&self.epoll, socket, EventData::new_u64(token), flags).ok()?;
        table.added += 1;
        table.sources.insert(token, Source::default());
        drop(table);
        Some((self, token))
    }

    fn table(&self) -> MutexGuard<'_, Table> {
        self.table.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Drop for Entered {
    fn drop(&mut self) {
        CURRENT.set(self.0.take());
    }
}

impl Readable {
    /// Adds the socket to this thread's set, if it has one. Closing the socket removes it.
    pub(crate) fn new(socket: impl AsFd) -> Readable {
        let sources = CURRENT.with_borrow(Clone::clone);
        Readable(sources.and_then(|sources| sources.add(socket)))
    }

    /// Calls `read` once the socket may be readable. It must ask for `capacity` bytes, because a
    /// shorter read shows that the socket is drained.
    pub(crate) fn poll_read<S>(
        &self,
        socket: &Async<S>,
        context: &mut Context<'_>,
        capacity: usize,
        mut read: impl FnMut() -> io::Result<usize>,
    ) -> Poll<io::Result<usize>> {
        loop {
            ready!(self.poll(context));
            let result = read();
            self.note(result.as_ref().copied(), capacity);
            if !matches!(&result, Err(error) if error.kind() == io::ErrorKind::WouldBlock) {
                return Poll::Ready(result);
            }
            if self.0.is_none() {
                ready!(socket.poll_readable(context))?;
            }
        }
    }

    /// Waits until the socket may be readable, without reading.
    pub(crate) async fn wait<S>(&self, socket: &Async<S>) -> io::Result<()> {
        if self.0.is_none() {
            return socket.readable().await;
        }
        std::future::poll_fn(|context| self.poll(context).map(Ok)).await
    }

    /// Records the result of a read of `capacity` bytes after [`Readable::wait`].
    pub(crate) fn note(&self, result: Result<usize, &io::Error>, capacity: usize) {
        let would_block = result.is_err_and(|error| error.kind() == io::ErrorKind::WouldBlock);
        if would_block || result.is_ok_and(|count| (1..capacity).contains(&count)) {
            self.with_source(|source| {
                source.is_drained = true;
                source.is_closed &= !would_block;
            });
        }
    }

    fn poll(&self, context: &Context<'_>) -> Poll<()> {
        let polled = self.with_source(|source| {
            if !source.is_drained || source.is_closed {
                return Poll::Ready(());
            }
            source.waker = Some(context.waker().clone());
            Poll::Pending
        });
        polled.unwrap_or(Poll::Ready(()))
    }

    fn with_source<T>(&self, act: impl FnOnce(&mut Source) -> T) -> Option<T> {
        let (sources, token) = self.0.as_ref()?;
        sources.table().sources.get_mut(token).map(act)
    }
}

impl Drop for Readable {
    fn drop(&mut self) {
        if let Some((sources, token)) = &self.0 {
            // The waker is dropped after the table is unlocked.
            let _source = { sources.table().sources.remove(token) };
        }
    }
}
