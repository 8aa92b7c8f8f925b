//! What all request handlers use: their state, and the builders of responses.

use std::cell::Cell;
use std::ops::Deref;
use std::rc::Rc;
use std::time::Duration;

use http_body_util::Full;
use hyper::body::Bytes;
use hyper::header::{CONTENT_TYPE, HeaderValue};
use hyper::{Response, StatusCode};
use serde::Serialize;

use crate::api::listener::ListenerName;
use crate::api::problem::Problem;
use crate::api::shared::Shared;
use crate::api::stream::ResponseBody;

/// The state of one listener's request handlers.
pub(in crate::api) struct Context {
    pub(in crate::api) shared: Rc<Shared>,
    pub(in crate::api) listener: ListenerName,
    /// The host names that are allowed in the `Host` header.
    pub(in crate::api) hosts: Vec<String>,
    pub(in crate::api) keep_alive: Duration,
    pub(in crate::api) body_timeout: Duration,
    /// The number of requests that are currently waiting.
    pub(in crate::api) waiting: Rc<Cell<usize>>,
    /// The limit on `waiting`.
    pub(in crate::api) max_waiting: usize,
}

pub(super) type Result<T> = std::result::Result<T, Problem>;

impl Deref for Context {
    type Target = Shared;

    fn deref(&self) -> &Shared {
        &self.shared
    }
}

pub(super) fn unknown_parameter(key: &str, known: &str) -> Problem {
    Problem::invalid(format!(
        "unknown parameter {key:?}; this route accepts {known}"
    ))
}

pub(super) fn json(code: StatusCode, document: &impl Serialize) -> Result<Response<ResponseBody>> {
    let text = serde_json::to_vec(document).expect("all map keys are strings");
    Ok(whole(code, "application/json", text.into()))
}

pub(super) fn whole(
    code: StatusCode,
    media_type: &'static str,
    text: Bytes,
) -> Response<ResponseBody> {
    with_type(code, media_type, ResponseBody::Whole(Full::new(text)))
}

pub(super) fn with_type(
    code: StatusCode,
    media_type: &'static str,
    body: ResponseBody,
) -> Response<ResponseBody> {
    let mut response = Response::new(body);
    *response.status_mut() = code;
    response
        .headers_mut()
        .insert(CONTENT_TYPE, HeaderValue::from_static(media_type));
    response
}

pub(super) fn empty(code: StatusCode) -> Response<ResponseBody> {
    let mut response = Response::new(ResponseBody::Whole(Full::default()));
    *response.status_mut() = code;
    response
}
