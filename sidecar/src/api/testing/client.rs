//! A raw HTTP client that validates each response against the OpenAPI description.

use std::net::{SocketAddr, TcpStream};
use std::os::unix::net::UnixStream;
use std::path::Path;
use std::time::Duration;

use serde_json::Value;
use smol::future::or;
use smol::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};
use smol::{Async, Timer};

use super::openapi::check_response;
pub(crate) use super::reply::Reply;

/// Only a broken test takes this long.
const TIMEOUT: Duration = Duration::from_secs(60);

/// Awaits `future`, and fails the test if it times out.
pub(crate) async fn within<T>(what: &str, future: impl Future<Output = T>) -> T {
    let late = async {
        Timer::after(TIMEOUT).await;
        panic!("{what} took more than {TIMEOUT:?}")
    };
    or(future, late).await
}

trait Bytes: AsyncRead + AsyncWrite + Unpin {}

impl<T: AsyncRead + AsyncWrite + Unpin> Bytes for T {}

/// A connection to the UNIX socket or the TCP listener.
pub(crate) struct Connection {
    stream: Box<dyn Bytes>,
    /// Bytes that were read but not yet consumed.
    buffer: Vec<u8>,
}

impl Connection {
    pub(crate) async fn open(path: &Path) -> Connection {
        let stream = Async::<UnixStream>::connect(path)
            .await
            .expect("the server is listening");
        Connection {
            stream: Box::new(stream),
            buffer: Vec::new(),
        }
    }

    pub(crate) async fn open_tcp(addr: SocketAddr) -> Connection {
        let stream = Async::<TcpStream>::connect(addr)
            .await
            .expect("the server is listening");
        Connection {
            stream: Box::new(stream),
            buffer: Vec::new(),
        }
    }

    /// Sends bytes. Errors are ignored, because the server may have responded and closed already.
    pub(crate) async fn send(&mut self, bytes: &[u8]) {
        let _ = within("sending", self.stream.write_all(bytes)).await;
    }

    /// Sends a request without reading the response.
    pub(crate) async fn ask(&mut self, method: &str, path: &str, headers: &str, body: &[u8]) {
        let length = match body.len() {
            0 => String::new(),
            length => format!("Content-Length: {length}\r\n"),
        };
        let head = format!("{method} {path} HTTP/1.1\r\nHost: muster\r\n{headers}{length}\r\n");
        self.send(&[head.as_bytes(), body].concat()).await;
    }

    /// Reads the status and headers, and leaves the body in the buffer.
    pub(crate) async fn read_head(&mut self) -> Reply {
        let end = loop {
            if let Some(end) = find(&self.buffer, b"\r\n\r\n") {
                break end;
            }
            assert!(
                self.read_more().await > 0,
                "closed within a head: {:?}",
                self.text()
            );
        };
        let head: Vec<u8> = self.buffer.drain(..end + 4).collect();
        let head = String::from_utf8(head).expect("heads are text");
        let mut lines = head.trim_end().split("\r\n");
        let status = lines
            .next()
            .and_then(|line| line.split(' ').nth(1)?.parse().ok());
        let headers = lines
            .filter_map(|line| line.split_once(": "))
            .map(|(key, value)| (key.to_ascii_lowercase(), value.to_owned()))
            .collect();
        Reply {
            status: status.expect("a status line"),
            headers,
            body: Vec::new(),
        }
    }

    /// Reads a complete response.
    pub(crate) async fn read_reply(&mut self, method: &str) -> Reply {
        let mut reply = self.read_head().await;
        let length = reply
            .headers
            .get("content-length")
            .map(|text| text.parse().expect("a number"));
        if method == "HEAD" || reply.status == 204 {
        } else if reply
            .headers
            .get("transfer-encoding")
            .is_some_and(|coding| coding == "chunked")
        {
            while let Some(chunk) = self.read_chunk().await {
                reply.body.extend(chunk);
            }
        } else {
            reply.body = self.take(length.expect("a length")).await;
        }
        reply
    }

    /// Reads the next chunk of a chunked body, or returns `None` at its end.
    pub(crate) async fn read_chunk(&mut self) -> Option<Vec<u8>> {
        let end = loop {
            if let Some(end) = find(&self.buffer, b"\r\n") {
                break end;
            }
            if self.read_more().await == 0 {
                return None;
            }
        };
        let line = String::from_utf8(self.take(end + 2).await).expect("sizes are text");
        let size = usize::from_str_radix(line.trim(), 16).expect("a size of a chunk");
        let mut chunk = self.take(size + 2).await;
        chunk.truncate(size);
        (size > 0).then_some(chunk)
    }

    async fn take(&mut self, bytes: usize) -> Vec<u8> {
        while self.buffer.len() < bytes {
            assert!(
                self.read_more().await > 0,
                "closed within a body: {:?}",
                self.text()
            );
        }
        self.buffer.drain(..bytes).collect()
    }

    async fn read_more(&mut self) -> usize {
        let mut piece = vec![0; 64 * 1024];
        // A reset also ends the stream: the server closed it without reading everything.
        let read = within("reading", self.stream.read(&mut piece))
            .await
            .unwrap_or(0);
        self.buffer.extend_from_slice(&piece[..read]);
        read
    }

    /// Reads until the server closes the connection.
    pub(crate) async fn read_to_end(mut self) -> String {
        while self.read_more().await > 0 {}
        self.text()
    }

    fn text(&self) -> String {
        String::from_utf8_lossy(&self.buffer).into_owned()
    }
}

fn find(bytes: &[u8], wanted: &[u8]) -> Option<usize> {
    bytes
        .windows(wanted.len())
        .position(|window| window == wanted)
}

/// Sends a request on a new connection, and validates the response against the description.
pub(crate) async fn ask(
    socket: &Path,
    method: &str,
    path: &str,
    headers: &str,
    body: &[u8],
) -> Reply {
    let mut connection = Connection::open(socket).await;
    connection.ask(method, path, headers, body).await;
    let reply = connection.read_reply(method).await;
    check_response(method, path, &reply);
    reply
}

pub(crate) async fn get(socket: &Path, path: &str) -> Reply {
    ask(socket, "GET", path, "", b"").await
}

/// An event stream.
pub(crate) struct Stream {
    connection: Connection,
    text: String,
}

/// One message of an event stream.
#[derive(Clone, Debug, Default, PartialEq)]
pub(crate) struct Message {
    pub(crate) id: String,
    pub(crate) event: String,
    pub(crate) data: Value,
    pub(crate) comment: String,
}

impl Stream {
    /// Opens a stream, and asserts that it is accepted. `query` includes the question mark.
    pub(crate) async fn open(socket: &Path, query: &str, headers: &str) -> Stream {
        let path = format!("/v1/events{query}");
        let mut connection = Connection::open(socket).await;
        connection.ask("GET", &path, headers, b"").await;
        let head = connection.read_head().await;
        assert_eq!(head.status, 200, "{head:?}");
        check_response("GET", &path, &head);
        Stream {
            connection,
            text: String::new(),
        }
    }

    /// Reads the next message, or returns `None` at the end of the stream.
    pub(crate) async fn next_block(&mut self) -> Option<Message> {
        loop {
            if let Some(end) = self.text.find("\n\n") {
                let block: String = self.text.drain(..end + 2).collect();
                return Some(parse(block.trim_end()));
            }
            let chunk = self.connection.read_chunk().await?;
            self.text
                .push_str(std::str::from_utf8(&chunk).expect("events are text"));
        }
    }

    /// Reads and validates the next event, or returns `None` at the end of the stream.
    pub(crate) async fn next(&mut self) -> Option<Message> {
        loop {
            let message = self.next_block().await?;
            if !message.data.is_null() {
                super::openapi::check_data(&message.data);
                assert_eq!(message.data["cursor"], message.id.as_str());
                assert_eq!(message.data["type"], message.event.as_str());
                return Some(message);
            }
        }
    }
}

fn parse(block: &str) -> Message {
    let mut message = Message::default();
    for line in block.lines() {
        match line.split_once(':').expect("no line without a colon") {
            ("", comment) => message.comment = comment.trim().to_owned(),
            ("id", id) => message.id = id.trim().to_owned(),
            ("event", event) => message.event = event.trim().to_owned(),
            ("data", data) => {
                assert_eq!(message.data, Value::Null, "data is one line");
                message.data = serde_json::from_str(data).expect("data is JSON");
            }
            ("retry", milliseconds) => drop(milliseconds.trim().parse::<u32>().expect("a number")),
            (other, _) => panic!("a field {other:?} in {block:?}"),
        }
    }
    message
}
