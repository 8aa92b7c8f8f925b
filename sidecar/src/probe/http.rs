//! The request of an HTTP check.

use std::io;
use std::net::TcpStream;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, Waker, ready};

use http_body_util::{BodyExt, Full};
use hyper::body::{Bytes, Incoming};
use hyper::client::conn::http1;
use hyper::header::{
    ACCEPT, CONNECTION, CONTENT_LENGTH, HOST, HeaderName, HeaderValue, TRANSFER_ENCODING,
    USER_AGENT,
};
use hyper::http::response::Parts;
use hyper::http::uri::Authority;
use hyper::{Request, Response};
use muster_swim::AppHealth;
use smol::Async;
use smol::future::{or, pending};
use smol::io::{AsyncRead, AsyncWrite};
use smol_hyper::rt::FuturesIo;

use super::Finding;
use super::tls::{self, CertificateRequest, NO_CLIENT_CERTIFICATE};
use crate::service::{Host, HttpProbe};

/// The most that is read of a response's headers, and of its body.
const RESPONSE_BYTES: usize = 128 * 1024;

/// The most headers of a response.
const HEADERS: usize = 1000;

const NO_RESPONSE: &str = "no HTTP response";

pub(super) async fn run(
    stream: Async<TcpStream>,
    probe: &HttpProbe,
    target: (&Host, u16),
) -> (Finding, Option<Parts>) {
    let request = match request(probe, target) {
        Ok(request) => request,
        Err(error) => {
            return (
                (AppHealth::Failing, format!("invalid request: {error}")),
                None,
            );
        }
    };
    let asked = Arc::<CertificateRequest>::default();
    let response = if probe.is_https {
        let name = probe
            .server_name
            .clone()
            .unwrap_or_else(|| server_name(&request));
        match tls::connect(stream, &name, &probe.trust, &asked).await {
            Ok(stream) => exchange(stream, request).await,
            Err(note) => return ((AppHealth::Failing, note), None),
        }
    } else {
        exchange(stream, request).await
    };
    let status = response
        .as_ref()
        .map(|head| head.status.as_u16())
        .map_err(|cause| *cause);
    (judge(status, probe, &asked), response.ok())
}

fn judge(status: Result<u16, &str>, probe: &HttpProbe, asked: &CertificateRequest) -> Finding {
    let HttpProbe { method, path, .. } = probe;
    match status {
        Ok(200..=299) => (AppHealth::Passing, String::new()),
        Ok(429) => (AppHealth::Warning, format!("HTTP 429: {method} {path}")),
        // With TLS 1.3, a server rejects a client after the handshake. nginx does it with a status.
        Err(NO_RESPONSE) if asked.was_received() => (
            AppHealth::Failing,
            format!("{NO_RESPONSE}: {NO_CLIENT_CERTIFICATE}"),
        ),
        Ok(400) if asked.was_received() => (
            AppHealth::Failing,
            format!("HTTP 400: {NO_CLIENT_CERTIFICATE}"),
        ),
        Ok(status) => (
            AppHealth::Failing,
            format!("HTTP {status}: {method} {path}"),
        ),
        Err(cause) => (AppHealth::Failing, format!("{cause}: {method} {path}")),
    }
}

fn request(
    probe: &HttpProbe,
    (host, port): (&Host, u16),
) -> hyper::http::Result<Request<Full<Bytes>>> {
    let authority = match (probe.is_https, port) {
        (false, 80) | (true, 443) => host.to_string(),
        _ => format!("{host}:{port}"),
    };
    let mut request = Request::builder()
        .method(&probe.method)
        .uri(&probe.path)
        .header(HOST, authority)
        .header(USER_AGENT, "muster-check")
        .header(ACCEPT, "*/*")
        .header(CONNECTION, "close")
        .body(Full::from(probe.body.clone()))?;
    for (name, value) in &probe.headers {
        let (name, value) = (HeaderName::try_from(name)?, HeaderValue::try_from(value)?);
        request.headers_mut().insert(name, value);
    }
    Ok(request)
}

/// The `Host` header without its port. It is empty if that is invalid.
fn server_name(request: &Request<Full<Bytes>>) -> String {
    let authority = Authority::try_from(request.headers()[HOST].as_bytes());
    let name = authority.as_ref().map_or("", Authority::host);
    name.trim_matches(['[', ']']).to_owned()
}

/// Returns the head of the response.
async fn exchange(
    stream: impl AsyncRead + AsyncWrite + Unpin,
    request: Request<Full<Bytes>>,
) -> Result<Parts, &'static str> {
    let no_response = |_| NO_RESPONSE;
    let (mut sender, connection) = http1::Builder::new()
        .title_case_headers(true)
        .allow_spaces_after_header_name_in_responses(true)
        .allow_obsolete_multiline_headers_in_responses(true)
        .ignore_invalid_headers_in_responses(true)
        .max_headers(HEADERS)
        .max_buf_size(RESPONSE_BYTES)
        .handshake(FuturesIo::new(Lenient::new(stream)))
        .await
        .map_err(no_response)?;
    let response = async {
        let mut response = sender.send_request(request).await.map_err(no_response)?;
        let status = response.status();
        match is_complete(&mut response).await || !status.is_success() {
            true => Ok(response.into_parts().0),
            false => Err("incomplete HTTP response"),
        }
    };
    let drive = async {
        // The response reports any error.
        let _ = connection.await;
        pending().await
    };
    or(response, drive).await
}

/// Reads the body, also because closing earlier would make the server log a reset.
async fn is_complete(response: &mut Response<Incoming>) -> bool {
    let headers = response.headers();
    let has_length =
        headers.contains_key(CONTENT_LENGTH) || headers.contains_key(TRANSFER_ENCODING);
    let mut bytes = 0;
    while bytes < RESPONSE_BYTES {
        match response.body_mut().frame().await {
            Some(Ok(frame)) => bytes += frame.data_ref().map_or(0, Bytes::len),
            // Any end of the connection ends a body without a length.
            Some(Err(_)) => return !has_length,
            None => break,
        }
    }
    true
}

/// Accepts two habits of scripts behind `nc` or xinetd, as curl does. They answer without waiting
/// for the request, and may omit the empty line after their headers.
struct Lenient<S> {
    stream: S,
    has_written: bool,
    /// The reader that waits for the request to be written.
    reader: Option<Waker>,
    /// The line ends in a row at the end of the input. It stays at 2 once the headers have ended.
    line_ends: u8,
}

impl<S> Lenient<S> {
    fn new(stream: S) -> Lenient<S> {
        Lenient {
            stream,
            has_written: false,
            reader: None,
            line_ends: 0,
        }
    }
}

impl<S: AsyncRead + Unpin> AsyncRead for Lenient<S> {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut [u8],
    ) -> Poll<io::Result<usize>> {
        if !self.has_written {
            self.reader = Some(context.waker().clone());
            return Poll::Pending;
        }
        let mut count = ready!(Pin::new(&mut self.stream).poll_read(context, buffer))?;
        if let Some(first) = buffer
            .first_mut()
            .filter(|_| count == 0 && self.line_ends == 1)
        {
            (*first, count) = (b'\n', 1);
        }
        self.line_ends =
            buffer[..count]
                .iter()
                .fold(self.line_ends, |ends, byte| match (ends, byte) {
                    (2, _) | (_, b'\r') => ends,
                    (_, b'\n') => ends + 1,
                    _ => 0,
                });
        Poll::Ready(Ok(count))
    }
}

impl<S: AsyncWrite + Unpin> AsyncWrite for Lenient<S> {
    fn poll_write(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        self.has_written = true;
        self.reader.take().into_iter().for_each(Waker::wake);
        Pin::new(&mut self.stream).poll_write(context, bytes)
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_flush(context)
    }

    fn poll_close(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_close(context)
    }
}
