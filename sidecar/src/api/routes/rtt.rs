//! The route for round-trip times.

use hyper::{Response, StatusCode};
use muster_swim::limits;

use super::handler::{Handler, Result, json, unknown_parameter};
use crate::agent::Selection;
use crate::api::body::ResponseBody;
use crate::api::error::{ApiError, Kind};
use crate::api::request::query::name;

impl Handler {
    pub(super) async fn rtt(&self, query: &[(String, String)]) -> Result<Response<ResponseBody>> {
        let mut selection = Selection::default();
        for (key, value) in query {
            match key.as_str() {
                "zone" => {
                    let zone = Some(value.clone()).filter(|zone| !zone.is_empty());
                    selection.zones.insert(zone);
                }
                "member" if self.handle.read(|node| node.member(value).is_none()) => {
                    let detail =
                        format!("no member {value:?} is known to this agent; see `muster members`");
                    return Err(ApiError::new(Kind::NoSuchMember, detail));
                }
                "member" => drop(selection.members.insert(name("member", value)?)),
                _ => return Err(unknown_parameter(key, "zone and member")),
            }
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
