//! The agent's API: HTTP/1.1 and JSON on a UNIX socket, with events as server-sent events.
//!
//! `listener` binds the listeners and identifies their clients, `server` accepts and limits
//! connections, `routes` handles requests, and `body` streams the responses.

mod advice;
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

use std::rc::Rc;

use smol::future::or;

pub(crate) use consul::{Consul, ConsulAnswers, ConsulWrites};
pub(crate) use listener::tcp::TcpListeners;
pub(crate) use listener::tcp::{HttpError, HttpListener, bind_http};
pub(crate) use listener::unix::{Listener, SocketError, bind};
pub(crate) use server::in_turns;
pub(crate) use state::agent_info::AgentInfo;

use crate::agent::resume_key::ResumeKey;
use crate::agent::{Features, refresh_ids};

/// Serves the UNIX socket and the TCP listeners until `stop` completes. It then removes the socket
/// file and waits up to a second for responses in progress. Event streams end after their last
/// event.
pub(crate) async fn serve(
    listener: Listener,
    tcp: TcpListeners,
    features: Rc<Features>,
    info: AgentInfo,
    stop: impl Future<Output = ()>,
) {
    let key = ResumeKey::load(listener.path().to_owned(), info.data_dir.clone()).await;
    let refresh = refresh_ids(features.rules.clone());
    let shared = state::Shared::new(features, info).with_key(key);
    let serve = server::run(listener, tcp, shared, server::Bounds::default(), stop);
    or(serve, refresh).await;
}
