//! Routes for the runs of cron jobs.

use std::time::Duration;

use hyper::{HeaderMap, Response, StatusCode};
use muster_client::shapes::MissedRun;
use muster_swim::{LockError, LockOperation, RunOutcome, Token};
use serde::Deserialize;

use super::handler::{Handler, RequestBody, Result, empty, json};
use crate::agent::{CommandError, RunOf};
use crate::api::body::ResponseBody;
use crate::api::error::{ApiError, Kind};
use crate::api::listener::Caller;
use crate::api::request::client_clock::ClientClock;
use crate::api::request::query::{name, values};
use crate::shapes;

const MISSED_BYTES: usize = 16 * 1024;

const MISSED_EXAMPLE: &str = r#"{"detail":"no coordinator answers"}"#;

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct RunParameters {
    #[serde(deserialize_with = "values::token")]
    pub(super) token: Token,
    #[serde(deserialize_with = "values::duration")]
    min_hold: Duration,
    #[serde(default, deserialize_with = "values::boot_time")]
    due: Option<f64>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct RunEndParameters {
    #[serde(deserialize_with = "values::token")]
    pub(super) token: Token,
    #[serde(default, deserialize_with = "values::text")]
    state: Option<String>,
    #[serde(default, deserialize_with = "values::exit_status")]
    status: Option<u8>,
}

impl Handler {
    pub(super) async fn begin_run(
        &self,
        caller: &Caller,
        of: &str,
        parameters: RunParameters,
        headers: &HeaderMap,
    ) -> Result<Response<ResponseBody>> {
        let RunParameters {
            token,
            min_hold,
            due,
        } = parameters;
        let held = (name("lock name", of)?, token);
        let due = due
            .map(|due| past_time(due, ClientClock::of(headers)?))
            .transpose()?;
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
        parameters: RunEndParameters,
    ) -> Result<Response<ResponseBody>> {
        let end = LockOperation::EndRun {
            name: name("lock name", of)?,
            token: parameters.token,
            outcome: outcome(&parameters)?,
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

/// Converts a reading of the client's boot clock to one of the agent's.
fn past_time(seconds: f64, clock: ClientClock) -> Result<Duration> {
    if seconds > clock.now() {
        return Err(ApiError::invalid(format!(
            "`due` must be a past reading of CLOCK_BOOTTIME in seconds, not {seconds}"
        )));
    }
    Ok(Duration::try_from_secs_f64(clock.convert_back(seconds)).unwrap_or_default())
}

fn outcome(parameters: &RunEndParameters) -> Result<RunOutcome> {
    match (parameters.state.as_deref(), parameters.status) {
        (Some("exited"), Some(status)) => Ok(RunOutcome::Exited(status)),
        (Some("interrupted"), _) => Ok(RunOutcome::Interrupted),
        (Some("not-started"), _) => Ok(RunOutcome::NotStarted),
        _ => Err(ApiError::invalid(
            "`state` must be interrupted, not-started, or exited with a `status` from 0 to 255",
        )),
    }
}
