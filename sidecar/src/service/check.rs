//! The definition of a health check, and its parser.

use std::path::Path;
use std::time::Duration;

use muster_swim::{AppHealth, Thresholds};
use serde_json::{Map, Value};

use super::http::{self, Target};
use super::{FieldError, Fields, Host, HttpProbe, Origin, Trust, Url, scalar};

/// The size limit of a check's ID, and that of its name.
const NAME_BYTES: usize = 512;

const NOTES_BYTES: usize = 4096;

pub(crate) const FIELDS: [&str; 23] = [
    "http",
    "tcp",
    "exec",
    "warning_status",
    "ttl",
    "reported",
    "id",
    "name",
    "notes",
    "initial",
    "method",
    "body",
    "server_name",
    "redirects",
    "port",
    "interval",
    "timeout",
    "failures",
    "successes",
    "headers",
    "ca",
    "ca_file",
    "insecure",
];

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Check {
    /// Unique within its service.
    pub(crate) id: String,
    /// The name and the notes are for people, and may be empty.
    pub(crate) name: String,
    pub(crate) notes: String,
    /// It decides where the check may connect.
    pub(crate) origin: Origin,
    /// The health until the first result, if the endpoint is listed meanwhile.
    pub(crate) initial: Option<AppHealth>,
    /// Whether a warning lists an endpoint that has never passed, as in Consul.
    pub(crate) trusts_warnings: bool,
    /// A service of Consul's API is removed once this check has failed for so long.
    pub(crate) deregister_after: Option<Duration>,

    /// `None` if the endpoint is not checked.
    pub(crate) probe: Option<Probe>,
    /// The host to check, if it is not the endpoint's address.
    pub(crate) host: Option<Host>,
    pub(crate) port: u16,
    pub(crate) interval: Duration,
    pub(crate) timeout: Duration,
    pub(crate) thresholds: Thresholds,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Probe {
    Tcp,
    Http(HttpProbe),
    Exec(ExecProbe),
    /// The app's client runs the check, and sends each result.
    Reported,
    /// The app sends heartbeats, each of which holds for this long.
    Ttl(Duration),
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct ExecProbe {
    /// A program and its arguments.
    pub(crate) command: Vec<String>,
    /// The exit status that warns. Any other than 0 fails.
    pub(crate) warning_status: Option<u16>,
}

impl Check {
    /// Makes an HTTPS check trust what this file has at the time.
    pub(crate) fn follow_ca_file(&mut self, path: &Path) {
        if let Some(Probe::Http(HttpProbe { trust, .. })) = &mut self.probe {
            *trust = Trust::File(path.to_owned());
        }
    }

    pub(crate) fn parse(
        map: &Map<String, Value>,
        port: u16,
        origin: Origin,
    ) -> Result<Check, FieldError> {
        Check::read(
            &Fields {
                map,
                prefix: "check.",
            },
            port,
            origin,
        )
    }

    pub(crate) fn connects(&self) -> bool {
        matches!(self.probe, Some(Probe::Tcp | Probe::Http(_)))
    }

    pub(crate) fn ttl(&self) -> Option<Duration> {
        match self.probe {
            Some(Probe::Ttl(ttl)) => Some(ttl),
            Some(_) | None => None,
        }
    }

    /// Its ID is empty unless the fields have one.
    pub(super) fn read(
        fields: &Fields<'_>,
        port: u16,
        origin: Origin,
    ) -> Result<Check, FieldError> {
        if let Some(unknown) = fields
            .map
            .keys()
            .find(|key| !FIELDS.contains(&key.as_str()))
        {
            let text = format!("is unknown; a check has {}", FIELDS.join(", "));
            return Err(fields.error(&unknown.escape_debug().to_string(), text));
        }
        for (field, instead) in [("exec", "http or tcp"), ("ca_file", "ca")] {
            if fields.get(field).is_some() && origin != Origin::File {
                let text = format!("is allowed only in configuration files; use {instead}");
                return Err(fields.error(field, text));
            }
        }
        let (probe, target) = probe(fields, origin)?;
        let id = fields.text("id", NAME_BYTES)?;
        if id.chars().any(char::is_control) {
            return Err(fields.error("id", "must not contain control characters"));
        }
        let initial = fields.read("initial", "passing, warning or failing", |value| {
            AppHealth::ALL
                .into_iter()
                .find(|health| value == health.as_str())
        })?;
        let threshold = |field| {
            fields
                .count(field, 1..=1000)
                .map(|count| count.unwrap_or(1).into())
        };
        let (host, named_port) = target.unzip();
        Ok(Check {
            id,
            name: fields.text("name", NAME_BYTES)?,
            notes: fields.text("notes", NOTES_BYTES)?,
            origin,
            initial: initial.filter(|health| *health != AppHealth::Failing),
            deregister_after: None,
            trusts_warnings: matches!(origin, Origin::Consul(_)),
            probe,
            host,
            port: fields
                .count("port", 1..=u16::MAX)?
                .or(named_port)
                .unwrap_or(port),
            interval: fields
                .duration("interval", ["100ms", "7days"])?
                .unwrap_or(Duration::from_secs(1)),
            timeout: fields
                .duration("timeout", ["10ms", "1h"])?
                .unwrap_or(Duration::from_secs(2)),
            thresholds: Thresholds {
                failures: threshold("failures")?,
                successes: threshold("successes")?,
            },
        })
    }
}

fn probe(
    fields: &Fields<'_>,
    origin: Origin,
) -> Result<(Option<Probe>, Option<Target>), FieldError> {
    let tcp = fields.read(
        "tcp",
        "true, false or \"HOST:PORT\"",
        |value| match scalar(value)?.as_str() {
            "true" => Some((true, None)),
            "false" => Some((false, None)),
            text => {
                let target = Url::parse(&format!("http://{text}"))?.target;
                Some((true, Some(target.filter(|_| text.contains(':'))?)))
            }
        },
    )?;
    let exec = fields.read(
        "exec",
        "a shell command, or a list of a program and its arguments",
        command,
    )?;
    let warning_status = fields.count("warning_status", 1..=255)?;
    if warning_status.is_some() && exec.is_none() {
        return Err(fields.error("warning_status", "applies only to exec; remove it"));
    }
    let exec = exec.map(|command| ExecProbe {
        command,
        warning_status,
    });
    let is_reported = fields.read("reported", "true or false", Value::as_bool)? == Some(true);
    if is_reported && origin == Origin::File {
        return Err(fields.error("reported", "is allowed only in the API; use exec"));
    }
    let ttl = fields.duration("ttl", ["100ms", "100years"])?;
    let unused = ["interval", "timeout", "failures", "successes", "port"];
    if let Some(field) = ttl.and(unused.into_iter().find(|field| fields.get(field).is_some())) {
        return Err(fields.error(field, "has no meaning for a TTL check; remove it"));
    }
    let default = tcp.is_none().then_some(Probe::Tcp);
    let given = [
        http::parse(fields, origin)?.map(|(probe, target)| ("http", Probe::Http(probe), target)),
        tcp.filter(|(is_on, _)| *is_on)
            .map(|(_, target)| ("tcp", Probe::Tcp, target)),
        exec.map(|exec| ("exec", Probe::Exec(exec), None)),
        ttl.map(|ttl| ("ttl", Probe::Ttl(ttl), None)),
        is_reported.then_some(("reported", Probe::Reported, None)),
    ];
    let mut given = given.into_iter().flatten();
    match (given.next(), given.next()) {
        (None, _) => Ok((default, None)),
        (Some((_, probe, target)), None) => Ok((Some(probe), target)),
        (Some((first, ..)), Some((second, ..))) => Err(fields.error(
            second,
            format_args!("excludes {first}; a check must have only one of http, tcp, exec and ttl"),
        )),
    }
}

fn command(value: &Value) -> Option<Vec<String>> {
    let words: Vec<String> = match value.as_str() {
        Some(line) if line.trim().is_empty() => return None,
        Some(line) => ["/bin/sh", "-c", line].map(str::to_owned).into(),
        None => value
            .as_array()?
            .iter()
            .map(scalar)
            .collect::<Option<_>>()?,
    };
    (!words.is_empty()).then_some(words)
}
