//! The client that waits in a task, whatever runs it.

use std::os::fd::{AsFd, BorrowedFd};
use std::path::{Path, PathBuf};
use std::time::Duration;

use crate::attached::{Attached, Attaching, AttachmentState, Changing};
use crate::calls::{Call, Calling, Inbox, Outcomes};
use crate::client::{Client, VERSION_PATIENCE};
use crate::error::Error;
use crate::feed::News;
use crate::http::Request;
use crate::lines::Opening;
use crate::locks::{LockLines, Locking, WantedLock};
use crate::pending::{Asking, Response};
use crate::question::{self, Question};
use crate::shapes::{App, CallSummary, Called, LockLine, Offered};
use crate::sse::StreamData;
use crate::stream::Stream;
use crate::waiting::{Awaited, Work, finish_async};

/// Asks one agent, and waits for its answers in a task: [`Client`] for tokio, smol, or a plain
/// `block_on`. It needs none of their features; whatever waits ends when its future is dropped.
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
    /// The agent at `socket`; without one that at `MUSTER_SOCKET`, or the first that listens at one
    /// of the [usual places](crate::socket_candidates). Never waits.
    pub fn find(socket: Option<&Path>) -> Result<AsyncClient, Error> {
        Client::find(socket).map(AsyncClient)
    }

    /// The agent at this socket, whether it listens yet or not.
    pub fn at(socket: impl Into<PathBuf>) -> AsyncClient {
        AsyncClient(Client::at(socket))
    }

    /// Waits at most so long for each answer, as [`Client::with_patience`] has it.
    #[must_use]
    pub fn with_patience(self, patience: Duration) -> AsyncClient {
        AsyncClient(self.0.with_patience(patience))
    }

    /// Where the agent listens.
    pub fn socket(&self) -> &Path {
        self.0.socket()
    }

    /// How long it waits for an answer.
    pub fn patience(&self) -> Duration {
        self.0.patience()
    }

    /// Asks for anything that the local socket can do; `GET /v1/openapi.json` describes it.
    pub async fn request(&self, request: &Request<'_>) -> Result<Response, Error> {
        self.send(request, self.patience()).await
    }

    /// Asks one of the [questions](question).
    pub async fn ask<T>(&self, question: &Question<'_, T>) -> Result<T, Error> {
        let patience = self.patience().saturating_add(question.takes());
        let answer = self.send(question.request(), patience).await;
        match answer.and_then(|answer| question.read(&answer, self.socket())) {
            Ok(answer) => Ok(answer),
            Err(error) => Err(self.explained(error).await),
        }
    }

    /// What happens to the members after the cursor `since`, or from now on; events of these types,
    /// or of all. Never waits.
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

    /// Attaches an app to the agent's member: every member is told that it is up, and at once when
    /// it is not. It lives as long as what this gives, or as the process `pid`.
    pub async fn attach(&self, app: &str, pid: Option<i32>) -> Result<AsyncAttached, Error> {
        let question = question::attach(app, pid);
        let mut attaching = Attaching::new(self.socket(), question.request());
        match finish_async(&mut attaching, self.patience()).await {
            Ok(opened) => {
                Attached::start(self.socket(), question.request(), opened).map(AsyncAttached)
            }
            Err(error) => Err(self.explained(error).await),
        }
    }

    /// Tells members something now. What became of it comes one by one, for each member.
    pub async fn call(&self, call: &Call<'_>) -> Result<AsyncOutcomes, Error> {
        let request = call.request();
        let patience = call.patience();
        let mut calling = Calling::new(self.socket(), &request, patience);
        match finish_async(&mut calling, patience).await {
            Ok(outcomes) => Ok(AsyncOutcomes(outcomes)),
            Err(error) => Err(self.explained(error).await),
        }
    }

    /// Takes the calls of a topic, which this process is to do, as long as what this gives.
    pub async fn inbox(&self, topic: &str) -> Result<AsyncInbox, Error> {
        let question = question::inbox(topic);
        let mut opening = Opening::new(self.socket(), question.request(), "it gives no calls");
        match finish_async(&mut opening, self.patience()).await {
            Ok(lines) => Ok(AsyncInbox(Inbox::new(lines))),
            Err(error) => Err(self.explained(error).await),
        }
    }

    /// Wants a lock, which one process has at a time. How it stands comes line by line, and it is
    /// held as long as they are read.
    pub async fn lock(&self, lock: &WantedLock<'_>) -> Result<AsyncLockLines, Error> {
        let request = lock.request();
        let mut locking = Locking::new(self.socket(), &request);
        match finish_async(&mut locking, self.patience()).await {
            Ok(lines) => Ok(AsyncLockLines(lines)),
            Err(error) => Err(self.explained(error).await),
        }
    }

    async fn send(&self, request: &Request<'_>, patience: Duration) -> Result<Response, Error> {
        finish_async(&mut Asking::new(self.socket(), request), patience).await
    }

    /// The error with the agent's version, where that may be why.
    async fn explained(&self, error: Error) -> Error {
        let error = error.of_own_request(self.socket());
        if !matches!(error, Error::OtherVersion { .. }) {
            return error;
        }
        let question = question::version();
        let answer = self.send(question.request(), VERSION_PATIENCE).await;
        let version = answer.and_then(|answer| question.read(&answer, self.socket()));
        error.with_agent(version.ok())
    }
}

/// What happens to the members, as it happens: [`Events`](crate::Events) for a task.
///
/// ```no_run
/// # async fn example() -> Result<(), muster_client::Error> {
/// use muster_client::{AsyncClient, StreamData};
///
/// let mut events = AsyncClient::find(None)?.watch(None, &["member-dead"])?;
/// while let StreamData::Event(dead) = events.next().await? {
///     println!("{} is dead", dead.member.name);
/// }
/// println!("something was missed: ask for all members");
/// # Ok(())
/// # }
/// ```
#[derive(Debug)]
pub struct AsyncEvents(Stream);

impl AsyncEvents {
    /// The next event. It connects again by itself, as [`Events`](crate::Events) do, and may be
    /// asked on after an error. When its future is dropped nothing is lost.
    pub async fn next(&mut self) -> Result<StreamData, Error> {
        loop {
            if let News::Event(message) = self.news().await? {
                return self.0.read(&message);
            }
        }
    }

    /// The next event as the agent sent it, or what became of the connection.
    pub async fn news(&mut self) -> Result<News, Error> {
        finish_async(&mut self.0, Duration::MAX).await
    }

    /// The cursor of the last event given, to go on from in another stream; none before there is
    /// one.
    pub fn cursor(&self) -> Option<&str> {
        self.0.cursor()
    }

    /// Whether a connection stands on which the agent has answered.
    pub fn is_connected(&self) -> bool {
        self.0.is_connected()
    }
}

impl Work for Stream {
    type Output = News;

    fn advance(&mut self) -> Result<Option<News>, Error> {
        self.turn()?;
        drop(self.take_gone());
        self.poll_news()
    }

    fn awaits(&self) -> Awaited<'_> {
        Awaited::until(self.deadline(), self.connection().map(AsFd::as_fd))
    }

    fn late(&mut self, waited: Duration) -> Error {
        Error::silent(self.socket(), waited)
    }
}

/// An app of the agent's member, up as long as this lives: [`Attached`] for a task.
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
    /// Which attachment it is: what [`Ended`](crate::shapes::Ended) names.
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

    /// Waits until the app has ended, and says how. An error says that the agent holds it no more,
    /// as after a restart.
    pub async fn ended(&mut self) -> Result<App, Error> {
        finish_async(&mut self.0, Duration::MAX).await
    }
}

/// What becomes of a call, member by member: [`Outcomes`] for a task.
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
    /// The next one; none after the last.
    pub async fn next(&mut self) -> Result<Option<Called>, Error> {
        let patience = self.0.patience();
        finish_async(&mut self.0, patience).await
    }

    /// How many members were called, and how many did what: known once all outcomes are.
    pub fn summary(&self) -> Option<&CallSummary> {
        self.0.summary()
    }
}

/// The calls of a topic, as they come: [`Inbox`] for a task.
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
pub struct AsyncInbox(Inbox);

impl AsyncInbox {
    /// The next call. An error says that the agent gives no more, as after a restart.
    pub async fn next(&mut self) -> Result<Offered, Error> {
        finish_async(&mut self.0, Duration::MAX).await
    }
}

/// What becomes of a lock that is wanted: [`LockLines`] for a task.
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
    /// The next line; none after the last word. An error says that the lock is lost.
    pub async fn next(&mut self) -> Result<Option<LockLine>, Error> {
        finish_async(&mut self.0, Duration::MAX).await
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
