//! The route for the history.

use hyper::{Response, StatusCode};

use super::handler::{Handler, Result, json, unknown_parameter};
use super::waiting::switch;
use crate::api::body::ResponseBody;
use crate::api::error::{ApiError, Kind};
use crate::history::{Millis, Query, parse_timestamp};

const DEFAULT_LIMIT: usize = 1000;
const MAX_LIMIT: usize = 100_000;

/// How long a query may wait for earlier ones.
const QUEUED: std::time::Duration = std::time::Duration::from_secs(30);

impl Handler {
    pub(super) async fn history(
        &self,
        parameters: &[(String, String)],
    ) -> Result<Response<ResponseBody>> {
        let mut query = Query {
            limit: DEFAULT_LIMIT,
            ..Query::default()
        };
        for (key, value) in parameters {
            match key.as_str() {
                "from" => query.from = Some(time(key, value)?),
                "to" => query.to = Some(time(key, value)?),
                "member" => query.member = Some(value.clone()),
                "service" => query.service = Some(value.clone()),
                "lock" => query.lock = Some(value.clone()),
                "group" => query.group = Some(value.clone()),
                "routine" => query.has_routine = switch(key, value)?,
                "limit" => query.limit = limit(value)?,
                _ => {
                    let known = "from, to, member, service, lock, group, routine and limit";
                    return Err(unknown_parameter(key, known));
                }
            }
        }
        let late = || ApiError::new(Kind::TooManyWaiting, "too many queries of the history wait");
        let history = async { Ok(self.features.history.query(query).await) };
        json(StatusCode::OK, &self.wait(QUEUED, history, late).await?)
    }
}

fn time(key: &str, text: &str) -> Result<Millis> {
    parse_timestamp(text).ok_or_else(|| {
        ApiError::invalid(format!(
            "{key} is {text:?}, but must be a time in RFC 3339, such as 2026-01-02T03:04:05Z"
        ))
    })
}

fn limit(text: &str) -> Result<usize> {
    let limit = text.parse().ok().filter(|of| (1..=MAX_LIMIT).contains(of));
    let invalid = || ApiError::invalid(format!("limit is {text:?}, but must be 1 to {MAX_LIMIT}"));
    limit.ok_or_else(invalid)
}
