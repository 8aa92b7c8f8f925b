//! Selects what each route of Consul's API answers.

use std::collections::{BTreeMap, BTreeSet};

use hyper::StatusCode;
use hyper::body::Bytes;
use muster_swim::{Endpoint, EndpointState, Identity, Name};
use serde::Serialize;
use serde_json::{Value, json};
use xxhash_rust::xxh3::xxh3_64;

use super::documents::{self, Instance, Node};
use super::near::Origin;
use super::own_checks;
use super::query::{Query, Refusal};
use super::routes::{AgentRoute, Route};
use crate::catalog::{OwnChecks, Presence, RoundTrips, Snapshot};

#[derive(Clone)]
pub(super) struct Answer {
    pub(super) status: StatusCode,
    /// `None` if there is no body.
    pub(super) media_type: Option<&'static str>,
    pub(super) body: Bytes,
    /// A header that is particular to the route.
    pub(super) header: Option<(&'static str, String)>,
}

impl Answer {
    fn json(body: Vec<u8>) -> Answer {
        Answer {
            status: StatusCode::OK,
            media_type: Some("application/json"),
            body: body.into(),
            header: None,
        }
    }
}

pub(super) struct Answers<'a> {
    pub(super) query: &'a Query,
    pub(super) snapshot: &'a Snapshot,
    pub(super) me: &'a Identity,
    pub(super) round_trips: &'a RoundTrips,
    pub(super) own_checks: &'a OwnChecks,
}

impl<'a> Answers<'a> {
    pub(super) fn to(&self, route: &Route) -> Result<Answer, Refusal> {
        let snapshot = self.snapshot;
        let document = match route {
            Route::Agent(route) => return self.about_agent(route),
            Route::Connect => b"[]".to_vec(),
            Route::Leader => encode(
                &snapshot
                    .coordinator
                    .map(|addr| addr.to_string())
                    .unwrap_or_default(),
            ),
            Route::Peers => {
                let voters = snapshot.members.values().filter(|entry| entry.is_voter);
                array(voters.map(|entry| json!(entry.addr)))
            }
            Route::Datacenters => encode(&[self.me.cluster.as_str()]),
            Route::Nodes => self
                .trust(false)
                .map(|()| self.list(self.nodes().iter().map(Node::document)))?,
            Route::Services => self.services()?,
            Route::Node(name) | Route::NodeServices(name) | Route::HealthNode(name) => {
                self.about_node(route, name)?
            }
            Route::CatalogService(name) => {
                let instances = self.of_service(name, Instance::catalog_entry)?;
                array(instances.iter().map(Instance::catalog_entry))
            }
            Route::HealthChecks(name) => {
                let instances = self.of_service(name, Instance::check)?;
                array(instances.iter().map(Instance::check))
            }
            Route::HealthService(name) => {
                let mut instances = self.of_service(name, Instance::health_entry)?;
                if self.query.is_passing {
                    // A check that has no result yet may be about to pass.
                    self.trust(
                        instances
                            .iter()
                            .all(|one| one.endpoint.state == EndpointState::Starting),
                    )?;
                    instances.retain(|one| one.status() == "passing");
                }
                array(instances.iter().map(Instance::health_entry))
            }
            Route::HealthState(state) => self.checks_in(state)?,
        };
        Ok(Answer::json(document))
    }

    fn about_agent(&self, route: &AgentRoute) -> Result<Answer, Refusal> {
        let own = || self.of_member(&self.me.name).into_iter();
        let with_id = |id: &str| own().find(|one| *one.endpoint.app == *id);
        let unknown = |what: &str| {
            let text = format!("this member has no service {what:?}; see /v1/agent/services");
            Refusal(StatusCode::NOT_FOUND, text)
        };
        let by_key = |key: &str, documents: Vec<Value>| {
            let kept = documents
                .iter()
                .filter(|document| self.query.keeps(document));
            encode(
                &kept
                    .filter_map(|of| Some((of[key].as_str()?, of)))
                    .collect::<BTreeMap<_, _>>(),
            )
        };
        let document = match route {
            AgentRoute::Itself => encode(&documents::agent(self.me, self.snapshot)),
            AgentRoute::Members => {
                let members = self.snapshot.members.iter();
                self.list(members.map(|(name, entry)| documents::member(name, entry, self.me)))
            }
            AgentRoute::Services => by_key("ID", own().map(|one| one.local_service()).collect()),
            AgentRoute::Checks => {
                let checks = own().flat_map(|one| own_checks::of_service(&one, self.own_checks));
                let checks = checks.chain(own_checks::of_member(&self.me.name, self.own_checks));
                by_key("CheckID", checks.collect())
            }
            AgentRoute::Service(id) => {
                let mut service = with_id(id).ok_or_else(|| unknown(id))?.local_service();
                let hash = format!("{:x}", xxh3_64(&encode(&service)));
                service["ContentHash"] = hash.as_str().into();
                let header = Some(("x-consul-contenthash", hash));
                return Ok(Answer {
                    header,
                    ..Answer::json(encode(&service))
                });
            }
            AgentRoute::HealthById(id) => {
                let found = with_id(id);
                let none =
                    json!({ "AggregatedStatus": "critical", "Service": null, "Checks": null });
                let document = encode(
                    &found
                        .as_ref()
                        .map_or(none, |one| own_checks::health(one, self.own_checks)),
                );
                return Ok(self.health(
                    found.as_slice(),
                    document,
                    format!("ServiceId {id} not found"),
                ));
            }
            AgentRoute::HealthByName(name) => {
                let named: Vec<_> = own()
                    .filter(|one| one.endpoint.service.name == *name)
                    .collect();
                let document = array(
                    named
                        .iter()
                        .map(|one| own_checks::health(one, self.own_checks)),
                );
                return Ok(self.health(&named, document, format!("ServiceName {name} Not Found")));
            }
        };
        Ok(Answer::json(document))
    }

    /// The worst health as a status, for the checks of load balancers.
    fn health(&self, instances: &[Instance<'_>], document: Vec<u8>, unknown: String) -> Answer {
        let statuses = [
            ("critical", StatusCode::SERVICE_UNAVAILABLE),
            ("warning", StatusCode::TOO_MANY_REQUESTS),
            ("passing", StatusCode::OK),
        ];
        let is_found =
            |(health, _): &(&str, _)| instances.iter().any(|one| one.status() == *health);
        let (reason, status) = match statuses.into_iter().find(is_found) {
            Some((health, status)) => (health.to_owned(), status),
            None => (unknown, StatusCode::NOT_FOUND),
        };
        let (media_type, body) = match self.query.is_text {
            true => (Some("text/plain"), reason.clone().into_bytes()),
            false => (Some("application/json"), document),
        };
        Answer {
            status,
            media_type,
            body: body.into(),
            header: Some(("x-consul-reason", reason)),
        }
    }

    fn about_node(&self, route: &Route, name: &str) -> Result<Vec<u8>, Refusal> {
        let mut nodes = self.nodes().into_iter();
        let node = nodes.find(|node| node.name.as_str().eq_ignore_ascii_case(name));
        let own = node
            .as_ref()
            .map(|node| self.of_member(node.name))
            .unwrap_or_default();
        if matches!(route, Route::HealthNode(_)) {
            self.trust(own.is_empty())?;
            let checks = own.iter().map(Instance::check);
            return Ok(self.list(node.iter().map(Node::check).chain(checks)));
        }
        let own = self.query.filtered(own, Instance::service);
        self.trust(own.is_empty())?;
        Ok(if matches!(route, Route::NodeServices(_)) {
            let services = node
                .as_ref()
                .map(|_| Vec::from_iter(own.iter().map(Instance::service)));
            encode(&json!({ "Node": node.as_ref().map(Node::document), "Services": services }))
        } else {
            let services: Value = own
                .iter()
                .map(|one| (&*one.endpoint.app, one.service()))
                .collect();
            encode(&node.map(|node| json!({ "Node": node.document(), "Services": services })))
        })
    }

    fn services(&self) -> Result<Vec<u8>, Refusal> {
        let mut services: BTreeMap<&str, BTreeSet<&String>> = BTreeMap::new();
        let all = self.instances(None);
        for Instance { endpoint, .. } in self.query.filtered(all, Instance::catalog_entry) {
            services
                .entry(&endpoint.service.name)
                .or_default()
                .extend(&endpoint.service.tags);
        }
        self.trust(services.is_empty()).map(|()| encode(&services))
    }

    /// Each member's own check, followed by those of its endpoints.
    fn checks_in(&self, state: &str) -> Result<Vec<u8>, Refusal> {
        self.trust(false)?;
        let is_wanted = |status: &str| state == "any" || state == status;
        let mut by_member: BTreeMap<&Name, Vec<Instance<'_>>> = BTreeMap::new();
        for one in self
            .instances(None)
            .into_iter()
            .filter(|one| is_wanted(one.status()))
        {
            by_member.entry(&one.endpoint.member).or_default().push(one);
        }
        Ok(self.list(self.nodes().into_iter().flat_map(|node| {
            let own = by_member.remove(node.name).unwrap_or_default();
            let first = is_wanted(node.status()).then(|| node.check());
            first
                .into_iter()
                .chain(own.into_iter().map(|one| one.check()))
        })))
    }

    /// Encodes the documents that the filter selects.
    fn list(&self, documents: impl Iterator<Item = Value>) -> Vec<u8> {
        array(documents.filter(|document| self.query.keeps(document)))
    }

    /// The filter applies to each endpoint's `document`.
    fn of_service(
        &self,
        name: &str,
        document: fn(&Instance<'a>) -> Value,
    ) -> Result<Vec<Instance<'a>>, Refusal> {
        let mut instances = self.query.filtered(self.instances(Some(name)), document);
        self.trust(instances.is_empty())?;
        if let Some(origin) = self.origin() {
            instances.sort_by_cached_key(|one| {
                origin.distance(&one.endpoint.member, &one.endpoint.member_tags)
            });
        }
        Ok(instances)
    }

    fn of_member(&self, name: &Name) -> Vec<Instance<'a>> {
        let mut instances = self.instances(None);
        instances.retain(|one| one.endpoint.member == *name);
        instances
    }

    /// The selected endpoints of one service or of all, including those of dead members.
    fn instances(&self, service: Option<&str>) -> Vec<Instance<'a>> {
        let (snapshot, datacenter) = (self.snapshot, self.me.cluster.as_str());
        let entries: Vec<_> = match service {
            Some(name) => snapshot.named(name).collect(),
            None => snapshot.services().collect(),
        };
        let known = entries.into_iter().flat_map(|entry| {
            entry
                .listing
                .endpoints
                .iter()
                .map(|endpoint| (endpoint, entry.index))
        });
        let is_named = |endpoint: &&Endpoint| {
            service.is_none_or(|name| name.eq_ignore_ascii_case(&endpoint.service.name))
        };
        let lost = snapshot.lost().filter(is_named);
        let lost = lost.map(|endpoint| (endpoint, snapshot.index_of(&endpoint.service.name)));
        let selected = known
            .chain(lost)
            .filter(|(endpoint, _)| self.query.selects(endpoint));
        selected
            .map(|(endpoint, index)| Instance {
                endpoint,
                datacenter,
                index,
            })
            .collect()
    }

    /// The selected members that have not left, and those whose endpoints are retained.
    fn nodes(&self) -> Vec<Node<'a>> {
        let snapshot = self.snapshot;
        let (datacenter, index) = (self.me.cluster.as_str(), snapshot.members_index);
        let members = snapshot
            .members
            .iter()
            .filter(|(_, entry)| entry.presence != Presence::Gone);
        let members = members.map(|(name, entry)| Node {
            name,
            address: entry.addr.ip(),
            tags: &entry.tags,
            is_missing: entry.presence == Presence::Missing,
            datacenter,
            index,
        });
        let endpoints = snapshot
            .services()
            .flat_map(|entry| &entry.listing.endpoints);
        let restarting = endpoints.filter(|endpoint| endpoint.is_retained);
        let restarting = restarting.map(|endpoint| {
            Instance {
                endpoint,
                datacenter,
                index,
            }
            .node()
        });
        let by_name: BTreeMap<_, _> = members
            .chain(restarting)
            .map(|node| (node.name, node))
            .collect();
        let mut nodes: Vec<_> = by_name
            .into_values()
            .filter(|node| self.query.selects_node(node.tags))
            .collect();
        if let Some(origin) = self.origin() {
            nodes.sort_by_cached_key(|node| origin.distance(node.name, node.tags));
        }
        nodes
    }

    fn origin(&self) -> Option<Origin<'a>> {
        let near = self.query.near.as_deref()?;
        Origin::find(near, (&self.me.name, self.round_trips), self.snapshot)
    }

    /// Refuses an answer that may lack endpoints.
    fn trust(&self, is_empty: bool) -> Result<(), Refusal> {
        let refusal = |why: &str| Err(Refusal(StatusCode::SERVICE_UNAVAILABLE, why.to_owned()));
        self.snapshot.refusal(is_empty).map_or(Ok(()), refusal)
    }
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
