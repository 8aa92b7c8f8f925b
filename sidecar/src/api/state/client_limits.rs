//! Describes the clients that are near a connection limit.

use muster_client::shapes::OpenProblem;

use crate::agent::UserNames;
use crate::api::listener::ListenerName;
use crate::api::listener::slots::{Client, Pressure};
use crate::problems;
use crate::proc_status::StatusFile;

/// The problem, with the names of the client's process and user.
pub(crate) async fn named_problem(pressure: &Pressure, users: &UserNames) -> OpenProblem {
    let client = match pressure.client {
        Client::Host(host) => format!("the host {host}"),
        Client::Process { uid, pid: 0 } => {
            format!("user {} in another PID namespace", users.of(uid).await)
        }
        Client::Process { uid, pid } => {
            let name = StatusFile::open(pid.unsigned_abs()).and_then(StatusFile::into_name);
            let name = name.map(|name| format!(" ({name:?})")).unwrap_or_default();
            format!("process {pid}{name} of user {}", users.of(uid).await)
        }
    };
    problem(pressure, &client)
}

pub(crate) fn problem(pressure: &Pressure, client: &str) -> OpenProblem {
    let Pressure {
        usage,
        limit,
        open,
        of_client,
        ..
    } = pressure;
    let listener = match pressure.client {
        Client::Process { .. } => ListenerName::Socket,
        Client::Host(_) => ListenerName::Http,
    };
    let noun = usage.noun();
    problems::of_client_limit(
        &format!("{}-{}", listener.as_str(), usage.as_str()),
        format!("{client} has {of_client} of this agent's {open} {noun}; the limit is {limit}"),
    )
}
