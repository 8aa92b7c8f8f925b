//! The agent's API: HTTP/1.1 and JSON on a UNIX socket, with events as server-sent events.
//!
//! `listener` binds the listeners and identifies their clients, `server` accepts and limits
//! connections, `routes` handles requests, and `body` streams the responses.

mod body;
mod consul;
mod error;
#[cfg(feature = "fuzz")]
pub(crate) mod fuzz;
mod listener;
mod metrics;
mod request;
mod routes;
mod server;
mod shared_answers;
mod state;
#[cfg(test)]
pub(crate) mod testing;
#[cfg(test)]
mod tests;
mod ui;

use smol::future::or;

pub(crate) use consul::{Consul, ConsulAnswers, ConsulWrites};
pub(crate) use listener::tcp::TcpListeners;
pub use listener::tcp::{HttpError, HttpListener, bind_http};
pub use listener::unix::{Listener, SocketError, bind};
pub use server::in_turns;

#[doc(hidden)]
#[allow(deprecated, reason = "paths of release 0.1")]
pub use crate::{
    access::{Access, UnknownName},
    compat::{events, model},
    settings::PATH_BYTES,
};

use crate::access::{Lists, Rules};
use crate::agent::resume_key::ResumeKey;
use crate::agent::{Handle, refresh_ids};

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
    let http_hosts = http.iter().flat_map(|http| http.hosts.clone()).collect();
    handle.rules().replace(Rules::new(Lists {
        access,
        http_hosts,
        ..Lists::default()
    }));
    let monitoring = None;
    let tcp = TcpListeners { http, monitoring };
    serve_with_rules(listener, tcp, handle, stop).await;
}

/// Like [`serve_until`], with the rules that the handle has at the time of each request.
pub(crate) async fn serve_with_rules(
    listener: Listener,
    tcp: TcpListeners,
    handle: Handle,
    stop: impl Future<Output = ()>,
) {
    let key = ResumeKey::load(listener.path().to_owned(), handle.paths().data_dir).await;
    let refresh = refresh_ids(handle.rules().clone());
    let shared = state::Shared::new(handle).with_key(key);
    let serve = server::run(listener, tcp, shared, server::Bounds::default(), stop);
    or(serve, refresh).await;
}
