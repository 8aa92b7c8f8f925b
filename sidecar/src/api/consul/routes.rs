//! The routes of Consul's API that are served.

use hyper::StatusCode;

use super::query::Refusal;
use super::store_users::needs_store;
use crate::api::request::query::decode;
use crate::catalog::Snapshot;

#[derive(Debug)]
pub(super) enum Route {
    Agent(AgentRoute),
    Leader,
    Peers,
    Datacenters,
    Nodes,
    Services,
    Node(String),
    NodeServices(String),
    CatalogService(String),
    HealthService(String),
    HealthChecks(String),
    HealthNode(String),
    HealthState(String),
    /// The proxies of a service mesh, of which there are none.
    Connect,
}

/// The routes about this member.
#[derive(Debug)]
pub(super) enum AgentRoute {
    Itself,
    Members,
    Services,
    Checks,
    Service(String),
    HealthById(String),
    HealthByName(String),
}

impl Route {
    pub(super) fn parse(path: &str) -> Result<Route, Refusal> {
        let segments: Vec<&str> = path
            .strip_prefix("/v1/")
            .unwrap_or_default()
            .splitn(3, '/')
            .collect();
        Ok(match segments[..] {
            ["agent", "self"] => Route::Agent(AgentRoute::Itself),
            ["agent", "members"] => Route::Agent(AgentRoute::Members),
            ["agent", "services"] => Route::Agent(AgentRoute::Services),
            ["agent", "checks"] => Route::Agent(AgentRoute::Checks),
            ["agent", "service", id] => Route::Agent(AgentRoute::Service(name(id)?)),
            ["agent", "health", rest] => match rest.splitn(3, '/').collect::<Vec<_>>()[..] {
                ["service", "id", id] => Route::Agent(AgentRoute::HealthById(name(id)?)),
                ["service", "name", of] => Route::Agent(AgentRoute::HealthByName(name(of)?)),
                _ => return Err(not_served(path)),
            },
            ["status", "leader"] => Route::Leader,
            ["status", "peers"] => Route::Peers,
            ["catalog", "datacenters"] => Route::Datacenters,
            ["catalog", "nodes"] => Route::Nodes,
            ["catalog", "services"] => Route::Services,
            ["catalog", "node", node] => Route::Node(name(node)?),
            ["catalog", "node-services", node] => Route::NodeServices(name(node)?),
            ["catalog", "service", service] => Route::CatalogService(name(service)?),
            ["catalog" | "health", "connect", service] => name(service).map(|_| Route::Connect)?,
            ["health", "service", service] => Route::HealthService(name(service)?),
            ["health", "checks", service] => Route::HealthChecks(name(service)?),
            ["health", "node", node] => Route::HealthNode(name(node)?),
            ["health", "state", state] => Route::HealthState(name(state)?),
            _ => return Err(not_served(path)),
        })
    }

    /// `None` if the route has no blocking queries.
    pub(super) fn index(&self, snapshot: &Snapshot) -> Option<u64> {
        match self {
            Route::Agent(_) | Route::Leader | Route::Peers | Route::Datacenters => None,
            Route::Connect => Some(1),
            Route::Services => Some(snapshot.index),
            Route::Nodes
            | Route::Node(_)
            | Route::NodeServices(_)
            | Route::HealthNode(_)
            | Route::HealthState(_) => Some(snapshot.index + snapshot.members_index),
            Route::CatalogService(name)
            | Route::HealthService(name)
            | Route::HealthChecks(name) => Some(snapshot.index_of(name)),
        }
    }
}

pub(super) fn name(text: &str) -> Result<String, Refusal> {
    match text {
        "" => Err(Refusal::invalid("the path lacks a name at its end")),
        _ => decode(text).map_err(Refusal::invalid),
    }
}

/// Not 404, which clients take for an empty result, or for a key that is not set.
fn not_served(path: &str) -> Refusal {
    if needs_store(path) {
        let text = "this is Muster, which has no sessions and no KV store; point this program to \
                    Consul or another store";
        return Refusal(StatusCode::NOT_IMPLEMENTED, text.to_owned());
    }
    let text = format!(
        "this is Muster, which does not serve {path:?}; of Consul's API it has the reads of \
         /v1/catalog, /v1/health and /v1/status, and the members, services and checks of /v1/agent"
    );
    Refusal(StatusCode::NOT_IMPLEMENTED, text)
}
