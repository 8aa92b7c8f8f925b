//! Writes a definition as the fields from which it is parsed.

use std::time::Duration;

use hyper::Method;
use muster_swim::AppHealth;
use serde_json::{Map, Value, json};

use super::{Check, HttpProbe, Probe, ServiceSpec, Trust};

impl ServiceSpec {
    /// With the usual defaults filled in.
    pub(crate) fn written(&self) -> Map<String, Value> {
        let (service, details) = (&self.service, &self.service.details);
        let tagged = details.tagged_addresses.iter();
        let tagged: Map<_, _> = tagged
            .map(|(label, (address, port))| {
                (label.clone(), json!({ "address": address, "port": port }))
            })
            .collect();
        let weights = details
            .weights
            .map(|(passing, warning)| json!({ "passing": passing, "warning": warning }));
        let mut fields = present(json!({
            "name": self.app,
            "service": service.name,
            "port": service.port,
            "address": service.address,
            "host": details.host,
            "tags": service.tags,
            "meta": service.meta,
            "weights": weights,
            "tagged_addresses": (!tagged.is_empty()).then_some(tagged),
            "pid_file": self.pid_file.as_ref().map(|path| path.display().to_string()),
        }));
        let mut checks: Vec<_> = self.checks.iter().map(Check::written).collect();
        match &mut checks[..] {
            [only] => {
                only.retain(|key, value| key != "id" || *value != format!("service:{}", self.app));
                fields.insert("check".to_owned(), json!(only))
            }
            all => fields.insert("checks".to_owned(), json!(all)),
        };
        fields
    }
}

impl Check {
    pub(crate) fn written(&self) -> Map<String, Value> {
        let duration = |time: Duration| humantime::format_duration(time).to_string();
        let target = self
            .host
            .as_ref()
            .map(|host| format!("{host}:{}", self.port));
        let probe = match &self.probe {
            None => json!({ "tcp": false }),
            Some(Probe::Tcp) => json!({ "tcp": target.map_or(true.into(), Value::from) }),
            Some(Probe::Http(probe)) => http(probe, target),
            Some(Probe::Reported) => json!({ "reported": true }),
            Some(Probe::Exec(exec)) => {
                json!({ "exec": exec.command, "warning_status": exec.warning_status })
            }
            Some(Probe::Ttl(ttl)) => json!({ "ttl": duration(*ttl) }),
        };
        let labels = json!({
            "id": self.id,
            "name": self.name,
            "notes": self.notes,
            "initial": self.initial.map(AppHealth::as_str),
        });
        let schedule = json!({
            "port": (self.port != 0).then_some(self.port),
            "interval": duration(self.interval),
            "timeout": duration(self.timeout),
            "failures": self.thresholds.failures,
            "successes": self.thresholds.successes,
        });
        [probe, labels]
            .into_iter()
            .chain(self.ttl().is_none().then_some(schedule))
            .flat_map(present)
            .collect()
    }
}

fn http(probe: &HttpProbe, target: Option<String>) -> Value {
    let start = match (probe.is_https, target) {
        (false, None) => String::new(),
        (true, None) => "https:".to_owned(),
        (false, Some(target)) => format!("http://{target}"),
        (true, Some(target)) => format!("https://{target}"),
    };
    let mut fields = json!({
        "http": start + &probe.path,
        "headers": (!probe.headers.is_empty()).then_some(&probe.headers),
        "method": (probe.method != Method::GET).then_some(probe.method.as_str()),
        "body": probe.body,
        "server_name": probe.server_name,
        "redirects": probe.follows_redirects.then_some(true),
    });
    match &probe.trust {
        Trust::System => {}
        Trust::Pem(text) => fields["ca"] = text.as_str().into(),
        Trust::File(path) => fields["ca_file"] = path.display().to_string().into(),
        Trust::Any => fields["insecure"] = true.into(),
    }
    fields
}

fn present(object: Value) -> Map<String, Value> {
    let mut fields = object.as_object().cloned().unwrap_or_default();
    fields.retain(|_, value| !value.is_null() && *value != "");
    fields
}
