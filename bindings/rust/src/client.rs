//! The blocking client.

use std::env;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use crate::attached::{Attached, Attaching};
use crate::calls::{Call, CallRequest, Inbox, Outcomes, SingleCall};
use crate::connection::Connection;
use crate::consumer::{self, Consumer, ConsumerRequest};
use crate::error::{Attempt, Error};
use crate::events::Events;
use crate::http::Request;
use crate::lines::{LinesRequest, PendingLines};
use crate::locks::{LockLines, LockRequest, WantedLock};
use crate::pending::{Exchange, Pending, Response};
use crate::pool::Pool;
use crate::question::{self, Question};
use crate::shapes::{Called, Registration};
use crate::shards::{
    self, JoinRequest, OwnedShard, ShardInbox, ShardLines, ShardRunner, WantedShards,
};
use crate::socket_paths::socket_candidates;
use crate::waiting::{Operation, Readiness, finish};

/// The default timeout of a request.
const DEFAULT_TIMEOUT: Duration = Duration::from_secs(10);

/// The timeout for reading the agent's version for a version mismatch error.
pub(crate) const VERSION_TIMEOUT: Duration = Duration::from_secs(2);

/// A blocking client of one agent.
///
/// Any number of threads may share a client, and a forked child may use it. A client and its clones
/// keep up to 64 idle connections for later requests.
///
/// ```no_run
/// # fn main() -> Result<(), muster_client::Error> {
/// use muster_client::Client;
///
/// let client = Client::find(None)?;
/// for member in client.members(&[("tag.role", "worker")])?.members {
///     println!("{} is {}", member.name, member.state);
/// }
/// # Ok(())
/// # }
/// ```
#[derive(Clone, Debug)]
pub struct Client {
    socket: PathBuf,
    patience: Duration,
    pool: Arc<Pool>,
    /// Whether the requests that expose their descriptor use the pool too.
    always_reuses: bool,
}

impl PartialEq for Client {
    fn eq(&self, other: &Client) -> bool {
        (&self.socket, self.patience, self.always_reuses)
            == (&other.socket, other.patience, other.always_reuses)
    }
}

impl Eq for Client {}

impl Client {
    /// Finds the agent at `socket`. With `None`, it uses `MUSTER_SOCKET`, or else the first of the
    /// [default paths](socket_candidates) where an agent is listening.
    pub fn find(socket: Option<&Path>) -> Result<Client, Error> {
        let variable = env::var_os("MUSTER_SOCKET").filter(|path| !path.is_empty());
        let named = socket.map(Path::to_owned);
        let candidates = match named.or(variable.map(PathBuf::from)) {
            Some(socket) => vec![socket],
            None => socket_candidates(),
        };
        let mut attempts = Vec::new();
        for socket in candidates {
            match Connection::open(&socket) {
                // A full listen queue also shows that an agent is running.
                Ok(_) => return Ok(Client::at(socket)),
                Err(error) => attempts.push(Attempt::new(&socket, error)),
            }
        }
        Err(Error::NoAgent(attempts))
    }

    /// Like [`find`](Client::find), but waits up to `patience` for an agent to start.
    ///
    /// ```
    /// use std::time::Duration;
    /// use muster_client::Client;
    ///
    /// let result = Client::find_within(Some("/nowhere".as_ref()), Duration::from_millis(50));
    /// assert!(result.is_err());
    /// ```
    pub fn find_within(socket: Option<&Path>, patience: Duration) -> Result<Client, Error> {
        finish(&mut AgentSearch { socket, last: None }, patience)
    }

    /// Creates a client for this socket, without checking that an agent is listening.
    pub fn at(socket: impl Into<PathBuf>) -> Client {
        Client {
            socket: socket.into(),
            patience: DEFAULT_TIMEOUT,
            pool: Arc::default(),
            always_reuses: false,
        }
    }

    /// Sets the timeout of each request, which is ten seconds by default. If a request makes the
    /// agent itself wait, as for other members, that time is added.
    #[must_use]
    pub fn with_patience(self, patience: Duration) -> Client {
        Client { patience, ..self }
    }

    /// Makes [`begin`](Client::begin), and [`begin_lines`](Client::begin_lines) for a call, reuse
    /// connections as the blocking methods do.
    ///
    /// Dropping such a request may leave its descriptor open, so remove it from your event loop
    /// first. Calls that the agent has not accepted yet may overtake each other.
    ///
    /// ```
    /// let client = muster_client::Client::at("/run/muster/muster.sock").with_reuse();
    /// ```
    #[must_use]
    pub fn with_reuse(self) -> Client {
        let always_reuses = true;
        Client {
            always_reuses,
            ..self
        }
    }

    /// The path of the agent's socket.
    pub fn socket(&self) -> &Path {
        &self.socket
    }

    /// The timeout of each request.
    pub fn patience(&self) -> Duration {
        self.patience
    }

    /// Sends any request of the HTTP API, which `GET /v1/openapi.json` describes.
    pub fn request(&self, request: &Request<'_>) -> Result<Response, Error> {
        self.send(request, self.patience)
    }

    /// Sends a request from the [`question`] module, and parses its response.
    pub fn ask<T>(&self, question: &Question<'_, T>) -> Result<T, Error> {
        let patience = self.patience.saturating_add(question.takes());
        let answer = self.send(question.request(), patience);
        let read = answer.and_then(|answer| question.read(&answer, &self.socket));
        read.map_err(|error| self.with_agent_version(error))
    }

    /// Sends a request without blocking, for your own event loop. Returns `None` if the agent
    /// cannot accept another connection now: retry shortly.
    pub fn begin(&self, request: &Request<'_>) -> Result<Option<Pending>, Error> {
        Pending::begin_in(self.exposed_pool(), &self.socket, request)
    }

    /// Like [`begin`](Client::begin), for a response that is a stream of JSON lines, such as that
    /// of a call, an inbox or a lock.
    ///
    /// ```no_run
    /// # fn main() -> Result<(), muster_client::Error> {
    /// use muster_client::{Client, Line, Request};
    ///
    /// let client = Client::find(None)?;
    /// if let Some(mut lines) = client.begin_lines(&Request::new("POST", "/v1/inbox/kill"))? {
    ///     // … once its descriptor is readable:
    ///     while let Some(Line::Is(line)) = lines.try_next()? {
    ///         println!("{}", String::from_utf8_lossy(&line));
    ///     }
    /// }
    /// # Ok(())
    /// # }
    /// ```
    pub fn begin_lines(&self, request: &Request<'_>) -> Result<Option<PendingLines>, Error> {
        PendingLines::begin(self.exposed_pool(), &self.socket, request, "")
    }

    /// Opens an event stream without blocking. It starts after the cursor `since`. Without one, it
    /// has begun when this method returns, which waits up to a second for the agent. Pass
    /// the cursor of [a member list](Client::members) to get exactly the changes since that list.
    /// If `types` is empty, the stream has all types except lock and shard events.
    ///
    /// ```no_run
    /// # fn main() -> Result<(), muster_client::Error> {
    /// let client = muster_client::Client::find(None)?;
    /// let now = client.members(&[])?;
    /// for data in client.watch(Some(&now.cursor), &["member-up", "member-dead"])? {
    ///     println!("{:?}", data?);
    /// }
    /// # Ok(())
    /// # }
    /// ```
    pub fn watch(&self, since: Option<&str>, types: &[&str]) -> Result<Events, Error> {
        Events::open(self.socket.clone(), since, types)
    }

    /// Attaches an app to the local member, so that all members are notified when it starts and
    /// when it ends. The app is up until the returned handle is dropped or the process `pid` exits.
    /// It is attached again if the agent restarts.
    pub fn attach(&self, app: &str, pid: Option<i32>) -> Result<Attached, Error> {
        self.hold(question::attach(app, pid).request())
    }

    /// Attaches an app as an endpoint of a service. It is listed while its check passes.
    ///
    /// ```no_run
    /// use muster_client::{Client, shapes::Registration};
    ///
    /// let web = Client::find(None)?.attach_service("web", &Registration::new(8080))?;
    /// # Ok::<(), muster_client::Error>(())
    /// ```
    pub fn attach_service(
        &self,
        app: &str,
        registration: &Registration,
    ) -> Result<Attached, Error> {
        self.hold(question::attach_service(app, registration).request())
    }

    /// Sends a call. [`Outcomes`] has one outcome for each member that was called.
    pub fn call(&self, call: &Call<'_>) -> Result<Outcomes, Error> {
        let (request, patience) = (call.request(), call.patience());
        let calling = finish(&mut CallRequest::new(self, &request, patience), patience);
        calling.map_err(|error| self.with_agent_version(error))
    }

    /// Calls one member, and waits for the outcome. This is faster than [`call`](Client::call). The
    /// target must not be `@all`. After [`Error::Broken`] or [`Error::Silent`], the call may have
    /// been executed.
    ///
    /// ```no_run
    /// use muster_client::{Call, Client};
    ///
    /// let called = Client::find(None)?.call_one(&Call::new("m3", "kill").with_body(b"4711"))?;
    /// println!("{}: {:?}", called.outcome, called.answer);
    /// # Ok::<(), muster_client::Error>(())
    /// ```
    pub fn call_one(&self, call: &Call<'_>) -> Result<Called, Error> {
        call.check_single()?;
        let (request, patience) = (call.request(), call.patience());
        let called = finish(&mut SingleCall::new(self, &request, patience), patience);
        called.map_err(|error| self.with_agent_version(error))
    }

    /// Receives the calls of a topic until the returned inbox is dropped.
    pub fn inbox(&self, topic: &str) -> Result<Inbox, Error> {
        let question = question::inbox(topic);
        let mut opening = LinesRequest::new(
            &self.socket,
            question.request(),
            "it does not support calls",
        );
        let lines = finish(&mut opening, self.patience);
        lines
            .map(Inbox::new)
            .map_err(|error| self.with_agent_version(error))
    }

    /// Like [`inbox`](Client::inbox), but each call has already begun: do the work, and answer it.
    /// See the example of [`Consumer`].
    pub fn consume(&self, topic: &str) -> Result<Consumer, Error> {
        let requests = consumer::requests(topic);
        let opened = finish(&mut ConsumerRequest::new(self, &requests), self.patience);
        opened.map_err(|error| self.with_agent_version(error))
    }

    /// Requests a cluster-wide lock. Keep reading the returned lines: they report the lock's state,
    /// and it is renewed only while they are read.
    pub fn lock(&self, lock: &WantedLock<'_>) -> Result<LockLines, Error> {
        let request = lock.request();
        let lines = finish(&mut LockRequest::new(&self.socket, &request), self.patience);
        lines.map_err(|error| self.with_agent_version(error))
    }

    /// Joins a shard group, and runs `work` in its own thread for each shard that this worker owns.
    /// The calling thread renews the lease, so slow work does not lose it.
    ///
    /// `work` must return soon after [`OwnedShard::should_stop`] is true. The shard is released
    /// when `work` returns or panics. If it does that without being asked to stop, its next start
    /// for that shard is delayed, by 100 ms at first and up to 10 s. After the lease is lost, all
    /// work is stopped, and the group is joined again.
    ///
    /// This returns only with a permanent error, such as `shard-count`, after all work has ended.
    /// To leave the group gracefully, or to answer calls, use [`ShardRunner`].
    ///
    /// ```no_run
    /// # fn process(shard: u32, token: u64) {}
    /// use muster_client::{Client, WantedShards};
    ///
    /// Client::find(None)?.run_shards(&WantedShards::new("orders", 256), |shard| {
    ///     while !shard.should_stop() {
    ///         process(shard.number(), shard.token());
    ///     }
    /// })?;
    /// # Ok::<(), muster_client::Error>(())
    /// ```
    pub fn run_shards(
        &self,
        shards: &WantedShards<'_>,
        work: impl Fn(&OwnedShard) + Sync,
    ) -> Result<(), Error> {
        ShardRunner::new(self, shards.clone())?.run(work)
    }

    /// Joins a shard group as a worker. Keep reading the returned lines: they report the worker's
    /// shards, and its lease is renewed only while they are read.
    pub fn join_shards(&self, shards: &WantedShards<'_>) -> Result<ShardLines, Error> {
        let request = shards.request();
        let lines = finish(&mut JoinRequest::new(&self.socket, &request), self.patience);
        lines.map_err(|error| self.with_agent_version(error))
    }

    /// Receives the calls of a topic to the shards of the worker with this
    /// [session](crate::ShardHandle::session), or to one of its shards.
    pub fn shard_inbox(
        &self,
        topic: &str,
        session: &str,
        shard: Option<u32>,
    ) -> Result<ShardInbox, Error> {
        let question = question::shard_inbox(topic, session, shard);
        let mut opening = LinesRequest::new(&self.socket, question.request(), shards::UNSUPPORTED);
        let inbox = finish(&mut opening, self.patience).map(ShardInbox);
        inbox.map_err(|error| self.with_agent_version(error))
    }

    /// Like [`attach`](Client::attach), with your own `POST /v1/apps/{app}` request.
    pub fn hold(&self, request: &Request<'_>) -> Result<Attached, Error> {
        let opened = finish(&mut Attaching::new(&self.socket, request), self.patience);
        let opened = opened.map_err(|error| self.with_agent_version(error))?;
        Attached::start(&self.socket, request, opened)
    }

    pub(crate) fn pool(&self) -> &Arc<Pool> {
        &self.pool
    }

    fn exposed_pool(&self) -> Option<&Arc<Pool>> {
        self.always_reuses.then_some(&self.pool)
    }

    fn send(&self, request: &Request<'_>, patience: Duration) -> Result<Response, Error> {
        let mut exchange = Exchange::new(&self.socket, request).in_pool(&self.pool);
        finish(&mut exchange, patience)
    }

    /// Adds the agent's version to an error that indicates a version mismatch.
    fn with_agent_version(&self, error: Error) -> Error {
        let error = error.of_own_request(&self.socket);
        if !matches!(error, Error::OtherVersion { .. }) {
            return error;
        }
        let question = question::version();
        let answer = self.send(question.request(), VERSION_TIMEOUT);
        let version = answer.and_then(|answer| question.read(&answer, &self.socket));
        error.with_agent(version.ok())
    }
}

/// Polls for an agent that may be about to start.
struct AgentSearch<'a> {
    socket: Option<&'a Path>,
    last: Option<Error>,
}

impl Operation for AgentSearch<'_> {
    type Output = Client;

    fn advance(&mut self) -> Result<Option<Client>, Error> {
        match Client::find(self.socket) {
            Err(error) if error.is_passing() => {
                self.last = Some(error);
                Ok(None)
            }
            found => found.map(Some),
        }
    }

    fn awaits(&self) -> Readiness<'_> {
        Readiness::moment()
    }

    fn timeout_error(&mut self, _: Duration) -> Error {
        let last = self.last.take();
        last.expect("at least one attempt has failed")
    }
}
