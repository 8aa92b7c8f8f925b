//! The streaming response that stays open while a client holds a lock or waits for it.

use std::pin::{Pin, pin};
use std::task::{Context, Poll, ready};
use std::time::Duration;

use muster_swim::{LockNews, LockSecret, Time};
use serde::Serialize;
use smol::Timer;
use smol::channel::Receiver;
use smol::stream::Stream;

use super::client_clock::ClientClock;
use super::door::Line;
use super::stream::Stopping;
use crate::agent::{Handle, Locking};
use crate::shapes;

/// The first and the longest delay between checks whether the client has read the last line.
const LOOK: Duration = Duration::from_millis(1);
const LOOK_MAX: Duration = Duration::from_millis(50);

/// Sends one line for each change of state and each renewal. The lock is renewed only after the
/// client has read the last line, so a suspended client loses it.
pub(super) struct LockBody {
    handle: Handle,
    locking: Locking,
    news: Pin<Box<Receiver<LockNews>>>,
    first: Option<LockNews>,
    line: Option<Line>,
    client_clock: ClientClock,
    /// The timer for the next check whether the last line was read, and the delay after that.
    look: Option<(Timer, Duration)>,
    /// When the lease expires unless it is renewed.
    until: Time,
    /// Set once the lock is lost. It ends the response when the lease expires.
    ends: Option<Timer>,
    keep_alive: Timer,
    keep_alive_interval: Duration,
    over: bool,
    stopping: Stopping,
    /// The last secret that was sent to the client.
    secret: Option<LockSecret>,
}

#[derive(Serialize)]
struct WithSecret {
    #[serde(flatten)]
    line: shapes::LockLine,
    #[serde(skip_serializing_if = "Option::is_none")]
    secret: Option<String>,
}

impl LockBody {
    /// `first` is the update that the route has already received.
    pub(super) fn new(
        handle: &Handle,
        (locking, first): (Locking, LockNews),
        (line, client_clock): (Option<Line>, ClientClock),
        keep_alive_interval: Duration,
        stopping: Stopping,
    ) -> LockBody {
        LockBody {
            handle: handle.clone(),
            news: Box::pin(locking.news()),
            locking,
            first: Some(first),
            line,
            client_clock,
            look: None,
            until: Time::ZERO,
            ends: None,
            keep_alive: Timer::after(keep_alive_interval),
            keep_alive_interval,
            over: false,
            stopping,
            secret: None,
        }
    }

    pub(super) fn poll_next(&mut self, context: &mut Context<'_>) -> Poll<Option<Vec<u8>>> {
        if self.over {
            return Poll::Ready(None);
        }
        let next = match self.first.take() {
            Some(first) => Poll::Ready(Some(first)),
            None => self.news.as_mut().poll_next(context),
        };
        match next {
            Poll::Ready(Some(news)) => return Poll::Ready(self.tell(&news)),
            Poll::Ready(None) => {
                self.over = true;
                return Poll::Ready(None);
            }
            Poll::Pending if self.stopping.get() => return Poll::Ready(None),
            Poll::Pending => {}
        }
        if let Some(ends) = &mut self.ends
            && Pin::new(ends).poll(context).is_ready()
        {
            self.over = true;
            return Poll::Ready(None);
        }
        self.look_whether_read(context);
        ready!(pin!(&mut self.keep_alive).poll(context));
        self.keep_alive.set_after(self.keep_alive_interval);
        Poll::Ready(Some(b"\n".to_vec()))
    }

    fn tell(&mut self, news: &LockNews) -> Option<Vec<u8>> {
        self.look = None;
        match news {
            LockNews::Held { until, .. } => {
                self.until = *until;
                self.look = Some((Timer::after(LOOK), LOOK * 2));
            }
            // The lock passes on when the client closes its request, or when the lease expires.
            LockNews::Lost { .. } => {
                let until = self.handle.clock().instant(self.until);
                self.ends = until.map(Timer::at);
            }
            LockNews::Waits { .. } | LockNews::Changed(_) => {}
            LockNews::Refused { .. } => self.over = true,
        }
        let mut line = shapes::lock_line(news, self.handle.clock())?;
        line.until = line.until.map(|until| self.client_clock.convert(until));
        let secret = self.handle.read(|node| node.lock_secret(self.locking.id()));
        let secret =
            secret.filter(|secret| line.until.is_some() && self.secret.as_ref() != Some(secret));
        let line = WithSecret {
            line,
            secret: secret.as_ref().map(ToString::to_string),
        };
        self.secret = secret.or(self.secret.take());
        let mut text = serde_json::to_vec(&line).expect("all map keys are strings");
        text.push(b'\n');
        Some(text)
    }

    fn look_whether_read(&mut self, context: &mut Context<'_>) {
        while let Some((timer, pause)) = &mut self.look {
            if Pin::new(&mut *timer).poll(context).is_pending() {
                return;
            }
            if self.line.as_ref().is_none_or(Line::is_read) {
                let id = self.locking.id();
                self.handle.change(|node| node.note_lock_read(id));
                self.look = None;
            } else {
                timer.set_after(*pause);
                *pause = (*pause * 2).min(LOOK_MAX);
            }
        }
    }
}
