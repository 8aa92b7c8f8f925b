//! The web page, whose files are compiled into the binary. They contain no data about the cluster:
//! the page reads that from the API.

use http_body_util::Full;
use hyper::body::Bytes;
use hyper::header::{CACHE_CONTROL, CONTENT_SECURITY_POLICY, CONTENT_TYPE, LOCATION};
use hyper::{Method, Response, StatusCode};

use super::error::ApiError;

macro_rules! assets {
    ($($name:literal),* $(,)?) => {
        &[$(($name, include_bytes!(concat!("../../ui/", $name)))),*]
    };
}

/// The name and content of each file in `sidecar/ui`.
const ASSETS: &[(&str, &[u8])] = assets![
    "announcer.js",
    "api.js",
    "clock.js",
    "cluster.js",
    "collections.js",
    "connection.js",
    "controls.js",
    "dom.js",
    "evidence.js",
    "format.js",
    "frame.js",
    "health.js",
    "history.js",
    "holders.js",
    "icons.js",
    "incident-list.js",
    "index.html",
    "lanes.css",
    "lanes.js",
    "latency-analysis.js",
    "latency.css",
    "latency.js",
    "layout.css",
    "locks.js",
    "logo.svg",
    "main.js",
    "member.js",
    "outages.js",
    "overview.css",
    "overview.js",
    "problems.js",
    "redraw.js",
    "resources.js",
    "route.js",
    "services.js",
    "shard-owners.js",
    "shard-strip.js",
    "shards.css",
    "shards.js",
    "stream.js",
    "table.js",
    "theme.css",
    "tiles.js",
    "timeline.js",
    "types.js",
    "widgets.css",
    "widgets.js",
];

/// Nothing comes from another origin, no script or style is inline, and no text becomes markup.
const POLICY: &str = "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; \
                      connect-src 'self'; base-uri 'none'; form-action 'none'; \
                      frame-ancestors 'none'; require-trusted-types-for 'script'";

/// Whether a link on another site may lead to this path.
pub(super) fn is_entry(path: &str) -> bool {
    ["/", "/ui", "/ui/"].contains(&path)
}

/// Whether this is the path of one of the page's files.
pub(super) fn is_file(path: &str) -> bool {
    let file = path.strip_prefix("/ui/");
    ASSETS.iter().any(|(name, _)| file == Some(name))
}

/// Answers a request for the page. `None` if the path is not one of its own.
pub(super) fn serve(
    method: &Method,
    path: &str,
) -> Option<Result<Response<Full<Bytes>>, ApiError>> {
    let file = path.strip_prefix("/ui/");
    if file.is_none() && !is_entry(path) {
        return None;
    }
    if method != Method::GET && method != Method::HEAD {
        let detail = format!("{path} supports GET, HEAD, not {method}");
        return Some(Err(ApiError::wrong_method("GET, HEAD", detail)));
    }
    // An upgraded agent must not get the scripts of the earlier release.
    let response = Response::builder().header(CACHE_CONTROL, "no-cache");
    let response = match file {
        // The address is relative, so that it works behind a proxy that adds a prefix.
        None => response
            .status(StatusCode::FOUND)
            .header(LOCATION, "ui/")
            .body(Full::default()),
        Some(file) => {
            let wanted = if file.is_empty() { "index.html" } else { file };
            let (name, content) = ASSETS.iter().find(|(name, _)| *name == wanted)?;
            response
                .header(CONTENT_TYPE, media_type(name))
                .header(CONTENT_SECURITY_POLICY, POLICY)
                .body(Full::new(Bytes::from_static(content)))
        }
    };
    Some(Ok(response.expect("all headers are valid")))
}

fn media_type(name: &str) -> &'static str {
    match name.rsplit_once('.') {
        Some((_, "html")) => "text/html; charset=utf-8",
        Some((_, "css")) => "text/css; charset=utf-8",
        Some((_, "js")) => "text/javascript; charset=utf-8",
        Some((_, "svg")) => "image/svg+xml",
        Some(_) | None => "application/octet-stream",
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn get(path: &str) -> Option<Response<Full<Bytes>>> {
        serve(&Method::GET, path).map(Result::unwrap)
    }

    #[test]
    fn every_file_of_the_page_is_served_with_its_type_and_the_policy() {
        let folder = concat!(env!("CARGO_MANIFEST_DIR"), "/ui");
        for entry in std::fs::read_dir(folder).unwrap() {
            let name = entry.unwrap().file_name().into_string().unwrap();
            let response = get(&format!("/ui/{name}"));
            let response = response.unwrap_or_else(|| panic!("add {name} to ASSETS"));
            assert_ne!(response.headers()[CONTENT_TYPE], "application/octet-stream");
            assert_eq!(response.headers()[CONTENT_SECURITY_POLICY], POLICY);
        }
    }

    #[test]
    fn the_root_leads_to_the_page_and_nothing_else_is_served() {
        for path in ["/", "/ui"] {
            assert_eq!(get(path).unwrap().headers()[LOCATION], "ui/");
        }
        assert_eq!(get("/ui/").unwrap().status(), StatusCode::OK);
        for path in ["/ui/../Cargo.toml", "/ui/nothing.js", "/uix", "/v1/status"] {
            assert!(get(path).is_none(), "{path}");
        }
        let refused = serve(&Method::POST, "/ui/").unwrap().unwrap_err();
        assert_eq!(refused.status(), StatusCode::METHOD_NOT_ALLOWED);
    }
}
