//! The table of routes, with the class of access and the right that each requires.

use hyper::Method;

use super::handler::Result;
use crate::access::Class::{self, Admin, App, Read};
use crate::access::RightKind;
use crate::api::error::{ApiError, Kind};
use crate::api::request::query::decode;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Endpoint {
    Status,
    Members,
    Member,
    Evidence,
    Ring,
    Rtt,
    History,
    Problems,
    Dismiss,
    Coordinator,
    Events,
    Tags,
    Tag,
    Apps,
    App,
    AppHealth,
    AppCheck,
    AppQuorum,
    DrainApp,
    Drain,
    Services,
    Service,
    PrometheusTargets,
    Call,
    Inbox,
    Begin,
    Answered,
    Ledgers,
    WriteLedger,
    Ledger,
    Locks,
    Lock,
    LockValue,
    LockLedger,
    LockWaiters,
    LockFailure,
    Failover,
    MoveLock,
    PauseLock,
    Run,
    MissedRun,
    MissedWorker,
    LostLock,
    LostShards,
    ShardGroups,
    ShardGroup,
    ReleaseShards,
    FailShards,
    LeaveGroup,
    Join,
    Leave,
    Recover,
    Downgrade,
    Reload,
    Keys,
    Key,
    PrimaryKey,
    Description,
    Metrics,
    Healthz,
    Readyz,
}

impl Endpoint {
    /// Whether the listener `monitoring_http` serves it.
    pub(crate) fn is_for_monitoring(self) -> bool {
        [Endpoint::Healthz, Endpoint::Readyz, Endpoint::Metrics].contains(&self)
    }

    /// The kind of right that a client of the class `App` needs for a request of that class, and
    /// the position of the name among the path parameters.
    pub(crate) fn right(self) -> Option<(RightKind, usize)> {
        match self {
            Endpoint::Lock
            | Endpoint::LockValue
            | Endpoint::LockLedger
            | Endpoint::LockFailure
            | Endpoint::LostLock
            | Endpoint::Failover
            | Endpoint::Run
            | Endpoint::MissedRun => Some((RightKind::Lock, 0)),
            Endpoint::ShardGroup
            | Endpoint::ReleaseShards
            | Endpoint::FailShards
            | Endpoint::LeaveGroup
            | Endpoint::LostShards
            | Endpoint::MissedWorker => Some((RightKind::Shard, 0)),
            // An attachment also needs the right to the service in its body.
            Endpoint::App | Endpoint::AppHealth | Endpoint::AppCheck | Endpoint::DrainApp => {
                Some((RightKind::Service, 0))
            }
            Endpoint::WriteLedger => Some((RightKind::Ledger, 0)),
            Endpoint::Ledger => Some((RightKind::Ledger, 1)),
            Endpoint::Call => Some((RightKind::Call, 1)),
            Endpoint::Inbox => Some((RightKind::Answer, 0)),
            Endpoint::Tag => Some((RightKind::Tag, 0)),
            // The keys are in the body.
            Endpoint::Tags => None,
            // The list leaves out the ledgers without a right.
            Endpoint::Ledgers => None,
            // These are open only to the user whose inbox has received the call.
            Endpoint::Begin | Endpoint::Answered => None,
            // These have no request of the class `App`.
            Endpoint::Status
            | Endpoint::Members
            | Endpoint::Member
            | Endpoint::Evidence
            | Endpoint::Ring
            | Endpoint::Rtt
            | Endpoint::History
            | Endpoint::Problems
            | Endpoint::Dismiss
            | Endpoint::Coordinator
            | Endpoint::Events
            | Endpoint::Apps
            | Endpoint::AppQuorum
            | Endpoint::Drain
            | Endpoint::Services
            | Endpoint::Service
            | Endpoint::PrometheusTargets
            | Endpoint::Locks
            | Endpoint::LockWaiters
            | Endpoint::MoveLock
            | Endpoint::PauseLock
            | Endpoint::ShardGroups
            | Endpoint::Join
            | Endpoint::Leave
            | Endpoint::Recover
            | Endpoint::Downgrade
            | Endpoint::Reload
            | Endpoint::Keys
            | Endpoint::Key
            | Endpoint::PrimaryKey
            | Endpoint::Description
            | Endpoint::Metrics
            | Endpoint::Healthz
            | Endpoint::Readyz => None,
        }
    }
}

/// The methods of a path, with the class that each requires. `GET` includes `HEAD`.
type Methods = &'static [(&'static str, Class)];

/// The path, endpoint and methods of every route. `{name}` matches one path segment.
///
/// A route of the class `App` that names an app, a lock or a ledger also checks who holds it; see
/// [`super::ownership`].
#[rustfmt::skip]
pub(crate) const ROUTES: [(&str, Endpoint, Methods); 61] = [
    ("/v1/status", Endpoint::Status, &[("GET", Read)]),
    ("/v1/members", Endpoint::Members, &[("GET", Read)]),
    ("/v1/members/{name}", Endpoint::Member, &[("GET", Read), ("DELETE", Admin)]),
    ("/v1/members/{name}/evidence", Endpoint::Evidence, &[("GET", Read)]),
    ("/v1/ring", Endpoint::Ring, &[("GET", Read)]),
    ("/v1/rtt", Endpoint::Rtt, &[("GET", Read)]),
    ("/v1/history", Endpoint::History, &[("GET", Read)]),
    ("/v1/problems", Endpoint::Problems, &[("GET", Read)]),
    ("/v1/problems/{id}", Endpoint::Dismiss, &[("DELETE", Admin)]),
    ("/v1/coordinator", Endpoint::Coordinator, &[("GET", Read)]),
    ("/v1/events", Endpoint::Events, &[("GET", Read)]),
    ("/v1/tags", Endpoint::Tags, &[("GET", Read), ("POST", Admin)]),
    ("/v1/tags/{key}", Endpoint::Tag, &[("PUT", Admin), ("DELETE", Admin)]),
    ("/v1/apps", Endpoint::Apps, &[("GET", Read)]),
    ("/v1/apps/{app}", Endpoint::App, &[("POST", App), ("DELETE", App)]),
    ("/v1/apps/{app}/health", Endpoint::AppHealth, &[("PUT", App)]),
    ("/v1/apps/{app}/check", Endpoint::AppCheck, &[("PUT", App)]),
    ("/v1/apps/{app}/quorum", Endpoint::AppQuorum, &[("GET", Read)]),
    ("/v1/apps/{app}/drain", Endpoint::DrainApp, &[("PUT", App), ("DELETE", App)]),
    ("/v1/drain", Endpoint::Drain, &[("PUT", Admin), ("DELETE", Admin)]),
    ("/v1/services", Endpoint::Services, &[("GET", Read)]),
    ("/v1/services/{name}", Endpoint::Service, &[("GET", Read)]),
    ("/v1/sd/prometheus", Endpoint::PrometheusTargets, &[("GET", Read)]),
    ("/v1/calls/{target}/{topic}", Endpoint::Call, &[("POST", App)]),
    ("/v1/inbox/{topic}", Endpoint::Inbox, &[("POST", App)]),
    ("/v1/inbox/{id}/begin", Endpoint::Begin, &[("POST", App)]),
    ("/v1/inbox/{id}/answer", Endpoint::Answered, &[("POST", App)]),
    ("/v1/ledgers", Endpoint::Ledgers, &[("GET", App)]),
    ("/v1/ledgers/{name}", Endpoint::WriteLedger, &[("PUT", App)]),
    ("/v1/members/{member}/ledgers/{name}", Endpoint::Ledger,
        &[("GET", App), ("DELETE", App)]),
    ("/v1/locks", Endpoint::Locks, &[("GET", Read)]),
    ("/v1/locks/{name}", Endpoint::Lock,
        &[("GET", Read), ("POST", App), ("DELETE", Admin)]),
    ("/v1/locks/{name}/value", Endpoint::LockValue, &[("PUT", App)]),
    ("/v1/locks/{name}/ledger", Endpoint::LockLedger,
        &[("GET", App), ("PUT", App), ("DELETE", App)]),
    ("/v1/locks/{name}/waiters", Endpoint::LockWaiters, &[("GET", Read)]),
    ("/v1/locks/{name}/failure", Endpoint::LockFailure, &[("PUT", App)]),
    ("/v1/locks/{name}/lost", Endpoint::LostLock, &[("POST", App)]),
    ("/v1/locks/{name}/failover", Endpoint::Failover, &[("POST", App)]),
    ("/v1/locks/{name}/run", Endpoint::Run, &[("POST", App), ("PUT", App)]),
    ("/v1/locks/{name}/run/missed", Endpoint::MissedRun, &[("POST", App)]),
    ("/v1/locks/{name}/pause", Endpoint::PauseLock, &[("PUT", Admin), ("DELETE", Admin)]),
    ("/v1/locks/{name}/move", Endpoint::MoveLock, &[("POST", Admin)]),
    ("/v1/shards", Endpoint::ShardGroups, &[("GET", Read)]),
    ("/v1/shards/{group}", Endpoint::ShardGroup, &[("GET", Read), ("POST", App)]),
    ("/v1/shards/{group}/release", Endpoint::ReleaseShards, &[("POST", App)]),
    ("/v1/shards/{group}/fail", Endpoint::FailShards, &[("POST", App)]),
    ("/v1/shards/{group}/leave", Endpoint::LeaveGroup, &[("POST", App)]),
    ("/v1/shards/{group}/lost", Endpoint::LostShards, &[("POST", App)]),
    ("/v1/shards/{group}/run/missed", Endpoint::MissedWorker, &[("POST", App)]),
    ("/v1/join", Endpoint::Join, &[("POST", Admin)]),
    ("/v1/leave", Endpoint::Leave, &[("POST", Admin)]),
    ("/v1/recover", Endpoint::Recover, &[("POST", Admin)]),
    ("/v1/downgrade", Endpoint::Downgrade, &[("PUT", Admin), ("DELETE", Admin)]),
    ("/v1/reload", Endpoint::Reload, &[("POST", Admin)]),
    ("/v1/keys", Endpoint::Keys, &[("GET", Admin), ("POST", Admin)]),
    ("/v1/keys/{id}", Endpoint::Key, &[("PUT", Admin), ("DELETE", Admin)]),
    ("/v1/keys/{id}/primary", Endpoint::PrimaryKey, &[("PUT", Admin)]),
    ("/v1/openapi.json", Endpoint::Description, &[("GET", Read)]),
    ("/metrics", Endpoint::Metrics, &[("GET", Read)]),
    ("/healthz", Endpoint::Healthz, &[("GET", Read)]),
    ("/readyz", Endpoint::Readyz, &[("GET", Read)]),
];

/// The route that a request matches.
pub(super) struct Route {
    pub(super) endpoint: Endpoint,
    pub(super) class: Class,
    /// The decoded path parameters.
    pub(super) arguments: Vec<String>,
}

pub(super) fn find(path: &str, method: &Method) -> Result<Route> {
    let Some((endpoint, methods, arguments)) =
        ROUTES.iter().find_map(|(pattern, endpoint, methods)| {
            Some((*endpoint, *methods, matches(pattern, path)?))
        })
    else {
        let paths: Vec<&str> = ROUTES.iter().map(|(pattern, ..)| *pattern).collect();
        let detail = format!("unknown path {path:?}; the paths are {}", paths.join(", "));
        return Err(ApiError::new(Kind::NoSuchRoute, detail));
    };
    let wanted = if method == Method::HEAD {
        "GET"
    } else {
        method.as_str()
    };
    let Some(&(_, class)) = methods.iter().find(|(name, _)| *name == wanted) else {
        let names: Vec<&str> = methods.iter().map(|(name, _)| *name).collect();
        let names = names.join(", ").replace("GET", "GET, HEAD");
        let detail = format!("{path} supports {names}, not {method}");
        return Err(ApiError::wrong_method(&names, detail));
    };
    let decoded = arguments.into_iter().map(|argument| {
        decode(argument)
            .map_err(|error| ApiError::invalid(format!("invalid path {path:?}: {error}")))
    });
    let arguments = decoded.collect::<Result<_>>()?;
    Ok(Route {
        endpoint,
        class,
        arguments,
    })
}

/// Returns the segments that match the parameters of `pattern`, or `None` if the path does not
/// match.
fn matches<'a>(pattern: &str, path: &'a str) -> Option<Vec<&'a str>> {
    // Most patterns differ within a few bytes, which is much cheaper to find than the segments.
    let fixed = pattern.bytes().take_while(|byte| *byte != b'{');
    if fixed.zip(path.bytes()).any(|(wanted, byte)| wanted != byte) {
        return None;
    }
    let mut given = path.split('/');
    let mut arguments = Vec::new();
    for part in pattern.split('/') {
        let segment = given.next()?;
        if part.starts_with('{') {
            arguments.push(Some(segment).filter(|segment| !segment.is_empty())?);
        } else if part != segment {
            return None;
        }
    }
    given.next().is_none().then_some(arguments)
}
