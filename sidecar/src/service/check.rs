//! The definition of a health check, and its parser.

use std::collections::BTreeMap;
use std::fmt;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};
use std::path::{Path, PathBuf};
use std::time::Duration;

use futures_rustls::pki_types::CertificateDer;
use futures_rustls::pki_types::pem::PemObject;
use hyper::Uri;
use hyper::header::{HeaderName, HeaderValue};
use muster_swim::Thresholds;
use serde_json::{Map, Value};

use super::{FieldError, Fields, Origin, ip, scalar};

const FIELDS: [&str; 13] = [
    "http",
    "tcp",
    "exec",
    "reported",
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

/// The longest path or URL of an HTTP check.
const URL_BYTES: usize = 2048;

/// The size limit of its headers.
const HEADER_BYTES: usize = 8192;

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Check {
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
    /// A program and its arguments.
    Exec(Vec<String>),
    /// The app's client runs the check, and sends each result.
    Reported,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct HttpProbe {
    /// The path and query to request.
    pub(crate) path: String,
    /// Valid names and values.
    pub(crate) headers: BTreeMap<String, String>,
    /// Set for HTTPS.
    pub(crate) tls: Option<Trust>,
}

/// Which certificates are accepted.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Trust {
    System,
    Pem(String),
    /// It can be replaced at any time.
    File(PathBuf),
    Any,
}

/// The host of a URL.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Host {
    Ip(IpAddr),
    /// `localhost` or a name below it, which RFC 6761 reserves for the loopback addresses.
    Loopback(String),
}

/// The host and the port that a check names.
type Target = (Host, u16);

/// The value of the field `http`.
struct Url {
    is_https: bool,
    target: Option<Target>,
    path: String,
}

impl Host {
    /// The addresses to try, in order.
    pub(crate) fn addresses(&self) -> Vec<IpAddr> {
        match self {
            Host::Ip(address) => vec![*address],
            Host::Loopback(_) => vec![Ipv4Addr::LOCALHOST.into(), Ipv6Addr::LOCALHOST.into()],
        }
    }

    fn parse(text: &str) -> Option<Host> {
        let name = text.to_ascii_lowercase();
        match name.trim_end_matches('.').rsplit('.').next() {
            Some("localhost") => Some(Host::Loopback(name)),
            Some(_) | None => ip(text).map(Host::Ip),
        }
    }
}

impl fmt::Display for Host {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Host::Ip(IpAddr::V4(address)) => write!(f, "{address}"),
            Host::Ip(IpAddr::V6(address)) => write!(f, "[{address}]"),
            Host::Loopback(name) => f.write_str(name),
        }
    }
}

impl Check {
    /// Makes an HTTPS check trust what this file has at the time.
    pub(crate) fn follow_ca_file(&mut self, path: &Path) {
        if let Some(Probe::Http(HttpProbe {
            tls: Some(trust), ..
        })) = &mut self.probe
        {
            *trust = Trust::File(path.to_owned());
        }
    }

    pub(crate) fn parse(
        map: &Map<String, Value>,
        port: u16,
        origin: Origin,
    ) -> Result<Check, FieldError> {
        let fields = Fields {
            map,
            prefix: "check.",
        };
        if let Some(unknown) = map.keys().find(|key| !FIELDS.contains(&key.as_str())) {
            let text = format!("is unknown; a check has {}", FIELDS.join(", "));
            return Err(fields.error(&unknown.escape_debug().to_string(), text));
        }
        for (field, instead) in [("exec", "http or tcp"), ("ca_file", "ca")] {
            if fields.get(field).is_some() && origin == Origin::Api {
                let text = format!("is allowed only in configuration files; use {instead}");
                return Err(fields.error(field, text));
            }
        }
        let tcp = fields.read("tcp", "true, false or \"IP:PORT\"", |value| {
            match scalar(value)?.as_str() {
                "true" => Some((true, None)),
                "false" => Some((false, None)),
                text => {
                    let target = Url::parse(&format!("http://{text}"))?.target;
                    Some((true, Some(target.filter(|_| text.contains(':'))?)))
                }
            }
        })?;
        let exec = fields.read(
            "exec",
            "a shell command, or a list of a program and its arguments",
            command,
        )?;
        let is_reported = fields.read("reported", "true or false", Value::as_bool)? == Some(true);
        if is_reported && origin == Origin::File {
            return Err(fields.error("reported", "is allowed only in the API; use exec"));
        }
        let (probe, target) = match (http(&fields)?, tcp, exec) {
            (None, None | Some((false, _)), None) if is_reported => (Some(Probe::Reported), None),
            _ if is_reported => return Err(fields.error("reported", "excludes http and tcp")),
            (Some((probe, target)), None | Some((false, _)), None) => {
                (Some(Probe::Http(probe)), target)
            }
            (None, None | Some((false, _)), Some(command)) => (Some(Probe::Exec(command)), None),
            (None, Some((is_checked, target)), None) => (is_checked.then_some(Probe::Tcp), target),
            (None, None, None) => (Some(Probe::Tcp), None),
            _ => {
                let text = "must have only one of http, tcp and exec";
                return Err(Fields { map, prefix: "" }.error("check", text));
            }
        };
        let threshold = |field| {
            fields
                .count(field, 1..=1000)
                .map(|count| count.unwrap_or(1).into())
        };
        let (host, named_port) = target.unzip();
        Ok(Check {
            probe,
            host,
            port: fields
                .count("port", 1..=u16::MAX)?
                .or(named_port)
                .unwrap_or(port),
            interval: fields
                .duration("interval", ["100ms", "1h"])?
                .unwrap_or(Duration::from_secs(1)),
            timeout: fields
                .duration("timeout", ["10ms", "5m"])?
                .unwrap_or(Duration::from_secs(2)),
            thresholds: Thresholds {
                failures: threshold("failures")?,
                successes: threshold("successes")?,
            },
        })
    }
}

impl Url {
    fn parse(text: &str) -> Option<Url> {
        let is_plain = text.len() <= URL_BYTES && text.bytes().all(|byte| byte.is_ascii_graphic());
        let short = text
            .strip_prefix("https:")
            .filter(|rest| !rest.starts_with("//"));
        let uri: Uri = is_plain.then(|| short.unwrap_or(text).parse().ok())??;
        let path = uri.query().map_or_else(
            || uri.path().to_owned(),
            |query| format!("{}?{query}", uri.path()),
        );
        let Some(authority) = uri.authority() else {
            let (is_https, target) = (short.is_some(), None);
            return path.starts_with('/').then_some(Url {
                is_https,
                target,
                path,
            });
        };
        let (is_https, usual_port) = match uri.scheme_str().filter(|_| short.is_none())? {
            "http" => (false, 80),
            "https" => (true, 443),
            _ => return None,
        };
        let port = match authority.as_str().strip_prefix(authority.host())? {
            "" => usual_port,
            _ => authority.port_u16().filter(|port| *port != 0)?,
        };
        let target = Some((Host::parse(authority.host())?, port));
        Some(Url {
            is_https,
            target,
            path,
        })
    }
}

/// Reads `http`, and the fields that depend on it.
fn http(fields: &Fields<'_>) -> Result<Option<(HttpProbe, Option<Target>)>, FieldError> {
    let expected = "a path such as \"/healthz\" or \"https:/healthz\", or a URL with an IP address or \
                    localhost; give any other host name in the header Host";
    let url = fields.read("http", expected, |value| Url::parse(value.as_str()?))?;
    let (headers, trust) = (headers(fields)?, trust(fields)?);
    if let Some((field, _)) = trust
        .as_ref()
        .filter(|_| !url.as_ref().is_some_and(|url| url.is_https))
    {
        return Err(fields.error(field, "needs an HTTPS check, such as \"https:/healthz\""));
    }
    let Some(Url {
        is_https,
        target,
        path,
    }) = url
    else {
        return match headers.is_empty() {
            true => Ok(None),
            false => Err(fields.error("headers", "need an HTTP check")),
        };
    };
    let tls = is_https.then(|| trust.map_or(Trust::System, |(_, trust)| trust));
    Ok(Some((HttpProbe { path, headers, tls }, target)))
}

/// An error never repeats a value, which may be a secret.
fn headers(fields: &Fields<'_>) -> Result<BTreeMap<String, String>, FieldError> {
    let invalid = |text: &dyn fmt::Display| fields.error("headers", text);
    let table = match fields.get("headers").map(Value::as_object) {
        None => return Ok(BTreeMap::new()),
        Some(None) => {
            return Err(invalid(
                &"must be a table, such as { Host = \"example.com\" }",
            ));
        }
        Some(Some(table)) => table,
    };
    let (mut headers, mut bytes) = (BTreeMap::new(), 0);
    for (name, value) in table {
        // Consul's definitions have a list of values.
        let values = value
            .as_array()
            .map_or(std::slice::from_ref(value), Vec::as_slice);
        let values: Option<Vec<String>> = values.iter().map(scalar).collect();
        let value = values.map(|values| values.join(", "));
        let value = value.filter(|value| HeaderValue::try_from(value).is_ok());
        let (Ok(_), Some(value)) = (HeaderName::try_from(name), value) else {
            let name: String = name.chars().take(60).collect();
            return Err(invalid(&format_args!(
                "has the invalid header {name:?}; a name is one word, and a value is one line"
            )));
        };
        bytes += name.len() + value.len();
        headers.insert(name.clone(), value);
    }
    match bytes > HEADER_BYTES {
        true => Err(invalid(&format_args!(
            "have {bytes} bytes, but the limit is {HEADER_BYTES}"
        ))),
        false => Ok(headers),
    }
}

/// The field that says which certificates to accept, if there is one.
fn trust(fields: &Fields<'_>) -> Result<Option<(&'static str, Trust)>, FieldError> {
    let has_certificate = |text: &&str| CertificateDer::from_pem_slice(text.as_bytes()).is_ok();
    let pem = fields.get("ca").map(|value| {
        let text = value.as_str().filter(has_certificate);
        // The value is not repeated, because it may be a private key.
        let text = text.ok_or_else(|| fields.error("ca", "has no certificate in PEM format"))?;
        Ok(Trust::Pem(text.to_owned()))
    });
    let file = fields.read("ca_file", "a path", |value| {
        Some(Trust::File(
            value.as_str().filter(|path| !path.is_empty())?.into(),
        ))
    })?;
    let insecure = fields.read("insecure", "true or false", |value| {
        scalar(value)?.parse().ok()
    })?;
    let any = (insecure == Some(true)).then_some(Trust::Any);
    let given = [
        ("ca", pem.transpose()?),
        ("ca_file", file),
        ("insecure", any),
    ];
    let mut given = given
        .into_iter()
        .filter_map(|(field, trust)| Some((field, trust?)));
    match (given.next(), given.next()) {
        (Some((first, _)), Some((second, _))) => Err(fields.error(
            second,
            format_args!("contradicts {first}; remove one of them"),
        )),
        (only, _) => Ok(only),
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
