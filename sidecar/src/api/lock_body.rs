//! The streaming response that stays open while a client holds a lock or waits for it.

use std::pin::{Pin, pin};
use std::task::{Context, Poll, ready};
use std::time::Duration;

use muster_client::shapes::ResumableLockLine;
use muster_swim::{LockNews, LockSecret, Time};
use smol::Timer;
use smol::channel::Receiver;
use smol::stream::Stream;

use super::client_clock::ClientClock;
use super::listener::ReadCheck;
use super::shared::Stopping;
use crate::agent::{Handle, Locking};
use crate::shapes;

/// The first and the longest delay between checks whether the client has read the last line.
const FIRST_READ_CHECK: Duration = Duration::from_millis(1);
const MAX_READ_CHECK_DELAY: Duration = Duration::from_millis(50);

/// Sends one line for each change of state and each renewal. The lock is renewed only after the
/// client has read the last line, so a suspended client loses it.
pub(super) struct LockBody {
    handle: Handle,
    locking: Locking,
    news: Pin<Box<Receiver<LockNews>>>,
    first: Option<LockNews>,
    read_check: Option<ReadCheck>,
    client_clock: ClientClock,
    /// The timer for the next check whether the last line was read, and the delay after that.
    next_check: Option<(Timer, Duration)>,
    /// When the lease expires unless it is renewed.
    until: Time,
    /// Set once the lock is lost. It ends the response when the lease expires.
    expiry: Option<Timer>,
    keep_alive: Timer,
    keep_alive_interval: Duration,
    is_finished: bool,
    stopping: Stopping,
    /// The last secret that was sent to the client.
    secret: Option<LockSecret>,
}

impl LockBody {
    /// `first` is the update that the route has already received.
    pub(super) fn new(
        handle: &Handle,
        (locking, first): (Locking, LockNews),
        (read_check, client_clock): (Option<ReadCheck>, ClientClock),
        keep_alive_interval: Duration,
        stopping: Stopping,
    ) -> LockBody {
        LockBody {
            handle: handle.clone(),
            news: Box::pin(locking.news()),
            locking,
            first: Some(first),
            read_check,
            client_clock,
            next_check: None,
            until: Time::ZERO,
            expiry: None,
            keep_alive: Timer::after(keep_alive_interval),
            keep_alive_interval,
            is_finished: false,
            stopping,
            secret: None,
        }
    }

    pub(super) fn poll_next(&mut self, context: &mut Context<'_>) -> Poll<Option<Vec<u8>>> {
        if self.is_finished {
            return Poll::Ready(None);
        }
        let next = match self.first.take() {
            Some(first) => Poll::Ready(Some(first)),
            None => self.news.as_mut().poll_next(context),
        };
        match next {
            Poll::Ready(Some(news)) => return Poll::Ready(self.handle_update(&news)),
            Poll::Ready(None) => {
                self.is_finished = true;
                return Poll::Ready(None);
            }
            Poll::Pending if self.stopping.get() => return Poll::Ready(None),
            Poll::Pending => {}
        }
        if let Some(expiry) = &mut self.expiry
            && Pin::new(expiry).poll(context).is_ready()
        {
            self.is_finished = true;
            return Poll::Ready(None);
        }
        self.poll_read_check(context);
        ready!(pin!(&mut self.keep_alive).poll(context));
        self.keep_alive.set_after(self.keep_alive_interval);
        Poll::Ready(Some(b"\n".to_vec()))
    }

    fn handle_update(&mut self, news: &LockNews) -> Option<Vec<u8>> {
        self.next_check = None;
        match news {
            LockNews::Held { until, .. } => {
                self.until = *until;
                self.next_check = Some((Timer::after(FIRST_READ_CHECK), FIRST_READ_CHECK * 2));
            }
            // The lock passes on when the client closes its request, or when the lease expires.
            LockNews::Lost { .. } => {
                let until = self.handle.clock().instant(self.until);
                self.expiry = until.map(Timer::at);
            }
            LockNews::Waits { .. } | LockNews::Changed(_) => {}
            LockNews::Refused { .. } => self.is_finished = true,
        }
        let mut line = shapes::lock_line(news, self.handle.clock())?;
        line.until = line.until.map(|until| self.client_clock.convert(until));
        let secret = self.handle.read(|node| node.lock_secret(self.locking.id()));
        let secret =
            secret.filter(|secret| line.until.is_some() && self.secret.as_ref() != Some(secret));
        let line = ResumableLockLine {
            line,
            secret: secret.as_ref().map(ToString::to_string),
        };
        self.secret = secret.or(self.secret.take());
        let mut text = serde_json::to_vec(&line).expect("all map keys are strings");
        text.push(b'\n');
        Some(text)
    }

    fn poll_read_check(&mut self, context: &mut Context<'_>) {
        while let Some((timer, pause)) = &mut self.next_check {
            if Pin::new(&mut *timer).poll(context).is_pending() {
                return;
            }
            if self.read_check.as_ref().is_none_or(ReadCheck::is_read) {
                let id = self.locking.id();
                self.handle.change(|node| node.note_lock_read(id));
                self.next_check = None;
            } else {
                timer.set_after(*pause);
                *pause = (*pause * 2).min(MAX_READ_CHECK_DELAY);
            }
        }
    }
}
