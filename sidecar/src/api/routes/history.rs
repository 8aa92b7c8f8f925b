//! The route for the history.

use hyper::{Response, StatusCode};
use serde::{Deserialize, Deserializer};

use super::handler::{Handler, Result, json};
use crate::api::body::ResponseBody;
use crate::api::error::{ApiError, Kind};
use crate::api::request::query::values;
use crate::history::{Millis, Query, parse_timestamp};

const DEFAULT_LIMIT: usize = 1000;
const MAX_LIMIT: usize = 100_000;

/// How long a query may wait for earlier ones.
const QUEUED: std::time::Duration = std::time::Duration::from_secs(30);

#[derive(Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(super) struct HistoryParameters {
    #[serde(deserialize_with = "time")]
    from: Option<Millis>,
    #[serde(deserialize_with = "time")]
    to: Option<Millis>,
    #[serde(deserialize_with = "values::text")]
    member: Option<String>,
    #[serde(deserialize_with = "values::text")]
    service: Option<String>,
    #[serde(deserialize_with = "values::text")]
    lock: Option<String>,
    #[serde(deserialize_with = "values::text")]
    group: Option<String>,
    #[serde(deserialize_with = "values::switch")]
    routine: bool,
    #[serde(deserialize_with = "limit")]
    limit: Option<usize>,
}

impl Handler {
    pub(super) async fn history(
        &self,
        parameters: HistoryParameters,
    ) -> Result<Response<ResponseBody>> {
        let query = Query {
            from: parameters.from,
            to: parameters.to,
            member: parameters.member,
            service: parameters.service,
            lock: parameters.lock,
            group: parameters.group,
            has_routine: parameters.routine,
            limit: parameters.limit.unwrap_or(DEFAULT_LIMIT),
        };
        let late = || ApiError::new(Kind::TooManyWaiting, "too many queries of the history wait");
        let history = async { Ok(self.features.history.query(query).await) };
        json(StatusCode::OK, &self.wait(QUEUED, history, late).await?)
    }
}

fn time<'de, D: Deserializer<'de>>(given: D) -> Result<Option<Millis>, D::Error> {
    let allowed = "a time in RFC 3339, such as 2026-01-02T03:04:05Z";
    values::one(given, allowed, parse_timestamp)
}

fn limit<'de, D: Deserializer<'de>>(given: D) -> Result<Option<usize>, D::Error> {
    values::one(given, format!("1 to {MAX_LIMIT}"), |text| {
        let limit = text.parse::<usize>().ok();
        limit.filter(|limit| (1..=MAX_LIMIT).contains(limit))
    })
}
