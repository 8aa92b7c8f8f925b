//! What can go wrong, to what, and what to do next.

use std::fmt;
use std::io;
use std::path::{Path, PathBuf};
use std::time::Duration;

use rustix::io::Errno;

use crate::http::Head;
use crate::shapes::Problem;

/// The media type of a problem document.
const PROBLEM: &str = "application/problem+json";

/// Why an agent could not be asked, or what it answered instead.
///
/// ```
/// use muster_client::{Client, Error};
///
/// match Client::find(Some("/nowhere/muster.sock".as_ref())) {
///     Err(Error::NoAgent(attempts)) => assert_eq!(
///         attempts[0].to_string(),
///         "/nowhere/muster.sock: there is no such file; start an agent with `muster agent`, or \
///          name another socket"
///     ),
///     other => panic!("{other:?}"),
/// }
/// ```
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// Nobody can be asked at any place that was looked at.
    #[error("{}", nobody(.0))]
    NoAgent(Vec<Attempt>),
    /// What listens there does not speak as an agent does.
    #[error(
        "what listens at {} is no Muster agent ({reason}): name the socket of one; `muster status` \
         shows which it uses", .socket.display()
    )]
    NotMuster {
        /// Where it listens.
        socket: PathBuf,
        /// What is wrong with its answer.
        reason: String,
    },
    /// The agent is older or newer than this crate, and lacks or changed what was asked for.
    #[error("{}", other_version(.socket, .agent.as_deref(), .reason))]
    OtherVersion {
        /// Where it listens.
        socket: PathBuf,
        /// Its version, where it could be asked for it.
        agent: Option<String>,
        /// What is wrong with its answer.
        reason: String,
        /// What it said, where it lacks what was asked for.
        problem: Option<Box<Problem>>,
    },
    /// The connection failed before the answer was complete.
    #[error("the connection to the agent at {} ended: {reason}; did it stop?", .socket.display())]
    Broken {
        /// Where the agent listens.
        socket: PathBuf,
        /// What went wrong.
        reason: String,
    },
    /// The agent takes the connection and does not answer.
    #[error(
        "the agent at {} did not answer within {} ms; is it stopped or overloaded?",
        .socket.display(), .waited.as_millis()
    )]
    Silent {
        /// Where the agent listens.
        socket: PathBuf,
        /// How long it was waited for.
        waited: Duration,
    },
    /// The agent refused what was asked, and says why. [`Problem::word`] tells the reasons apart.
    #[error("{}", refused(.0))]
    Refused(Box<Problem>),
    /// The request is invalid, or the handle was inherited through `fork`. Nothing was sent.
    #[error("{0}")]
    Invalid(String),
    /// The system refuses what is needed, such as one more descriptor.
    #[error("cannot {what}: {error}")]
    System {
        /// What was to be done.
        what: &'static str,
        /// What the system says.
        error: io::Error,
    },
}

/// What came of one place where an agent could listen.
#[derive(Debug)]
pub struct Attempt {
    /// The place.
    pub socket: PathBuf,
    /// Why nobody could be asked there.
    pub error: io::Error,
}

impl Error {
    /// Whether it may be over by itself soon: an agent starts, stops, or has much to do.
    ///
    /// ```
    /// use muster_client::Client;
    ///
    /// let error = Client::at("/nowhere/muster.sock").status().unwrap_err();
    /// assert!(error.is_passing(), "an agent may start there");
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

    pub(crate) fn nobody(socket: &Path, error: io::Error) -> Error {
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
            error: io::Error::other("this process has attached it anew"),
        }
    }

    pub(crate) fn silent(socket: &Path, waited: Duration) -> Error {
        Error::Silent {
            socket: socket.to_owned(),
            waited,
        }
    }

    /// The answer is not what this version expects.
    pub(crate) fn unreadable(socket: &Path, reason: impl fmt::Display) -> Error {
        Error::OtherVersion {
            socket: socket.to_owned(),
            agent: None,
            reason: reason.to_string(),
            problem: None,
        }
    }

    /// What an answer that is none says.
    pub(crate) fn refusal(socket: &Path, head: &Head, body: &[u8]) -> Error {
        let status = head.status;
        // An answer to HEAD has no body.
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

    /// A path that the agent lacks is a matter of versions where this crate chose it.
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

    /// The same, once the agent was asked for its version.
    pub(crate) fn with_agent(mut self, version: Option<String>) -> Error {
        if let Error::OtherVersion { agent, .. } = &mut self {
            *agent = version;
        }
        self
    }
}

impl Attempt {
    pub(crate) fn new(socket: &Path, error: io::Error) -> Attempt {
        // To the system a file is the same as a socket at which nobody listens.
        let refused = error.kind() == io::ErrorKind::ConnectionRefused;
        Attempt {
            socket: socket.to_owned(),
            error: match refused && is_other_file(socket) {
                true => Errno::NOTSOCK.into(),
                false => error,
            },
        }
    }

    /// Whether there is something that is no socket.
    ///
    /// ```
    /// use muster_client::{Client, Error};
    ///
    /// let Err(Error::NoAgent(attempts)) = Client::find(Some("/".as_ref())) else {
    ///     panic!("a folder is no agent");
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
        let is = |kind| error.kind() == kind;
        let why = if self.is_no_socket() {
            "this is not a socket"
        } else if is(io::ErrorKind::NotFound) {
            "there is no such file; start an agent with `muster agent`, or name another socket"
        } else if is(io::ErrorKind::ConnectionRefused) {
            "the agent that made this socket no longer runs; start one with `muster agent`, or name \
             another socket"
        } else if is(io::ErrorKind::PermissionDenied) {
            "permission denied; run this as the agent's user, or start the agent with --socket-group"
        } else if is(io::ErrorKind::InvalidInput) {
            let text = format!("the path {path} of the socket has more than 107 bytes");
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

fn nobody(attempts: &[Attempt]) -> String {
    if let [attempt] = attempts {
        return attempt.to_string();
    }
    let list: Vec<String> = attempts.iter().map(ToString::to_string).collect();
    format!(
        "no agent answers at the usual places: {}. Start one with `muster agent`, or name a socket, \
         or set MUSTER_SOCKET",
        list.join("; ")
    )
}

fn other_version(socket: &Path, agent: Option<&str>, reason: &str) -> String {
    let (socket, own) = (socket.display(), env!("CARGO_PKG_VERSION"));
    let agent = match agent {
        Some(version) => format!("version {version}"),
        None => "`muster status` shows its version".to_owned(),
    };
    format!(
        "the agent at {socket} ({agent}) and this muster-client (version {own}) do not understand \
         each other: {reason}; update the older of the two"
    )
}

fn refused(problem: &Problem) -> String {
    match (&*problem.detail, &*problem.title) {
        ("", "") => format!(
            "the agent refused with HTTP status {} and no word why: an answer to HEAD has none, so \
             ask with GET",
            problem.status
        ),
        ("", title) => format!("the agent refused: {title}"),
        (detail, _) => format!("the agent refused: {detail}"),
    }
}
