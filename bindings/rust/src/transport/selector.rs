//! One descriptor for an operation whose connections come and go.

use std::mem::MaybeUninit;
use std::os::fd::{AsFd, BorrowedFd, OwnedFd};
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use muster_peer::fork::ProcessLocal;
use rustix::event::epoll::{self, EventData, EventFlags};
use rustix::time::{
    Itimerspec, TimerfdClockId, TimerfdFlags, TimerfdTimerFlags, Timespec, timerfd_create,
    timerfd_settime,
};

use crate::error::Error;
use crate::transport::clock;
use crate::transport::waiting::{Pollable, Readiness, run_for, system};

/// An epoll instance with a timer.
#[derive(Debug)]
pub(crate) struct Selector {
    epoll: ProcessLocal<OwnedFd>,
    timer: ProcessLocal<OwnedFd>,
}

impl Selector {
    pub(crate) fn new() -> Result<Selector, Error> {
        let flags = TimerfdFlags::CLOEXEC | TimerfdFlags::NONBLOCK;
        let timer = ProcessLocal::open(|| timerfd_create(TimerfdClockId::Boottime, flags));
        let epoll = ProcessLocal::open(|| epoll::create(epoll::CreateFlags::CLOEXEC));
        let (timer, epoll) = (timer.map_err(system)?, epoll.map_err(system)?);
        epoll::add(&epoll, &timer, EventData::new_u64(0), EventFlags::IN).map_err(system)?;
        Ok(Selector { epoll, timer })
    }

    pub(crate) fn is_inherited(&self) -> bool {
        self.epoll.is_inherited()
    }

    /// Makes the descriptor readable from this time of `CLOCK_BOOTTIME` on.
    pub(crate) fn set_timer(&self, at: Option<f64>) -> Result<(), Error> {
        // Zero would disarm it.
        let at = at.and_then(|at| Duration::try_from_secs_f64(at.max(1e-6)).ok());
        let at = at.and_then(|at| Timespec::try_from(at).ok());
        let once = Itimerspec {
            it_interval: Timespec::default(),
            it_value: at.unwrap_or_default(),
        };
        let set = timerfd_settime(&self.timer, TimerfdTimerFlags::ABSTIME, &once);
        set.map(drop).map_err(system)
    }

    /// Makes the descriptor readable when `awaited` is met. Each registration fires only once, so
    /// one of an earlier connection causes at most one needless wakeup.
    pub(crate) fn arm(&self, awaited: Readiness<'_>) -> Result<(), Error> {
        let mut fired = [MaybeUninit::uninit(); 8];
        let _ = epoll::wait(&self.epoll, &mut fired, Some(&Timespec::default()));
        if let Some(descriptor) = awaited.descriptor {
            let (data, mut flags) = (EventData::new_u64(0), EventFlags::IN | EventFlags::ONESHOT);
            flags.set(EventFlags::OUT, awaited.sends);
            epoll::modify(&self.epoll, descriptor, data, flags)
                .or_else(|_| epoll::add(&self.epoll, descriptor, data, flags))
                .map_err(system)?;
        }
        let ahead = |at: Instant| at.saturating_duration_since(Instant::now()).as_secs_f64();
        self.set_timer(awaited.at.map(|at| ahead(at) + clock::now()))
    }
}

impl AsFd for Selector {
    fn as_fd(&self) -> BorrowedFd<'_> {
        self.epoll.as_fd()
    }
}

/// An operation whose descriptor is readable when [`Polled::wait`] may make progress.
#[derive(Debug)]
pub(crate) struct Polled<W> {
    pub(crate) work: W,
    selector: Selector,
    /// A program that only blocks does not pay for keeping the selector current.
    is_exposed: AtomicBool,
}

impl<W: Pollable> Polled<W> {
    pub(crate) fn new(work: W) -> Result<Polled<W>, Error> {
        let selector = Selector::new()?;
        selector.set_timer(Some(0.0))?;
        Ok(Polled {
            work,
            selector,
            is_exposed: AtomicBool::new(false),
        })
    }

    /// Returns `None` if the timeout passes first.
    pub(crate) fn wait(&mut self, timeout: Duration) -> Result<Option<W::Output>, Error> {
        if self.selector.is_inherited() {
            return Err(Error::inherited());
        }
        let next = run_for(&mut self.work, timeout, None);
        match next {
            _ if !*self.is_exposed.get_mut() => {}
            Ok(None) => self.arm()?,
            // More may be buffered.
            Ok(Some(_)) | Err(_) => self.selector.set_timer(Some(0.0))?,
        }
        next
    }

    pub(crate) fn arm(&self) -> Result<(), Error> {
        self.selector.arm(self.work.awaits())
    }
}

impl<W> AsFd for Polled<W> {
    fn as_fd(&self) -> BorrowedFd<'_> {
        self.is_exposed.store(true, Ordering::Relaxed);
        self.selector.as_fd()
    }
}
