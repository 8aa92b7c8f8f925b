//! A minimal HTTP/1.1 client for UNIX sockets.

use std::io::{Read, Write};
use std::os::unix::net::UnixStream;
use std::path::Path;
use std::time::Duration;

use serde::de::DeserializeOwned;

use crate::view::{CoordinatorView, View};
use crate::wait_for;

/// Far longer than a live agent needs. It keeps a paused agent from hanging the test.
const TIMEOUT: Duration = Duration::from_secs(5);

/// Sends a request without a body, and returns the status and the response body.
///
/// # Errors
/// The connection fails or times out, or the response is not HTTP.
pub(crate) fn request(socket: &Path, method: &str, path: &str) -> Result<(u16, String), String> {
    send(socket, method, path)?.answer()
}

/// Like [`request`], but a status other than 2xx is an error.
pub(crate) fn body(socket: &Path, method: &str, path: &str) -> Result<String, String> {
    match request(socket, method, path)? {
        (200..300, body) => Ok(body),
        (status, body) => Err(format!("{status}: {body}")),
    }
}

/// Sends a GET request, and parses the response as JSON.
pub(crate) fn get<T: DeserializeOwned>(socket: &Path, path: &str) -> Result<T, String> {
    let body = body(socket, "GET", path)?;
    serde_json::from_str(&body).map_err(|error| format!("{path}: {error}: {body}"))
}

/// Fetches a member list from a socket, for threads that cannot borrow the host.
///
/// # Errors
/// The request fails, or the response is malformed.
pub fn members_at(socket: &Path, path: &str) -> Result<View, String> {
    get(socket, path)
}

/// Fetches the coordinator's epoch from a socket, for threads that cannot borrow the host.
///
/// # Errors
/// The request fails, or there is no coordinator.
pub fn epoch_at(socket: &Path) -> Result<u64, String> {
    get(socket, "/v1/coordinator").map(|coordinator: CoordinatorView| coordinator.epoch)
}

/// Waits until the agent's metrics have all of these samples, each with a whole number.
pub fn wait_for_metrics(socket: &Path, lines: &[&str]) {
    let metrics = || body(socket, "GET", "/metrics").unwrap_or_else(|error| error);
    wait_for(&lines.join(", "), metrics, || {
        let page = metrics();
        let is_there = |wanted: &&str| page.lines().any(|line| line == format!("{wanted}.0"));
        lines.iter().all(is_there).then_some(())
    });
}

/// Sends a request without waiting for the response. A paused agent reads it when it resumes.
///
/// # Errors
/// The agent is not listening.
pub(crate) fn send(socket: &Path, method: &str, path: &str) -> Result<PendingRequest, String> {
    let what = format!("{method} {path} at {}", socket.display());
    match write(socket, method, path) {
        Ok(stream) => Ok(PendingRequest { what, stream }),
        Err(error) => Err(format!("{what}: {error}")),
    }
}

/// A request whose response has not been read yet.
#[derive(Debug)]
pub struct PendingRequest {
    what: String,
    stream: UnixStream,
}

impl PendingRequest {
    /// Reads the status and the body of the response.
    ///
    /// # Errors
    /// The read times out, or the response is not HTTP.
    pub fn answer(mut self) -> Result<(u16, String), String> {
        let mut answer = String::new();
        let read = self.stream.read_to_string(&mut answer);
        read.map_err(|error| format!("{}: {error}", self.what))?;
        parse(&answer).ok_or_else(|| format!("{}: not an HTTP response: {answer:.200}", self.what))
    }
}

fn write(socket: &Path, method: &str, path: &str) -> std::io::Result<UnixStream> {
    let mut stream = UnixStream::connect(socket)?;
    stream.set_read_timeout(Some(TIMEOUT))?;
    stream.set_write_timeout(Some(TIMEOUT))?;
    let request = format!(
        "{method} {path} HTTP/1.1\r\nHost: muster\r\nContent-Length: 0\r\nConnection: close\r\n\r\n"
    );
    stream.write_all(request.as_bytes())?;
    Ok(stream)
}

fn parse(answer: &str) -> Option<(u16, String)> {
    let (head, body) = answer.split_once("\r\n\r\n")?;
    let status = head.strip_prefix("HTTP/1.1 ")?.get(..3)?.parse().ok()?;
    if head
        .to_ascii_lowercase()
        .contains("transfer-encoding: chunked")
    {
        return Some((status, dechunk(body)?));
    }
    Some((status, body.to_owned()))
}

fn dechunk(mut rest: &str) -> Option<String> {
    let mut body = String::new();
    loop {
        let (size, after) = rest.split_once("\r\n")?;
        let size = usize::from_str_radix(size.trim(), 16).ok()?;
        if size == 0 {
            return Some(body);
        }
        body.push_str(after.get(..size)?);
        rest = after.get(size..)?.strip_prefix("\r\n")?;
    }
}

#[cfg(test)]
mod tests {
    use super::parse;

    #[test]
    fn a_body_is_read_whole_or_in_chunks() {
        let whole = "HTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\n{}";
        assert_eq!(parse(whole), Some((200, "{}".to_owned())));
        let chunked =
            "HTTP/1.1 404 No\r\nTransfer-Encoding: chunked\r\n\r\n2\r\n{\"\r\n1\r\n}\r\n0\r\n\r\n";
        assert_eq!(parse(chunked), Some((404, "{\"}".to_owned())));
        assert_eq!(parse("nonsense"), None);
    }
}
