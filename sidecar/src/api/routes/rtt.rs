//! The route for round-trip times.

use hyper::{Response, StatusCode};
use muster_swim::limits;
use serde::Deserialize;

use super::handler::{Handler, Result, json};
use crate::agent::Selection;
use crate::api::body::ResponseBody;
use crate::api::error::{ApiError, Kind};
use crate::api::request::query::name;

#[derive(Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(super) struct RttParameters {
    /// An empty value selects the members without a zone.
    zone: Vec<String>,
    member: Vec<String>,
}

impl Handler {
    pub(super) async fn rtt(&self, parameters: RttParameters) -> Result<Response<ResponseBody>> {
        let mut selection = Selection::default();
        for zone in parameters.zone {
            selection
                .zones
                .insert(Some(zone).filter(|zone| !zone.is_empty()));
        }
        for member in &parameters.member {
            if self.handle.read(|node| node.member(member).is_none()) {
                let detail =
                    format!("no member {member:?} is known to this agent; see `muster members`");
                return Err(ApiError::new(Kind::NoSuchMember, detail));
            }
            selection.members.insert(name("member", member)?);
        }
        let (named, most) = (selection.members.len(), limits::LATENCY_MEMBERS);
        if named > most {
            let detail = format!("at most {most} members can be measured at once, not {named}");
            return Err(ApiError::invalid(detail));
        }
        json(
            StatusCode::OK,
            &*self.features.latency.rtt(selection).await?,
        )
    }
}
