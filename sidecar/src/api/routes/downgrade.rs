//! The route that prepares the cluster for the previous release, and cancels that.

use std::time::Duration;

use hyper::{Response, StatusCode};
use muster_client::shapes::Downgrade;
use muster_swim::{ClusterVersion, Name, Node, State, limits};
use serde::Deserialize;
use smol::Timer;
use smol::future::or;

use super::handler::{Handler, Result, empty, json};
use crate::api::body::ResponseBody;
use crate::api::error::{ApiError, Kind};
use crate::api::request::query::values;

/// The default time to wait for the members' confirmations.
const CONFIRMATION: Duration = Duration::from_secs(30);

/// A confirmation does not always change the member table, so it wakes no waiting request.
const POLL: Duration = Duration::from_millis(50);

#[derive(Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(super) struct DowngradeParameters {
    #[serde(deserialize_with = "values::timeout")]
    timeout: Option<Duration>,
}

impl Handler {
    pub(super) async fn downgrade(
        &self,
        parameters: DowngradeParameters,
    ) -> Result<Response<ResponseBody>> {
        let longest = parameters.timeout.unwrap_or(CONFIRMATION);
        let version = self.set_downgrade(true).await?;
        if version.number > limits::OLDEST_PROTOCOL {
            let detail = "another client has cancelled the downgrade; repeat `muster downgrade`";
            return Err(ApiError::new(Kind::DowngradeRefused, detail));
        }
        self.wait_until_prepared(longest).await?;
        let mut downgrade = Downgrade::default();
        downgrade.cluster_version = version.number;
        downgrade.held = version.is_held;
        downgrade.absent = self.handle.read(absent);
        json(StatusCode::OK, &downgrade)
    }

    pub(super) async fn cancel_downgrade(&self) -> Result<Response<ResponseBody>> {
        self.set_downgrade(false).await?;
        Ok(empty(StatusCode::NO_CONTENT))
    }

    /// Returns the version after the coordinator's decision.
    async fn set_downgrade(&self, is_wanted: bool) -> Result<ClusterVersion> {
        let request = async { Ok(self.features.cluster.set_downgrade(is_wanted).await?) };
        or(request, self.until(|_| None)).await?;
        Ok(self.handle.read(Node::cluster_version))
    }

    async fn wait_until_prepared(&self, longest: Duration) -> Result<()> {
        let prepared = async {
            loop {
                let version = self.handle.read(Node::cluster_version);
                if !version.is_held {
                    let detail = "another client has cancelled the downgrade";
                    return Err(ApiError::new(Kind::DowngradeRefused, detail));
                }
                if version.unprepared.is_empty() {
                    return Ok(());
                }
                Timer::after(POLL).await;
            }
        };
        let late = || {
            let detail = format!(
                "the cluster version is lowered, but these members did not confirm that within \
                 {}: {}. Check `muster status` on them, and repeat `muster downgrade` before you \
                 install release 0.7",
                humantime::format_duration(longest),
                list(&self.handle.read(Node::cluster_version).unprepared)
            );
            ApiError::new(Kind::DowngradeUnconfirmed, detail)
        };
        self.wait(longest, or(prepared, self.until(|_| None)), late)
            .await
    }
}

/// The members that are outside the view, and may return.
fn absent(node: &Node) -> Vec<String> {
    let mut names: Vec<String> = node
        .members_not_alive()
        .filter(|member| matches!(member.state, State::Dead | State::Left))
        .filter(|member| !node.is_retired(member.name.as_str()))
        .map(|member| member.name.to_string())
        .collect();
    names.sort_unstable();
    names
}

fn list(names: &[Name]) -> String {
    Vec::from_iter(names.iter().map(Name::as_str)).join(", ")
}
