//! The routes of Consul's API that are served.

use std::collections::{BTreeMap, BTreeSet};

use hyper::StatusCode;
use muster_swim::{Endpoint, Identity, Name};
use serde::Serialize;
use serde_json::{Value, json};

use super::documents::{self, Instance, Node};
use super::query::{Query, Refusal};
use crate::api::query::decode;
use crate::directory::{ServiceEntry, Snapshot};

#[derive(Debug)]
pub(super) enum Route {
    AgentSelf,
    Leader,
    Datacenters,
    Nodes,
    Services,
    Node(String),
    CatalogService(String),
    HealthService(String),
    HealthState(String),
}

impl Route {
    pub(super) fn parse(path: &str) -> Result<Route, Refusal> {
        let segments: Vec<&str> = path.splitn(5, '/').collect();
        let name = |text: &str| decode(text).map_err(Refusal::invalid);
        Ok(match segments[..] {
            ["", "v1", "agent", "self"] => Route::AgentSelf,
            ["", "v1", "status", "leader"] => Route::Leader,
            ["", "v1", "catalog", "datacenters"] => Route::Datacenters,
            ["", "v1", "catalog", "nodes"] => Route::Nodes,
            ["", "v1", "catalog", "services"] => Route::Services,
            [
                "",
                "v1",
                "catalog" | "health",
                "node" | "service" | "state",
                "",
            ] => {
                return Err(Refusal::invalid("the path lacks a name at its end"));
            }
            ["", "v1", "catalog", "node", node] => Route::Node(name(node)?),
            ["", "v1", "catalog", "service", service] => Route::CatalogService(name(service)?),
            ["", "v1", "health", "service", service] => Route::HealthService(name(service)?),
            [
                "",
                "v1",
                "health",
                "state",
                state @ ("any" | "passing" | "warning" | "critical"),
            ] => Route::HealthState(state.to_owned()),
            // Clients take 404 for an empty result on some routes.
            _ => {
                let text = format!(
                    "this is Muster, which does not serve {path:?}; of Consul's API it has \
                     agent/self, status/leader, catalog/datacenters, catalog/nodes, \
                     catalog/services, catalog/node/NAME, catalog/service/NAME, \
                     health/service/NAME and health/state/any, passing, warning or critical"
                );
                return Err(Refusal(StatusCode::NOT_IMPLEMENTED, text));
            }
        })
    }

    /// `None` if the route has no blocking queries.
    pub(super) fn index(&self, snapshot: &Snapshot) -> Option<u64> {
        match self {
            Route::AgentSelf | Route::Leader | Route::Datacenters => None,
            Route::Services | Route::HealthState(_) => Some(snapshot.index),
            Route::Nodes | Route::Node(_) => Some(snapshot.index + snapshot.members_index),
            Route::CatalogService(name) | Route::HealthService(name) => {
                Some(snapshot.index_of(name))
            }
        }
    }

    pub(super) fn answer(
        &self,
        query: &Query,
        snapshot: &Snapshot,
        me: &Identity,
    ) -> Result<Vec<u8>, Refusal> {
        let datacenter = me.cluster.as_str();
        let trust = |is_empty| match snapshot.refusal(is_empty) {
            Some(why) => Err(Refusal(StatusCode::SERVICE_UNAVAILABLE, why.to_owned())),
            None => Ok(()),
        };
        let entries: Vec<&ServiceEntry> = match self {
            Route::AgentSelf | Route::Leader | Route::Datacenters => Vec::new(),
            Route::CatalogService(name) | Route::HealthService(name) => {
                snapshot.named(name).collect()
            }
            Route::Nodes | Route::Node(_) | Route::Services | Route::HealthState(_) => {
                snapshot.services().collect()
            }
        };
        let mut instances = Vec::new();
        for entry in entries {
            let selected = entry
                .listing
                .endpoints
                .iter()
                .filter(|endpoint| query.selects(endpoint));
            instances.extend(selected.map(|endpoint| Instance {
                endpoint,
                datacenter,
                index: entry.index,
            }));
        }
        let has_none_listed = !instances.iter().any(|instance| instance.endpoint.is_listed);
        let instances = instances.iter();
        match self {
            Route::AgentSelf => Ok(encode(&documents::agent(me, snapshot))),
            Route::Leader => Ok(encode(
                &snapshot
                    .coordinator
                    .map(|addr| addr.to_string())
                    .unwrap_or_default(),
            )),
            Route::Datacenters => Ok(encode(&[datacenter])),
            Route::Nodes => {
                let nodes = nodes(snapshot, datacenter).into_values();
                trust(false).map(|()| {
                    array(
                        nodes
                            .filter(|node| query.selects_node(node.tags))
                            .map(|node| node.document()),
                    )
                })
            }
            Route::Node(name) => {
                let mut nodes = nodes(snapshot, datacenter).into_values();
                let node = nodes.find(|node| node.name.as_str().eq_ignore_ascii_case(name));
                let own = instances.filter(|one| {
                    node.as_ref()
                        .is_some_and(|node| *node.name == one.endpoint.member)
                });
                let services: BTreeMap<&str, Value> =
                    own.map(|one| (&*one.endpoint.app, one.service())).collect();
                trust(services.is_empty())?;
                Ok(encode(&node.map(
                    |node| json!({ "Node": node.document(), "Services": services }),
                )))
            }
            Route::Services => {
                let mut services: BTreeMap<&str, BTreeSet<&String>> = BTreeMap::new();
                for Endpoint { service, .. } in instances.map(|instance| instance.endpoint) {
                    services
                        .entry(&service.name)
                        .or_default()
                        .extend(&service.tags);
                }
                trust(services.is_empty()).map(|()| encode(&services))
            }
            Route::CatalogService(_) => {
                trust(has_none_listed).map(|()| array(instances.map(Instance::catalog_entry)))
            }
            Route::HealthService(_) => {
                let selected =
                    instances.filter(|one| !query.is_passing || one.status() == "passing");
                trust(has_none_listed || selected.clone().next().is_none())?;
                Ok(array(selected.map(Instance::health_entry)))
            }
            Route::HealthState(state) => {
                let selected = instances.filter(|one| state == "any" || state == one.status());
                trust(selected.clone().next().is_none())
                    .map(|()| array(selected.map(Instance::check)))
            }
        }
    }
}

/// The live members, and those whose endpoints are retained.
fn nodes<'a>(snapshot: &'a Snapshot, datacenter: &'a str) -> BTreeMap<&'a Name, Node<'a>> {
    let endpoints = snapshot
        .services()
        .flat_map(|entry| &entry.listing.endpoints);
    let retained = endpoints.filter(|endpoint| endpoint.is_retained);
    let retained = retained.map(|endpoint| {
        (
            &endpoint.member,
            endpoint.member_address,
            &endpoint.member_tags,
        )
    });
    let live = snapshot
        .members
        .iter()
        .filter(|(_, entry)| entry.expires.is_none());
    let live = live.map(|(name, entry)| (name, entry.address, &entry.tags));
    let node = |(name, address, tags)| Node {
        name,
        address,
        tags,
        datacenter,
        index: snapshot.members_index,
    };
    retained
        .chain(live)
        .map(node)
        .map(|node| (node.name, node))
        .collect()
}

fn encode(document: &impl Serialize) -> Vec<u8> {
    serde_json::to_vec(document).expect("all map keys are strings")
}

/// Encodes one element at a time, because a tree of values is many times larger than its text.
fn array(elements: impl Iterator<Item = Value>) -> Vec<u8> {
    let mut text = Vec::new();
    let written =
        serde::Serializer::collect_seq(&mut serde_json::Serializer::new(&mut text), elements);
    written.expect("all map keys are strings");
    text
}
