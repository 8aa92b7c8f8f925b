//! The TCP listener, which serves the web page and the read-only API, and rejects cross-site
//! requests.
//!
//! It has no authentication, so any client that can connect has read access. That includes a
//! browser on this host, acting for any page that it shows. Three measures keep such pages out. No
//! CORS header is ever sent, so a page cannot read a response. A cross-site request carries
//! `Origin` or `Sec-Fetch-Site`, and is rejected. A DNS rebinding attack uses the page's own host
//! name, so `Host` must be an IP address, `localhost` or a name in `http_hosts`.

use std::io;
use std::net::{IpAddr, SocketAddr, TcpListener};

use hyper::header::{HOST, HeaderMap, HeaderValue, ORIGIN};
use hyper::http::request::Parts;
use hyper::http::uri::Authority;
use hyper::{Method, Version};
use muster_peer::fork::ProcessLocal;
use smol::Async;

use crate::api::error::{ApiError, Kind};

/// The API's TCP listener.
#[derive(Debug)]
pub(crate) struct HttpListener {
    pub(crate) inner: Async<ProcessLocal<TcpListener>>,
    addr: SocketAddr,
}

/// The TCP listeners of an agent.
#[derive(Debug, Default)]
pub(crate) struct TcpListeners {
    /// Serves the web page and all read-only routes.
    pub(crate) http: Option<HttpListener>,
    /// Serves only the health checks and the metrics.
    pub(crate) monitoring: Option<HttpListener>,
}

/// The TCP address could not be bound. Nothing was changed.
#[derive(Debug, thiserror::Error)]
#[error("cannot serve HTTP on {addr}: {error}; choose another address with --http")]
pub(crate) struct HttpError {
    addr: SocketAddr,
    error: io::Error,
}

impl HttpError {
    pub(crate) fn into_cause(self) -> io::Error {
        self.error
    }
}

impl HttpListener {
    /// The bound address. If port 0 was requested, it has the port that the kernel chose.
    pub(crate) fn addr(&self) -> SocketAddr {
        self.addr
    }
}

pub(crate) fn bind_http(addr: SocketAddr) -> Result<HttpListener, HttpError> {
    let listener = ProcessLocal::open(|| TcpListener::bind(addr));
    let bound = listener.and_then(Async::new).and_then(|inner| {
        let addr = inner.get_ref().local_addr()?;
        Ok(HttpListener { inner, addr })
    });
    bound.map_err(|error| HttpError { addr, error })
}

/// Rejects a request that a page of another site may have sent.
pub(crate) fn check(head: &Parts, hosts: &[String]) -> Result<(), ApiError> {
    let requested = host_header(head)?;
    for host in head.uri.authority().into_iter().chain(&requested) {
        check_host(host.host(), hosts)?;
    }
    // A browser sends `Origin` for a script module, and behind a proxy that rewrites `Host` the two
    // differ. The page's files have no data, and its API requests have no `Origin`.
    if !crate::api::ui::is_file(head.uri.path()) {
        check_origin(&head.headers, requested.as_ref())?;
    }
    match is_link_to_page(head) {
        true => Ok(()),
        false => check_site(&head.headers),
    }
}

/// Whether the user has followed a link to the web page. The linking site cannot read the response,
/// which has no data anyway, and the page's own requests are then same-origin.
fn is_link_to_page(head: &Parts) -> bool {
    let is = |name, expected| {
        head.headers
            .get(name)
            .is_some_and(|value| value == expected)
    };
    head.method == Method::GET
        && crate::api::ui::is_entry(head.uri.path())
        && is("sec-fetch-mode", "navigate")
        && is("sec-fetch-dest", "document")
}

/// The request's single `Host`. HTTP/1.0 does not require one, and health checks often omit it.
/// Browsers always send it, so such a request cannot be a case of DNS rebinding.
fn host_header(head: &Parts) -> Result<Option<Authority>, ApiError> {
    if head.version == Version::HTTP_10 && !head.headers.contains_key(HOST) {
        return Ok(None);
    }
    let mut values = head.headers.get_all(HOST).iter();
    let host = match (values.next(), values.next()) {
        (Some(host), None) => host.to_str().ok().and_then(|host| host.parse().ok()),
        (Some(_), Some(_)) | (None, _) => None,
    };
    let host = host.filter(|host: &Authority| !host.as_str().contains('@'));
    host.map(Some).ok_or_else(|| {
        ApiError::invalid(
            "the request needs exactly one valid Host header, such as `Host: 127.0.0.1`",
        )
    })
}

/// IP addresses are always allowed, because DNS rebinding needs a host name.
fn check_host(host: &str, hosts: &[String]) -> Result<(), ApiError> {
    let bare = host
        .strip_prefix('[')
        .and_then(|rest| rest.strip_suffix(']'))
        .unwrap_or(host);
    let name = bare.to_ascii_lowercase();
    let is_ours = bare.parse::<IpAddr>().is_ok() || name == "localhost" || hosts.contains(&name);
    if is_ours {
        return Ok(());
    }
    let detail = format!(
        "the host name {host:?} is not allowed; use the agent's IP address, or start it with \
         `--http-hosts {name}`"
    );
    Err(ApiError::new(Kind::WrongHost, detail))
}

/// Allows only same-origin requests.
fn check_origin(headers: &HeaderMap, requested: Option<&Authority>) -> Result<(), ApiError> {
    let own = |origin: &HeaderValue| {
        let text = origin.to_str().unwrap_or_default();
        let (_, site) = text.split_once("://").unwrap_or_default();
        requested.is_some_and(|requested| site.eq_ignore_ascii_case(requested.as_str()))
    };
    match headers.get_all(ORIGIN).iter().find(|origin| !own(origin)) {
        None => Ok(()),
        Some(origin) => Err(cross_site("Origin", origin)),
    }
}

/// Checks the browser's `Sec-Fetch-Site` header. `none` means that the user typed the address.
fn check_site(headers: &HeaderMap) -> Result<(), ApiError> {
    let mut sites = headers.get_all("sec-fetch-site").iter();
    match sites.find(|site| *site != "same-origin" && *site != "none") {
        None => Ok(()),
        Some(site) => Err(cross_site("Sec-Fetch-Site", site)),
    }
}

fn cross_site(field: &str, value: &HeaderValue) -> ApiError {
    let detail = format!(
        "cross-site requests are not allowed ({field}: {value:?}); open the address directly, or \
         use a client other than a browser"
    );
    ApiError::new(Kind::CrossSite, detail)
}

#[cfg(test)]
mod tests;
