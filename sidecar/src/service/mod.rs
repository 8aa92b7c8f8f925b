//! The definition of a service on this member, and its parser. Requests to the API and
//! configuration files have the same fields.

mod check;

use std::net::IpAddr;
use std::ops::RangeInclusive;
use std::path::PathBuf;
use std::time::Duration;

use muster_client::shapes;
use muster_swim::{App, Registration, Service, ServiceError};
use serde_json::{Map, Value};

pub(crate) use self::check::{Check, Host, HttpProbe, Probe, Trust};

/// The fields that make an app a service.
pub(crate) const FIELDS: [&str; 7] = [
    "port", "service", "address", "tags", "meta", "check", "pid_file",
];

/// Where a definition comes from.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Origin {
    /// A client, which must not make the agent run commands or connect to other hosts.
    Api,
    File,
}

/// A validated service.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct ServiceSpec {
    pub(crate) app: String,
    pub(crate) service: Service,
    pub(crate) check: Check,
    pub(crate) pid_file: Option<PathBuf>,
}

/// An invalid field.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{text}")]
pub(crate) struct FieldError {
    /// Such as `port` or `check.interval`.
    pub(crate) field: String,
    pub(crate) text: String,
}

/// The fields of a service or of its check.
struct Fields<'a> {
    map: &'a Map<String, Value>,
    prefix: &'static str,
}

impl Fields<'_> {
    fn get(&self, field: &str) -> Option<&Value> {
        self.map.get(field).filter(|value| !value.is_null())
    }

    fn error(&self, field: &str, text: impl std::fmt::Display) -> FieldError {
        let field = format!("{}{field}", self.prefix);
        FieldError {
            text: format!("{field} {text}"),
            field,
        }
    }

    /// Parses a field if it is present. `expected` describes the valid values.
    fn read<T>(
        &self,
        field: &str,
        expected: &str,
        parse: impl FnOnce(&Value) -> Option<T>,
    ) -> Result<Option<T>, FieldError> {
        let parsed = self.get(field).map(|value| {
            parse(value).ok_or_else(|| {
                let given: String = value.to_string().chars().take(60).collect();
                self.error(field, format_args!("is {given}, but must be {expected}"))
            })
        });
        parsed.transpose()
    }

    fn count(&self, field: &str, range: RangeInclusive<u16>) -> Result<Option<u16>, FieldError> {
        let expected = format!("a number from {} to {}", range.start(), range.end());
        self.read(field, &expected, |value| {
            let number = scalar(value)?;
            let number = number
                .strip_suffix(".0")
                .unwrap_or(&number)
                .trim()
                .parse()
                .ok();
            number.filter(|number| range.contains(number))
        })
    }

    fn duration(
        &self,
        field: &str,
        [least, most]: [&str; 2],
    ) -> Result<Option<Duration>, FieldError> {
        let parse = |text: &str| humantime::parse_duration(text).ok();
        self.read(
            field,
            &format!("a duration from \"{least}\" to \"{most}\""),
            |value| {
                parse(value.as_str()?)
                    .filter(|given| (parse(least)..=parse(most)).contains(&Some(*given)))
            },
        )
    }
}

impl ServiceSpec {
    /// Reads the [`FIELDS`], and ignores any others. `None` if there are none.
    pub(crate) fn parse(
        app: &str,
        map: &Map<String, Value>,
        origin: Origin,
    ) -> Result<Option<ServiceSpec>, FieldError> {
        let fields = Fields { map, prefix: "" };
        let Some(port) = fields.count("port", 1..=u16::MAX)? else {
            return match FIELDS.into_iter().find(|field| fields.get(field).is_some()) {
                Some(field) => {
                    Err(fields.error(field, "is set, but port is missing; a service needs one"))
                }
                None => Ok(None),
            };
        };
        App::check_name(app)
            .map_err(|error| fields.error("name", format_args!("is invalid: {error}")))?;
        let name = fields.read("service", "a string", scalar)?;
        let mut service = Service::new(name.unwrap_or_else(|| app.to_owned()), port);
        service.address = fields.read("address", "an IP address without a port", |value| {
            ip(value.as_str()?)
        })?;
        let tags = fields.read(
            "tags",
            "a list of strings, such as [\"a\", \"b\"]",
            |value| match value.as_str() {
                // A comma may be a separator or part of the tag.
                Some(tag) if !tag.contains(',') => Some(vec![tag.to_owned()]),
                Some(_) | None => value.as_array()?.iter().map(scalar).collect(),
            },
        )?;
        service.tags = tags.unwrap_or_default();
        let meta = fields.read(
            "meta",
            "a table of strings; quote keys that contain dots",
            |value| {
                let entries = value.as_object()?.iter();
                entries
                    .map(|(key, value)| Some((key.clone(), scalar(value)?)))
                    .collect()
            },
        )?;
        service.meta = meta.unwrap_or_default();
        service.check().map_err(|error| FieldError {
            field: field_of(&error).to_owned(),
            text: error.to_string(),
        })?;
        let path = |value: &Value| {
            Some(PathBuf::from(
                value.as_str().filter(|path| !path.is_empty())?,
            ))
        };
        let pid_file = fields.read("pid_file", "a path", path)?;
        if pid_file.is_some() && origin == Origin::Api {
            return Err(fields.error(
                "pid_file",
                "is allowed only in configuration files; use pid",
            ));
        }
        let expected =
            "a table such as { http = \"/healthz\" }, or \"http:/PATH\", \"tcp\" or \"none\"";
        let check = fields.read("check", expected, |value| match value.as_str() {
            Some(short) => serde_json::to_value(short.parse::<shapes::Check>().ok()?)
                .ok()?
                .as_object()
                .cloned(),
            None => value.as_object().cloned(),
        })?;
        Ok(Some(ServiceSpec {
            app: app.to_owned(),
            check: Check::parse(&check.unwrap_or_default(), port, origin)?,
            service,
            pid_file,
        }))
    }

    pub(crate) fn registration(&self) -> Registration {
        let mut registration = Registration::new(self.service.clone());
        let is_checked = self.check.probe.is_some() || self.pid_file.is_some();
        registration.check = is_checked.then_some(self.check.thresholds);
        registration
    }

    pub(crate) fn dns_warning(&self) -> Option<String> {
        dns_warning(&self.service.name)
    }
}

/// Set if DNS clients cannot ask for a service with this name.
pub(crate) fn dns_warning(name: &str) -> Option<String> {
    (!is_dns_label(name)).then(|| {
        format!(
            "the service name {name:?} cannot be used in DNS, which allows up to 63 letters, \
             digits, hyphens and underscores"
        )
    })
}

/// Whether ordinary resolvers accept `text` as one label of a name.
pub(crate) fn is_dns_label(text: &str) -> bool {
    let is_allowed = |byte: u8| byte.is_ascii_alphanumeric() || b"-_".contains(&byte);
    (1..=63).contains(&text.len()) && text.bytes().all(is_allowed)
}

/// A string, or a number or boolean that was written without quotes.
fn scalar(value: &Value) -> Option<String> {
    match value {
        Value::String(text) => Some(text.clone()),
        Value::Number(_) | Value::Bool(_) => Some(value.to_string()),
        Value::Null | Value::Array(_) | Value::Object(_) => None,
    }
}

fn ip(text: &str) -> Option<IpAddr> {
    let bare = text
        .strip_prefix('[')
        .and_then(|rest| rest.strip_suffix(']'));
    let ip: IpAddr = bare.unwrap_or(text).parse().ok()?;
    Some(ip.to_canonical())
}

fn field_of(error: &ServiceError) -> &'static str {
    if *error == ServiceError::Name {
        "service"
    } else if matches!(error, ServiceError::Address(_)) {
        "address"
    } else {
        "tags"
    }
}
