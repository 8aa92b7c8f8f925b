//! Routes for the runs of cron jobs.

use std::time::Duration;

use hyper::{HeaderMap, Response, StatusCode};
use muster_client::shapes::MissedRun;
use muster_swim::{LockError, LockOperation, RunOutcome, Token};

use super::handler::{Handler, RequestBody, Result, empty, json, unknown_parameter};
use super::leases::required_token;
use crate::agent::{CommandError, RunOf};
use crate::api::body::ResponseBody;
use crate::api::error::{ApiError, Kind};
use crate::api::listener::Caller;
use crate::api::request::client_clock::ClientClock;
use crate::api::request::query::name;
use crate::shapes;

const MISSED_BYTES: usize = 16 * 1024;

const MISSED_EXAMPLE: &str = r#"{"detail":"no coordinator answers"}"#;

impl Handler {
    pub(super) async fn begin_run(
        &self,
        caller: &Caller,
        of: &str,
        query: &[(String, String)],
        headers: &HeaderMap,
    ) -> Result<Response<ResponseBody>> {
        let held = (name("lock name", of)?, run_token(query)?);
        let (mut min_hold, mut due) = (None, None);
        for (key, value) in query {
            match key.as_str() {
                "token" => {}
                "min_hold" => min_hold = humantime::parse_duration(value).ok(),
                "due" => due = Some(past_time(value, ClientClock::of(headers)?)?),
                _ => return Err(unknown_parameter(key, "token, min_hold, due")),
            }
        }
        let min_hold = min_hold
            .ok_or_else(|| ApiError::invalid("`min_hold` must be a duration, such as 30s"))?;
        let user = self.user_of(caller).await;
        match self
            .features
            .locks
            .begin_run(held, min_hold, due, user)
            .await
        {
            Ok(decision) => json(StatusCode::OK, &shapes::run_decision(&decision)),
            Err(CommandError::Lock(LockError::TooManyLocks)) => Err(ApiError::new(
                Kind::LocksFull,
                "too many cron jobs are running or within their --min-hold; shorten that",
            )),
            Err(error) => Err(error.into()),
        }
    }

    pub(super) async fn end_run(
        &self,
        of: &str,
        query: &[(String, String)],
    ) -> Result<Response<ResponseBody>> {
        let (name, token, outcome) = (name("lock name", of)?, run_token(query)?, outcome(query)?);
        let end = LockOperation::EndRun {
            name,
            token,
            outcome,
        };
        self.features.locks.operate(end).await?;
        Ok(empty(StatusCode::NO_CONTENT))
    }

    pub(super) async fn record_missed_run<B: RequestBody>(
        &self,
        caller: &Caller,
        of: RunOf,
        headers: &HeaderMap,
        body: B,
    ) -> Result<Response<ResponseBody>> {
        let missed: MissedRun = self
            .document(headers, body, MISSED_BYTES, MISSED_EXAMPLE)
            .await?;
        let user = self.user_of(caller).await;
        self.features
            .history
            .record_missed_run(of, missed, user)
            .await?;
        Ok(empty(StatusCode::NO_CONTENT))
    }
}

pub(super) fn run_token(query: &[(String, String)]) -> Result<Token> {
    let tokens = query.iter().filter(|(key, _)| key == "token");
    required_token(&tokens.cloned().collect::<Vec<_>>())
}

/// Converts a reading of the client's boot clock to one of the agent's.
fn past_time(text: &str, clock: ClientClock) -> Result<Duration> {
    let seconds = text.parse().ok();
    let seconds = seconds.filter(|at| (0.0..=clock.now()).contains(at));
    let time = seconds.map(|at| Duration::try_from_secs_f64(clock.convert_back(at)));
    time.map(|time| time.unwrap_or_default()).ok_or_else(|| {
        ApiError::invalid(format!(
            "`due` must be a past reading of CLOCK_BOOTTIME in seconds, not {text:?}"
        ))
    })
}

fn outcome(query: &[(String, String)]) -> Result<RunOutcome> {
    let (mut state, mut status) = ("", None);
    for (key, value) in query {
        match key.as_str() {
            "token" => {}
            "state" => state = value,
            "status" => status = Some(value.parse()),
            _ => return Err(unknown_parameter(key, "token, state, status")),
        }
    }
    match (state, status.transpose()) {
        ("exited", Ok(Some(status))) => Ok(RunOutcome::Exited(status)),
        ("interrupted", Ok(_)) => Ok(RunOutcome::Interrupted),
        ("not-started", Ok(_)) => Ok(RunOutcome::NotStarted),
        _ => Err(ApiError::invalid(
            "`state` must be interrupted, not-started, or exited with a `status` from 0 to 255",
        )),
    }
}
