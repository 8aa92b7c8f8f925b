//! What the streaming responses of locks and shard workers share: keep-alives, the check that the
//! client reads, and the wait for a lost lease to expire.

use std::pin::Pin;
use std::rc::Rc;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use muster_swim::Time;
use smol::Timer;
use smol::channel::Receiver;
use smol::stream::Stream;

use crate::api::listener::ReadCheck;
use crate::api::request::client_clock::ClientClock;
use crate::api::state::Stopping;
use crate::api::state::receipts::{Receipt, Receipts};
use crate::clock::Clock;

/// The connection of a client that holds a lease, or waits for one.
pub(crate) struct LeaseClient {
    pub(crate) read_check: Option<ReadCheck>,
    pub(crate) clock: ClientClock,
    pub(crate) keep_alive_interval: Duration,
    pub(crate) stopping: Stopping,
    pub(crate) receipts: Rc<Receipts>,
}

/// What a response must do next.
pub(crate) enum Step<U> {
    /// Send a line for this update.
    Update(U),
    /// Send an empty line.
    KeepAlive,
    /// End the response.
    End,
}

/// The updates of one lease, merged with the timers of its response.
pub(crate) struct LeaseStream<U> {
    client: LeaseClient,
    first: Option<U>,
    updates: Pin<Box<Receiver<U>>>,
    /// Waits until the last line is read.
    receipt: Option<Receipt>,
    /// When the lease expires unless it is renewed.
    until: Time,
    /// Set once the lease is lost. It ends the response when the lease expires.
    expiry: Option<Timer>,
    keep_alive: Timer,
    is_finished: bool,
}

impl<U: 'static> LeaseStream<U> {
    /// `first` is the update that the route has already received.
    pub(crate) fn new(client: LeaseClient, first: U, updates: Receiver<U>) -> LeaseStream<U> {
        LeaseStream {
            keep_alive: Timer::after(client.keep_alive_interval),
            client,
            first: Some(first),
            updates: Box::pin(updates),
            receipt: None,
            until: Time::ZERO,
            expiry: None,
            is_finished: false,
        }
    }

    pub(crate) fn client_clock(&self) -> ClientClock {
        self.client.clock
    }

    /// Records when the lease expires.
    pub(crate) fn set_until(&mut self, until: Time) {
        self.until = until;
    }

    /// Calls `on_read` once the client has read the line for the last update, unless another update
    /// comes first.
    pub(crate) fn await_read(&mut self, on_read: impl Fn() + 'static) {
        let (updates, read_check) = (
            Receiver::clone(&self.updates),
            self.client.read_check.clone(),
        );
        let receipt: Receipt = Rc::new(move || {
            let is_read = updates.is_empty() && read_check.as_ref().is_none_or(ReadCheck::is_read);
            if is_read {
                on_read();
            }
            is_read
        });
        self.client.receipts.add(self.receipt.insert(receipt));
    }

    /// Yields the next [`Step::KeepAlive`] after at most this time.
    pub(crate) fn keep_alive_within(&mut self, time: Duration) {
        self.keep_alive
            .set_after(time.min(self.client.keep_alive_interval));
    }

    pub(crate) fn has_unread(&self) -> bool {
        self.client
            .read_check
            .as_ref()
            .is_some_and(ReadCheck::has_unread)
    }

    /// Ends the response when the lease expires. Ending it earlier would let the next holder start
    /// while this client may still be working.
    pub(crate) fn end_at_expiry(&mut self, clock: &Clock) {
        self.expiry = clock.instant(self.until).map(Timer::at);
    }

    /// Ends the response after the line for the last update.
    pub(crate) fn end(&mut self) {
        self.is_finished = true;
    }

    pub(crate) fn poll_step(&mut self, context: &mut Context<'_>) -> Poll<Step<U>> {
        if self.is_finished {
            return Poll::Ready(Step::End);
        }
        let next = match self.first.take() {
            Some(first) => Poll::Ready(Some(first)),
            None => self.updates.as_mut().poll_next(context),
        };
        self.is_finished = match next {
            Poll::Ready(Some(update)) => {
                self.receipt = None;
                return Poll::Ready(Step::Update(update));
            }
            Poll::Ready(None) => true,
            Poll::Pending => {
                let is_due = |timer: &mut Timer| Pin::new(timer).poll(context).is_ready();
                self.client.stopping.get() || self.expiry.as_mut().is_some_and(is_due)
            }
        };
        if self.is_finished {
            return Poll::Ready(Step::End);
        }
        ready!(Pin::new(&mut self.keep_alive).poll(context));
        self.keep_alive.set_after(self.client.keep_alive_interval);
        Poll::Ready(Step::KeepAlive)
    }
}
