//! The async client, which is independent of the runtime.

use std::os::fd::{AsFd, BorrowedFd};
use std::path::{Path, PathBuf};
use std::time::Duration;

use serde::de::DeserializeOwned;

use crate::attached::{Attached, Attaching, AttachmentState, Changing};
use crate::calls::consumer::{self, Beginning, Consumer, ConsumerRequest, Receipt};
use crate::calls::{self, Call, CallRequest, Offers, Outcomes, SingleCall};
use crate::client::{Client, VERSION_TIMEOUT};
use crate::error::Error;
use crate::events::feed::News;
use crate::events::sse::StreamData;
use crate::events::stream::Stream;
use crate::http::Request;
use crate::lines::{Lines, LinesRequest};
use crate::locks::{self, LockLines, WantedLock};
use crate::operations::{self, Operation};
use crate::shapes::Registration;
use crate::shapes::{App, CallSummary, Called, LockLine, Offered, ShardLine};
use crate::shards::{self, ShardCall, ShardHandle, ShardLines, WantedShards};
use crate::transport::pending::{Exchange, Response};
use crate::transport::waiting::{Pollable, Readiness, finish_async};

/// Like [`Client`], with async methods. It works with tokio, smol or a plain `block_on`, and needs
/// none of their features. Dropping a future cancels its wait.
///
/// ```no_run
/// # async fn example() -> Result<(), muster_client::Error> {
/// use muster_client::AsyncClient;
///
/// let client = AsyncClient::find(None)?;
/// for member in client.members(&[("tag.role", "worker")]).await?.members {
///     println!("{} is {}", member.name, member.state);
/// }
/// # Ok(())
/// # }
/// ```
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AsyncClient(Client);

impl AsyncClient {
    /// Finds the agent at `socket`. With `None`, it uses `MUSTER_SOCKET`, or else the first of the
    /// [default paths](crate::socket_candidates) where an agent is listening. Never blocks.
    pub fn find(socket: Option<&Path>) -> Result<AsyncClient, Error> {
        Client::find(socket).map(AsyncClient)
    }

    /// Creates a client for this socket, without checking that an agent is listening.
    pub fn at(socket: impl Into<PathBuf>) -> AsyncClient {
        AsyncClient(Client::at(socket))
    }

    /// Sets the timeout of each request. See [`Client::with_timeout`].
    #[must_use]
    pub fn with_timeout(self, timeout: Duration) -> AsyncClient {
        AsyncClient(self.0.with_timeout(timeout))
    }

    /// The path of the agent's socket.
    pub fn socket(&self) -> &Path {
        self.0.socket()
    }

    /// The timeout of each request.
    pub fn timeout(&self) -> Duration {
        self.0.timeout()
    }

    #[doc(hidden)]
    #[must_use]
    pub fn with_patience(self, timeout: Duration) -> AsyncClient {
        self.with_timeout(timeout)
    }

    #[doc(hidden)]
    pub fn patience(&self) -> Duration {
        self.timeout()
    }

    /// Sends any request of the HTTP API, which `GET /v1/openapi.json` describes.
    pub async fn request(&self, request: &Request<'_>) -> Result<Response, Error> {
        self.send(request, self.timeout()).await
    }

    /// Sends a request from the [`operations`] module, and parses its response.
    pub async fn ask<T>(&self, operation: &Operation<'_, T>) -> Result<T, Error> {
        let timeout = self.timeout().saturating_add(operation.takes());
        let answer = self.send(operation.request(), timeout).await;
        match answer.and_then(|answer| operation.read(&answer, self.socket())) {
            Ok(answer) => Ok(answer),
            Err(error) => Err(self.with_agent_version(error).await),
        }
    }

    /// Opens an event stream. Like [`Client::watch`], it blocks for one round trip to the agent.
    ///
    /// ```no_run
    /// # async fn example() -> Result<(), muster_client::Error> {
    /// let client = muster_client::AsyncClient::find(None)?;
    /// let now = client.members(&[]).await?;
    /// let mut events = client.watch(Some(&now.cursor), &["member-up", "member-dead"])?;
    /// loop {
    ///     println!("{:?}", events.next().await?);
    /// }
    /// # }
    /// ```
    pub fn watch(&self, since: Option<&str>, types: &[&str]) -> Result<AsyncEvents, Error> {
        Stream::open(self.socket().to_owned(), since, types).map(AsyncEvents)
    }

    /// Attaches an app to the local member. See [`Client::attach`].
    pub async fn attach(&self, app: &str, pid: Option<i32>) -> Result<AsyncAttached, Error> {
        self.hold(operations::attach(app, pid).request()).await
    }

    /// Attaches an app as an endpoint of a service. See [`Client::attach_service`].
    pub async fn attach_service(
        &self,
        app: &str,
        registration: &Registration,
    ) -> Result<AsyncAttached, Error> {
        self.hold(operations::attach_service(app, registration).request())
            .await
    }

    async fn hold(&self, request: &Request<'_>) -> Result<AsyncAttached, Error> {
        let attaching = Attaching::new(self.socket(), request);
        let opened = self.run(attaching, self.timeout()).await?;
        Attached::start(self.socket(), request, opened).map(AsyncAttached)
    }

    /// Sends a call. The result has one outcome for each member that was called.
    pub async fn call(&self, call: &Call<'_>) -> Result<AsyncOutcomes, Error> {
        let (request, timeout) = (call.request(), call.timeout());
        let calling = CallRequest::new(&self.0, &request, timeout);
        self.run(calling, timeout).await.map(AsyncOutcomes)
    }

    /// Calls one member, and waits for the outcome. See [`Client::call_one`].
    pub async fn call_one(&self, call: &Call<'_>) -> Result<Called, Error> {
        call.check_single()?;
        let (request, timeout) = (call.request(), call.timeout());
        let calling = SingleCall::new(&self.0, &request, timeout);
        self.run(calling, timeout).await
    }

    /// Receives the calls of a topic until the returned inbox is dropped.
    pub async fn inbox(&self, topic: &str) -> Result<AsyncInbox, Error> {
        let operation = operations::inbox(topic);
        let lines = self.open_lines(operation.request(), calls::UNSUPPORTED);
        Ok(AsyncInbox(Offers(lines.await?)))
    }

    /// Receives calls that have already begun. See [`Client::consume`].
    pub async fn consume(&self, topic: &str) -> Result<AsyncConsumer, Error> {
        let requests = consumer::requests(topic);
        let opening = ConsumerRequest::new(&self.0, &requests);
        self.run(opening, self.timeout()).await.map(AsyncConsumer)
    }

    /// Requests a cluster-wide lock. Keep reading the returned lines: they report the lock's state,
    /// and it is renewed only while they are read.
    pub async fn lock(&self, lock: &WantedLock<'_>) -> Result<AsyncLockLines, Error> {
        let lines = self.open_lines(&lock.request(), locks::UNSUPPORTED).await?;
        Ok(AsyncLockLines(LockLines::new(lines)))
    }

    /// Joins a shard group as a worker. See [`Client::join_shards`].
    pub async fn join_shards(&self, shards: &WantedShards<'_>) -> Result<AsyncShardLines, Error> {
        let request = shards.request();
        let lines = self.open_lines(&request, shards::UNSUPPORTED).await?;
        Ok(AsyncShardLines(ShardLines::new(lines)))
    }

    /// Receives the calls of a topic to a worker's shards. See [`Client::shard_inbox`].
    pub async fn shard_inbox(
        &self,
        topic: &str,
        session: &str,
        shard: Option<u32>,
    ) -> Result<AsyncShardInbox, Error> {
        let operation = operations::shard_inbox(topic, session, shard);
        let lines = self.open_lines(operation.request(), shards::UNSUPPORTED);
        Ok(AsyncShardInbox(Offers(lines.await?)))
    }

    async fn run<W: Pollable>(&self, mut work: W, timeout: Duration) -> Result<W::Output, Error> {
        match finish_async(&mut work, timeout).await {
            Ok(output) => Ok(output),
            Err(error) => Err(self.with_agent_version(error).await),
        }
    }

    async fn open_lines<T: DeserializeOwned>(
        &self,
        request: &Request<'_>,
        unsupported: &'static str,
    ) -> Result<Lines<T>, Error> {
        let opening = LinesRequest::new(self.socket(), request, unsupported);
        self.run(opening, self.timeout()).await
    }

    async fn send(&self, request: &Request<'_>, timeout: Duration) -> Result<Response, Error> {
        let mut exchange = Exchange::new(self.socket(), request).in_pool(self.0.pool());
        finish_async(&mut exchange, timeout).await
    }

    /// Adds the agent's version to an error that indicates a version mismatch.
    async fn with_agent_version(&self, error: Error) -> Error {
        let error = error.of_own_request(self.socket());
        if !matches!(error, Error::OtherVersion { .. }) {
            return error;
        }
        let operation = operations::version();
        let answer = self.send(operation.request(), VERSION_TIMEOUT).await;
        let version = answer.and_then(|answer| operation.read(&answer, self.socket()));
        error.with_agent(version.ok())
    }
}

/// The agent's event stream. The async version of [`Events`](crate::Events).
///
/// ```no_run
/// # async fn example() -> Result<(), muster_client::Error> {
/// use muster_client::{AsyncClient, StreamData};
///
/// let mut events = AsyncClient::find(None)?.watch(None, &["member-dead"])?;
/// while let StreamData::Event(dead) = events.next().await? {
///     println!("{} is dead", dead.member.name);
/// }
/// println!("missed events: read the member list again");
/// # Ok(())
/// # }
/// ```
#[derive(Debug)]
pub struct AsyncEvents(Stream);

impl AsyncEvents {
    /// Waits for the next event. Like [`Events`](crate::Events), it reconnects automatically, and
    /// may be called again after an error. Dropping the future loses no event.
    pub async fn next(&mut self) -> Result<StreamData, Error> {
        loop {
            if let News::Event(message) = self.news().await? {
                return self.0.read(&message);
            }
        }
    }

    /// Waits for the next unparsed event, or a change in the state of the connection.
    pub async fn news(&mut self) -> Result<News, Error> {
        finish_async(&mut self.0, Duration::MAX).await
    }

    /// The cursor from which another stream can resume, or `None` if there is none yet.
    pub fn cursor(&self) -> Option<&str> {
        self.0.cursor()
    }

    /// Whether the agent has responded on the current connection.
    pub fn is_connected(&self) -> bool {
        self.0.is_connected()
    }
}

impl Pollable for Stream {
    type Output = News;

    fn advance(&mut self) -> Result<Option<News>, Error> {
        self.turn()?;
        drop(self.take_gone());
        self.poll_news()
    }

    fn awaits(&self) -> Readiness<'_> {
        Readiness::until(self.deadline(), self.connection().map(AsFd::as_fd))
    }

    fn timeout_error(&mut self, waited: Duration) -> Error {
        Error::silent(self.socket(), waited)
    }
}

/// An app that is up until this handle is dropped. The async version of [`Attached`].
///
/// ```no_run
/// # async fn example() -> Result<(), muster_client::Error> {
/// let mut web = muster_client::AsyncClient::find(None)?.attach("web", None).await?;
/// println!("{:?}", web.ended().await?);
/// # Ok(())
/// # }
/// ```
#[derive(Debug)]
pub struct AsyncAttached(Attached);

impl AsyncAttached {
    /// See [`Attached::attachment`].
    pub fn attachment(&self) -> u64 {
        self.0.attachment()
    }

    /// See [`Attached::state`].
    pub fn state(&self) -> AttachmentState {
        self.0.state()
    }

    /// Waits until the state differs from `known`, and returns it. Returns immediately if the app
    /// is detached.
    pub async fn changed(&mut self, known: AttachmentState) -> Result<AttachmentState, Error> {
        finish_async(&mut Changing(&mut self.0, known), Duration::MAX).await
    }

    /// Waits until the app has ended, and returns how. Fails when [`Attached::check`] does.
    pub async fn ended(&mut self) -> Result<App, Error> {
        finish_async(&mut self.0, Duration::MAX).await
    }
}

/// The outcome of a call on each member. The async version of [`Outcomes`].
///
/// ```no_run
/// # async fn example() -> Result<(), muster_client::Error> {
/// use muster_client::{AsyncClient, Call};
///
/// let client = AsyncClient::find(None)?;
/// let mut outcomes = client.call(&Call::new("m3", "kill").with_body(b"4711")).await?;
/// while let Some(called) = outcomes.next().await? {
///     println!("{}: {}", called.member, called.outcome);
/// }
/// # Ok(())
/// # }
/// ```
#[derive(Debug)]
pub struct AsyncOutcomes(Outcomes);

impl AsyncOutcomes {
    /// Waits for the next outcome. Returns `None` after the last one.
    pub async fn next(&mut self) -> Result<Option<Called>, Error> {
        let timeout = self.0.timeout();
        finish_async(&mut self.0, timeout).await
    }

    /// The number of members called, and of each outcome. Available after the last outcome.
    pub fn summary(&self) -> Option<&CallSummary> {
        self.0.summary()
    }
}

/// The incoming calls of a topic. The async version of [`Inbox`](crate::Inbox).
///
/// ```no_run
/// # async fn example() -> Result<(), muster_client::Error> {
/// let client = muster_client::AsyncClient::find(None)?;
/// let mut inbox = client.inbox("kill").await?;
/// loop {
///     let call = inbox.next().await?;
///     client.begin_call(call.id).await?;
///     client.answer_call(call.id, 0, b"done").await?;
/// }
/// # }
/// ```
#[derive(Debug)]
pub struct AsyncInbox(Offers<Offered>);

impl AsyncInbox {
    /// Waits for the next call. After an error, such as when the agent restarts, open a new inbox.
    pub async fn next(&mut self) -> Result<Offered, Error> {
        finish_async(&mut self.0, Duration::MAX).await
    }
}

/// The incoming calls of a topic, which have already begun. The async version of [`Consumer`].
///
/// ```no_run
/// # async fn example() -> Result<(), muster_client::Error> {
/// let client = muster_client::AsyncClient::find(None)?;
/// let mut calls = client.consume("kill").await?;
/// loop {
///     let call = calls.next().await?;
///     calls.answer(call.id, 0, b"done").await?;
/// }
/// # }
/// ```
#[derive(Debug)]
pub struct AsyncConsumer(Consumer);

impl AsyncConsumer {
    /// Waits for the next call. Dropping the future loses no call. After an error, such as when the
    /// agent restarts, open a new consumer.
    pub async fn next(&mut self) -> Result<Offered, Error> {
        finish_async(&mut self.0, Duration::MAX).await
    }

    /// Answers a call on the connection on which it arrived. See [`Consumer::answer`].
    pub async fn answer(&mut self, id: u64, status: u8, body: &[u8]) -> Result<(), Error> {
        let client = AsyncClient(self.0.client().clone());
        match self.0.send_answer(id, status, body)? {
            true => finish_async(&mut Receipt(&mut self.0), client.timeout()).await,
            false => client.answer_call(id, status, body).await,
        }
    }

    /// Returns the call that a dropped [`next`](AsyncConsumer::next) future was beginning, if there
    /// is one. To stop gracefully, serve it before you drop the consumer. Otherwise its outcome is
    /// `unknown`. See the example of [`AsyncConsumer`] for how to answer it.
    pub async fn finish_begin(&mut self) -> Result<Option<Offered>, Error> {
        let timeout = self.0.client().timeout();
        finish_async(&mut Beginning(&mut self.0), timeout).await
    }
}

/// The states of a lock request. The async version of [`LockLines`].
///
/// ```no_run
/// # async fn example() -> Result<(), muster_client::Error> {
/// use muster_client::{AsyncClient, WantedLock};
///
/// let client = AsyncClient::find(None)?;
/// let mut lines = client.lock(&WantedLock::new("broker")).await?;
/// while let Some(line) = lines.next().await? {
///     println!("{} {:?}", line.state, line.token);
/// }
/// # Ok(())
/// # }
/// ```
#[derive(Debug)]
pub struct AsyncLockLines(LockLines);

impl AsyncLockLines {
    /// Waits for the next line. Returns `None` after a `lost` or `refused` line. An error means
    /// that the lock is lost.
    pub async fn next(&mut self) -> Result<Option<LockLine>, Error> {
        finish_async(&mut self.0.lines, Duration::MAX).await
    }

    /// The same request, for the methods of [`LockLines`] that do not block.
    pub fn get_mut(&mut self) -> &mut LockLines {
        &mut self.0
    }
}

impl AsFd for AsyncLockLines {
    fn as_fd(&self) -> BorrowedFd<'_> {
        self.0.as_fd()
    }
}

/// The updates for a worker. The async version of [`ShardLines`].
///
/// ```no_run
/// # async fn example() -> Result<(), muster_client::Error> {
/// use muster_client::{AsyncClient, WantedShards};
///
/// let client = AsyncClient::find(None)?;
/// let mut lines = client.join_shards(&WantedShards::new("orders", 16)).await?;
/// while let Some(line) = lines.next().await? {
///     if line.state == "revoke" {
///         lines.handle().release(&line.shards); // after the work on them has stopped
///     }
/// }
/// # Ok(())
/// # }
/// ```
#[derive(Debug)]
pub struct AsyncShardLines(ShardLines);

impl AsyncShardLines {
    /// Waits for the next line. Returns `None` after a `lost`, `refused` or `left` line. An error
    /// means that all shards are lost. Dropping the future loses no line.
    pub async fn next(&mut self) -> Result<Option<ShardLine>, Error> {
        finish_async(&mut self.0.lines, Duration::MAX).await
    }

    /// See [`ShardLines::handle`].
    pub fn handle(&self) -> ShardHandle {
        self.0.handle()
    }

    /// The same request, for the methods of [`ShardLines`] that do not block.
    pub fn get_mut(&mut self) -> &mut ShardLines {
        &mut self.0
    }
}

impl AsFd for AsyncShardLines {
    fn as_fd(&self) -> BorrowedFd<'_> {
        self.0.as_fd()
    }
}

/// The calls of a topic to a worker's shards. The async version of
/// [`ShardInbox`](crate::ShardInbox).
#[derive(Debug)]
pub struct AsyncShardInbox(Offers<ShardCall>);

impl AsyncShardInbox {
    /// Waits for the next call. After an error, such as when the agent restarts, open a new inbox.
    pub async fn next(&mut self) -> Result<ShardCall, Error> {
        finish_async(&mut self.0, Duration::MAX).await
    }
}
