//! Members and endpoints as the JSON documents of Consul 1.8.

use std::collections::BTreeMap;
use std::net::IpAddr;

use muster_swim::{AppHealth, Endpoint, Identity, Name, Tags};
use serde_json::{Value, json};
use xxhash_rust::xxh3::xxh3_128;

use crate::catalog::{MemberEntry, Presence, Snapshot};
use crate::shapes;

/// A member.
pub(super) struct Node<'a> {
    pub(super) name: &'a Name,
    pub(super) address: IpAddr,
    pub(super) tags: &'a Tags,
    pub(super) is_missing: bool,
    pub(super) datacenter: &'a str,
    pub(super) index: u64,
}

/// An endpoint, with the index of its service.
pub(super) struct Instance<'a> {
    pub(super) endpoint: &'a Endpoint,
    pub(super) datacenter: &'a str,
    pub(super) index: u64,
}

impl Node<'_> {
    pub(super) fn document(&self) -> Value {
        json!({
            "ID": node_id(self.name),
            "Node": self.name.as_str(),
            "Address": self.address,
            "Datacenter": self.datacenter,
            "TaggedAddresses": self.tagged_addresses(),
            "Meta": meta(self.tags),
            "CreateIndex": self.index,
            "ModifyIndex": self.index,
        })
    }

    pub(super) fn status(&self) -> &'static str {
        if self.is_missing {
            "critical"
        } else {
            "passing"
        }
    }

    pub(super) fn check(&self) -> Value {
        json!({
            "Node": self.name.as_str(),
            "CheckID": "serfHealth",
            "Name": "Serf Health Status",
            "Status": self.status(),
            "Notes": "",
            "Output": if self.is_missing { "The member is unreachable" } else { "The member is up" },
            "ServiceID": "",
            "ServiceName": "",
            "ServiceTags": [],
            "Type": "",
            "Definition": {},
            "CreateIndex": self.index,
            "ModifyIndex": self.index,
        })
    }

    fn tagged_addresses(&self) -> BTreeMap<String, IpAddr> {
        let family = if self.address.is_ipv4() {
            "ipv4"
        } else {
            "ipv6"
        };
        let names = ["lan", "wan"]
            .into_iter()
            .flat_map(|name| [name.to_owned(), format!("{name}_{family}")]);
        names.map(|name| (name, self.address)).collect()
    }
}

impl<'a> Instance<'a> {
    pub(super) fn status(&self) -> &'static str {
        status(shapes::endpoint_health(self.endpoint).0)
    }

    /// An element of `catalog/service/NAME`.
    pub(super) fn catalog_entry(&self) -> Value {
        let (node, service) = (self.node(), &self.endpoint.service);
        let entry = json!({
            "ID": node_id(node.name),
            "Node": node.name.as_str(),
            "Address": node.address,
            "Datacenter": self.datacenter,
            "TaggedAddresses": node.tagged_addresses(),
            "NodeMeta": meta(node.tags),
            "ServiceKind": "",
            "ServiceID": &*self.endpoint.app,
            "ServiceName": service.name,
            "ServiceTags": service.tags,
            "ServiceAddress": self.own_address(),
            "ServiceWeights": self.weights(),
            "ServiceMeta": service.meta,
            "ServicePort": service.port,
            "ServiceEnableTagOverride": false,
            "ServiceProxy": { "MeshGateway": {}, "Expose": {} },
            "ServiceConnect": {},
            "CreateIndex": self.index,
            "ModifyIndex": self.index,
        });
        self.with_tagged_addresses(entry, "ServiceTaggedAddresses")
    }

    /// An element of `health/service/NAME`.
    pub(super) fn health_entry(&self) -> Value {
        let node = self.node();
        json!({ "Node": node.document(), "Service": self.service(), "Checks": [node.check(), self.check()] })
    }

    /// An element of `agent/services`.
    pub(super) fn local_service(&self) -> Value {
        let mut service = self.service();
        if let Some(fields) = service.as_object_mut() {
            fields.retain(|key, _| {
                !["Proxy", "Connect", "CreateIndex", "ModifyIndex"].contains(&key.as_str())
            });
        }
        service
    }

    pub(super) fn check_id(&self) -> String {
        format!("service:{}", self.endpoint.app)
    }

    pub(super) fn service(&self) -> Value {
        let service = &self.endpoint.service;
        let entry = json!({
            "ID": &*self.endpoint.app,
            "Service": service.name,
            "Tags": service.tags,
            "Address": self.own_address(),
            "Meta": service.meta,
            "Port": service.port,
            "Weights": self.weights(),
            "EnableTagOverride": false,
            "Proxy": { "MeshGateway": {}, "Expose": {} },
            "Connect": {},
            "CreateIndex": self.index,
            "ModifyIndex": self.index,
        });
        self.with_tagged_addresses(entry, "TaggedAddresses")
    }

    /// The output has the address, because Traefik notices a move only if this document changes.
    pub(super) fn check(&self) -> Value {
        let Endpoint {
            member,
            app,
            service,
            note,
            ..
        } = self.endpoint;
        let reason = shapes::endpoint_health(self.endpoint).1;
        let details = if note.is_empty() || **note == *reason {
            String::new()
        } else {
            format!(": {note}")
        };
        json!({
            "Node": member.as_str(),
            "CheckID": self.check_id(),
            "Name": format!("Service '{}' check", service.name),
            "Status": self.status(),
            "Notes": "",
            "Output": format!("{} {reason}{details}", self.endpoint.address()),
            "ServiceID": &**app,
            "ServiceName": service.name,
            "ServiceTags": service.tags,
            "Type": "",
            "Definition": {},
            "CreateIndex": self.index,
            "ModifyIndex": self.index,
        })
    }

    pub(super) fn node(&self) -> Node<'a> {
        Node {
            name: &self.endpoint.member,
            address: self.endpoint.member_address,
            tags: &self.endpoint.member_tags,
            is_missing: self.endpoint.is_unreachable && !self.endpoint.is_listed,
            datacenter: self.datacenter,
            index: self.index,
        }
    }

    /// Empty if the endpoint has its member's address.
    fn own_address(&self) -> String {
        let service = &self.endpoint.service;
        let address = service.address.map(|address| address.to_string());
        service.details.host.clone().or(address).unwrap_or_default()
    }

    fn weights(&self) -> Value {
        let (passing, warning) = self.endpoint.service.details.weights.unwrap_or((1, 1));
        json!({ "Passing": passing, "Warning": warning })
    }

    fn with_tagged_addresses(&self, mut entry: Value, key: &str) -> Value {
        for (label, (address, port)) in &self.endpoint.service.details.tagged_addresses {
            entry[key][label] = json!({ "Address": address, "Port": port });
        }
        entry
    }
}

pub(super) fn status(health: AppHealth) -> &'static str {
    match health {
        AppHealth::Passing => "passing",
        AppHealth::Warning => "warning",
        AppHealth::Failing => "critical",
    }
}

/// Nomad places a job that has a service only on hosts with at least this version.
const VERSION: &str = "1.8.0";

/// The response of `agent/self`.
pub(super) fn agent(me: &Identity, snapshot: &Snapshot) -> Value {
    let entry = snapshot.members.get(&me.name);
    let tags = meta(entry.map_or(&me.tags, |entry| &entry.tags));
    json!({
        "Config": {
            "Datacenter": me.cluster.as_str(),
            "NodeName": me.name.as_str(),
            "NodeID": node_id(&me.name),
            "Revision": concat!("muster-", env!("CARGO_PKG_VERSION")),
            "Server": false,
            "Version": VERSION,
        },
        "Member": entry.map(|entry| member(&me.name, entry, me)),
        "Meta": tags,
    })
}

/// An element of `agent/members`. `consul members` prints some tags of Consul's own as columns.
pub(super) fn member(name: &Name, entry: &MemberEntry, me: &Identity) -> Value {
    let build = format!("{VERSION}:muster");
    let role = if entry.is_voter { "consul" } else { "node" };
    let mut tags = BTreeMap::from([
        ("build", &*build),
        ("dc", me.cluster.as_str()),
        ("role", role),
        ("vsn", "2"),
    ]);
    tags.extend(entry.tags.iter());
    let status = match entry.presence {
        Presence::Up => 1,
        Presence::Gone => 3,
        Presence::Missing => 4,
    };
    json!({ "Name": name.as_str(), "Addr": entry.addr.ip(), "Port": entry.addr.port(), "Tags": tags, "Status": status })
}

fn meta(tags: &Tags) -> BTreeMap<&str, &str> {
    tags.iter().collect()
}

/// A hash of the name, in the form of a UUID.
fn node_id(name: &Name) -> String {
    let hex = format!("{:032x}", xxh3_128(name.as_str().as_bytes()));
    [
        &hex[..8],
        &hex[8..12],
        &hex[12..16],
        &hex[16..20],
        &hex[20..],
    ]
    .join("-")
}
