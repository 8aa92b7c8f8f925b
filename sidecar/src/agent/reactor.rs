//! The agent thread's reactor: one `epoll_wait` covers datagrams, incoming data on streams and
//! local connections, the node's deadline and wakers.
//!
//! smol's reactor could do this too, but it has its own thread, and each datagram woke both threads
//! several times. Infrequent work still uses it: listeners, signals and timeouts.

use std::cell::{Cell, RefCell};
use std::io;
use std::net::UdpSocket;
use std::os::fd::OwnedFd;
use std::pin::pin;
use std::rc::{Rc, Weak};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::task::{Context, Poll, Wake, Waker};
use std::time::{Duration, Instant};

use muster_peer::fork::ProcessLocal;
use rustix::event::epoll::{self, CreateFlags, Event, EventData, EventFlags};
use rustix::event::{EventfdFlags, Timespec, eventfd};

use crate::connection::Sources;

/// The most events that one `epoll_wait` returns.
const MAX_EVENTS: usize = 128;

/// How long tasks may run one after another before the sockets and deadlines are checked again.
const BUSY_INTERVAL: Duration = Duration::from_micros(200);

/// The epoll token of the eventfd. The sockets' tokens follow it.
const WAKEUP_TOKEN: u64 = 0;

/// The reactor of one thread.
#[derive(Debug)]
pub(crate) struct Reactor {
    sources: Arc<Sources>,
    wakeup: Arc<Wakeup>,
    registrations: RefCell<Vec<Weak<Registration>>>,
}

/// A registered UDP socket, with a deadline.
#[derive(Debug)]
pub(crate) struct Registration {
    socket: ProcessLocal<UdpSocket>,
    /// There may be datagrams.
    readable: Cell<bool>,
    /// The error queue may have entries.
    has_errors: Cell<bool>,
    deadline: Cell<Option<Instant>>,
    waker: RefCell<Option<Waker>>,
}

/// Wakes the thread.
#[derive(Debug)]
struct Wakeup {
    fd: OwnedFd,
    pending: AtomicBool,
    blocked: AtomicBool,
}

impl Reactor {
    pub(crate) fn new() -> io::Result<Reactor> {
        let epoll = epoll::create(CreateFlags::CLOEXEC)?;
        let fd = eventfd(0, EventfdFlags::CLOEXEC | EventfdFlags::NONBLOCK)?;
        // Edge-triggered: each write causes one event, so the eventfd never has to be read.
        let flags = EventFlags::IN | EventFlags::ET;
        epoll::add(&epoll, &fd, EventData::new_u64(WAKEUP_TOKEN), flags)?;
        let wakeup = Arc::new(Wakeup {
            fd,
            pending: AtomicBool::new(false),
            blocked: AtomicBool::new(false),
        });
        Ok(Reactor {
            sources: Sources::new(epoll),
            wakeup,
            registrations: RefCell::default(),
        })
    }

    /// Registers a socket until the returned value is dropped.
    pub(crate) fn watch(&self, socket: ProcessLocal<UdpSocket>) -> io::Result<Rc<Registration>> {
        let mut registrations = self.registrations.borrow_mut();
        let number = WAKEUP_TOKEN + 1 + registrations.len() as u64;
        epoll::add(
            &self.sources.epoll,
            &socket,
            EventData::new_u64(number),
            EventFlags::IN,
        )?;
        let registration = Rc::new(Registration {
            socket,
            // Something may have arrived before the registration.
            readable: Cell::new(true),
            has_errors: Cell::new(true),
            deadline: Cell::default(),
            waker: RefCell::default(),
        });
        registrations.push(Rc::downgrade(&registration));
        Ok(registration)
    }

    /// Runs a future on this thread.
    pub(crate) fn block_on<T>(&self, future: impl Future<Output = T>) -> T {
        let waker = Waker::from(Arc::clone(&self.wakeup));
        let mut context = Context::from_waker(&waker);
        let mut future = pin!(future);
        let _entered = self.sources.enter();
        let mut checked = Instant::now();
        loop {
            self.wakeup.pending.store(false, Ordering::SeqCst);
            if let Poll::Ready(result) = future.as_mut().poll(&mut context) {
                return result;
            }
            let is_due = self.sources.take_check_request() || checked.elapsed() >= BUSY_INTERVAL;
            if is_due || !self.wakeup.pending.load(Ordering::SeqCst) {
                self.wait();
                checked = Instant::now();
            }
        }
    }

    /// Blocks until there is work. Polls the sockets even if a wakeup is already pending.
    fn wait(&self) {
        let mut events = [Event {
            flags: EventFlags::empty(),
            data: EventData::new_u64(WAKEUP_TOKEN),
        }; MAX_EVENTS];
        self.wakeup.blocked.store(true, Ordering::SeqCst);
        let timeout = self.timeout();
        // A failed wait is simply retried. Socket errors surface when the sockets are read.
        let count =
            epoll::wait(&self.sources.epoll, &mut events[..], timeout.as_ref()).unwrap_or(0);
        self.wakeup.blocked.store(false, Ordering::SeqCst);
        let registrations = self.registrations.borrow();
        for Event { flags, data } in events.into_iter().take(count) {
            self.sources.notify(data.u64(), flags);
            let registration = data.u64().checked_sub(WAKEUP_TOKEN + 1);
            let registration =
                registration.and_then(|at| registrations.get(usize::try_from(at).ok()?)?.upgrade());
            if let Some(registration) = registration {
                registration.readable.set(true);
                if flags.contains(EventFlags::ERR) {
                    registration.has_errors.set(true);
                }
                registration.wake();
            }
        }
        let due = |registration: &Rc<Registration>| {
            registration
                .deadline
                .get()
                .is_some_and(|at| at <= Instant::now())
        };
        let due = registrations.iter().filter_map(Weak::upgrade).filter(due);
        due.for_each(|registration| registration.wake());
    }

    /// How long to block; `None` for indefinitely.
    fn timeout(&self) -> Option<Timespec> {
        if self.wakeup.pending.load(Ordering::SeqCst) {
            return Some(Timespec::default());
        }
        let registrations = self.registrations.borrow();
        let deadlines = registrations.iter().filter_map(Weak::upgrade);
        let first = deadlines
            .filter_map(|registration| registration.deadline.get())
            .min()?;
        let ahead = first.saturating_duration_since(Instant::now());
        // A deadline that is too distant for a `timespec` counts as none.
        Timespec::try_from(ahead).ok()
    }
}

impl Registration {
    pub(crate) fn socket(&self) -> &UdpSocket {
        &self.socket
    }

    /// Ready if there may be a datagram or an entry in the error queue. Otherwise the task is woken
    /// when there is, or at the deadline.
    pub(crate) fn poll(&self, context: &Context<'_>) -> Poll<()> {
        if self.readable.get() {
            return Poll::Ready(());
        }
        let mut waker = self.waker.borrow_mut();
        match &mut *waker {
            Some(known) => known.clone_from(context.waker()),
            None => *waker = Some(context.waker().clone()),
        }
        Poll::Pending
    }

    /// Whether [`Registration::poll`] is ready.
    pub(crate) fn is_ready(&self) -> bool {
        self.readable.get()
    }

    /// Sets the time at which the polling task is woken.
    pub(crate) fn set_deadline(&self, deadline: Option<Instant>) {
        self.deadline.set(deadline);
    }

    /// Records that the socket has been drained, so that `poll` waits for the next datagram.
    pub(crate) fn mark_drained(&self) {
        self.readable.set(false);
    }

    /// Whether the error queue may have entries. Returns true once for each epoll event.
    pub(crate) fn take_error_flag(&self) -> bool {
        self.has_errors.take()
    }

    fn wake(&self) {
        if let Some(waker) = &*self.waker.borrow() {
            waker.wake_by_ref();
        }
    }
}

impl Wake for Wakeup {
    fn wake(self: Arc<Self>) {
        self.wake_by_ref();
    }

    fn wake_by_ref(self: &Arc<Self>) {
        if !self.pending.swap(true, Ordering::SeqCst) && self.blocked.load(Ordering::SeqCst) {
            // The 64-bit counter cannot overflow in practice.
            let _ = rustix::io::write(&self.fd, &1_u64.to_ne_bytes());
        }
    }
}

#[cfg(test)]
mod tests {
    use std::future::poll_fn;
    use std::thread;
    use std::time::Duration;

    use super::*;

    fn socket() -> ProcessLocal<UdpSocket> {
        let socket = ProcessLocal::open(|| UdpSocket::bind("127.0.0.1:0")).expect("a free port");
        socket.set_nonblocking(true).expect("it can be set");
        socket
    }

    #[test]
    fn a_datagram_a_deadline_or_another_thread_wakes_the_reactor() {
        let reactor = Reactor::new().expect("descriptors are there");
        let registration = reactor.watch(socket()).expect("it can be watched");
        let to = registration.socket().local_addr().expect("bound");
        registration.mark_drained();
        let peer = thread::spawn(move || socket().send_to(b"ping", to).expect("sent"));
        reactor.block_on(poll_fn(|context| registration.poll(context)));
        assert_eq!(peer.join().expect("it ends"), 4);
        assert_eq!(
            registration
                .socket()
                .recv(&mut [0; 8])
                .expect("it is there"),
            4
        );
        registration.mark_drained();

        let at = Instant::now() + Duration::from_millis(20);
        registration.set_deadline(Some(at));
        reactor.block_on(poll_fn(|context| match Instant::now() >= at {
            true => Poll::Ready(()),
            false => registration.poll(context),
        }));
        registration.set_deadline(None);

        let (sender, receiver) = smol::channel::bounded(1);
        let other = thread::spawn(move || sender.send_blocking(5));
        assert_eq!(reactor.block_on(receiver.recv()), Ok(5));
        other.join().expect("it ends").expect("taken");
    }

    #[test]
    fn a_busy_task_does_not_starve_the_socket() {
        let reactor = Reactor::new().expect("descriptors are there");
        let registration = reactor.watch(socket()).expect("it can be watched");
        registration.mark_drained();
        let to = registration.socket().local_addr().expect("bound");
        socket().send_to(b"ping", to).expect("sent");
        reactor.block_on(poll_fn(|context| {
            context.waker().wake_by_ref();
            registration.poll(context)
        }));
    }
}
