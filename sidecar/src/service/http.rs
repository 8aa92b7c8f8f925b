//! The definition of an HTTP check, and its parser.

use std::collections::BTreeMap;
use std::path::PathBuf;

use futures_rustls::pki_types::CertificateDer;
use futures_rustls::pki_types::pem::PemObject;
use hyper::header::{HeaderName, HeaderValue};
use hyper::{Method, Uri};
use serde_json::Value;

use super::{FieldError, Fields, Host, Origin, scalar};

/// The longest path and query of an HTTP check.
const URL_BYTES: usize = 2048;

/// The size limit of its headers, and that of its body.
const HEADER_BYTES: usize = 8192;

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct HttpProbe {
    /// The path and query to request.
    pub(crate) path: String,
    /// Valid names and values.
    pub(crate) headers: BTreeMap<String, String>,
    pub(crate) is_https: bool,
    /// It also applies after a redirect.
    pub(crate) trust: Trust,
    /// The name that the certificate must have, if it is not that of the header `Host`.
    pub(crate) server_name: Option<String>,
    pub(crate) method: Method,
    pub(crate) body: String,
    pub(crate) follows_redirects: bool,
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

/// The host and the port that a check names.
pub(crate) type Target = (Host, u16);

/// The value of the field `http`.
pub(crate) struct Url {
    pub(crate) is_https: bool,
    pub(crate) target: Option<Target>,
    pub(crate) path: String,
}

impl Url {
    pub(crate) fn parse(text: &str) -> Option<Url> {
        let is_plain = text.bytes().all(|byte| byte.is_ascii_graphic());
        let short = text
            .strip_prefix("https:")
            .filter(|rest| !rest.starts_with("//"));
        let uri: Uri = is_plain.then(|| short.unwrap_or(text).parse().ok())??;
        let path = uri.query().map_or_else(
            || uri.path().to_owned(),
            |query| format!("{}?{query}", uri.path()),
        );
        if path.len() > URL_BYTES {
            return None;
        }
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
pub(super) fn parse(
    fields: &Fields<'_>,
    origin: Origin,
) -> Result<Option<(HttpProbe, Option<Target>)>, FieldError> {
    let authority = fields
        .get("http")
        .and_then(|url| url.as_str()?.split_once("://")?.1.split('/').next());
    if authority.is_some_and(|text| text.contains('@')) {
        return Err(fields.error(
            "http",
            "has credentials; send them in the header Authorization",
        ));
    }
    let expected = "a path such as \"/healthz\" or \"https:/healthz\", or a URL";
    let url = fields.read("http", expected, |value| Url::parse(value.as_str()?))?;
    let (headers, trust) = (headers(fields)?, trust(fields)?);
    let follows_redirects = fields.switch("redirects")?;
    let may_use_tls = follows_redirects || url.as_ref().is_some_and(|url| url.is_https);
    if let Some((field, _)) = trust.as_ref().filter(|_| !may_use_tls) {
        return Err(fields.error(field, "needs an HTTPS check, such as \"https:/healthz\""));
    }
    let Some(Url {
        is_https,
        target,
        path,
    }) = url
    else {
        let mut others = ["method", "body", "server_name", "redirects"].into_iter();
        return match others.find(|field| fields.get(field).is_some()) {
            Some(field) => Err(fields.error(field, "needs an HTTP check")),
            None if headers.is_empty() => Ok(None),
            None => Err(fields.error("headers", "need an HTTP check")),
        };
    };
    let (method, body) = method_and_body(fields, origin)?;
    let server_name = fields.read("server_name", "a host name", |value| {
        Some(Host::parse(value.as_str()?)?.to_string())
    })?;
    let trust = trust.map_or(Trust::System, |(_, trust)| trust);
    let probe = HttpProbe {
        path,
        headers,
        is_https,
        trust,
        server_name,
        method,
        body,
        follows_redirects,
    };
    Ok(Some((probe, target)))
}

/// A client of the socket may be in a container, and must not change the servers of the host.
fn method_and_body(fields: &Fields<'_>, origin: Origin) -> Result<(Method, String), FieldError> {
    let method = fields.read("method", "an HTTP method, such as \"HEAD\"", |value| {
        let method: Method = value.as_str()?.to_ascii_uppercase().parse().ok()?;
        (method != Method::CONNECT && method.as_str().len() <= 32).then_some(method)
    })?;
    let (method, body) = (
        method.unwrap_or_default(),
        fields.text("body", HEADER_BYTES)?,
    );
    match origin {
        Origin::Api if !method.is_safe() => Err(fields.error(
            "method",
            "may change the server; use GET, HEAD or a service file",
        )),
        Origin::Api if !body.is_empty() => {
            Err(fields.error("body", "is not allowed on the socket; use a service file"))
        }
        Origin::Api | Origin::File | Origin::Consul(_) => Ok((method, body)),
    }
}

/// An error never repeats a value, which may be a secret.
fn headers(fields: &Fields<'_>) -> Result<BTreeMap<String, String>, FieldError> {
    let invalid = |text: &dyn std::fmt::Display| fields.error("headers", text);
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
    let any = fields.switch("insecure")?.then_some(Trust::Any);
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
