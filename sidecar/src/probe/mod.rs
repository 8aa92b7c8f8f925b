//! Runs one health check, for the agent's services and for the wrappers' commands.

mod exec;

use std::ffi::OsStr;
use std::io;
use std::net::{IpAddr, SocketAddr, TcpStream};
use std::time::Duration;

use muster_swim::AppHealth;
use smol::future::or;
use smol::io::{AsyncReadExt, AsyncWriteExt};
use smol::{Async, Timer};

use crate::service::{Check, Probe};

/// Until an endpoint first passes, the pause between checks is a tenth of its age, at least this.
pub(crate) const FIRST_PAUSE: Duration = Duration::from_millis(25);

/// The most that is read of an HTTP response.
const RESPONSE_BYTES: u64 = 64 * 1024;

/// How long the rest of a response may take once its status is known. Closing earlier would make
/// the server log a reset.
const LINGER: Duration = Duration::from_millis(100);

/// What a check found, and its note.
pub(crate) type Finding = (AppHealth, String);

/// Runs a check once. A command also gets these variables.
pub(crate) async fn run(check: &Check, address: IpAddr, variables: &[(&str, &OsStr)]) -> Finding {
    let addr = SocketAddr::new(address, check.port);
    let failed = |error: io::Error| (AppHealth::Failing, format!("{}: {addr}", error.kind()));
    match &check.probe {
        None => (AppHealth::Passing, String::new()),
        Some(Probe::Tcp) => or(connect(addr), time_out(check.timeout))
            .await
            .map_or_else(failed, |_| (AppHealth::Passing, String::new())),
        Some(Probe::Http(path)) => match or(request(addr, path), time_out(check.timeout)).await {
            Ok((status, stream)) => {
                let rest = async {
                    _ = smol::io::copy(stream.take(RESPONSE_BYTES), smol::io::sink()).await
                };
                or(rest, async { _ = Timer::after(LINGER).await }).await;
                finding_of_status(status, path)
            }
            Err(error) => failed(error),
        },
        Some(Probe::Exec(command)) => exec::run(command, variables, check.timeout).await,
    }
}

async fn time_out<T>(timeout: Duration) -> io::Result<T> {
    Timer::after(timeout).await;
    Err(io::ErrorKind::TimedOut.into())
}

async fn connect(addr: SocketAddr) -> io::Result<Async<TcpStream>> {
    let stream = Async::<TcpStream>::connect(addr).await?;
    // If nobody listens on a local port, the kernel may choose it as the source and connect it to
    // itself.
    match stream.get_ref().local_addr()? == addr {
        true => Err(io::ErrorKind::ConnectionRefused.into()),
        false => Ok(stream),
    }
}

/// Returns the status of the response, or `None` if that is not HTTP.
async fn request(addr: SocketAddr, path: &str) -> io::Result<(Option<u16>, Async<TcpStream>)> {
    let mut stream = connect(addr).await?;
    let request = format!(
        "GET {path} HTTP/1.1\r\nHost: {addr}\r\nUser-Agent: muster-check\r\nAccept: */*\r\nConnection: close\r\n\r\n"
    );
    stream.write_all(request.as_bytes()).await?;
    let (mut head, mut length) = ([0; 1024], 0);
    loop {
        let count = stream.read(&mut head[length..]).await?;
        length += count;
        // Only the status line is needed, so there is no room for headers.
        let mut response = httparse::Response::new(&mut []);
        let parsed = response.parse(&head[..length]);
        if response.code.is_some() || parsed.is_err() || count == 0 {
            return Ok((response.code, stream));
        }
    }
}

fn finding_of_status(status: Option<u16>, path: &str) -> Finding {
    match status {
        Some(200..=299) => (AppHealth::Passing, String::new()),
        Some(429) => (AppHealth::Warning, format!("HTTP 429: GET {path}")),
        Some(status) => (AppHealth::Failing, format!("HTTP {status}: GET {path}")),
        None => (AppHealth::Failing, format!("no HTTP response: GET {path}")),
    }
}
