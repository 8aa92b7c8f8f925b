//! The async versions of the lock guard, the worker, its calls and the live lists.

use std::fmt;
use std::future::poll_fn;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;

use async_io::Timer;
use event_listener::EventListener;
use futures_core::Stream;

use super::AsyncClient;
use super::streams::answer;
use super::waiter::Waiter;
use crate::error::Error;
use crate::lines::loss::LossReason;
use crate::live::LiveList;
use crate::locks::{LockGuard, WantedLock};
use crate::serving::{IncomingCall, Opening, Receiver};
use crate::shapes::{Endpoint, Failure, Member};
use crate::shards::{LeaveHandle, OwnedShard, WantedShards, Worker};

impl AsyncClient {
    /// Waits until this process holds a lock; see [`Client::acquire`](crate::Client::acquire).
    /// Dropping the future leaves the queue, and releases a lock that was just granted.
    pub async fn acquire(&self, lock: &WantedLock<'_>) -> Result<AsyncLockGuard, Error> {
        let (request, mut listener) = (self.0.request_lock(lock)?, None);
        let claimed = poll_fn(|cx| request.0.state.poll(&mut listener, cx, || request.claim()));
        claimed.await.map(AsyncLockGuard)
    }

    /// Joins a shard group. See [`AsyncWorker`].
    pub fn worker(&self, shards: &WantedShards<'_>) -> Result<AsyncWorker, Error> {
        Ok(AsyncWorker(self.0.worker(shards)?, None))
    }

    /// Receives the calls of a topic. See [`Client::serve`](crate::Client::serve).
    pub async fn serve(&self, topic: &str) -> Result<AsyncCalls, Error> {
        let mut receiver = Receiver::new(&self.0, topic, None);
        self.run(Opening(&mut receiver), self.timeout()).await?;
        Ok(AsyncCalls(receiver, Waiter::default()))
    }

    /// See [`Client::live_members`](crate::Client::live_members).
    pub async fn live_members(&self) -> Result<AsyncLiveList<Member>, Error> {
        Self::await_first(self.0.start_live_members()?, self.timeout()).await
    }

    /// See [`Client::live_service`](crate::Client::live_service).
    pub async fn live_service(
        &self,
        name: &str,
        parameters: &[(&str, &str)],
    ) -> Result<AsyncLiveList<Endpoint>, Error> {
        let list = self.0.start_live_service(name, parameters)?;
        Self::await_first(list, self.0.long_poll_timeout()).await
    }

    async fn await_first<T>(list: LiveList<T>, timeout: Duration) -> Result<AsyncLiveList<T>, Error>
    where
        T: Clone + PartialEq + Send + Sync + 'static,
    {
        let (mut late, mut listener) = (Timer::after(timeout), None);
        let first = poll_fn(
            |cx| match list.state.poll(&mut listener, cx, || list.take_change()) {
                Poll::Pending => (Pin::new(&mut late).poll(cx)).map(|_| Err(list.why_incomplete())),
                ready @ Poll::Ready(_) => ready,
            },
        );
        first.await.map(|_| AsyncLiveList(list, None))
    }
}

/// The async version of [`LockGuard`]. A thread renews it, so a busy runtime does not lose it.
///
/// ```no_run
/// # async fn example() -> Result<(), muster_client::Error> {
/// use muster_client::{AsyncClient, WantedLock};
///
/// let lock = AsyncClient::find(None)?.acquire(&WantedLock::new("scheduler")).await?;
/// println!("lost: {}", lock.lost().await); // race the work against this
/// # Ok(())
/// # }
/// ```
#[derive(Debug)]
#[must_use = "the lock is released when its guard is dropped"]
pub struct AsyncLockGuard(LockGuard);

impl AsyncLockGuard {
    /// See [`LockGuard::token`].
    pub fn token(&self) -> u64 {
        self.0.token()
    }

    /// See [`LockGuard::is_held`].
    pub fn is_held(&self) -> bool {
        self.0.is_held()
    }

    /// See [`LockGuard::reason`].
    pub fn reason(&self) -> Option<LossReason> {
        self.0.reason()
    }

    /// Completes when the lock is lost. Any number of tasks may wait.
    pub async fn lost(&self) -> LossReason {
        let (state, mut listener) = (&self.0.request.state, None);
        let lost = poll_fn(|cx| state.poll(&mut listener, cx, || Ok(self.0.known_reason())));
        lost.await.expect("the check has no error")
    }

    /// See [`LockGuard::progress`].
    pub fn progress(&self) {
        self.0.progress();
    }

    /// See [`LockGuard::publish`].
    pub async fn publish(&self, value: &str) -> Result<(), Error> {
        (self
            .client()
            .publish_lock(self.0.name(), self.token(), value))
        .await
    }

    /// See [`LockGuard::fail`].
    pub async fn fail(&self, error: impl fmt::Display) -> Result<(), Error> {
        let failure = Failure::error(error.to_string());
        (self
            .client()
            .fail_lock(self.0.name(), self.token(), &failure))
        .await
    }

    fn client(&self) -> AsyncClient {
        AsyncClient(self.0.request.client.clone())
    }
}

/// The async version of [`Worker`]: a stream of the shards that it acquires.
///
/// ```no_run
/// # fn spawn(_: impl Future + Send) {}
/// # async fn example() -> Result<(), muster_client::Error> {
/// use muster_client::{AsyncClient, WantedShards};
///
/// let mut worker = AsyncClient::find(None)?.worker(&WantedShards::new("orders", 16))?;
/// while let Some(shard) = worker.next().await {
///     let shard = shard?;
///     spawn(async move { shard.stopped().await }); // race the work against this
/// }
/// # Ok(())
/// # }
/// ```
#[derive(Debug)]
#[must_use = "dropping a worker gives up its shards"]
pub struct AsyncWorker(Worker, Option<EventListener>);

impl AsyncWorker {
    /// Waits for the next shard. Returns `None` when the worker has left.
    pub async fn next(&mut self) -> Option<Result<OwnedShard, Error>> {
        poll_fn(|cx| Pin::new(&mut *self).poll_next(cx)).await
    }

    /// See [`Worker::serve`].
    pub fn serve(&self, topic: &str) -> AsyncCalls {
        let receiver = Receiver::new(&self.0.client, topic, Some(&self.0));
        AsyncCalls(receiver, Waiter::default())
    }

    /// See [`Worker::leave`].
    pub fn leave(&self) {
        self.0.leave();
    }

    /// See [`Worker::leave_handle`].
    pub fn leave_handle(&self) -> LeaveHandle {
        self.0.leave_handle()
    }

    /// See [`Worker::name`].
    pub fn name(&self) -> Option<String> {
        self.0.name()
    }
}

impl Stream for AsyncWorker {
    type Item = Result<OwnedShard, Error>;

    fn poll_next(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Option<Self::Item>> {
        let AsyncWorker(worker, listener) = self.get_mut();
        (worker.state.poll(listener, cx, || worker.take_shard())).map(Result::transpose)
    }
}

/// The async version of [`Calls`](crate::Calls).
///
/// ```no_run
/// # async fn example() -> Result<(), muster_client::Error> {
/// let mut calls = muster_client::AsyncClient::find(None)?.serve("stop").await?;
/// while let Some(call) = calls.next().await {
///     call?.answer(0, "done").await?;
/// }
/// # Ok(())
/// # }
/// ```
#[derive(Debug)]
#[must_use = "calls are received only while this is read"]
pub struct AsyncCalls(Receiver, Waiter);

impl AsyncCalls {
    /// Waits for the next call. Returns `None` when its worker has left.
    pub async fn next(&mut self) -> Option<Result<AsyncIncomingCall, Error>> {
        poll_fn(|cx| Pin::new(&mut *self).poll_next(cx)).await
    }
}

impl Stream for AsyncCalls {
    type Item = Result<AsyncIncomingCall, Error>;

    fn poll_next(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Option<Self::Item>> {
        let AsyncCalls(receiver, waiter) = self.get_mut();
        let next = waiter.poll(receiver, cx).map(Result::transpose);
        next.map_ok(AsyncIncomingCall)
    }
}

/// The async version of [`IncomingCall`].
#[derive(Debug)]
#[must_use = "without an answer, the caller gets the outcome `unknown`"]
pub struct AsyncIncomingCall(IncomingCall);

impl AsyncIncomingCall {
    /// See [`IncomingCall::body`].
    pub fn body(&self) -> &[u8] {
        self.0.body()
    }

    /// See [`IncomingCall::sender`].
    pub fn sender(&self) -> &str {
        self.0.sender()
    }

    /// See [`IncomingCall::topic`].
    pub fn topic(&self) -> &str {
        self.0.topic()
    }

    /// See [`IncomingCall::shard`].
    pub fn shard(&self) -> Option<&OwnedShard> {
        self.0.shard()
    }

    /// See [`IncomingCall::answer`]. If the future is dropped, the caller gets the answer or
    /// `unknown`.
    pub async fn answer(mut self, status: u8, body: impl AsRef<[u8]>) -> Result<bool, Error> {
        let id = self.0.offered.id;
        let answered = answer(self.0.consumer(), id, status, body.as_ref()).await;
        self.0.finish(answered)
    }
}

/// The async version of [`LiveList`]. As a stream, it yields the list after each change.
///
/// ```no_run
/// # async fn example() -> Result<(), muster_client::Error> {
/// let members = muster_client::AsyncClient::find(None)?.live_members().await?;
/// loop {
///     println!("{} members", members.current().len());
///     members.changed().await?;
/// }
/// # }
/// ```
#[derive(Debug)]
#[must_use = "the list is kept current only until it is dropped"]
pub struct AsyncLiveList<T>(LiveList<T>, Option<EventListener>);

impl<T: Clone + PartialEq + Send + Sync + 'static> AsyncLiveList<T> {
    /// See [`LiveList::current`].
    pub fn current(&self) -> Arc<[T]> {
        self.0.current()
    }

    /// See [`LiveList::is_stale`].
    pub fn is_stale(&self) -> bool {
        self.0.is_stale()
    }

    /// See [`LiveList::wait_for_change`].
    pub async fn changed(&self) -> Result<Arc<[T]>, Error> {
        let (list, mut listener) = (&self.0, None);
        poll_fn(|cx| list.state.poll(&mut listener, cx, || list.take_change())).await
    }
}

impl<T: Clone + PartialEq + Send + Sync + 'static> Stream for AsyncLiveList<T> {
    type Item = Result<Arc<[T]>, Error>;

    fn poll_next(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Option<Self::Item>> {
        let AsyncLiveList(list, listener) = self.get_mut();
        (list.state.poll(listener, cx, || list.take_change())).map(Some)
    }
}
