//! The checks of this member, as the routes below `agent/` list them.

use muster_swim::{AppHealth, EndpointState, Name};
use serde_json::{Value, json};

use super::documents::{Instance, status};
use crate::catalog::{OwnChecks, OwnService};
use crate::service::{Check, Origin, Probe};

/// An element of `agent/health/service/name/NAME`.
pub(super) fn health(one: &Instance<'_>, all: &OwnChecks) -> Value {
    let (service, checks) = (one.local_service(), of_service(one, all));
    json!({ "AggregatedStatus": one.status(), "Service": service, "Checks": checks })
}

/// A service with only Muster's usual check has the combined one, which also shows a drain.
pub(super) fn of_service(one: &Instance<'_>, all: &OwnChecks) -> Vec<Value> {
    let is_usual = |own: &OwnService| match &own.checks[..] {
        [only] => only.id == one.check_id() && !matches!(only.origin, Origin::Consul(_)),
        _ => false,
    };
    let Some(own) = all.services.get(&*one.endpoint.app) else {
        return vec![one.check()];
    };
    if is_usual(own) {
        return vec![described(one.check(), &own.checks[0])];
    }
    let drain = (one.endpoint.state == EndpointState::Draining).then(|| {
        let id = format!("_service_maintenance:{}", one.endpoint.app);
        maintenance(
            one.check(),
            &id,
            "Service",
            own.maintenance.as_deref().unwrap_or_default(),
        )
    });
    own.checks
        .iter()
        .map(|check| separate(one, own, check))
        .chain(drain)
        .collect()
}

pub(super) fn of_member(me: &Name, all: &OwnChecks) -> Option<Value> {
    let document = json!({
        "Node": me.as_str(), "ServiceID": "", "ServiceName": "", "ServiceTags": [],
        "Definition": {}, "CreateIndex": 0, "ModifyIndex": 0,
    });
    Some(maintenance(
        document,
        "_node_maintenance",
        "Node",
        all.maintenance.as_ref()?,
    ))
}

fn separate(one: &Instance<'_>, own: &OwnService, check: &Check) -> Value {
    let (kind, default) = match check.probe {
        None => ("", AppHealth::Passing),
        Some(Probe::Tcp) => ("tcp", AppHealth::Failing),
        Some(Probe::Http(_)) => ("http", AppHealth::Failing),
        Some(Probe::Exec(_)) => ("script", AppHealth::Failing),
        Some(Probe::Reported | Probe::Ttl(_)) => ("ttl", AppHealth::Failing),
    };
    let (health, output) = own
        .results
        .get(&check.id)
        .cloned()
        .unwrap_or((default, String::new()));
    let fields = [
        ("CheckID", check.id.as_str()),
        ("Status", status(health)),
        ("Output", &output),
        ("Type", kind),
    ];
    described(with(one.check(), fields), check)
}

/// Adds the name and the notes that the definition has.
fn described(document: Value, check: &Check) -> Value {
    let fields = [("Name", &*check.name), ("Notes", &*check.notes)];
    with(
        document,
        fields.into_iter().filter(|(_, text)| !text.is_empty()),
    )
}

fn maintenance(document: Value, id: &str, of: &str, reason: &str) -> Value {
    let name = format!("{of} Maintenance Mode");
    with(
        document,
        [
            ("CheckID", id),
            ("Name", &name),
            ("Notes", reason),
            ("Status", "critical"),
            ("Output", ""),
            ("Type", "maintenance"),
        ],
    )
}

fn with<'a>(mut document: Value, fields: impl IntoIterator<Item = (&'a str, &'a str)>) -> Value {
    for (key, value) in fields {
        document[key] = value.into();
    }
    document
}
