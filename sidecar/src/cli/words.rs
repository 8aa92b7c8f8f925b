//! What an agent says to a client of its API, and why it could not be asked, in the words of the
//! command line.

use std::io;

use muster_client::shapes::Problem;
use muster_client::{Attempt, Error};

/// Words of the API, and those of the commands for the same.
const WORDS: [(&str, &str); 10] = [
    (
        "`GET /v1/coordinator?wait=true`",
        "`muster coordinator --wait`",
    ),
    ("`force=true`", "`--force`"),
    ("`timeout`", "`--timeout`"),
    ("`consistent`", "`--consistent`"),
    ("DELETE /v1/tags/KEY", "`muster tag remove KEY`"),
    (
        "GET /v1/status and its member show which it has",
        "`muster tag list` shows which it has",
    ),
    (
        "DELETE /v1/keys/ID?grace=0s",
        "`muster keys remove ID --grace 0s`",
    ),
    ("GET /v1/keys", "`muster keys list`"),
    ("GET /v1/status", "`muster status`"),
    ("GET /v1/members", "`muster members`"),
];

/// The detail of a problem as the user of a command understands it.
pub(super) fn of_commands(detail: &str) -> String {
    WORDS
        .iter()
        .fold(detail.to_owned(), |text, (api, command)| {
            text.replace(api, command)
        })
}

/// Why an agent could not be asked, or what it answered instead.
pub(super) fn of_error(error: &Error) -> String {
    match error {
        Error::NoAgent(attempts) => no_agent(attempts),
        Error::Broken { socket, reason } => format!(
            "the connection to the agent at {} failed: {reason}; did it just stop?",
            socket.display()
        ),
        Error::Silent { socket, waited } => format!(
            "the agent at {} did not answer within {}; is it stopped or overloaded?",
            socket.display(),
            humantime::format_duration(*waited)
        ),
        Error::Refused(problem)
        | Error::OtherVersion {
            problem: Some(problem),
            ..
        } => refusal(problem),
        Error::OtherVersion { socket, reason, .. } | Error::NotMuster { socket, reason } => {
            format!(
                "the agent at {} gave an answer that this `muster` cannot read: {reason}",
                socket.display()
            )
        }
        Error::Invalid(_) | Error::System { .. } => error.to_string(),
    }
}

fn no_agent(attempts: &[Attempt]) -> String {
    let mut text = String::from("no agent answers; looked at");
    for attempt in attempts {
        let (socket, why) = (attempt.socket.display(), failed(attempt));
        text.push_str(&format!("\n  {socket}: {why}"));
    }
    text.push_str(
        "\nStart one with `muster agent`, try a whole cluster with `muster dev`, or name another \
         socket with --socket or MUSTER_SOCKET.",
    );
    text
}

fn failed(attempt: &Attempt) -> String {
    let is = |kind| attempt.error.kind() == kind;
    let why = if attempt.is_no_socket() {
        "this is not a socket"
    } else if is(io::ErrorKind::NotFound) {
        "there is no such file"
    } else if is(io::ErrorKind::ConnectionRefused) {
        "the agent that made this socket no longer runs"
    } else if is(io::ErrorKind::PermissionDenied) {
        "permission denied; run this as the agent's user or root, or start the agent with \
         --socket-group"
    } else {
        return attempt.error.to_string();
    };
    why.to_owned()
}

fn refusal(problem: &Problem) -> String {
    match problem.detail.as_str() {
        "" => format!(
            "the agent refused: {} (HTTP status {})",
            problem.title, problem.status
        ),
        detail => format!("the agent refused: {}", of_commands(detail)),
    }
}

/// Quotes a word for a POSIX shell, if it needs quoting.
pub(super) fn shell_quote(word: &str) -> String {
    let plain = |c: char| c.is_alphanumeric() || "-_=./:+,@%".contains(c);
    if !word.is_empty() && word.chars().all(plain) {
        word.to_owned()
    } else {
        format!("'{}'", word.replace('\'', "'\\''"))
    }
}

#[cfg(test)]
mod tests {
    use std::path::Path;
    use std::time::Duration;

    use muster_client::{Client, Error};

    use super::{of_commands, of_error};

    fn said(socket: &Path) -> String {
        let nobody = Client::find(Some(socket)).expect_err("nobody listens there");
        of_error(&nobody)
    }

    #[test]
    fn options_and_commands_stand_for_parameters_and_routes() {
        assert_eq!(
            of_commands(
                "\"n3\" answers; `force=true` removes it, and GET /v1/status shows who \
                         votes"
            ),
            "\"n3\" answers; `--force` removes it, and `muster status` shows who votes"
        );
        assert_eq!(
            of_commands(
                "`GET /v1/coordinator?wait=true` waits; wait longer with `timeout`, or leave out \
                 `consistent`"
            ),
            "`muster coordinator --wait` waits; wait longer with `--timeout`, or leave out `--consistent`"
        );
        assert_eq!(of_commands("as it is"), "as it is");
    }

    #[test]
    fn without_an_agent_it_says_where_it_looked_and_how_to_start_one() {
        let text = said(Path::new("/nowhere/a.sock"));
        let place = "\n  /nowhere/a.sock: there is no such file\n";
        assert!(text.contains(place), "{text}");
        assert!(
            text.contains("muster agent") && text.contains("muster dev"),
            "{text}"
        );
        let folder = tempfile::tempdir().expect("a folder can be made");
        let text = said(folder.path());
        assert!(text.contains(": this is not a socket"), "{text}");
        let path = folder.path().join("stale.sock");
        drop(std::os::unix::net::UnixListener::bind(&path).expect("a socket can be bound"));
        let text = said(&path);
        let stale = "stale.sock: the agent that made this socket no longer runs";
        assert!(text.contains(stale), "{text}");
    }

    #[test]
    fn a_refusal_is_its_detail_whatever_version_the_agent_has() {
        let problem = r#"{"type":"urn:muster:problem:x","title":"Bad seed","status":400,
                          "detail":"'x' has no port: GET /v1/status"}"#;
        let problem: Box<_> = serde_json::from_str(problem).expect("a problem");
        let lacks = Error::OtherVersion {
            socket: "/s".into(),
            agent: None,
            reason: String::new(),
            problem: Some(problem),
        };
        let refused = "the agent refused: 'x' has no port: `muster status`";
        assert_eq!(of_error(&lacks), refused);
        let Error::OtherVersion { problem, .. } = lacks else {
            unreachable!("it is one");
        };
        let mut problem = problem.expect("it has one");
        problem.detail.clear();
        let refused = "the agent refused: Bad seed (HTTP status 400)";
        assert_eq!(of_error(&Error::Refused(problem)), refused);
    }

    #[test]
    fn times_are_told_as_they_are_typed() {
        let waited = Duration::from_millis(1050);
        let socket = "/s".into();
        let silent = of_error(&Error::Silent { socket, waited });
        assert!(
            silent.contains("/s did not answer within 1s 50ms"),
            "{silent}"
        );
    }
}
