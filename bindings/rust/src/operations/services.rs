//! The requests about services.

use std::time::Duration;

use super::{Operation, document, ignore_body, path};
use crate::http::uri::{query, target};
use crate::shapes::{Registration, Service, Services};

/// `POST /v1/apps/{app}` with a body. The response stays open while the app is attached.
pub fn attach_service(app: &str, registration: &Registration) -> Operation<'static, ()> {
    Operation::new("POST", path("/v1/apps/", app), ignore_body).with(registration)
}

/// `GET /v1/services`, with these parameters.
pub fn services(parameters: &[(&str, &str)]) -> Operation<'static, Services> {
    Operation::new("GET", target("/v1/services", &query(parameters)), document)
}

/// `GET /v1/services/{name}`, with these parameters.
///
/// ```
/// # use muster_client::operations;
/// let operation = operations::service("web", &[("tag", "v2")]);
/// assert_eq!(operation.request().target(), "/v1/services/web?tag=v2");
/// ```
pub fn service(name: &str, parameters: &[(&str, &str)]) -> Operation<'static, Service> {
    Operation::new(
        "GET",
        target(&path("/v1/services/", name), &query(parameters)),
        document,
    )
}

/// `GET /v1/services/{name}`. The agent waits up to `wait` for a change after the cursor `since`.
pub fn service_since(
    name: &str,
    parameters: &[(&str, &str)],
    since: &str,
    wait: Duration,
) -> Operation<'static, Service> {
    let written = super::written(wait);
    let parameters = [parameters, &[("since", since), ("wait", &written)]].concat();
    service(name, &parameters).with_agent_wait(wait)
}

/// `PUT` or `DELETE` of `/v1/drain`, or of `/v1/apps/{app}/drain`.
pub fn drain(app: Option<&str>, is_draining: bool) -> Operation<'static, ()> {
    let owner = app.map_or_else(|| "/v1".to_owned(), |app| path("/v1/apps/", app));
    let method = if is_draining { "PUT" } else { "DELETE" };
    Operation::new(method, format!("{owner}/drain"), ignore_body)
}

/// `PUT /v1/drain?locks=true`.
pub fn drain_locks() -> Operation<'static, ()> {
    Operation::new("PUT", "/v1/drain?locks=true".to_owned(), ignore_body)
}
