//! Routes for the agreed state: the coordinator, the evidence for verdicts, and member removal.

use std::time::Duration;

use hyper::{Response, StatusCode};
use muster_swim::{Agreement, Node, Quorum, View, limits};
use serde::{Deserialize, Deserializer};

use super::handler::{Handler, Result, json};
use super::state::no_such_member;
use crate::agent::ViewRequest;
use crate::api::advice::Advice;
use crate::api::body::ResponseBody;
use crate::api::error::{ApiError, Kind};
use crate::api::listener::Caller;
use crate::api::request::query::values;
use crate::history::Operation;
use crate::shapes;

/// The default time to wait for a coordinator.
const COORDINATOR: Duration = Duration::from_secs(30);

/// An upper bound on the time for a removal. The core times out earlier.
const REMOVAL: Duration = Duration::from_secs(60);

#[derive(Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(super) struct CoordinatorParameters {
    #[serde(deserialize_with = "values::switch")]
    pub(super) wait: bool,
    #[serde(deserialize_with = "values::timeout")]
    timeout: Option<Duration>,
}

#[derive(Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(super) struct RemovalParameters {
    #[serde(deserialize_with = "values::switch")]
    force: bool,
}

#[derive(Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(super) struct RecoveryParameters {
    #[serde(deserialize_with = "recovery_wait")]
    pub(super) wait: Option<Duration>,
}

impl Handler {
    pub(super) async fn coordinator(
        &self,
        parameters: CoordinatorParameters,
    ) -> Result<Response<ResponseBody>> {
        let longest = parameters.timeout.unwrap_or(COORDINATOR);
        let look = |node: &Node| {
            let agreement = node.agreement(self.handle.clock().now());
            shapes::coordinator(&agreement, &node.me().name)
        };
        let found = match self.handle.read(look) {
            Some(coordinator) => coordinator,
            None if parameters.wait => {
                let late = || self.no_coordinator(Some(longest));
                self.wait(longest, self.until(look), late).await?
            }
            None => {
                // A planned handover takes only a moment, so wait for it instead of failing.
                let now = self.handle.clock().now();
                let late = || self.no_coordinator(None);
                let left = self.handle.read(|node| node.handover_left(now));
                let found = self.wait(left.ok_or_else(late)?, self.until(look), late);
                found.await.map_err(|_| late())?
            }
        };
        json(StatusCode::OK, &found)
    }

    /// Builds the `no-coordinator` error. `waited` is how long the request waited for one.
    pub(super) fn no_coordinator(&self, waited: Option<Duration>) -> ApiError {
        let now = self.handle.clock().now();
        let look = |node: &Node| (node.agreement(now), node.epoch_may_go_on());
        let (agreement, paused) = self.handle.read(look);
        let detail = |advice: &Advice| without_coordinator(&agreement, paused, waited, advice);
        ApiError::advising(Kind::NoCoordinator, detail).paused(paused)
    }

    pub(super) fn evidence(&self, name: &str) -> Result<Response<ResponseBody>> {
        let clock = self.handle.clock();
        let (member, evidence) = self.handle.read(|node| {
            let (member, files) = (node.member(name), node.case_files(name));
            let (accusers, open) = (node.accusers(name), node.open_case(name));
            let known = shapes::evidence(
                name,
                member.as_ref(),
                &accusers,
                open.as_ref(),
                &files,
                clock,
            );
            (member, known)
        });
        match (
            member,
            self.features.history.with_stored_cases(name, evidence),
        ) {
            (_, Some(evidence)) => json(StatusCode::OK, &evidence),
            (Some(member), None) => {
                let detail = format!(
                    "there is no evidence against {name:?}: it is {}, and this agent has no \
                     recent case about it",
                    member.state
                );
                Err(ApiError::new(Kind::NoEvidence, detail))
            }
            (None, None) => Err(no_such_member(name)),
        }
    }

    pub(super) async fn remove(
        &self,
        caller: &Caller,
        name: String,
        parameters: RemovalParameters,
    ) -> Result<Response<ResponseBody>> {
        let force = parameters.force;
        let request = ViewRequest::Remove {
            name: name.clone(),
            force,
        };
        let View(view) = self.ask(request, REMOVAL).await?;
        self.record_operation(caller, Operation::MemberRemoved, Some(&name))
            .await;
        json(StatusCode::OK, &shapes::Removed { name, view })
    }
}

/// Explains why there is no coordinator, and what to do.
fn without_coordinator(
    agreement: &Agreement,
    paused: Option<bool>,
    waited: Option<Duration>,
    advice: &Advice,
) -> String {
    let (quorum, epoch) = (agreement.quorum.as_str(), agreement.epoch.0);
    let mut text = format!("there is no coordinator now (quorum: {quorum})");
    if let Some(waited) = waited {
        let waited = humantime::format_duration(waited);
        text.push_str(&format!(", and none was elected within {waited}"));
    }
    text.push_str(&match agreement.quorum {
        Quorum::Forming => format!(
            ": this member has not formed or joined a cluster yet; {} lists the members that it \
             has found",
            advice.list_members
        ),
        Quorum::Held if paused == Some(true) => format!(
            ": the last one (epoch {epoch}) has paused, and usually resumes or is replaced within \
             3 s"
        ),
        Quorum::Held => format!(
            ": the term of the last one (epoch {epoch}) has ended, and a new one is usually \
             elected within 3 s"
        ),
        Quorum::Lost => {
            let voters: Vec<&str> = agreement.voters.iter().map(|name| name.as_str()).collect();
            format!(
                ": a majority of the voters ({}) is unreachable from here, or has lost its stored \
                 state; the last epoch is {epoch}; see {} for details. If other \
                 members have a coordinator, this host is cut off: fix its network. If the voters \
                 are lost permanently, `muster recover` restores the quorum",
                voters.join(", "),
                advice.show_status
            )
        }
    });
    text.push_str(&match waited {
        Some(_) => format!("; wait longer with {}", advice.timeout),
        None => format!("; {} waits for one", advice.await_coordinator),
    });
    text
}

fn recovery_wait<'de, D: Deserializer<'de>>(given: D) -> Result<Option<Duration>, D::Error> {
    let allowed = "a duration of up to 12m, the longest possible lease";
    values::one(given, allowed, |text| {
        humantime::parse_duration(text)
            .ok()
            .filter(|wait| *wait <= limits::LOCK_LEASE)
    })
}

#[cfg(test)]
mod tests;
