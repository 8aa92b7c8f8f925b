//! Where a response redirects an HTTP check to.

use hyper::Method;
use hyper::header::LOCATION;
use hyper::http::response::Parts;

use crate::service::{Host, HttpProbe, Url};

/// The most requests of one check.
pub(super) const REQUESTS: usize = 10;

/// `None` if the response is final.
pub(super) fn next(
    sent: &HttpProbe,
    target: &(Host, u16),
    response: &Parts,
) -> Option<(HttpProbe, (Host, u16))> {
    let location = response
        .headers
        .get(LOCATION)
        .filter(|_| sent.follows_redirects)?;
    let mut request = sent.clone();
    match response.status.as_u16() {
        301..=303 if sent.method != Method::HEAD => {
            (request.method, request.body) = (Method::GET, String::new())
        }
        301..=303 | 307 | 308 => {}
        _ => return None,
    }
    let url = Url::parse(&absolute(sent, target, location.to_str().ok()?))?;
    let next = url.target?;
    // The headers may have credentials.
    if next.0 != target.0 || sent.is_https && !url.is_https {
        request.headers.clear();
        request.server_name = None;
    }
    (request.path, request.is_https) = (url.path, url.is_https);
    Some((request, next))
}

fn absolute(sent: &HttpProbe, (host, port): &(Host, u16), location: &str) -> String {
    let scheme = if sent.is_https { "https" } else { "http" };
    let path = sent.path.split('?').next().unwrap_or_default();
    let base = match location.as_bytes() {
        _ if location.starts_with("http://") || location.starts_with("https://") => {
            return location.to_owned();
        }
        [b'/', b'/', ..] => return format!("{scheme}:{location}"),
        [b'/', ..] => "",
        [b'?', ..] => path,
        _ => path.trim_end_matches(|c| c != '/'),
    };
    format!(
        "{scheme}://{host}:{port}{base}{}",
        location.trim_start_matches("./")
    )
}
