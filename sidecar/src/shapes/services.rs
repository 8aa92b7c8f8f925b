//! Converts endpoints.

use muster_client::shapes;
use muster_swim::{AppHealth, Endpoint};

/// An endpoint's health, and the reason for it.
pub(crate) fn endpoint_health(endpoint: &Endpoint) -> (AppHealth, &'static str) {
    match endpoint.state {
        state if state.is_ready() && !endpoint.is_listed => {
            if endpoint.is_degraded() && !endpoint.is_unreachable {
                (AppHealth::Failing, "member-degraded")
            } else {
                (AppHealth::Failing, "member-unreachable")
            }
        }
        state => (state.health(), state.as_str()),
    }
}

pub(crate) fn endpoint(endpoint: &Endpoint) -> shapes::Endpoint {
    let (health, reason) = endpoint_health(endpoint);
    let mut shape =
        shapes::Endpoint::new(endpoint.member.as_str(), &endpoint.app, endpoint.address());
    shape.tags.clone_from(&endpoint.service.tags);
    shape.meta.clone_from(&endpoint.service.meta);
    shape.host.clone_from(&endpoint.service.details.host);
    shape.zone = endpoint.member_tags.value("zone").map(str::to_owned);
    (shape.health, shape.reason) = (health.as_str().into(), reason.into());
    (shape.note, shape.retained) = (endpoint.note.to_string(), endpoint.is_retained);
    shape
}
