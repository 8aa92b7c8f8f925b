//! What all request handlers use: their state, and the builders of responses.

use std::error::Error;
use std::ops::Deref;
use std::rc::Rc;
use std::time::Duration;

use http_body_util::Full;
use hyper::body::{Body, Bytes};
use hyper::header::{CACHE_CONTROL, CONTENT_TYPE, HeaderValue};
use hyper::{Response, StatusCode};
use serde::Serialize;

use crate::api::body::ResponseBody;
use crate::api::error::ApiError;
use crate::api::listener::{Caller, ListenerName};
use crate::api::state::Shared;

/// The media type of JSON lines.
const LINES: &str = "application/x-ndjson";

/// The state of one listener's request handlers.
pub(crate) struct Handler {
    pub(crate) shared: Rc<Shared>,
    pub(crate) listener: ListenerName,
    pub(crate) keep_alive: Duration,
    pub(crate) body_timeout: Duration,
}

pub(super) type Result<T, E = ApiError> = std::result::Result<T, E>;

/// The body of a request, from hyper or from a test.
pub(crate) trait RequestBody:
    Body<Data = Bytes, Error: Error + Send + Sync + 'static>
{
}

impl<B: Body<Data = Bytes, Error: Error + Send + Sync + 'static>> RequestBody for B {}

impl Handler {
    /// The name of a local caller's user.
    pub(super) async fn user_of(&self, caller: &Caller) -> Option<String> {
        Some(self.user_names.of(caller.peer()?.uid).await)
    }
}

impl Deref for Handler {
    type Target = Shared;

    fn deref(&self) -> &Shared {
        &self.shared
    }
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

pub(super) fn lines(body: ResponseBody) -> Response<ResponseBody> {
    let mut response = with_type(StatusCode::OK, LINES, body);
    let headers = response.headers_mut();
    headers.insert(CACHE_CONTROL, HeaderValue::from_static("no-store"));
    response
}
