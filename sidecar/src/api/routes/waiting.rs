//! Requests that wait for a future state, and their timeouts.

use std::time::Duration;

use muster_swim::{Node, View};
use smol::Timer;
use smol::future::or;

use super::handler::{Handler, Result};
use super::version::Version;
use crate::agent::ViewRequest;
use crate::api::error::{ApiError, Kind};

/// The default time to wait for a view or an incarnation.
pub(super) const VIEW: Duration = Duration::from_secs(10);

/// How up to date the response must be.
#[derive(Clone, Copy, Debug)]
pub(super) struct Freshness {
    pub(super) at_least: u64,
    pub(super) consistent: bool,
    pub(super) timeout: Duration,
}

impl Handler {
    /// Waits until this member's view satisfies `freshness`.
    pub(super) async fn wait_until_fresh(&self, freshness: &Freshness) -> Result<()> {
        let Freshness {
            at_least,
            consistent,
            timeout,
        } = *freshness;
        let view = |node: &Node| node.agreement(self.handle.clock().now()).view.0;
        let is_reached = || self.handle.read(view) >= at_least;
        if !consistent && is_reached() {
            return Ok(());
        }
        let unconfirmed = |after: &str| {
            ApiError::advising(Kind::Unanswered, |advice| {
                format!(
                    "the coordinator did not confirm the latest view{after}; retry, or omit \
                     {} to read this agent's own view",
                    advice.consistent
                )
            })
        };
        let fresh = async {
            if consistent {
                let answer = self.request_view(ViewRequest::Confirm).await;
                // The usual warning that the request may still take effect does not apply to a
                // read.
                answer.map_err(|error| match error.is(Kind::Unanswered) {
                    true => unconfirmed(""),
                    false => error,
                })?;
            }
            self.until(|node| (view(node) >= at_least).then_some(()))
                .await
        };
        let waited = humantime::format_duration(timeout);
        let late = || {
            if is_reached() {
                return unconfirmed(&format!(" within {waited}"));
            }
            let known = self.handle.read(view);
            ApiError::advising(Kind::ViewNotReached, |advice| {
                format!(
                    "view {at_least} did not arrive within {waited}; this member knows view \
                     {known}. Retry, query another member, or raise {}",
                    advice.timeout
                )
            })
        };
        self.wait(timeout, fresh, late).await
    }

    /// Waits until this member knows the given version of a member, or a later one.
    pub(super) async fn wait_for_version(
        &self,
        name: &str,
        wanted: Version,
        timeout: Duration,
    ) -> Result<()> {
        let known = |node: &Node| node.member(name).as_ref().map(Version::of);
        let is_reached = |node: &Node| (known(node) >= Some(wanted)).then_some(());
        if self.handle.read(is_reached).is_some() {
            return Ok(());
        }
        let late = || {
            let waited = humantime::format_duration(timeout);
            let known = match self.handle.read(known) {
                Some(known) => format!("knows {known}"),
                None => "does not know that member".to_owned(),
            };
            ApiError::advising(Kind::IncarnationNotReached, |advice| {
                format!(
                    "incarnation {wanted} of {name:?} did not arrive within {waited}; this member \
                     {known}. Retry, or raise {}",
                    advice.timeout
                )
            })
        };
        self.wait(timeout, self.until(is_reached), late).await
    }

    /// Sends a request that the coordinator must answer within `timeout`.
    pub(super) async fn ask(&self, request: ViewRequest, timeout: Duration) -> Result<View> {
        let late = || {
            let error = muster_swim::AskError::Unanswered;
            ApiError::new(Kind::Unanswered, error.to_string())
        };
        self.wait(timeout, self.request_view(request), late).await
    }

    async fn request_view(&self, request: ViewRequest) -> Result<View> {
        let view = self.features.cluster.request_view(request).await;
        view.map_err(|error| self.cluster_problem(error))
    }

    /// Waits until `check` returns a value, or the agent stops.
    pub(super) async fn until<T>(&self, mut check: impl FnMut(&Node) -> Option<T>) -> Result<T> {
        let stopping = || {
            let error = crate::agent::CommandError::Stopping;
            ApiError::new(Kind::Stopping, error.to_string())
        };
        self.handle
            .until(|node| match self.stopping.get() {
                true => Some(Err(stopping())),
                false => check(node).map(Ok),
            })
            .await
    }

    /// Waits for `work` for up to `timeout`.
    pub(super) async fn wait<T>(
        &self,
        timeout: Duration,
        work: impl Future<Output = Result<T>>,
        late: impl FnOnce() -> ApiError,
    ) -> Result<T> {
        let late = async {
            Timer::after(timeout).await;
            Err(late())
        };
        or(work, late).await
    }
}
