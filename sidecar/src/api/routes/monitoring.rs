//! Routes for monitoring: the liveness check, the readiness check and the metrics.

use hyper::header::{ACCEPT, HeaderMap};
use hyper::{Response, StatusCode};
use muster_swim::{Lifecycle, Node, Quorum, Time, Verdict};

use super::{Context, Result, json, whole};
use crate::api::metrics::{self, Exposition};
use crate::api::problem::{Kind, Problem};
use crate::api::stream::ResponseBody;
use crate::shapes::Probe;

impl Context {
    /// Renders the metrics in the format that the scraper accepts.
    pub(super) fn metrics(&self, headers: &HeaderMap) -> Response<ResponseBody> {
        let accept = headers.get_all(ACCEPT).iter();
        let exposition = Exposition::negotiate(accept.filter_map(|value| value.to_str().ok()));
        let text = metrics::render(&self.shared, exposition);
        whole(StatusCode::OK, exposition.media_type(), text.into())
    }

    /// The liveness check. An agent that fails it should be restarted.
    pub(super) fn healthz(&self) -> Result<Response<ResponseBody>> {
        if self.handle.is_stuck() {
            let detail = "the protocol loop is far behind schedule; check the load on this host, \
                and restart the agent if this persists";
            return Err(Problem::new(Kind::Stuck, detail));
        }
        passed()
    }

    /// The readiness check: whether this member belongs to a cluster that has a quorum.
    pub(super) fn readyz(&self) -> Result<Response<ResponseBody>> {
        match self.not_ready() {
            None => passed(),
            Some(why) => Err(Problem::new(Kind::NotReady, why)),
        }
    }

    fn not_ready(&self) -> Option<String> {
        if let Some(app) = self.handle.waits_for() {
            return Some(format!(
                "this member is waiting for its app {app:?} before it joins; attach it with \
                 `muster attach --name {app}`"
            ));
        }
        let now = self.handle.clock().now();
        self.handle.read(|node| why_not_ready(node, now))
    }
}

/// The response to a health check that passed.
fn passed() -> Result<Response<ResponseBody>> {
    let status = "ok".into();
    json(StatusCode::OK, &Probe { status })
}

/// Returns the reason why this member is not ready, or `None` if it is.
pub(in crate::api) fn why_not_ready(node: &Node, now: Time) -> Option<String> {
    match node.lifecycle() {
        // A member that is in the view stays ready while it joins through additional seeds.
        Lifecycle::Member | Lifecycle::Joining => {}
        Lifecycle::Removed => {
            return Some(
                "another member has taken this member's name; waiting for the name to become free"
                    .to_owned(),
            );
        }
        Lifecycle::Leaving | Lifecycle::Left => {
            return Some(
                "this member is leaving the cluster, and the agent is stopping".to_owned(),
            );
        }
    }
    match node.agreement(now).quorum {
        Quorum::Held => {}
        Quorum::Forming => {
            return Some(
                "no cluster has formed yet: this member must reach the hosts that will form it, \
                 or a member of an existing cluster; `muster status` shows what it is waiting for"
                    .to_owned(),
            );
        }
        Quorum::Lost => {
            return Some(
                "the quorum is lost: too few voters are reachable from this member, and no \
                 decisions are made until they return"
                    .to_owned(),
            );
        }
    }
    match node.me().verdict {
        Some(Verdict::Up) => None,
        Some(Verdict::Dead | Verdict::Left) => {
            Some("this member was removed and is waiting to be readmitted".to_owned())
        }
        None => Some("this member is not in the agreed view yet".to_owned()),
    }
}
