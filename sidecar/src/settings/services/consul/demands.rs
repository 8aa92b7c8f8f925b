//! The settings of Consul's agent that cannot be ignored, because they withhold what Muster would
//! serve.

use serde_json::Value;

use super::tree::{Entries, Node};
use crate::settings::Settings;
use crate::settings::problem::{Place, Problem};

/// What a setting of Consul's agent asks for.
pub(in crate::settings) struct Demand {
    kind: Kind,
    place: Place,
}

#[derive(Clone, Copy)]
enum Kind {
    OnlyPassing,
    Tokens,
    BlockedRoutes,
}

impl Demand {
    /// The error, if an agent with these settings would answer what Consul withholds.
    pub(in crate::settings) fn unmet_by(&self, settings: &Settings) -> Option<Problem> {
        const MOVE: &str = "move this setting to a file outside service_dir";
        let (has_dns, has_http) = (settings.dns.is_some(), settings.consul_http.is_some());
        let text = match self.kind {
            Kind::OnlyPassing if has_dns && !settings.is_given("dns_only_passing") => {
                "Muster does not read only_passing, so DNS would also list endpoints that warn; set \
                 dns_only_passing to true, or to false if that is intended"
                    .to_owned()
            }
            Kind::Tokens if has_dns || has_http || settings.http.is_some() => format!(
                "Consul denies requests without a token, but Muster has no ACLs, so dns, http and \
                 consul_http would answer everyone; if that is intended, {MOVE}"
            ),
            Kind::BlockedRoutes if has_http => format!(
                "Muster does not read block_endpoints, so consul_http would serve those routes; if \
                 that is intended, {MOVE}"
            ),
            Kind::OnlyPassing | Kind::Tokens | Kind::BlockedRoutes => return None,
        };
        let place = self.place.clone();
        Some(Problem::Other { place, text })
    }
}

/// `place` locates an offset in the file.
pub(super) fn find(settings: &Entries, place: impl Fn(usize) -> Place) -> Vec<Demand> {
    let mut demands = Vec::new();
    let mut add = |path: &str, node: &Node| {
        let kind = match (path.to_ascii_lowercase().as_str(), node.value()) {
            ("dns_config.only_passing", Value::Bool(true)) => Kind::OnlyPassing,
            ("acl.default_policy" | "acl_default_policy", policy) if policy == "deny" => {
                Kind::Tokens
            }
            ("http_config.block_endpoints", Value::Array(routes)) if !routes.is_empty() => {
                Kind::BlockedRoutes
            }
            _ => return,
        };
        let place = place(node.at);
        demands.push(Demand { kind, place });
    };
    for (key, node) in settings {
        add(key, node);
        for (inner, node) in node.block_entries() {
            add(&format!("{key}.{inner}"), node);
        }
    }
    demands
}
