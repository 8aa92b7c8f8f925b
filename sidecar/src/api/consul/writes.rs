//! The routes of Consul's API that register services and checks.

use std::net::IpAddr;
use std::time::Duration;

use http_body_util::{BodyExt, Limited};
use hyper::body::{Body, Bytes, Incoming};
use hyper::http::request::Parts;
use hyper::{Method, StatusCode, Uri};
use ipnet::IpNet;
use muster_swim::{AppError, AppHealth, ServiceError};
use serde_json::Value;
use smol::Timer;
use smol::channel::{Sender, bounded};
use smol::future::or;

use super::query::Refusal;
use super::routes::name;
use super::store_users::needs_store;
use crate::agent::{ServiceFailure, Write, WriteError, WriteRequest, is_local};
use crate::api::request::query::parameters;
use crate::service::{Origin, consul};

/// The size limit of a body, and how long it may take to arrive.
const BODY_BYTES: usize = 256 * 1024;
const BODY_TIMEOUT: Duration = Duration::from_secs(10);

/// The first parts of the paths below `/v1/agent/` that take a write.
const ROUTES: [&str; 10] = [
    "service/register",
    "service/deregister/",
    "service/maintenance/",
    "check/register",
    "check/deregister/",
    "check/pass/",
    "check/warn/",
    "check/fail/",
    "check/update/",
    "maintenance",
];

pub(crate) struct ConsulWrites {
    requests: Sender<WriteRequest>,
}

impl ConsulWrites {
    pub(crate) fn new(requests: Sender<WriteRequest>) -> ConsulWrites {
        ConsulWrites { requests }
    }

    /// Only PUT writes, which no web page can send to another site without its consent.
    pub(super) async fn serve(
        &self,
        head: &Parts,
        body: Incoming,
        caller: IpAddr,
        subnets: &[IpNet],
    ) -> Result<(), Refusal> {
        if head.method != Method::PUT {
            return Err(not_served(head.uri.path()));
        }
        route(head.uri.path()).ok_or_else(|| not_served(head.uri.path()))?;
        if !subnets.iter().any(|subnet| subnet.contains(&caller)) {
            let text = format!(
                "this is Muster, which serves Consul's API read-only to {caller}; to allow writes, \
                 add its subnet to the setting consul_write_from, and run `muster reload`"
            );
            let status = match subnets.is_empty() {
                true => StatusCode::METHOD_NOT_ALLOWED,
                false => StatusCode::FORBIDDEN,
            };
            return Err(Refusal(status, text));
        }
        let origin = || Origin::Consul((!is_local(caller)).then_some(caller));
        let write = parse(&head.uri, &read(body).await?, origin)?;
        let (answer, answered) = bounded(1);
        // If this fails, the answer's channel is closed too.
        drop(self.requests.send((write, answer)).await);
        let stopping = |_| {
            Refusal(
                StatusCode::SERVICE_UNAVAILABLE,
                "the agent is stopping; retry".to_owned(),
            )
        };
        answered
            .recv()
            .await
            .map_err(stopping)?
            .map_err(|error| refusal(&error, caller))
    }
}

/// One of the [`ROUTES`], and the ID that follows it.
pub(super) fn route(path: &str) -> Option<(&'static str, &str)> {
    let path = path.strip_prefix("/v1/agent/")?;
    let mut matching = ROUTES
        .into_iter()
        .filter_map(|of| Some((of, path.strip_prefix(of)?)));
    matching.find(|(route, id)| route.ends_with('/') || id.is_empty())
}

fn parse(uri: &Uri, body: &[u8], origin: impl Fn() -> Origin) -> Result<Write, Refusal> {
    let (route, id) = route(uri.path()).ok_or_else(|| not_served(uri.path()))?;
    let query = parameters(uri.query().unwrap_or_default()).map_err(Refusal::invalid)?;
    let get = |key: &str| query.iter().find(|of| of.0 == key).map(|of| of.1.as_str());
    if let Some(key) = ["ns", "partition"]
        .into_iter()
        .find(|key| !matches!(get(key), None | Some("" | "default")))
    {
        return Err(Refusal::invalid(format!(
            "Muster has no namespaces or partitions; remove {key}"
        )));
    }
    let document = || {
        serde_json::from_slice::<Value>(body)
            .map_err(|error| Refusal::invalid(format!("the body must be a JSON object: {error}")))
    };
    let reason = || match get("enable").and_then(switch) {
        Some(is_on) => Ok(is_on.then(|| get("reason").unwrap_or_default().to_owned())),
        None => Err(Refusal::invalid("add enable=true or enable=false")),
    };
    let heartbeat = |health, note: Option<&str>| {
        name(id).map(|id| Write::Heartbeat {
            id,
            finding: (health, note.unwrap_or_default().to_owned()),
        })
    };
    Ok(match route {
        "service/register" => Write::Register {
            spec: consul::service(&document()?, origin())
                .map_err(Refusal::invalid)?
                .into(),
            replaces_checks: get("replace-existing-checks")
                .is_some_and(|value| switch(value) != Some(false)),
        },
        "service/deregister/" => Write::Deregister { app: name(id)? },
        "service/maintenance/" => Write::Maintenance {
            app: Some(name(id)?),
            reason: reason()?,
        },
        "check/register" => {
            let (app, check) = consul::check(&document()?, origin()).map_err(Refusal::invalid)?;
            Write::RegisterCheck {
                app,
                check: check.into(),
            }
        }
        "check/deregister/" => Write::DeregisterCheck { id: name(id)? },
        "check/pass/" => heartbeat(AppHealth::Passing, get("note"))?,
        "check/warn/" => heartbeat(AppHealth::Warning, get("note"))?,
        "check/fail/" => heartbeat(AppHealth::Failing, get("note"))?,
        "check/update/" => {
            let update = document()?;
            let field = |name: &str| {
                update
                    .as_object()?
                    .iter()
                    .find(|(key, _)| key.eq_ignore_ascii_case(name))?
                    .1
                    .as_str()
            };
            let health = AppHealth::ALL
                .into_iter()
                .find(|of| Some(super::documents::status(*of)) == field("status"));
            let invalid = || Refusal::invalid("Status must be passing, warning or critical");
            heartbeat(health.ok_or_else(invalid)?, field("output"))?
        }
        _ => Write::Maintenance {
            app: None,
            reason: reason()?,
        },
    })
}

fn switch(text: &str) -> Option<bool> {
    match text.to_ascii_lowercase().as_str() {
        "1" | "t" | "true" => Some(true),
        "0" | "f" | "false" => Some(false),
        _ => None,
    }
}

async fn read(body: Incoming) -> Result<Bytes, Refusal> {
    let too_large = || {
        Refusal(
            StatusCode::PAYLOAD_TOO_LARGE,
            format!("the body must be complete, and at most {BODY_BYTES} bytes"),
        )
    };
    if body.size_hint().lower() > BODY_BYTES as u64 {
        return Err(too_large());
    }
    let whole = async {
        Limited::new(body, BODY_BYTES)
            .collect()
            .await
            .map_err(|_| too_large())
    };
    let late = async {
        Timer::after(BODY_TIMEOUT).await;
        Err(Refusal(
            StatusCode::REQUEST_TIMEOUT,
            "the body did not arrive in time; retry".to_owned(),
        ))
    };
    Ok(or(whole, late).await?.to_bytes())
}

fn not_served(path: &str) -> Refusal {
    let parts: Vec<&str> = path.split('/').skip(2).collect();
    let why = match parts[..] {
        _ if needs_store(path) => "has no sessions and no KV store",
        ["agent", "reload"] => "reads its service files again on `muster reload`",
        ["agent", "leave" | "force-leave" | "join", ..] => {
            "changes its members with `muster join`, `muster leave` and `muster remove`"
        }
        ["catalog", "register" | "deregister"] => {
            "lists only the services of its agents, so register it with an agent"
        }
        _ => "does not serve this request",
    };
    let text = format!(
        "this is Muster, which {why}; its only writes are PUT to /v1/agent/service/, \
         /v1/agent/check/ and /v1/agent/maintenance"
    );
    Refusal(StatusCode::METHOD_NOT_ALLOWED, text)
}

fn refusal(error: &WriteError, caller: IpAddr) -> Refusal {
    let status = match error {
        WriteError::Service(ServiceFailure::ForeignAddress(address)) => {
            let text = format!(
                "the HTTP or TCP check would connect to {address}, but a caller at {caller} may \
                 check only its own host; add the subnet to the setting check_subnets, use a TTL \
                 check, or define the service in service_dir"
            );
            return Refusal(StatusCode::FORBIDDEN, text);
        }
        WriteError::NotOwned(_) | WriteError::NoRight(_) => StatusCode::FORBIDDEN,
        WriteError::Busy
        | WriteError::Service(
            ServiceFailure::Command(_)
            | ServiceFailure::Service(ServiceError::App(AppError::Leaving)),
        ) => StatusCode::SERVICE_UNAVAILABLE,
        WriteError::Service(_) | WriteError::Field(_) | WriteError::CheckTaken(..) => {
            StatusCode::BAD_REQUEST
        }
        WriteError::UnknownService(_) => StatusCode::NOT_FOUND,
        // On this status, Consul's clients register again.
        WriteError::NoTtl(_) | WriteError::Storage(..) => StatusCode::INTERNAL_SERVER_ERROR,
    };
    Refusal(status, error.to_string())
}
