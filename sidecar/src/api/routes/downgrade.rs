//! The route that prepares the cluster for the previous release, and cancels that.

use std::time::Duration;

use hyper::{Response, StatusCode};
use muster_client::shapes::Downgrade;
use muster_swim::{ClusterVersion, Name, Node, State, limits};
use smol::Timer;
use smol::future::or;

use super::handler::{Handler, Result, empty, json, unknown_parameter};
use super::waiting::timeout;
use crate::agent::Command;
use crate::api::body::ResponseBody;
use crate::api::problem::{Kind, Problem};
use crate::shapes;

/// The default time to wait for the members' confirmations.
const CONFIRMATION: Duration = Duration::from_secs(30);

/// A confirmation does not always change the member table, so it wakes no waiting request.
const POLL: Duration = Duration::from_millis(50);

impl Handler {
    pub(super) async fn downgrade(
        &self,
        query: &[(String, String)],
    ) -> Result<Response<ResponseBody>> {
        let mut longest = CONFIRMATION;
        for (key, value) in query {
            match key.as_str() {
                "timeout" => longest = timeout(value)?,
                _ => return Err(unknown_parameter(key, "timeout")),
            }
        }
        let version = self.set_downgrade(true).await?;
        if version.number > limits::OLDEST_PROTOCOL {
            return Err(refusal(&version.too_large));
        }
        if version.is_held {
            self.wait_until_prepared(longest).await?;
        }
        let mut downgrade = Downgrade::default();
        downgrade.cluster_version = version.number;
        downgrade.held = version.is_held;
        downgrade.absent = self.handle.read(absent);
        json(StatusCode::OK, &downgrade)
    }

    pub(super) async fn cancel_downgrade(&self) -> Result<Response<ResponseBody>> {
        if self.set_downgrade(false).await?.is_held {
            let detail = "the coordinator runs release 0.5, which cannot cancel a downgrade; \
                          repeat `muster downgrade --cancel` after the upgrade";
            return Err(Problem::new(Kind::EarlierRelease, detail));
        }
        Ok(empty(StatusCode::NO_CONTENT))
    }

    /// Returns the version after the coordinator's decision.
    async fn set_downgrade(&self, is_wanted: bool) -> Result<ClusterVersion> {
        let unknown = self.coordinator_of_unknown_release();
        let request = async { Ok(self.handle.set_downgrade(is_wanted).await?) };
        match or(request, self.until(|_| None)).await {
            // A coordinator that ignores this request but answers another one runs release 0.5.
            Err(problem) if problem.is(Kind::Unanswered) && unknown.is_some() => {
                self.command(Command::ConfirmView).await?;
                if self.coordinator_of_unknown_release() != unknown {
                    return Err(problem);
                }
            }
            other => other?,
        }
        Ok(self.handle.read(Node::cluster_version))
    }

    /// The coordinator, if its tags have displaced its protocol version.
    fn coordinator_of_unknown_release(&self) -> Option<Name> {
        self.handle.read(|node| {
            let name = node.agreement(self.handle.clock().now()).coordinator?;
            let voter = node.speakers().into_iter().find(|of| of.name == name)?;
            let may_be_older = node.cluster_version().number == limits::OLDEST_PROTOCOL;
            (may_be_older && voter.protocol.is_none()).then_some(name)
        })
    }

    async fn wait_until_prepared(&self, longest: Duration) -> Result<()> {
        let prepared = async {
            loop {
                let version = self.handle.read(Node::cluster_version);
                if !version.is_held {
                    let detail = "another client has cancelled the downgrade";
                    return Err(Problem::new(Kind::DowngradeRefused, detail));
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
                 install release 0.5",
                humantime::format_duration(longest),
                list(&self.handle.read(Node::cluster_version).unprepared)
            );
            Problem::new(Kind::DowngradeUnconfirmed, detail)
        };
        self.wait(longest, or(prepared, self.until(|_| None)), late)
            .await
    }
}

fn refusal(too_large: &[Name]) -> Problem {
    let detail = match too_large {
        [] => {
            "the coordinator has kept the cluster version, for a reason that this agent does not \
               know yet; repeat `muster downgrade`"
                .to_owned()
        }
        names => format!(
            "release 0.5 cannot hold both the tags and the services of these members: {}. Reduce \
             their tags to 63, and to 924 bytes in total, and repeat `muster downgrade`",
            list(names)
        ),
    };
    Problem::new(Kind::DowngradeRefused, detail)
}

/// The members that are outside the view, and may return.
fn absent(node: &Node) -> Vec<String> {
    let mut names: Vec<String> = node
        .members_not_alive()
        .filter(|of| matches!(of.state, State::Dead | State::Left) && !shapes::is_removed(of, node))
        .map(|of| of.name.to_string())
        .collect();
    names.sort_unstable();
    names
}

fn list(names: &[Name]) -> String {
    Vec::from_iter(names.iter().map(Name::as_str)).join(", ")
}
