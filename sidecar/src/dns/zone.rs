//! What the names in the zone mean.

use std::net::{IpAddr, SocketAddr};
use std::time::Instant;

use crate::directory::{Snapshot, has_tags};

/// The labels directly below the domain.
const KINDS: [&str; 3] = ["service", "node", "endpoint"];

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
}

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
    Host(IpAddr),
    /// The ID and address of each listed endpoint.
    Service(Vec<(u64, SocketAddr)>),
}

impl Zone {
    /// Looks up a name, given as its labels in lower case.
    pub(super) fn find(&self, labels: &[&str], snapshot: &Snapshot) -> Found {
        let mut labels = labels;
        for expected in self.domain.rsplit('.') {
            match labels.split_last() {
                Some((last, rest)) if *last == expected => labels = rest,
                Some(_) | None => return Found::Outside,
            }
        }
        let labels = match labels {
            [] => return Found::Apex,
            [rest @ .., last]
                if !KINDS.contains(last) && last.eq_ignore_ascii_case(&self.cluster) =>
            {
                rest
            }
            all => all,
        };
        match labels {
            [] => Found::Branch,
            [kind] if KINDS.contains(kind) => Found::Branch,
            [name @ .., "service"] => service(name, snapshot),
            [name @ .., "node"] => member(&name.join("."), snapshot),
            [id, "endpoint"] => endpoint(id, snapshot).map_or(Found::Unknown, Found::Host),
            _ => Found::Unknown,
        }
    }
}

fn service(labels: &[&str], snapshot: &Snapshot) -> Found {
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
        let mut all = snapshot
            .services()
            .flat_map(|entry| &entry.listing.endpoints);
        let is_tag = |tag| all.any(|endpoint| has_tags(endpoint, &[tag]));
        let is_branch =
            labels.len() == 1 && (is_protocol(name) || name.strip_prefix('_').is_some_and(is_tag));
        return if is_branch {
            Found::Branch
        } else {
            Found::Unknown
        };
    }
    let all = entries.flat_map(|entry| entry.ids.iter().zip(&entry.listing.endpoints));
    let listed =
        all.filter(|(_, endpoint)| endpoint.is_listed && has_tags(endpoint, tag.as_slice()));
    Found::Service(
        listed
            .map(|(id, endpoint)| (*id, endpoint.address()))
            .collect(),
    )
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
            Some(([], _)) => return Found::Host(entry.address),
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
