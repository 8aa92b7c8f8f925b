//! Describes the clients that are near a connection limit.

use muster_client::shapes::OpenProblem;

use crate::agent::UserNames;
use crate::api::listener::ListenerName;
use crate::api::listener::slots::{Client, NEAR_PERCENT, Pressure};
use crate::catalog::Counters;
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
        of_user,
        ..
    } = pressure;
    let listener = match pressure.client {
        Client::Process { .. } => ListenerName::Socket,
        Client::Host(_) => ListenerName::Http,
    };
    let noun = usage.noun();
    let others = match of_user - of_client {
        0 => String::new(),
        count => format!(". Other processes of that user have {count}"),
    };
    let share = format!("{client} has {of_client} of this agent's {open} {noun}");
    problems::of_client_limit(
        &format!("{}-{}", listener.as_str(), usage.as_str()),
        format!("{share}; the limit is {limit}{others}"),
    )
}

/// Those of the Consul and DNS listeners.
pub(crate) fn of_other_listeners(counters: &Counters) -> impl Iterator<Item = OpenProblem> {
    let listeners = [
        ("Consul", &counters.consul_hosts),
        ("DNS", &counters.dns_hosts),
    ];
    listeners.into_iter().filter_map(|(name, hosts)| {
        let (limit, (host, own, open)) = hosts.limit.get().zip(hosts.largest())?;
        let text = format!(
            "the host {host} has {own} of the {open} connections to this agent's {name} listener; \
             the limit is {limit}"
        );
        (open * 100 >= limit * NEAR_PERCENT)
            .then(|| problems::of_client_limit(&name.to_lowercase(), text))
    })
}
