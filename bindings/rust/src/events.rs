//! The events of an agent as they come: one descriptor that stays the same, whatever happens to the
//! connections behind it.
//!
//! Nothing runs by itself: whoever asks for the next event also connects anew, when it is time. The
//! descriptor is an epoll of the connection, of a timer, and of a bell that rings while news are
//! here already. The timer says when to connect again, and when a silent agent is given up. Only a
//! wait also looks at what other threads wake it by: a program's own loop has its own ways.

use std::io;
use std::os::fd::{AsFd, BorrowedFd, OwnedFd};
use std::path::PathBuf;
use std::sync::Arc;
use std::time::{Duration, Instant};

use muster_peer::fork::ProcessLocal;
use rustix::event::epoll::{self, EventData, EventFlags};
use rustix::event::{EventfdFlags, PollFlags, eventfd};
use rustix::time::{
    Itimerspec, TimerfdClockId, TimerfdFlags, TimerfdTimerFlags, Timespec, timerfd_create,
    timerfd_settime,
};

use crate::error::Error;
use crate::feed::News;
use crate::sse::StreamData;
use crate::stream::Stream;
use crate::waiting::{Woken, wait};

/// What happens to the members, as it happens: [`Client::watch`](crate::Client::watch) opens it.
///
/// As an iterator it waits for the next event, for ever. It connects again by itself and goes on
/// after the last event; what was lost for good is told by a [`StreamData::Reset`] with all
/// members. A stream that never was connected gives its first error instead of trying in silence.
/// After an error it may be asked on: it tries again.
///
/// ```no_run
/// # fn main() -> Result<(), muster_client::Error> {
/// use muster_client::{Client, StreamData};
///
/// for told in Client::find(None)?.watch(None, &["member-dead"])? {
///     match told? {
///         StreamData::Event(dead) => println!("{} is dead", dead.member.name),
///         StreamData::Reset(now) => println!("something was missed: {} members",
///         now.members.len()), } }
/// # Ok(())
/// # }
/// ```
///
/// In an event loop of your own: wait until its descriptor is readable, then take what is there
/// with [`try_next`](Events::try_next).
#[derive(Debug)]
pub struct Events {
    stream: Stream,
    epoll: ProcessLocal<OwnedFd>,
    /// Whether the present connection is in the epoll.
    is_watched: bool,
    timer: ProcessLocal<OwnedFd>,
    /// When the timer fires: no later than there is something to do.
    fires: Instant,
    bell: ProcessLocal<OwnedFd>,
    rings: bool,
    waker: EventsWaker,
}

/// Ends the wait of another thread for events.
///
/// ```no_run
/// # fn main() -> Result<(), muster_client::Error> {
/// let events = muster_client::Client::find(None)?.watch(None, &[])?;
/// let waker = events.waker();
/// let watching = std::thread::spawn(move || events.for_each(|told| println!("{told:?}")));
/// waker.wake();
/// watching.join().expect("it does not panic");
/// # Ok(())
/// # }
/// ```
#[derive(Clone, Debug)]
pub struct EventsWaker(Arc<ProcessLocal<OwnedFd>>);

/// What a wait for news came to.
///
/// ```no_run
/// use std::time::Duration;
/// use muster_client::{Client, Waited};
///
/// let mut events = Client::find(None)?.watch(None, &["member-dead"])?;
/// if let Waited::Late = events.wait(Duration::from_secs(60))? {
///     println!("a minute without a death");
/// }
/// # Ok::<(), muster_client::Error>(())
/// ```
#[derive(Debug)]
pub enum Waited {
    /// There are some.
    News(News),
    /// Nothing came in the time given.
    Late,
    /// A signal handler ran.
    Signal,
    /// Another thread ended the wait.
    Woken,
}

impl Events {
    /// Connects at once, or soon when the agent's queue is full; an error when nobody is there.
    pub(crate) fn open(
        socket: PathBuf,
        since: Option<&str>,
        types: &[&str],
    ) -> Result<Events, Error> {
        let epoll = open(|| epoll::create(epoll::CreateFlags::CLOEXEC))?;
        let flags = TimerfdFlags::CLOEXEC | TimerfdFlags::NONBLOCK;
        let timer = open(|| timerfd_create(TimerfdClockId::Monotonic, flags))?;
        let flags = EventfdFlags::CLOEXEC | EventfdFlags::NONBLOCK;
        let bell = open(|| eventfd(0, flags))?;
        let waker = open(|| eventfd(0, flags))?;
        for descriptor in [&timer, &bell] {
            let number = EventData::new_u64(0);
            epoll::add(&epoll, descriptor, number, EventFlags::IN).map_err(system)?;
        }
        let mut events = Events {
            stream: Stream::open(socket, since, types)?,
            epoll,
            is_watched: false,
            timer,
            fires: Instant::now(),
            bell,
            rings: false,
            waker: EventsWaker(Arc::new(waker)),
        };
        events.arm()?;
        events.follow()?;
        Ok(events)
    }

    /// What is there now. Never waits.
    pub fn try_next(&mut self) -> Result<Option<News>, Error> {
        self.stream.turn()?;
        self.follow()?;
        let news = self.stream.poll_news();
        self.ring(self.stream.has_news());
        news
    }

    /// Waits for news on this thread, at most for so long.
    pub fn wait(&mut self, patience: Duration) -> Result<Waited, Error> {
        let begun = Instant::now();
        loop {
            // First: where events never end, whoever takes them is to be reached as well.
            if self.waker.was_used() {
                return Ok(Waited::Woken);
            }
            if let Some(news) = self.try_next()? {
                return Ok(Waited::News(news));
            }
            let left = patience.saturating_sub(begun.elapsed());
            let descriptors = [self.epoll.as_fd(), self.waker.0.as_fd()];
            match wait(&descriptors.map(|each| (each, PollFlags::IN)), left)? {
                Woken::Ready => {}
                Woken::Late => return Ok(Waited::Late),
                Woken::Signal => return Ok(Waited::Signal),
            }
        }
    }

    /// What ends a wait of this stream from another thread.
    pub fn waker(&self) -> EventsWaker {
        self.waker.clone()
    }

    /// The cursor of the last event given, to go on from in another stream; none before there is
    /// one.
    pub fn cursor(&self) -> Option<&str> {
        self.stream.cursor()
    }

    /// Whether a connection stands on which the agent has answered.
    pub fn is_connected(&self) -> bool {
        self.stream.is_connected()
    }

    /// Has the descriptor tell of the connection that there is now, and of the time.
    fn follow(&mut self) -> Result<(), Error> {
        if let Some(gone) = self.stream.take_gone() {
            // Closing is not enough: a child that is being spawned may still have it open.
            let _ = epoll::delete(&self.epoll, &gone);
            self.is_watched = false;
        }
        if let Some(connection) = self.stream.connection().filter(|_| !self.is_watched) {
            let number = EventData::new_u64(0);
            epoll::add(&self.epoll, connection, number, EventFlags::IN).map_err(system)?;
            self.is_watched = true;
        }
        let has_fired = rustix::io::read(&self.timer, &mut [0_u8; 8][..]).is_ok();
        if has_fired || self.stream.deadline() < self.fires {
            self.arm()?;
        }
        Ok(())
    }

    fn arm(&mut self) -> Result<(), Error> {
        self.fires = self.stream.deadline();
        let ahead = self.fires.saturating_duration_since(Instant::now());
        // Zero would disarm it.
        let ahead = ahead.max(Duration::from_millis(1));
        let zero = Timespec::default();
        let spec = Itimerspec {
            it_interval: zero,
            it_value: Timespec::try_from(ahead).unwrap_or(zero),
        };
        let set = timerfd_settime(&self.timer, TimerfdTimerFlags::empty(), &spec);
        set.map(drop).map_err(system)
    }

    /// Keeps the descriptor readable while news are here.
    fn ring(&mut self, rings: bool) {
        if self.rings == rings {
            return;
        }
        self.rings = rings;
        // Neither can fail: a bell that rings is read, one that does not has room.
        if rings {
            let _ = rustix::io::write(&self.bell, &1_u64.to_ne_bytes());
        } else {
            let _ = rustix::io::read(&self.bell, &mut [0_u8; 8][..]);
        }
    }
}

impl AsFd for Events {
    fn as_fd(&self) -> BorrowedFd<'_> {
        self.epoll.as_fd()
    }
}

impl Iterator for Events {
    type Item = Result<StreamData, Error>;

    /// Waits for the next event; none when another thread ended the wait.
    fn next(&mut self) -> Option<Result<StreamData, Error>> {
        loop {
            match self.wait(Duration::MAX) {
                Ok(Waited::News(News::Event(message))) => return Some(self.stream.read(&message)),
                Ok(Waited::News(News::Lost(_) | News::Back) | Waited::Signal | Waited::Late) => {}
                Ok(Waited::Woken) => return None,
                Err(error) => return Some(Err(error)),
            }
        }
    }
}

impl EventsWaker {
    /// Ends the current wait, or the next one if there is none. Does nothing in a forked child.
    pub fn wake(&self) {
        if self.0.is_inherited() {
            return;
        }
        // It fails only where it was woken more often than can be counted.
        let _ = rustix::io::write(&self.0, &1_u64.to_ne_bytes());
    }

    fn was_used(&self) -> bool {
        !self.0.is_inherited() && rustix::io::read(&self.0, &mut [0_u8; 8][..]).is_ok()
    }
}

fn open(
    create: impl FnOnce() -> rustix::io::Result<OwnedFd>,
) -> Result<ProcessLocal<OwnedFd>, Error> {
    ProcessLocal::open(create).map_err(system)
}

fn system(error: impl Into<io::Error>) -> Error {
    Error::System {
        what: "open what a stream of events needs",
        error: error.into(),
    }
}
