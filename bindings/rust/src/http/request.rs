use std::borrow::Cow;
use std::fmt;

/// A raw HTTP request, for routes that have no method on the client.
///
/// ```no_run
/// # fn main() -> Result<(), muster_client::Error> {
/// use muster_client::{Client, Request};
///
/// let report = Request::new("PUT", "/v1/apps/web/health")
///     .with_body("application/json", br#"{"health":"warning","note":"queue long"}"#);
/// Client::find(None)?.request(&report)?;
/// # Ok(())
/// # }
/// ```
#[derive(Clone, PartialEq, Eq)]
pub struct Request<'a> {
    method: Cow<'a, str>,
    target: Cow<'a, str>,
    /// Complete header lines.
    headers: String,
    /// Media type and content.
    body: Option<(Cow<'a, str>, Cow<'a, [u8]>)>,
}

impl<'a> Request<'a> {
    /// Creates a request without a body. `target` is the percent-encoded path and query.
    pub fn new(method: impl Into<Cow<'a, str>>, target: impl Into<Cow<'a, str>>) -> Request<'a> {
        Request {
            method: method.into(),
            target: target.into(),
            headers: String::new(),
            body: None,
        }
    }

    /// Sets the body. A borrowed body is not copied.
    #[must_use]
    pub fn with_body(
        self,
        media_type: impl Into<Cow<'a, str>>,
        body: impl Into<Cow<'a, [u8]>>,
    ) -> Request<'a> {
        Request {
            body: Some((media_type.into(), body.into())),
            ..self
        }
    }

    /// The HTTP method, such as `GET`.
    pub fn method(&self) -> &str {
        &self.method
    }

    /// The path and query.
    pub fn target(&self) -> &str {
        &self.target
    }

    /// The body, which is empty if none was set.
    pub fn body(&self) -> &[u8] {
        self.body.as_ref().map_or(&[], |(_, body)| body)
    }

    pub(crate) fn with_headers(self, headers: String) -> Request<'a> {
        Request { headers, ..self }
    }

    /// A copy that borrows nothing.
    pub(crate) fn to_static(&self) -> Request<'static> {
        let request = Request::new(self.method.to_string(), self.target.to_string())
            .with_headers(self.headers.clone());
        match &self.body {
            Some((media_type, body)) => request.with_body(media_type.to_string(), body.to_vec()),
            None => request,
        }
    }

    /// Formats the request line and headers. Fails if a part could inject other headers or
    /// requests.
    pub(crate) fn head(&self) -> Result<Vec<u8>, String> {
        self.head_with("")
    }

    /// Like [`Request::head`], with additional header lines.
    pub(crate) fn head_with(&self, headers: &str) -> Result<Vec<u8>, String> {
        let is_token = |byte: u8| byte.is_ascii_alphabetic();
        if self.method.is_empty() || !self.method.bytes().all(is_token) {
            let method = &self.method;
            return Err(format!(
                "the method {method:?} is invalid: use only ASCII letters"
            ));
        }
        let visible = |byte: u8| byte.is_ascii_graphic();
        if !self.target.starts_with('/') || !self.target.bytes().all(visible) {
            let target = &self.target;
            return Err(format!(
                "the path {target:?} must begin with a slash and be percent-encoded"
            ));
        }
        let mut head = format!(
            "{} {} HTTP/1.1\r\nhost: muster\r\nuser-agent: muster-client/{}\r\n{headers}",
            self.method.to_ascii_uppercase(),
            self.target,
            env!("CARGO_PKG_VERSION"),
        );
        head.push_str(&self.headers);
        if let Some((media_type, _)) = &self.body {
            let allowed = |byte: u8| visible(byte) || byte == b' ';
            if media_type.trim().is_empty() || !media_type.bytes().all(allowed) {
                return Err(format!(
                    "the content type {media_type:?} is invalid: use only visible ASCII and spaces"
                ));
            }
            head.push_str(&format!("content-type: {media_type}\r\n"));
        }
        if self.takes_answers() {
            head.push_str("transfer-encoding: chunked\r\n");
        } else if self.body.is_some() || self.method != "GET" {
            head.push_str(&format!("content-length: {}\r\n", self.body().len()));
        }
        head.push_str("\r\n");
        Ok(head.into_bytes())
    }

    /// Whether this request opens an inbox that takes answers, so that its body stays open.
    pub(crate) fn takes_answers(&self) -> bool {
        let inbox = self.target().strip_prefix("/v1/inbox/");
        let query = inbox.and_then(|inbox| Some(inbox.split_once('?')?.1));
        self.body().is_empty()
            && query.is_some_and(|query| query.split('&').any(|pair| pair == "answers=true"))
    }
}

/// Omits the body, which may be a key.
impl fmt::Debug for Request<'_> {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (method, target, bytes) = (&self.method, &self.target, self.body().len());
        write!(formatter, "{method} {target} with {bytes} bytes")
    }
}
