//! Members and endpoints as the JSON documents of Consul 1.7.

use std::collections::BTreeMap;
use std::net::IpAddr;

use muster_swim::{AppHealth, Endpoint, Identity, Name, Tags};
use serde_json::{Value, json};
use xxhash_rust::xxh3::xxh3_128;

use crate::directory::Snapshot;
use crate::shapes;

/// A member.
pub(super) struct Node<'a> {
    pub(super) name: &'a Name,
    pub(super) address: IpAddr,
    pub(super) tags: &'a Tags,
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

impl Instance<'_> {
    pub(super) fn status(&self) -> &'static str {
        match shapes::endpoint_health(self.endpoint).0 {
            AppHealth::Passing => "passing",
            AppHealth::Warning => "warning",
            AppHealth::Failing => "critical",
        }
    }

    /// An element of `catalog/service/NAME`.
    pub(super) fn catalog_entry(&self) -> Value {
        let (node, service) = (self.node(), &self.endpoint.service);
        json!({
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
            "ServiceWeights": { "Passing": 1, "Warning": 1 },
            "ServiceMeta": service.meta,
            "ServicePort": service.port,
            "ServiceEnableTagOverride": false,
            "ServiceProxy": { "MeshGateway": {}, "Expose": {} },
            "ServiceConnect": {},
            "CreateIndex": self.index,
            "ModifyIndex": self.index,
        })
    }

    /// An element of `health/service/NAME`.
    pub(super) fn health_entry(&self) -> Value {
        let is_left_out = self.endpoint.is_unreachable && !self.endpoint.is_listed;
        let (status, output) = match is_left_out {
            true => ("critical", "The member is unreachable"),
            false => ("passing", "The member is up"),
        };
        let of_node = json!({
            "Node": self.endpoint.member.as_str(),
            "CheckID": "serfHealth",
            "Name": "Serf Health Status",
            "Status": status,
            "Notes": "",
            "Output": output,
            "ServiceID": "",
            "ServiceName": "",
            "ServiceTags": [],
            "Type": "",
            "Definition": {},
            "CreateIndex": self.index,
            "ModifyIndex": self.index,
        });
        json!({ "Node": self.node().document(), "Service": self.service(), "Checks": [of_node, self.check()] })
    }

    pub(super) fn service(&self) -> Value {
        let service = &self.endpoint.service;
        json!({
            "ID": &*self.endpoint.app,
            "Service": service.name,
            "Tags": service.tags,
            "Address": self.own_address(),
            "Meta": service.meta,
            "Port": service.port,
            "Weights": { "Passing": 1, "Warning": 1 },
            "EnableTagOverride": false,
            "Proxy": { "MeshGateway": {}, "Expose": {} },
            "Connect": {},
            "CreateIndex": self.index,
            "ModifyIndex": self.index,
        })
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
            "CheckID": format!("service:{app}"),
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

    fn node(&self) -> Node<'_> {
        Node {
            name: &self.endpoint.member,
            address: self.endpoint.member_address,
            tags: &self.endpoint.member_tags,
            datacenter: self.datacenter,
            index: self.index,
        }
    }

    /// Empty if the endpoint has its member's address.
    fn own_address(&self) -> String {
        self.endpoint
            .service
            .address
            .map(|address| address.to_string())
            .unwrap_or_default()
    }
}

/// The response of `agent/self`.
pub(super) fn agent(me: &Identity, snapshot: &Snapshot) -> Value {
    let tags = meta(
        snapshot
            .members
            .get(&me.name)
            .map_or(&me.tags, |entry| &entry.tags),
    );
    json!({
        "Config": {
            "Datacenter": me.cluster.as_str(),
            "NodeName": me.name.as_str(),
            "NodeID": node_id(&me.name),
            "Revision": concat!("muster-", env!("CARGO_PKG_VERSION")),
            "Server": false,
            "Version": "1.7.0",
        },
        "Member": { "Name": me.name.as_str(), "Addr": me.addr.ip(), "Port": me.addr.port(), "Tags": tags, "Status": 1 },
        "Meta": tags,
    })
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
