//! The client's errors. Their messages give the cause and the next step.

use std::fmt;
use std::io;
use std::path::{Path, PathBuf};
use std::time::Duration;

use rustix::io::Errno;

use crate::http::Head;
use crate::shapes::Problem;

/// The oldest release of the agent that this crate works with.
///
/// ```
/// assert_eq!(muster_client::OLDEST_AGENT, "0.7");
/// ```
pub const OLDEST_AGENT: &str = "0.7";

/// The media type of a problem document.
const PROBLEM: &str = "application/problem+json";

/// A failure to reach the agent, or an error that it returned.
///
/// ```
/// use muster_client::{Client, Error};
///
/// match Client::find(Some("/nowhere/muster.sock".as_ref())) {
///     Err(Error::NoAgent(attempts)) => assert_eq!(
///         attempts[0].to_string(),
///         "/nowhere/muster.sock: there is no such file; start an agent with `muster agent`, or \
///          specify another socket"
///     ),
///     other => panic!("{other:?}"),
/// }
/// ```
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// No agent could be reached at any of the paths that were tried.
    #[error("{}", no_agent(.0))]
    NoAgent(Vec<Attempt>),
    /// The program listening on the socket is not a Muster agent.
    #[error(
        "the program listening at {} is not a Muster agent ({reason}): specify an agent's socket; \
         `muster status` shows the one that it uses", .socket.display()
    )]
    NotMuster {
        /// The path of the socket.
        socket: PathBuf,
        /// What is wrong with the response.
        reason: String,
    },
    /// The agent is older or newer than this crate, and lacks or has changed the requested feature.
    #[error("{}", other_version(.socket, .agent.as_deref(), .reason))]
    OtherVersion {
        /// The path of the socket.
        socket: PathBuf,
        /// The agent's version, if it could be read.
        agent: Option<String>,
        /// What is wrong with the response.
        reason: String,
        /// The agent's error, if it lacks the requested route or parameter.
        problem: Option<Box<Problem>>,
    },
    /// The connection closed before the response was complete, or a lock or app that depended on it
    /// could not be resumed.
    #[error("lost the connection to the agent at {}: {reason}", .socket.display())]
    Broken {
        /// The path of the socket.
        socket: PathBuf,
        /// The cause, and the next step if there is one.
        reason: String,
    },
    /// The agent accepted the connection but did not respond in time.
    #[error(
        "the agent at {} did not respond within {} ms: check whether it is suspended or overloaded",
        .socket.display(), .waited.as_millis()
    )]
    Silent {
        /// The path of the socket.
        socket: PathBuf,
        /// How long the client waited.
        waited: Duration,
    },
    /// The agent rejected the request. [`Problem::word`] returns a stable error code.
    #[error("{}", refused(.0))]
    Refused(Box<Problem>),
    /// The request is invalid, or the handle was inherited through `fork`. Nothing was sent.
    #[error("{0}")]
    Invalid(String),
    /// The operating system refused a resource, such as a file descriptor.
    #[error("cannot {what}: {error}")]
    System {
        /// The operation that failed.
        what: &'static str,
        /// The operating system's error.
        error: io::Error,
    },
}

/// A failed attempt to connect to an agent.
#[derive(Debug)]
pub struct Attempt {
    /// The path that was tried.
    pub socket: PathBuf,
    /// Why the connection failed.
    pub error: io::Error,
}

impl Error {
    /// Whether the error is transient, as when an agent is starting, stopping or overloaded. A
    /// retry may then succeed.
    ///
    /// ```
    /// use muster_client::Client;
    ///
    /// let error = Client::at("/nowhere/muster.sock").status().unwrap_err();
    /// assert!(error.is_passing(), "an agent may still start there");
    /// ```
    pub fn is_passing(&self) -> bool {
        match self {
            Error::NoAgent(attempts) => {
                let denied = |each: &Attempt| each.error.kind() == io::ErrorKind::PermissionDenied;
                attempts.iter().any(Attempt::is_passing) && !attempts.iter().any(denied)
            }
            Error::Broken { .. } | Error::Silent { .. } => true,
            Error::Refused(problem) => matches!(problem.status, 503 | 504 | 408),
            Error::NotMuster { .. }
            | Error::OtherVersion { .. }
            | Error::Invalid(_)
            | Error::System { .. } => false,
        }
    }

    /// Whether a program that has reached the agent before should retry. Unlike
    /// [`is_passing`](Error::is_passing), this includes a socket that denies access, and a lack of
    /// descriptors. The handles of this crate retry these errors by themselves.
    pub fn is_transient(&self) -> bool {
        let is_valid = |attempt: &Attempt| attempt.error.kind() != io::ErrorKind::InvalidInput;
        matches!(self, Error::NoAgent(attempts) if attempts.iter().any(is_valid))
            || self.is_passing()
            || self.is_busy()
    }

    /// Whether the request had no effect, because the agent or this process has too many others.
    /// Requests and calls wait, and fail in this way only at their timeout.
    pub fn is_busy(&self) -> bool {
        let is_shortage = |error: &io::Error| {
            let shortages = [Errno::MFILE, Errno::NFILE, Errno::NOBUFS, Errno::NOMEM];
            Errno::from_io_error(error).is_some_and(|number| shortages.contains(&number))
        };
        matches!(self, Error::NoAgent(all) if all.iter().any(|one| is_shortage(&one.error)))
            || matches!(self, Error::System { error, .. } if is_shortage(error))
            || self.is_problem("too-many-connections")
            || self.is_problem("too-many-waiting")
    }

    /// Whether the agent has rejected the request with this [code](Problem::word).
    pub fn is_problem(&self, code: &str) -> bool {
        matches!(self, Error::Refused(problem) if problem.word() == code)
    }

    /// For the error of a call, whether it means [`Outcome::NotDone`](crate::Outcome::NotDone): the
    /// lock has no holder (`lock-free`), or the target cannot be looked up (`no-coordinator`). The
    /// call is then safe to repeat. For a call with a key, an earlier attempt may have run.
    pub fn is_not_done(&self) -> bool {
        self.is_problem("lock-free") || self.is_problem("no-coordinator")
    }

    /// The agent's version, if the request failed and that is older than [`OLDEST_AGENT`].
    pub fn unsupported_agent(&self) -> Option<&str> {
        let Error::OtherVersion { agent, .. } = self else {
            return None;
        };
        agent.as_deref().filter(|version| is_unsupported(version))
    }

    /// Whether a handle retries. Before its first connection, a lack of access is a mistake.
    pub(crate) fn is_retried(&self, has_connected: bool) -> bool {
        self.is_passing() || self.is_busy() || (has_connected && self.is_transient())
    }

    pub(crate) fn problem(status: u16, code: &str, detail: &str) -> Error {
        Error::Refused(Box::new(Problem {
            kind: format!("urn:muster:problem:{code}").into(),
            title: code.to_owned().into(),
            status,
            detail: detail.to_owned(),
            cli_detail: None,
            instance: None,
            paused: None,
        }))
    }

    pub(crate) fn closed() -> Error {
        Error::Invalid("this request has ended or was cancelled: start a new one".to_owned())
    }

    pub(crate) fn no_agent(socket: &Path, error: io::Error) -> Error {
        Error::NoAgent(vec![Attempt::new(socket, error)])
    }

    pub(crate) fn not_muster(socket: &Path, reason: impl fmt::Display) -> Error {
        Error::NotMuster {
            socket: socket.to_owned(),
            reason: reason.to_string(),
        }
    }

    pub(crate) fn broken(socket: &Path, reason: impl fmt::Display) -> Error {
        Error::Broken {
            socket: socket.to_owned(),
            reason: reason.to_string(),
        }
    }

    /// The connection ended unexpectedly, which usually means that the agent has stopped.
    pub(crate) fn disconnected(socket: &Path, cause: impl fmt::Display) -> Error {
        Error::broken(socket, format!("{cause}; check that the agent is running"))
    }

    /// A forked child used a handle that belongs to its parent.
    pub(crate) fn inherited() -> Error {
        Error::Invalid(
            "this handle was opened before a fork, and belongs to the process that opened it: open \
             a new one in this process"
                .to_owned(),
        )
    }

    pub(crate) fn cancelled() -> Error {
        Error::System {
            what: "keep the app attached",
            error: io::Error::other("this process has attached it again"),
        }
    }

    pub(crate) fn silent(socket: &Path, waited: Duration) -> Error {
        Error::Silent {
            socket: socket.to_owned(),
            waited,
        }
    }

    /// A response that this version of the crate does not understand.
    pub(crate) fn unreadable(socket: &Path, reason: impl fmt::Display) -> Error {
        Error::OtherVersion {
            socket: socket.to_owned(),
            agent: None,
            reason: reason.to_string(),
            problem: None,
        }
    }

    /// Converts an error response.
    pub(crate) fn refusal(socket: &Path, head: &Head, body: &[u8]) -> Error {
        let status = head.status;
        // A response to HEAD has no body.
        let document = if body.is_empty() { b"{}" } else { body };
        let document = serde_json::from_slice(document).ok();
        match document.filter(|_| head.media_type == PROBLEM) {
            Some(problem) => Error::Refused(Box::new(Problem { status, ..problem })),
            None => {
                let reason = format!("HTTP status {status} without a problem document");
                Error::not_muster(socket, reason)
            }
        }
    }

    /// For a path that this crate chose, turns `no-such-route` into a version mismatch.
    pub(crate) fn of_own_request(self, socket: &Path) -> Error {
        let Error::Refused(problem) = self else {
            return self;
        };
        if problem.word() != "no-such-route" {
            return Error::Refused(problem);
        }
        Error::OtherVersion {
            socket: socket.to_owned(),
            agent: None,
            reason: refused(&problem),
            problem: Some(problem),
        }
    }

    /// Whether the agent's version may explain the error. An agent that is too old rejects the
    /// parameters that it does not know as invalid.
    pub(crate) fn needs_agent_version(&self) -> bool {
        matches!(self, Error::OtherVersion { .. }) || self.is_problem("invalid-request")
    }

    /// Adds the agent's version to a version mismatch. A rejection by an agent that is too old
    /// becomes one.
    pub(crate) fn with_agent(mut self, socket: &Path, version: Option<String>) -> Error {
        if let Error::OtherVersion { agent, .. } = &mut self {
            *agent = version;
            return self;
        }
        if !version.as_deref().is_some_and(is_unsupported) {
            return self;
        }
        let Error::Refused(problem) = self else {
            return self;
        };
        Error::OtherVersion {
            socket: socket.to_owned(),
            agent: version,
            reason: refused(&problem),
            problem: Some(problem),
        }
    }
}

impl Attempt {
    pub(crate) fn new(socket: &Path, error: io::Error) -> Attempt {
        // `connect` returns the same error for an ordinary file as for a stale socket.
        let refused = error.kind() == io::ErrorKind::ConnectionRefused;
        Attempt {
            socket: socket.to_owned(),
            error: match refused && is_other_file(socket) {
                true => Errno::NOTSOCK.into(),
                false => error,
            },
        }
    }

    /// Whether the path exists but is not a socket.
    ///
    /// ```
    /// use muster_client::{Client, Error};
    ///
    /// let Err(Error::NoAgent(attempts)) = Client::find(Some("/".as_ref())) else {
    ///     panic!("a directory is not an agent");
    /// };
    /// assert!(attempts[0].is_no_socket());
    /// ```
    pub fn is_no_socket(&self) -> bool {
        self.error.raw_os_error() == Some(Errno::NOTSOCK.raw_os_error())
    }

    fn is_passing(&self) -> bool {
        let kinds = [io::ErrorKind::NotFound, io::ErrorKind::ConnectionRefused];
        kinds.contains(&self.error.kind())
    }
}

impl fmt::Display for Attempt {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (path, error) = (self.socket.display(), &self.error);
        // An error with a message of its own needs no explanation.
        let is = |kind| error.kind() == kind && error.get_ref().is_none();
        let why = if self.is_no_socket() {
            "this is not a socket"
        } else if is(io::ErrorKind::NotFound) {
            "there is no such file; start an agent with `muster agent`, or specify another socket"
        } else if is(io::ErrorKind::ConnectionRefused) {
            "the agent that created this socket is no longer running; start one with `muster \
             agent`, or specify another socket"
        } else if is(io::ErrorKind::PermissionDenied) {
            "permission denied; run this as the agent's user, or start the agent with --socket-group"
        } else if is(io::ErrorKind::InvalidInput) {
            let text = format!("the socket path {path} exceeds the limit of 107 bytes");
            return formatter.write_str(&text);
        } else {
            return write!(formatter, "cannot connect to {path}: {error}");
        };
        write!(formatter, "{path}: {why}")
    }
}

fn is_other_file(path: &Path) -> bool {
    use std::os::unix::fs::FileTypeExt;
    std::fs::metadata(path).is_ok_and(|found| !found.file_type().is_socket())
}

fn no_agent(attempts: &[Attempt]) -> String {
    if let [attempt] = attempts {
        return attempt.to_string();
    }
    let list: Vec<String> = attempts.iter().map(ToString::to_string).collect();
    format!(
        "no agent is listening at the default paths: {}. Start one with `muster agent`, specify a \
         socket, or set MUSTER_SOCKET",
        list.join("; ")
    )
}

fn is_unsupported(version: &str) -> bool {
    let release = |version: &str| -> Option<(u64, u64)> {
        let mut numbers = version.split('.').map(str::parse::<u64>);
        numbers.next()?.ok().zip(numbers.next()?.ok())
    };
    release(version).is_some_and(|found| Some(found) < release(OLDEST_AGENT))
}

fn other_version(socket: &Path, agent: Option<&str>, reason: &str) -> String {
    let (socket, own) = (socket.display(), env!("CARGO_PKG_VERSION"));
    let agent = match agent {
        Some(version) if is_unsupported(version) => {
            return format!(
                "the agent at {socket} runs version {version}, but this library needs \
                 {OLDEST_AGENT} or later: upgrade the agent"
            );
        }
        Some(version) => format!("version {version}"),
        None => "`muster status` shows its version".to_owned(),
    };
    format!(
        "the agent at {socket} ({agent}) is incompatible with this muster-client (version {own}): \
         {reason}; upgrade the older of the two"
    )
}

fn refused(problem: &Problem) -> String {
    match (&*problem.detail, &*problem.title) {
        ("", "") => format!(
            "the agent rejected the request with HTTP status {} and no explanation: a response to \
             HEAD has no body, so use GET",
            problem.status
        ),
        ("", title) => format!("the agent rejected the request: {title}"),
        (detail, _) => format!("the agent rejected the request: {detail}"),
    }
}
