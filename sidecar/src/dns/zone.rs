//! What the names in the zone mean.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};
use std::time::Instant;

use muster_swim::{Endpoint, EndpointState, Tags};

use crate::catalog::{Presence, Snapshot, has_tags};

/// The labels that only have names below them.
const BRANCHES: [&str; 7] = ["service", "node", "endpoint", "addr", "dc", "ns", "ap"];

/// The label of the name server.
pub(super) const SERVER: &str = "ns";

/// A label before the domain that multiplies the weights by [`HAPROXY_DIVISOR`].
const HAPROXY: &str = "haproxy";

/// HAProxy divides the weight of an SRV record by this, and rounds up.
const HAPROXY_DIVISOR: u16 = 256;

/// The length of an endpoint's label.
pub(super) const ID_DIGITS: usize = 12;

/// The settings of the zone.
#[derive(Clone, Debug)]
pub(crate) struct Zone {
    /// In lower case, without a final dot.
    pub(crate) domain: String,
    /// The cluster's name, which may precede the domain as a datacenter does in Consul.
    pub(crate) cluster: String,
    pub(crate) ttl: u32,
    /// Whether endpoints that warn are left out.
    pub(crate) only_passing: bool,
    /// The address of this name server.
    pub(crate) server: IpAddr,
}

/// The ID, address and weight of an endpoint. A member that stands for one has no ID.
pub(super) type Target = (Option<u64>, SocketAddr, u16);

/// The result of looking up a name.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Found {
    /// It is in another zone.
    Outside,
    Unknown,
    /// The domain itself.
    Apex,
    /// It only has names below it.
    Branch,
    /// An address that does not depend on the shared catalog.
    Fixed(IpAddr),
    Host(IpAddr, Tags),
    /// The listed endpoints.
    Service(Vec<Target>),
    /// The name of an address, without the domain but with a final dot.
    Reverse(String),
}

impl Zone {
    /// Looks up a name, given as its labels in lower case.
    pub(super) fn find(&self, labels: &[&str], snapshot: &Snapshot) -> Found {
        let mut below = labels;
        for expected in self.domain.rsplit('.') {
            match below.split_last() {
                Some((last, rest)) if *last == expected => below = rest,
                Some(_) | None => return reverse(labels, snapshot).unwrap_or(Found::Outside),
            }
        }
        match below {
            [] => Found::Apex,
            [SERVER] => Found::Fixed(self.server),
            _ => self.find_below(below, snapshot),
        }
    }

    /// Consul's labels for a datacenter, a namespace and a partition may precede the domain.
    fn find_below(&self, labels: &[&str], snapshot: &Snapshot) -> Found {
        let is_cluster = |label: &str| label.eq_ignore_ascii_case(&self.cluster);
        match labels {
            [] => Found::Branch,
            [label] if BRANCHES.contains(label) => Found::Branch,
            [name @ .., "service"] => self.service(name, snapshot),
            [name @ .., "node"] => member(&name.join("."), snapshot),
            [id, "endpoint"] => endpoint(id, snapshot).map_or(Found::Unknown, |address| {
                Found::Host(address, Tags::default())
            }),
            [digits, "addr"] => from_hex(digits).map_or(Found::Unknown, Found::Fixed),
            [rest @ .., name, "dc"] if is_cluster(name) => self.find_below(rest, snapshot),
            [rest @ .., "default", "ns" | "ap"] => self.find_below(rest, snapshot),
            [rest @ .., name] if is_cluster(name) || *name == "default" => {
                self.find_below(rest, snapshot)
            }
            [rest @ .., HAPROXY] => match self.find_below(rest, snapshot) {
                Found::Service(endpoints) => Found::Service(for_haproxy(endpoints)),
                found @ (Found::Outside
                | Found::Unknown
                | Found::Apex
                | Found::Branch
                | Found::Fixed(_)
                | Found::Host(..)
                | Found::Reverse(_)) => found,
            },
            [_] | [_, _] if labels.iter().all(|label| label.starts_with('_')) => {
                self.service(labels, snapshot)
            }
            _ => Found::Unknown,
        }
    }

    fn service(&self, labels: &[&str], snapshot: &Snapshot) -> Found {
        let is_protocol = |label: &str| ["_tcp", "_udp"].contains(&label);
        let (name, tag) = match labels {
            [name, tag] if name.starts_with('_') && tag.starts_with('_') => {
                (&name[1..], (!is_protocol(tag)).then(|| tag[1..].to_owned()))
            }
            [tag @ .., name] => (*name, (!tag.is_empty()).then(|| tag.join("."))),
            [] => return Found::Branch,
        };
        let mut entries = snapshot.named(name).peekable();
        if entries.peek().is_none() {
            if name == "consul" && tag.is_none() {
                return Found::Service(voters(snapshot));
            }
            let mut all = snapshot
                .services()
                .flat_map(|entry| &entry.listing.endpoints);
            let is_tag = |tag| all.any(|endpoint| has_tags(endpoint, &[tag]));
            let is_branch = labels.len() == 1
                && (is_protocol(name) || name.strip_prefix('_').is_some_and(is_tag));
            return if is_branch {
                Found::Branch
            } else {
                Found::Unknown
            };
        }
        let all = entries.flat_map(|entry| entry.ids.iter().zip(&entry.listing.endpoints));
        let listed = all.filter(|(_, endpoint)| {
            let is_left_out = self.only_passing && endpoint.state == EndpointState::Warning;
            endpoint.is_listed && !is_left_out && has_tags(endpoint, tag.as_slice())
        });
        Found::Service(
            listed
                .map(|(id, endpoint)| (Some(*id), endpoint.address(), weight(endpoint)))
                .collect(),
        )
    }
}

/// Consul's servers are the service `consul`.
fn voters(snapshot: &Snapshot) -> Vec<Target> {
    let members = snapshot.members.values();
    let up = members.filter(|entry| entry.is_voter && entry.presence == Presence::Up);
    up.map(|entry| (None, entry.addr, 1)).collect()
}

/// Keeps the ratios of the weights, also if the largest one would overflow.
fn for_haproxy(mut endpoints: Vec<Target>) -> Vec<Target> {
    let largest = endpoints
        .iter()
        .map(|(.., weight)| *weight)
        .fold(1, u16::max);
    for (.., weight) in &mut endpoints {
        *weight *= HAPROXY_DIVISOR.min(u16::MAX / largest);
    }
    endpoints
}

fn weight(endpoint: &Endpoint) -> u16 {
    let (passing, warning) = endpoint.service.details.weights.unwrap_or((1, 1));
    if endpoint.state == EndpointState::Warning {
        warning
    } else {
        passing
    }
}

fn member(name: &str, snapshot: &Snapshot) -> Found {
    let (now, mut found) = (Instant::now(), Found::Unknown);
    for (known, entry) in snapshot
        .members
        .iter()
        .filter(|(_, entry)| entry.resolves(now))
    {
        let known = known.as_str().as_bytes();
        match known
            .len()
            .checked_sub(name.len())
            .map(|at| known.split_at(at))
        {
            Some((_, end)) if !end.eq_ignore_ascii_case(name.as_bytes()) => {}
            Some(([], _)) => return Found::Host(entry.addr.ip(), entry.tags.clone()),
            Some(([.., b'.'], _)) => found = Found::Branch,
            Some(_) | None => {}
        }
    }
    found
}

fn endpoint(label: &str, snapshot: &Snapshot) -> Option<IpAddr> {
    let id = u64::from_str_radix(label, 16)
        .ok()
        .filter(|_| label.len() == ID_DIGITS)?;
    snapshot.services().find_map(|entry| {
        let at = entry.ids.iter().position(|known| *known == id)?;
        Some(entry.listing.endpoints[at].address().ip())
    })
}

fn from_hex(digits: &str) -> Option<IpAddr> {
    let is_hex = digits.bytes().all(|byte| byte.is_ascii_hexdigit());
    let bits = u128::from_str_radix(digits, 16).ok().filter(|_| is_hex)?;
    match digits.len() {
        8 => Some(Ipv4Addr::from_bits(bits.try_into().ok()?).into()),
        32 => Some(Ipv6Addr::from_bits(bits).into()),
        _ => None,
    }
}

/// The member that has the address which this name spells, or else a service that has it.
fn reverse(labels: &[&str], snapshot: &Snapshot) -> Option<Found> {
    let address: IpAddr = match labels {
        [d, c, b, a, "in-addr", "arpa"] => IpAddr::V4(format!("{a}.{b}.{c}.{d}").parse().ok()?),
        [digits @ .., "ip6", "arpa"] if digits.len() == 32 => {
            from_hex(&digits.iter().rev().copied().collect::<String>())?
        }
        _ => return None,
    };
    let now = Instant::now();
    let mut members = snapshot.members.iter();
    let member = members.find(|(_, entry)| entry.addr.ip() == address && entry.resolves(now));
    let name = member.map(|(name, _)| format!("{name}.node.")).or_else(|| {
        let mut all = snapshot
            .services()
            .flat_map(|entry| &entry.listing.endpoints);
        let endpoint = all.find(|endpoint| endpoint.service.address == Some(address))?;
        Some(format!("{}.service.", endpoint.service.name))
    });
    name.map(Found::Reverse)
}
