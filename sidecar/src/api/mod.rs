//! The agent's API: HTTP/1.1 and JSON on a UNIX socket, with events as server-sent events.
//!
//! `socket` and `http` bind the two listeners, and `listener` identifies and authorizes their
//! clients. `server` accepts and limits connections, `routes` handles requests, `stream` has the
//! response bodies, and `metrics` renders the Prometheus metrics.

mod app_body;
mod app_resume;
mod call_body;
mod client_clock;
mod consul;
mod delivery_check;
#[cfg(feature = "fuzz")]
pub(crate) mod fuzz;
mod http;
mod inbox_answers;
mod lease_stream;
mod ledger_owners;
mod listener;
mod lock_body;
mod member_list;
mod metrics;
mod problem;
mod query;
mod readiness;
mod routes;
mod server;
mod sessions;
mod shard_call;
mod shared;
mod slots;
mod socket;
mod stream;
#[cfg(test)]
pub(crate) mod testing;
#[cfg(test)]
mod tests;
mod timer;
mod ui;
mod worker_body;

pub(crate) use consul::Consul;
pub use http::{HttpError, HttpListener, bind_http};
pub use server::in_turns;
pub use socket::{Listener, SocketError, bind};

#[doc(hidden)]
#[allow(deprecated, reason = "paths of release 0.1")]
pub use crate::{
    access::{Access, UnknownName},
    compat::{events, model},
    settings::PATH_BYTES,
};

use crate::access::Rules;
use crate::agent::Handle;

/// Serves the UNIX socket until the future is dropped, and then removes the socket file.
pub async fn serve(listener: Listener, handle: Handle, access: Access) {
    serve_until(listener, None, handle, access, std::future::pending()).await;
}

/// Serves the UNIX socket, and the TCP listener if there is one, until `stop` completes. It then
/// removes the socket file and waits up to a second for responses in progress. Event streams end
/// after their last event.
pub async fn serve_until(
    listener: Listener,
    http: Option<HttpListener>,
    handle: Handle,
    access: Access,
    stop: impl Future<Output = ()>,
) {
    serve_with_rules(listener, http, handle, access.into(), stop).await;
}

pub(crate) async fn serve_with_rules(
    listener: Listener,
    http: Option<HttpListener>,
    handle: Handle,
    rules: Rules,
    stop: impl Future<Output = ()>,
) {
    let shared = shared::Shared::new(handle, rules);
    server::run(listener, http, shared, server::Bounds::default(), stop).await;
}
