//! Translates Consul's definitions of services and checks, from its API and from its files.

use std::collections::BTreeMap;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};
use std::time::Duration;

use serde_json::{Map, Value, json};

use super::{Check, FieldError, Fields, Host, Origin, Probe, ServiceSpec, scalar};

/// Consul's keys in lower case and without underscores, each with the field that it becomes.
type Keys = &'static [(&'static str, &'static str)];

const SERVICE: Keys = &[
    ("id", "name"),
    ("name", "service"),
    ("port", "port"),
    ("address", "address"),
    ("tags", "tags"),
    ("meta", "meta"),
    ("weights", "weights"),
    ("taggedaddresses", "tagged_addresses"),
    ("check", "check"),
    ("checks", "checks"),
];

const CHECK: Keys = &[
    ("id", "id"),
    ("checkid", "id"),
    ("name", "name"),
    ("notes", "notes"),
    ("status", "initial"),
    ("serviceid", "service"),
    ("ttl", "ttl"),
    ("tcp", "tcp"),
    ("http", "http"),
    ("args", "exec"),
    ("scriptargs", "exec"),
    ("script", "exec"),
    ("interval", "interval"),
    ("timeout", "timeout"),
    ("header", "headers"),
    ("method", "method"),
    ("body", "body"),
    ("tlsservername", "server_name"),
    ("tlsskipverify", "insecure"),
    ("disableredirects", "redirects"),
    ("successbeforepassing", "successes"),
    ("failuresbeforecritical", "failures"),
    ("deregistercriticalserviceafter", "deregister_after"),
];

/// These affect only what Muster does not have, such as ACLs and writes to the catalog.
const WITHOUT_EFFECT: [&str; 6] = [
    "token",
    "enabletagoverride",
    "outputmaxsize",
    "shell",
    "grpcusetls",
    "h2pingusetls",
];

/// The keys that cannot be honoured, and what to do instead.
const UNSUPPORTED: [(&[&str], &str); 5] = [
    (
        &[
            "connect",
            "proxy",
            "kind",
            "proxydestination",
            "socketpath",
            "locality",
        ],
        "Muster has no service mesh, so remove it",
    ),
    (
        &[
            "grpc",
            "h2ping",
            "udp",
            "tcpusetls",
            "dockercontainerid",
            "osservice",
        ],
        "use an HTTP, TCP or TTL check, or a command in a service file",
    ),
    (
        &["aliasservice", "aliasnode"],
        "repeat the checks of the other service",
    ),
    (
        &["failuresbeforewarning"],
        "a check passes until it becomes critical, so remove it",
    ),
    (
        &["namespace", "partition"],
        "Muster has only the default one, so remove it",
    ),
];

/// Consul raises a shorter time until the deregistration to this.
const LEAST_DEREGISTER_AFTER: Duration = Duration::from_secs(60);

/// A definition with Muster's names for its fields.
struct Renamed {
    fields: Map<String, Value>,
    /// The key that each field had.
    keys: BTreeMap<&'static str, String>,
    /// The path of the definition, with a final dot unless it is empty.
    prefix: String,
}

impl Renamed {
    fn new(value: &Value, known: Keys, prefix: String) -> Result<Renamed, FieldError> {
        let Some(given) = value.as_object() else {
            return Err(FieldError::new(
                prefix.strip_suffix('.').unwrap_or("the definition"),
                "must be an object",
            ));
        };
        let (mut fields, mut keys) = (Map::new(), BTreeMap::new());
        for (key, value) in given {
            let plain = key.replace('_', "").to_ascii_lowercase();
            let shown: String = key.escape_debug().take(60).collect();
            let error = |text: &str| Err(FieldError::new(format!("{prefix}{shown}"), text));
            let unsupported = UNSUPPORTED
                .iter()
                .find(|(keys, _)| keys.contains(&plain.as_str()));
            match (known.iter().find(|(known, _)| *known == plain), unsupported) {
                _ if is_zero(value) || WITHOUT_EFFECT.contains(&plain.as_str()) => {}
                (Some((_, field)), _) => {
                    if fields
                        .insert((*field).to_owned(), value.clone())
                        .is_some_and(|earlier| earlier != *value)
                    {
                        return error(&format!("contradicts {}; remove one of them", keys[field]));
                    }
                    keys.insert(*field, key.clone());
                }
                (None, Some(_)) if asks_for_nothing(&plain, value) => {}
                (None, Some((_, advice))) => return error(&format!("is not supported; {advice}")),
                (None, None) => return error("is unknown; correct its spelling, or remove it"),
            }
        }
        Ok(Renamed {
            fields,
            keys,
            prefix,
        })
    }

    fn error(&self, field: &str, text: &str) -> FieldError {
        self.restore(FieldError::new(field, text))
    }

    /// Makes an error name the key as it was written.
    fn restore(&self, error: FieldError) -> FieldError {
        let (first, rest) = error
            .field
            .split_at(error.field.find('.').unwrap_or(error.field.len()));
        let key = self.keys.get(first).map_or(first, String::as_str);
        let field = format!("{}{key}{rest}", self.prefix);
        match error
            .text
            .strip_prefix(&format!("{} ", error.field))
            .filter(|text| !text.starts_with("and "))
        {
            Some(text) => FieldError::new(field, text),
            None => FieldError::new(field, format_args!("is invalid: {}", error.text)),
        }
    }

    /// Go's clients send a duration as a number of nanoseconds, and zero for none.
    fn normalize_durations(&mut self) {
        for field in ["interval", "timeout", "ttl", "deregister_after"] {
            let Some(value) = self.fields.remove(field) else {
                continue;
            };
            let value = value
                .as_u64()
                .map_or(value, |nanos| format!("{nanos}ns").into());
            if value.as_str().map(humantime::parse_duration) != Some(Ok(Duration::ZERO)) {
                self.fields.insert(field.to_owned(), value);
            }
        }
    }

    /// Fills in Consul's defaults, and removes what it ignores for this kind of check.
    fn apply_check_defaults(&mut self, origin: Origin) -> Result<(), FieldError> {
        let [is_http, is_tcp, is_exec, is_ttl] =
            ["http", "tcp", "exec", "ttl"].map(|field| self.fields.contains_key(field));
        if is_exec && origin != Origin::File {
            return Err(self.error(
                "exec",
                "would run a command, which only a file in service_dir may do",
            ));
        }
        if !(is_http || is_tcp || is_exec || is_ttl) {
            return Err(self.error(
                "ttl",
                "is missing; a check needs one of ttl, http, tcp and args",
            ));
        }
        if !is_ttl && !self.fields.contains_key("interval") {
            return Err(self.error("interval", "is missing; give one such as \"10s\""));
        }
        let fields = &mut self.fields;
        let follows = fields
            .get("redirects")
            .is_none_or(|disabled| disabled == "false");
        fields.insert("redirects".to_owned(), follows.into());
        fields
            .entry("timeout")
            .or_insert(if is_exec { "30s" } else { "10s" }.into());
        if is_exec {
            fields.insert("warning_status".to_owned(), 1.into());
        }
        let is_https = fields
            .get("http")
            .and_then(Value::as_str)
            .is_some_and(|url| url.starts_with("https"));
        fields.retain(|field, _| match field.as_str() {
            "headers" | "method" | "body" | "server_name" | "redirects" => is_http,
            "insecure" => is_https || is_http && follows,
            "timeout" | "failures" | "successes" => !is_ttl,
            _ => true,
        });
        if let Some(Value::String(target)) = fields.get_mut("tcp")
            && target.starts_with(':')
        {
            target.insert_str(0, "localhost");
        }
        if let Some(Value::String(url)) = fields.get_mut("http") {
            *url = url.replacen("://:", "://localhost:", 1).replace(' ', "%20");
        }
        match fields.get("initial").map(Value::as_str) {
            None | Some(Some("passing" | "warning")) => {}
            Some(Some("critical")) => _ = fields.remove("initial"),
            Some(_) => return Err(self.error("initial", "must be passing, warning or critical")),
        }
        Ok(())
    }

    fn read_check(&mut self, origin: Origin) -> Result<Check, FieldError> {
        self.normalize_durations();
        self.apply_check_defaults(origin)?;
        let after = Fields {
            map: &self.fields,
            prefix: "",
        }
        .duration("deregister_after", ["1ns", "100years"]);
        let after = after.map_err(|error| self.restore(error))?;
        self.fields
            .retain(|field, _| field != "deregister_after" && field != "service");
        let check = Check::read(
            &Fields {
                map: &self.fields,
                prefix: "",
            },
            0,
            origin,
        );
        let mut check = check.map_err(|error| self.restore(error))?;
        check.trusts_warnings = true;
        check.deregister_after = after.map(|after| after.max(LEAST_DEREGISTER_AFTER));
        match (&mut check.host, &check.probe) {
            (None, Some(Probe::Http(_))) => {
                return Err(self.error("http", "must be a URL with a host"));
            }
            (None, Some(Probe::Tcp) | None) => {
                return Err(self.error("tcp", "must be \"HOST:PORT\""));
            }
            // Nomad names the address that it listens on.
            (Some(Host::Ip(IpAddr::V4(ip))), _) if ip.is_unspecified() => *ip = Ipv4Addr::LOCALHOST,
            (Some(Host::Ip(IpAddr::V6(ip))), _) if ip.is_unspecified() => *ip = Ipv6Addr::LOCALHOST,
            _ => {}
        }
        Ok(check)
    }

    /// Takes out the checks of a service.
    fn take_checks(&mut self, origin: Origin) -> Result<Vec<Check>, FieldError> {
        let mut checks = Vec::new();
        for field in ["check", "checks"] {
            let Some(value) = self.fields.remove(field) else {
                continue;
            };
            let key = &self.keys[field];
            let each = match value.as_array() {
                Some(list) => list
                    .iter()
                    .enumerate()
                    .map(|(at, one)| (format!("{key}.{at}."), one))
                    .collect(),
                None => vec![(format!("{key}."), &value)],
            };
            for (prefix, one) in each.into_iter().filter(|(_, one)| !one.is_null()) {
                let mut check = Renamed::new(one, CHECK, prefix)?;
                if !check.fields.is_empty() {
                    checks.push(check.read_check(origin)?);
                }
            }
        }
        Ok(checks)
    }
}

pub(crate) fn service(value: &Value, origin: Origin) -> Result<ServiceSpec, FieldError> {
    let mut given = Renamed::new(value, SERVICE, String::new())?;
    let Some(name) = given.fields.get("service") else {
        return Err(FieldError::new("name", "is missing; a service needs one"));
    };
    let app = scalar(given.fields.get("name").unwrap_or(name));
    let app = app.ok_or_else(|| given.error("name", "must be a string"))?;
    let checks = given.take_checks(origin)?;
    let fields = &mut given.fields;
    fields.entry("port").or_insert(0.into());
    fields.insert("checks".to_owned(), json!([]));
    // Templates leave empty tags, which select nothing.
    if let Some(Value::Array(tags)) = fields.get_mut("tags") {
        tags.retain(|tag| !tag.is_null() && tag != "");
    }
    if let Some(Value::Object(meta)) = fields.get_mut("meta") {
        meta.values_mut()
            .filter(|value| value.is_null())
            .for_each(|value| *value = "".into());
    }
    let spec = ServiceSpec::parse(&app, fields, origin).map_err(|error| given.restore(error))?;
    let mut spec = spec.expect("it has a port");
    spec.add_checks(checks)
        .map_err(|error| given.restore(error))?;
    Ok(spec)
}

/// A check that is defined separately, and the ID of its service.
pub(crate) fn check(value: &Value, origin: Origin) -> Result<(String, Check), FieldError> {
    let mut given = Renamed::new(value, CHECK, String::new())?;
    let app = given.fields.get("service").and_then(scalar);
    let mut check = given.read_check(origin)?;
    if check.id.is_empty() {
        check.id = check.name.replace(char::is_control, " ");
    }
    if check.id.is_empty() {
        return Err(FieldError::new(
            "name",
            "is missing; a separate check needs one",
        ));
    }
    let key = if origin == Origin::File {
        "service_id"
    } else {
        "ServiceID"
    };
    let text = "is missing; Muster has no checks of a whole node, so name the service to unlist";
    Ok((app.ok_or_else(|| FieldError::new(key, text))?, check))
}

/// Clients send these for the fields that are not set.
fn is_zero(value: &Value) -> bool {
    match value {
        Value::Null => true,
        Value::Bool(is_set) => !is_set,
        Value::Number(_) => value == 0,
        Value::String(text) => text.is_empty(),
        Value::Array(items) => items.is_empty(),
        Value::Object(fields) => fields.is_empty(),
    }
}

/// An empty `sidecar_service` in `connect` does ask for a proxy.
fn asks_for_nothing(key: &str, value: &Value) -> bool {
    let is_unset = |inner: &Value| is_zero(inner) && !(key == "connect" && inner.is_object());
    match value.as_object() {
        Some(fields) => fields.values().all(is_unset),
        None => matches!(
            (key, value.as_str()),
            ("namespace" | "partition", Some("default")) | ("kind", Some("typical"))
        ),
    }
}
