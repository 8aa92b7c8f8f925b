//! Routes for monitoring: the liveness check, the readiness check and the metrics.

use hyper::header::{ACCEPT, HeaderMap};
use hyper::{Response, StatusCode};

use super::handler::{Handler, Result, json, whole};
use crate::api::body::ResponseBody;
use crate::api::error::{ApiError, Kind};
use crate::api::metrics::{self, Exposition};
use crate::api::state::readiness::why_not_ready;
use crate::shapes::Probe;

impl Handler {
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
            return Err(ApiError::new(Kind::Stuck, detail));
        }
        passed()
    }

    /// The readiness check: whether this member belongs to a cluster that has a quorum.
    pub(super) fn readyz(&self) -> Result<Response<ResponseBody>> {
        match self.not_ready() {
            None => passed(),
            Some(why) => Err(ApiError::new(Kind::NotReady, why)),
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
