//! Formats client errors for the command line, replacing API routes and parameters with the
//! equivalent commands and flags.

use std::io;

use muster_client::shapes::Problem;
use muster_client::{Attempt, Error, OLDEST_AGENT};

use super::table::printable;
use crate::descendants::Process;

/// Phrases in the API's error messages, and their command-line equivalents. A phrase must match the
/// text in `api` exactly, and must come before any shorter phrase that it contains.
const REPLACEMENTS: [(&str, &str); 15] = [
    (
        "`GET /v1/coordinator?wait=true`",
        "`muster coordinator --wait`",
    ),
    (" (`force=true` in the API)", ""),
    ("`force=true`", "`--force`"),
    ("`shard_key`", "`--shard-key`"),
    ("`release_timeout`", "`--release-timeout`"),
    ("GET /v1/shards", "`muster shards`"),
    ("`timeout`", "`--timeout`"),
    ("`consistent`", "`--consistent`"),
    ("DELETE /v1/tags/KEY", "`muster tag remove KEY`"),
    (
        "GET /v1/members/NAME shows a member's tags",
        "`muster tag list` shows its tags",
    ),
    // The same advice from an agent of release 0.2.
    (
        "GET /v1/status and its member show which it has",
        "`muster tag list` shows its tags",
    ),
    (
        "DELETE /v1/keys/ID?grace=0s",
        "`muster keys remove ID --grace 0s`",
    ),
    ("GET /v1/keys", "`muster keys list`"),
    ("GET /v1/status", "`muster status`"),
    ("GET /v1/members", "`muster members`"),
];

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

/// Rewrites the `detail` of an API problem in terms of commands and flags.
pub(crate) fn in_cli_terms(detail: &str) -> String {
    REPLACEMENTS
        .iter()
        .fold(detail.to_owned(), |text, (api, command)| {
            text.replace(api, command)
        })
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
    match problem.detail.as_str() {
        _ if problem.word() == "no-such-route" => "the agent runs an earlier release that lacks \
            this feature: upgrade the agent, or restart it after its upgrade"
            .to_owned(),
        "" => format!(
            "the agent rejected the request: {} (HTTP status {})",
            problem.title, problem.status
        ),
        // A cron job ends like this on all hosts but one, so it must not read like an error.
        detail if problem.word() == "lock-held" => in_cli_terms(detail),
        detail => format!("the agent rejected the request: {}", in_cli_terms(detail)),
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

    use super::{describe, in_cli_terms};

    fn error_for(socket: &Path) -> String {
        let nobody = Client::find(Some(socket)).expect_err("nothing listens on the socket");
        describe(&nobody)
    }

    #[test]
    fn routes_and_parameters_become_commands_and_flags() {
        assert_eq!(
            in_cli_terms(
                "\"n3\" answers; `force=true` removes it, and GET /v1/status shows who \
                         votes"
            ),
            "\"n3\" answers; `--force` removes it, and `muster status` shows who votes"
        );
        assert_eq!(
            in_cli_terms(
                "`GET /v1/coordinator?wait=true` waits; wait longer with `timeout`, or leave out \
                 `consistent`"
            ),
            "`muster coordinator --wait` waits; wait longer with `--timeout`, or leave out `--consistent`"
        );
        let still_alive = muster_swim::AskError::StillAlive("n3".to_owned()).to_string();
        assert!(in_cli_terms(&still_alive).ends_with("remove it anyway with --force"));
        assert_eq!(in_cli_terms("as it is"), "as it is");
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
        let refused = "the agent rejected the request: 'x' has no port: `muster status`";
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
