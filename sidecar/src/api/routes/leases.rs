//! The parameters and headers that requests for locks and for shards share.

use std::collections::BTreeSet;
use std::fmt::Display;
use std::str::FromStr;
use std::time::Duration;

use hyper::HeaderMap;
use hyper::http::request::Parts;
use muster_client::shapes;
use muster_swim::{Failure, FailureKind, Token};
use serde::Deserialize;

use super::handler::{Handler, Result};
use crate::agent::Resumption;
use crate::api::body::lease::{LeaseClient, LeaseRequest};
use crate::api::error::{ApiError, Kind};
use crate::api::listener::ReadCheck;
use crate::api::request::client_clock::ClientClock;
use crate::api::request::query::values;
use crate::api::state::secrets::{Held, LeaseKind};
use crate::clock::since_boot;

/// Longer than any lease.
const LONGEST_LEASE_SECONDS: f64 = 86_400.0;

/// The `resume` and `until` parameters of a request.
pub(super) struct ResumeParameters<'a> {
    pub(super) secret: Option<&'a str>,
    pub(super) until: Option<&'a str>,
    pub(super) kind: LeaseKind,
    /// For error messages: the state of the lines that have these values.
    pub(super) state: &'static str,
}

/// The parameters of most requests of a lock's holder.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct HolderParameters {
    #[serde(deserialize_with = "values::token")]
    pub(super) token: Token,
}

impl Handler {
    /// Also returns the shards that a resuming worker may claim.
    pub(super) fn lease_request<S: FromStr<Err: Display>>(
        &self,
        head: &Parts,
        resume: &ResumeParameters<'_>,
    ) -> Result<(LeaseRequest<S>, Option<BTreeSet<u32>>)> {
        let client = LeaseClient {
            read_check: head.extensions.get::<ReadCheck>().cloned(),
            clock: ClientClock::of(&head.headers)?,
            keep_alive_interval: self.keep_alive,
            stopping: self.stopping.clone(),
            receipts: self.receipts.clone(),
            secrets: self.secrets.clone(),
        };
        let mut resumption = self.resumption(resume, &head.headers, client.clock)?;
        let held = resume.secret.map(|secret| self.verify(resume.kind, secret));
        let held = held.transpose()?;
        if let (Some(Resumption::Now { until, .. }), Some(held)) = (&mut resumption, &held) {
            // Otherwise a former holder could present its secret long after its lease has ended.
            *until = self.handle.clock().time_at(held.until).min(*until);
        }
        Ok((
            LeaseRequest::new(client, resumption),
            held.map(|held| held.shards),
        ))
    }

    fn verify(&self, kind: LeaseKind, secret: &str) -> Result<Held> {
        self.secrets.verify_lease(kind, secret).ok_or_else(|| {
            ApiError::new(
                Kind::StaleToken,
                format!(
                    "this {} cannot be resumed, because its secret is not from an earlier process \
                     of this agent; stop the work, and send a new request without `resume`",
                    kind.as_str()
                ),
            )
        })
    }

    /// `None` if the client neither resumes now, nor will after a restart of the agent.
    fn resumption<S: FromStr<Err: Display>>(
        &self,
        given: &ResumeParameters<'_>,
        headers: &HeaderMap,
        clock: ClientClock,
    ) -> Result<Option<Resumption<S>>> {
        let (subject, state) = (given.kind.as_str(), given.state);
        let (secret, until) = match (given.secret, given.until) {
            (Some(secret), Some(until)) => (secret, until),
            (None, None) => return Ok(will_resume(headers, subject)?.then_some(Resumption::Later)),
            (Some(_), None) | (None, Some(_)) => {
                return Err(ApiError::invalid(format!(
                    "to resume a {subject}, give both `resume` and `until`: the last `secret` and \
                     `until` of its {state} lines"
                )));
            }
        };
        let secret = secret.parse();
        let secret = secret.map_err(|error| ApiError::invalid(format!("`resume`: {error}")))?;
        let seconds = until.parse().ok().filter(|until: &f64| until.is_finite());
        let Some(seconds) = seconds else {
            return Err(ApiError::invalid(format!(
                "`until` must be the number from the last {state} line, not {until:?}"
            )));
        };
        // The conversion compares no two readings of the clock. A pause between them would move the
        // end, and an earlier end would release a lost lease while the client still works.
        let latest = since_boot().as_secs_f64() + LONGEST_LEASE_SECONDS;
        let boot_time = Duration::from_secs_f64(clock.convert_back(seconds).clamp(0.0, latest));
        let until = self.handle.clock().time_at(boot_time);
        Ok(Some(Resumption::Now { secret, until }))
    }
}

pub(super) fn failure(given: &shapes::Failure) -> Result<Failure> {
    let mut kinds = FailureKind::ALL.iter();
    match kinds.find(|kind| kind.as_str() == given.reason) {
        Some(kind) => Ok(Failure::new(*kind, &given.detail)),
        None => Err(ApiError::invalid(
            "`reason` must be error, check-failed or stalled",
        )),
    }
}

fn will_resume(headers: &HeaderMap, subject: &str) -> Result<bool> {
    match headers.get("muster-resume") {
        None => Ok(false),
        Some(value) if value == "new" => Ok(true),
        Some(value) => Err(ApiError::invalid(format!(
            "Muster-Resume must be `new` for a {subject}, not {value:?}"
        ))),
    }
}
