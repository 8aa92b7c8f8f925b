//! Runs the health check of one service, and reports each result to the node.

use std::future::poll_fn;
use std::io::{self, Read};
use std::net::{IpAddr, SocketAddr, TcpStream};
use std::path::Path;
use std::time::{Duration, Instant};

use muster_swim::{AppHealth, Attachment, CheckResult};
use rustix::process::Pid;
use smol::future::or;
use smol::io::{AsyncReadExt, AsyncWriteExt};
use smol::{Async, Timer};

use super::super::apps::fit_note;
use super::exec;
use crate::agent::blocking;
use crate::agent::handle::Handle;
use crate::agent::process_watch::ProcessWatch;
use crate::service::{Check, Probe, ServiceSpec};

/// Until an endpoint first passes, the pause between checks is a tenth of its age, at least this.
const FIRST_PAUSE: Duration = Duration::from_millis(25);

/// The most that is read of an HTTP response.
const RESPONSE_BYTES: u64 = 64 * 1024;

/// How long the rest of a response may take once its status is known. Closing earlier would make
/// the server log a reset.
const LINGER: Duration = Duration::from_millis(100);

/// What a check found, and its note.
pub(super) type Finding = (AppHealth, String);

/// Runs until the attachment ends. `address` is where to connect.
pub(super) async fn run(
    handle: Handle,
    spec: ServiceSpec,
    attachment: Attachment,
    address: IpAddr,
) {
    let mut process: Option<ProcessWatch> = None;
    let (mut starting_since, mut passes) = (Some(Instant::now()), 0);
    let mut pause = Duration::ZERO;
    loop {
        let began = Instant::now();
        let due = Timer::after(pause);
        let check = async {
            due.await;
            Some(probe(&spec.check, address).await)
        };
        let result = match (&mut process, &spec.pid_file) {
            (Some(watch), _) => or(
                async {
                    poll_fn(|context| watch.poll_exit(context)).await;
                    None
                },
                check,
            )
            .await
            .map(result_of),
            (None, None) => check.await.map(result_of),
            (None, Some(path)) => {
                Timer::after(pause).await;
                match watch_process(path).await {
                    Ok(watch) => {
                        (process, pause) = (Some(watch), Duration::ZERO);
                        continue;
                    }
                    Err(why) => Some((
                        AppHealth::Failing,
                        CheckResult::Exited(fit_note(&why).into_owned()),
                    )),
                }
            }
        };
        let Some((health, result)) = result else {
            // The file may already name a successor, as after an upgrade of nginx.
            (process, pause, starting_since) = (None, Duration::ZERO, Some(Instant::now()));
            continue;
        };
        let took = began.elapsed().saturating_sub(pause);
        handle.directory().counters.checks[health as usize].increment();
        let app = spec.app.clone();
        let reported = handle
            .change_service(move |node, now| node.report_check(&app, attachment, &result, now));
        if reported.await.is_err() {
            return;
        }
        passes = if health == AppHealth::Failing {
            0
        } else {
            passes + 1
        };
        starting_since.take_if(|_| passes >= spec.check.thresholds.successes);
        let interval = spec.check.interval;
        let interval = starting_since.map_or(interval, |since| {
            (since.elapsed() / 10).clamp(FIRST_PAUSE, interval)
        });
        pause = interval.saturating_sub(took).max(FIRST_PAUSE);
    }
}

fn result_of((health, note): Finding) -> (AppHealth, CheckResult) {
    let note = fit_note(&note).into_owned();
    let result = match health {
        AppHealth::Passing => CheckResult::Passed,
        AppHealth::Warning => CheckResult::Warned(note),
        AppHealth::Failing => CheckResult::Failed(note),
    };
    (health, result)
}

async fn probe(check: &Check, address: IpAddr) -> Finding {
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
        Some(Probe::Exec(command)) => exec::run(command.clone(), check.timeout).await,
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

/// Starts to watch the running process that a PID file names in its first line.
async fn watch_process(path: &Path) -> Result<ProcessWatch, String> {
    let file = path.to_owned();
    let read = blocking::run(move || {
        let mut text = String::new();
        std::fs::File::open(file)?
            .take(32)
            .read_to_string(&mut text)
            .map(|_| text)
    });
    let path = path.display();
    let text = read
        .await
        .map_err(|error| format!("cannot read the PID file: {path}: {error}"))?;
    let number = text
        .split_whitespace()
        .next()
        .and_then(|word| word.parse().ok());
    let pid = number.filter(|number| *number > 0).and_then(Pid::from_raw);
    let pid = pid.ok_or_else(|| format!("no process ID in the PID file: {path}"))?;
    let watch = ProcessWatch::new(pid)
        .ok()
        .and_then(ProcessWatch::if_running);
    watch.ok_or_else(|| {
        format!(
            "the process is not running: {} from {path}",
            pid.as_raw_nonzero()
        )
    })
}
