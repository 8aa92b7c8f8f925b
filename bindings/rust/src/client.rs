//! The client that waits on its thread.

use std::env;
use std::path::{Path, PathBuf};
use std::time::Duration;

use crate::attached::{Attached, Attaching};
use crate::calls::{Call, Calling, Inbox, Outcomes};
use crate::connection::Connection;
use crate::error::{Attempt, Error};
use crate::events::Events;
use crate::http::Request;
use crate::lines::{Opening, PendingLines};
use crate::locks::{LockLines, Locking, WantedLock};
use crate::pending::{Asking, Pending, Response};
use crate::places::socket_candidates;
use crate::question::{self, Question};
use crate::waiting::{Awaited, Work, finish};

/// An agent that does not answer for so long is taken for stopped.
const PATIENCE: Duration = Duration::from_secs(10);

/// How long an agent is asked for its version, to tell that it is another.
pub(crate) const VERSION_PATIENCE: Duration = Duration::from_secs(2);

/// Asks one agent, and waits for its answers.
///
/// It holds no connection: each request is one of its own, and any number of threads may use a
/// client at once.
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
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Client {
    socket: PathBuf,
    patience: Duration,
}

impl Client {
    /// The agent at `socket`; without one that at `MUSTER_SOCKET`, or the first that listens at one
    /// of the [usual places](socket_candidates).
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
                // One whose queue is full runs as well.
                Ok(_) => return Ok(Client::at(socket)),
                Err(error) => attempts.push(Attempt::new(&socket, error)),
            }
        }
        Err(Error::NoAgent(attempts))
    }

    /// The same, and waits for an agent that is still to start.
    ///
    /// ```
    /// use std::time::Duration;
    /// use muster_client::Client;
    ///
    /// let nobody = Client::find_within(Some("/nowhere".as_ref()), Duration::from_millis(50));
    /// assert!(nobody.is_err());
    /// ```
    pub fn find_within(socket: Option<&Path>, patience: Duration) -> Result<Client, Error> {
        finish(&mut Looking { socket, last: None }, patience)
    }

    /// The agent at this socket, whether it listens yet or not.
    pub fn at(socket: impl Into<PathBuf>) -> Client {
        Client {
            socket: socket.into(),
            patience: PATIENCE,
        }
    }

    /// Waits at most so long for each answer, beside what the agent itself has to wait for: ten
    /// seconds when nothing is said.
    #[must_use]
    pub fn with_patience(self, patience: Duration) -> Client {
        Client { patience, ..self }
    }

    /// Where the agent listens.
    pub fn socket(&self) -> &Path {
        &self.socket
    }

    /// How long it waits for an answer.
    pub fn patience(&self) -> Duration {
        self.patience
    }

    /// Asks for anything that the local socket can do; `GET /v1/openapi.json` describes it.
    pub fn request(&self, request: &Request<'_>) -> Result<Response, Error> {
        self.send(request, self.patience)
    }

    /// Asks one of the [questions](question).
    pub fn ask<T>(&self, question: &Question<'_, T>) -> Result<T, Error> {
        let patience = self.patience.saturating_add(question.takes());
        let answer = self.send(question.request(), patience);
        let read = answer.and_then(|answer| question.read(&answer, &self.socket));
        read.map_err(|error| self.explained(error))
    }

    /// Sends a request and goes on: its answer is there once the descriptor of the call is
    /// readable. `None`: the agent has no room for one more connection now, try again in a moment.
    pub fn begin(&self, request: &Request<'_>) -> Result<Option<Pending>, Error> {
        Pending::begin(&self.socket, request)
    }

    /// The same for an answer that lasts and comes as lines of JSON, as that of a call does.
    ///
    /// ```no_run
    /// # fn main() -> Result<(), muster_client::Error> {
    /// use muster_client::{Client, Line, Request};
    ///
    /// let client = Client::find(None)?;
    /// if let Some(mut lines) = client.begin_lines(&Request::new("POST", "/v1/inbox/kill"))? {
    ///     // … once the descriptor of the lines is readable:
    ///     while let Some(Line::Is(line)) = lines.try_next()? {
    ///         println!("{}", String::from_utf8_lossy(&line));
    ///     }
    /// }
    /// # Ok(())
    /// # }
    /// ```
    pub fn begin_lines(&self, request: &Request<'_>) -> Result<Option<PendingLines>, Error> {
        PendingLines::begin(&self.socket, request)
    }

    /// What happens to the members after the cursor `since`, or from now on; events of these types,
    /// or of all. Never waits. The cursor of [a list of members](Client::members) goes on exactly
    /// where the list ends.
    ///
    /// ```no_run
    /// # fn main() -> Result<(), muster_client::Error> {
    /// let client = muster_client::Client::find(None)?;
    /// let now = client.members(&[])?;
    /// for told in client.watch(Some(&now.cursor), &["member-up", "member-dead"])? {
    ///     println!("{:?}", told?);
    /// }
    /// # Ok(())
    /// # }
    /// ```
    pub fn watch(&self, since: Option<&str>, types: &[&str]) -> Result<Events, Error> {
        Events::open(self.socket.clone(), since, types)
    }

    /// Attaches an app to the agent's member: every member is told that it is up, and at once when
    /// it is not. It lives as long as what this gives, or as the process `pid`, and is attached
    /// again if the agent restarts.
    pub fn attach(&self, app: &str, pid: Option<i32>) -> Result<Attached, Error> {
        self.hold(question::attach(app, pid).request())
    }

    /// Tells members something now. What became of it comes as [`Outcomes`], one for each member.
    pub fn call(&self, call: &Call<'_>) -> Result<Outcomes, Error> {
        let (request, patience) = (call.request(), call.patience());
        let calling = finish(
            &mut Calling::new(&self.socket, &request, patience),
            patience,
        );
        calling.map_err(|error| self.explained(error))
    }

    /// Takes the calls of a topic, which this process is to do, as long as what this gives.
    pub fn inbox(&self, topic: &str) -> Result<Inbox, Error> {
        let question = question::inbox(topic);
        let mut opening = Opening::new(&self.socket, question.request(), "it gives no calls");
        let lines = finish(&mut opening, self.patience);
        lines.map(Inbox::new).map_err(|error| self.explained(error))
    }

    /// Wants a lock, which one process has at a time. How it stands comes line by line, and it is
    /// held as long as they are read.
    pub fn lock(&self, lock: &WantedLock<'_>) -> Result<LockLines, Error> {
        let request = lock.request();
        let lines = finish(&mut Locking::new(&self.socket, &request), self.patience);
        lines.map_err(|error| self.explained(error))
    }

    /// The same with a request of one's own.
    pub fn hold(&self, request: &Request<'_>) -> Result<Attached, Error> {
        let opened = finish(&mut Attaching::new(&self.socket, request), self.patience);
        let opened = opened.map_err(|error| self.explained(error))?;
        Attached::start(&self.socket, request, opened)
    }

    fn send(&self, request: &Request<'_>, patience: Duration) -> Result<Response, Error> {
        finish(&mut Asking::new(&self.socket, request), patience)
    }

    /// The error with the agent's version, where that may be why.
    fn explained(&self, error: Error) -> Error {
        let error = error.of_own_request(&self.socket);
        if !matches!(error, Error::OtherVersion { .. }) {
            return error;
        }
        let question = question::version();
        let answer = self.send(question.request(), VERSION_PATIENCE);
        let version = answer.and_then(|answer| question.read(&answer, &self.socket));
        error.with_agent(version.ok())
    }
}

/// The search for an agent that may start soon.
struct Looking<'a> {
    socket: Option<&'a Path>,
    last: Option<Error>,
}

impl Work for Looking<'_> {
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

    fn awaits(&self) -> Awaited<'_> {
        Awaited::moment()
    }

    fn late(&mut self, _: Duration) -> Error {
        let last = self.last.take();
        last.expect("it was looked once at least, and nobody was found")
    }
}
