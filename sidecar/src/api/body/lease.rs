//! What the streaming responses of locks and shard workers share: the end of the lease,
//! keep-alives, and the check that the client reads.

use std::collections::BTreeSet;
use std::pin::Pin;
use std::rc::Rc;
use std::task::{Context, Poll, ready};
use std::time::{Duration, Instant};

use muster_swim::Time;
use smol::Timer;
use smol::channel::Receiver;
use smol::stream::Stream;

use crate::agent::{CommandError, Handle, Resumption};
use crate::api::error::ApiError;
use crate::api::listener::ReadCheck;
use crate::api::request::client_clock::ClientClock;
use crate::api::state::Stopping;
use crate::api::state::receipts::{Receipt, Receipts};
use crate::api::state::secrets::{Held, LeaseKind, Secrets};
use crate::clock::Clock;

/// A lock or a worker's shards. Dropping it lets the next holder start.
pub(crate) trait Lease {
    /// What a client presents to resume the lease.
    type Secret;
    type Update: 'static;

    const KIND: LeaseKind;

    fn updates(&self) -> Receiver<Self::Update>;

    fn effect(update: &Self::Update) -> Effect;
}

/// What an update means for the end of a lease.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Effect {
    Unchanged,
    /// The client may work until then.
    Renewed(Time),
    /// The lease is no longer renewed, but the client may still be working.
    Lost,
    /// The client holds nothing, and never will.
    Finished,
}

/// A request for a lease. Only [`LeaseStream::open`] can read its resumption, so no lease is
/// resumed without a stream that knows its end.
pub(crate) struct LeaseRequest<S> {
    client: LeaseClient,
    resumption: Option<Resumption<S>>,
}

impl<S> LeaseRequest<S> {
    pub(crate) fn new(client: LeaseClient, resumption: Option<Resumption<S>>) -> LeaseRequest<S> {
        LeaseRequest { client, resumption }
    }
}

/// The connection of a client that holds a lease, or waits for one.
pub(crate) struct LeaseClient {
    pub(crate) read_check: Option<ReadCheck>,
    pub(crate) clock: ClientClock,
    pub(crate) keep_alive_interval: Duration,
    pub(crate) stopping: Stopping,
    pub(crate) receipts: Rc<Receipts>,
    pub(crate) secrets: Rc<Secrets>,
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

/// One lease, and its updates merged with the timers of its response.
pub(crate) struct LeaseStream<L: Lease> {
    lease: L,
    client: LeaseClient,
    first: Option<L::Update>,
    updates: Pin<Box<Receiver<L::Update>>>,
    /// Waits until the last line is read.
    receipt: Option<Receipt>,
    /// The latest end that any instance of this agent has sent to the client. It is zero if the
    /// client has never held the lease.
    until: Time,
    /// Set once the lease is lost. It ends the response when the lease expires.
    expiry: Option<Timer>,
    keep_alive: Timer,
    is_finished: bool,
}

impl<L: Lease> LeaseStream<L> {
    /// Requests or resumes a lease with `start`, and waits for its first update.
    pub(crate) async fn open(
        request: LeaseRequest<L::Secret>,
        start: impl AsyncFnOnce(Option<Resumption<L::Secret>>) -> Result<L, ApiError>,
    ) -> Result<LeaseStream<L>, ApiError> {
        let LeaseRequest { client, resumption } = request;
        // A lease that was revoked while the agent restarted is lost in its first update, and no
        // renewal names its end. The client still works until the end that it has presented.
        let resumed_until = resumption.as_ref().and_then(Resumption::until);
        let lease = start(resumption).await?;
        let updates = lease.updates();
        let first = updates.recv().await.map_err(|_| CommandError::Stopping)?;
        Ok(LeaseStream {
            lease,
            keep_alive: Timer::after(client.keep_alive_interval),
            client,
            first: Some(first),
            updates: Box::pin(updates),
            receipt: None,
            until: resumed_until.unwrap_or(Time::ZERO),
            expiry: None,
            is_finished: false,
        })
    }

    pub(crate) fn lease(&self) -> &L {
        &self.lease
    }

    /// The first update, until [`LeaseStream::poll_step`] has returned it.
    pub(crate) fn first(&self) -> Option<&L::Update> {
        self.first.as_ref()
    }

    /// The latest end that the client knows of.
    pub(crate) fn end(&self, clock: &Clock) -> Option<Instant> {
        clock.instant(self.until)
    }

    pub(crate) fn client_clock(&self) -> ClientClock {
        self.client.clock
    }

    /// The core's secret, signed for the lease that the client has now.
    pub(crate) fn sign(&self, secret: &str, shards: BTreeSet<u32>, clock: &Clock) -> String {
        let until = clock.boot_time(self.until);
        self.client
            .secrets
            .sign_lease(L::KIND, secret, &Held { until, shards })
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

    pub(crate) fn poll_step(
        &mut self,
        clock: &Clock,
        context: &mut Context<'_>,
    ) -> Poll<Step<L::Update>> {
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
                self.apply(L::effect(&update), clock);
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

    fn apply(&mut self, effect: Effect, clock: &Clock) {
        match effect {
            Effect::Unchanged => {}
            // After a change of the timing, the first renewal of a resumed lease can end before
            // the lease that it follows. A client that does not read it works until the later end.
            Effect::Renewed(until) => self.until = self.until.max(until),
            // Ending the response drops the lease. Before its end, that would let the next holder
            // start while this client is still stopping its work.
            Effect::Lost => self.expiry = self.end(clock).map(Timer::at),
            Effect::Finished => self.is_finished = true,
        }
    }
}

/// The part of a lease in which the holder of a lock or shard stops.
pub(super) fn grace_ms(handle: &Handle, lease_ms: Option<u64>) -> Option<u64> {
    let lease = Duration::from_millis(lease_ms?);
    let grace = handle.read(|node| node.grace_of(lease));
    u64::try_from(grace.as_millis()).ok()
}

#[cfg(test)]
mod tests;
