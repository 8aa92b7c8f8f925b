//! Formats client errors for the command line.

use std::io;

use muster_client::shapes::Problem;
use muster_client::{Attempt, Error, OLDEST_AGENT};

use super::table::printable;
use crate::descendants::Process;

/// The advice for a broken connection. The client library adds it to some reasons by itself.
const IS_IT_RUNNING: &str = "; check that the agent is running";

/// How many processes a message names.
const NAMED_PROCESSES: usize = 5;

/// `nginx (pid 7), nginx (pid 8) and 3 more`.
pub(crate) fn processes(all: &[Process]) -> String {
    let shown = |one: &Process| format!("{} (pid {})", printable(one.name()), one.pid());
    let named: Vec<String> = all.iter().take(NAMED_PROCESSES).map(shown).collect();
    match all.len() - named.len() {
        0 => named.join(", "),
        more => format!("{} and {more} more", named.join(", ")),
    }
}

/// The detail of an error, with its advice in commands and flags if the agent has sent those.
pub(crate) fn detail(problem: &Problem) -> &str {
    problem.cli_detail.as_deref().unwrap_or(&problem.detail)
}

/// Formats a client error, with advice where there is any.
pub(crate) fn describe(error: &Error) -> String {
    if let Some(version) = error.unsupported_agent() {
        return format!(
            "the agent runs version {}, but this command needs {OLDEST_AGENT} or later: upgrade \
             the agent, or restart it after its upgrade",
            printable(version)
        );
    }
    match error {
        Error::NoAgent(attempts) => no_agent(attempts),
        Error::Broken { socket, reason } => format!(
            "the connection to the agent at {} failed: {}{IS_IT_RUNNING}",
            socket.display(),
            reason.trim_end_matches(IS_IT_RUNNING)
        ),
        Error::Silent { socket, waited } => format!(
            "the agent at {} did not answer within {}; check whether it is suspended or overloaded",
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
                "cannot parse the response of the agent at {}: {reason}",
                socket.display()
            )
        }
        Error::Invalid(_) | Error::System { .. } => error.to_string(),
    }
}

fn no_agent(attempts: &[Attempt]) -> String {
    let mut text = String::from("no agent answers; tried these sockets:");
    for attempt in attempts {
        let (socket, why) = (attempt.socket.display(), attempt_error(attempt));
        text.push_str(&format!("\n  {socket}: {why}"));
    }
    if let Some(advice) = super::demo::advice() {
        return format!("{text}\nStart an agent with `muster agent`, or {advice}");
    }
    text.push_str(
        "\n\
         Start an agent with `muster agent`, run a demo cluster with `muster dev`, or specify the \
         socket with --socket or MUSTER_SOCKET.",
    );
    text
}

fn attempt_error(attempt: &Attempt) -> String {
    // An error with a message of its own needs no explanation.
    let is = |kind| attempt.error.kind() == kind && attempt.error.get_ref().is_none();
    let why = if attempt.is_no_socket() {
        "not a socket"
    } else if is(io::ErrorKind::NotFound) {
        "no such file"
    } else if is(io::ErrorKind::ConnectionRefused) {
        "the agent that created this socket is no longer running"
    } else if is(io::ErrorKind::PermissionDenied) {
        "permission denied; run this as the agent's user or root, or start the agent with \
         --socket-group"
    } else {
        return attempt.error.to_string();
    };
    why.to_owned()
}

fn refusal(problem: &Problem) -> String {
    match detail(problem) {
        _ if problem.word() == "no-such-route" => "the agent runs an earlier release that lacks \
            this feature: upgrade the agent, or restart it after its upgrade"
            .to_owned(),
        "" => format!(
            "the agent rejected the request: {} (HTTP status {})",
            problem.title, problem.status
        ),
        // A cron job ends like this on all hosts but one, so it must not read like an error.
        detail if problem.word() == "lock-held" => detail.to_owned(),
        detail => format!("the agent rejected the request: {detail}"),
    }
}

/// Quotes a word for a POSIX shell, if it needs quoting.
pub(crate) fn shell_quote(word: &str) -> String {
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

    use super::describe;

    fn error_for(socket: &Path) -> String {
        let nobody = Client::find(Some(socket)).expect_err("nothing listens on the socket");
        describe(&nobody)
    }

    #[test]
    fn rejection_gives_its_advice_in_commands_and_flags() {
        let problem = r#"{"detail":"raise `timeout`","cli_detail":"raise `--timeout`"}"#;
        let problem = serde_json::from_str(problem).expect("a problem");
        let refused = "the agent rejected the request: raise `--timeout`";
        assert_eq!(describe(&Error::Refused(problem)), refused);
    }

    #[test]
    fn missing_agent_lists_the_sockets_and_how_to_start_one() {
        let text = error_for(Path::new("/nowhere/a.sock"));
        let place = "\n  /nowhere/a.sock: no such file\n";
        assert!(text.contains(place), "{text}");
        assert!(
            text.contains("muster agent") && text.contains("muster dev"),
            "{text}"
        );
        let folder = tempfile::tempdir().expect("a temporary directory");
        let text = error_for(folder.path());
        assert!(text.contains(": not a socket"), "{text}");
        let path = folder.path().join("stale.sock");
        drop(std::os::unix::net::UnixListener::bind(&path).expect("a socket can be bound"));
        let text = error_for(&path);
        let stale = "stale.sock: the agent that created this socket is no longer running";
        assert!(text.contains(stale), "{text}");
    }

    #[test]
    fn rejection_shows_the_detail_for_any_agent_version() {
        let problem = r#"{"type":"urn:muster:problem:x","title":"Bad seed","status":400,
                          "detail":"'x' has no port: GET /v1/status"}"#;
        let problem: Box<_> = serde_json::from_str(problem).expect("a problem");
        let lacks = Error::OtherVersion {
            socket: "/s".into(),
            agent: None,
            reason: String::new(),
            problem: Some(problem),
        };
        let refused = "the agent rejected the request: 'x' has no port: GET /v1/status";
        assert_eq!(describe(&lacks), refused);
        let Error::OtherVersion { problem, .. } = lacks else {
            unreachable!("constructed above");
        };
        let mut problem = problem.expect("constructed above");
        problem.detail.clear();
        let refused = "the agent rejected the request: Bad seed (HTTP status 400)";
        assert_eq!(describe(&Error::Refused(problem)), refused);
    }

    #[test]
    fn broken_connection_has_its_advice_once() {
        for reason in ["reset", "reset; check that the agent is running"] {
            let (socket, reason) = ("/s".into(), reason.to_owned());
            let text = describe(&Error::Broken { socket, reason });
            assert_eq!(text.matches("; check").count(), 1, "{text}");
        }
    }

    #[test]
    fn durations_are_formatted_like_arguments() {
        let waited = Duration::from_millis(1050);
        let socket = "/s".into();
        let silent = describe(&Error::Silent { socket, waited });
        assert!(
            silent.contains("/s did not answer within 1s 50ms"),
            "{silent}"
        );
    }
}
