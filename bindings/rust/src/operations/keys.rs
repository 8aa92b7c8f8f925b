//! The requests that manage the cluster's keys.

use std::time::Duration;

use super::{CLUSTER_WAIT, Operation, document, path, written};
use crate::http::uri::{query, target};
use crate::shapes::Keys;

/// `GET /v1/keys`.
///
/// ```
/// # use muster_client::operations;
/// assert_eq!(operations::keys().request().target(), "/v1/keys");
/// ```
pub fn keys() -> Operation<'static, Keys> {
    Operation::new("GET", "/v1/keys".to_owned(), document).with_agent_wait(CLUSTER_WAIT)
}

/// `POST /v1/keys`. With `None`, the agent generates the key.
///
/// ```
/// # use muster_client::operations;
/// assert_eq!(operations::add_key(None).request().target(), "/v1/keys");
/// ```
pub fn add_key<'a>(key: Option<&'a str>) -> Operation<'a, Keys> {
    let operation =
        Operation::new("POST", "/v1/keys".to_owned(), document).with_agent_wait(CLUSTER_WAIT);
    match key {
        Some(key) => Operation {
            request: operation.request.with_body("text/plain", key.as_bytes()),
            ..operation
        },
        None => operation,
    }
}

/// `PUT /v1/keys/{id}`.
///
/// ```
/// # use muster_client::operations;
/// assert_eq!(operations::spread_key("1f0c").request().target(), "/v1/keys/1f0c");
/// ```
pub fn spread_key(id: &str) -> Operation<'static, Keys> {
    Operation::new("PUT", path("/v1/keys/", id), document).with_agent_wait(CLUSTER_WAIT)
}

/// `PUT /v1/keys/{id}/primary`.
///
/// ```
/// # use muster_client::operations;
/// assert_eq!(operations::use_key("1f0c").request().target(), "/v1/keys/1f0c/primary");
/// ```
pub fn use_key(id: &str) -> Operation<'static, Keys> {
    let path = path("/v1/keys/", id) + "/primary";
    Operation::new("PUT", path, document).with_agent_wait(CLUSTER_WAIT)
}

/// `DELETE /v1/keys/{id}`. `grace` defaults to the agent's `key_grace` setting.
///
/// ```
/// # use muster_client::operations;
/// let operation = operations::remove_key("1f0c", None, true);
/// assert_eq!(operation.request().target(), "/v1/keys/1f0c?force=true");
/// ```
pub fn remove_key(id: &str, grace: Option<Duration>, force: bool) -> Operation<'static, Keys> {
    let grace = grace.map(written);
    let grace = grace.iter().map(|grace| ("grace", grace.as_str()));
    let force = force.then_some(("force", "true"));
    let parameters: Vec<(&str, &str)> = grace.chain(force).collect();
    let target = target(&path("/v1/keys/", id), &query(&parameters));
    Operation::new("DELETE", target, document).with_agent_wait(CLUSTER_WAIT)
}
