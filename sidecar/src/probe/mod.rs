//! Runs one health check, for the agent's services and for the wrappers' commands.

mod exec;
mod http;
mod redirect;
pub(crate) mod resolver;
mod tcp;
mod tls;
mod tls_faults;
mod trust;

use std::ffi::OsStr;
use std::io;
use std::net::{IpAddr, SocketAddr};
use std::time::Duration;

use muster_swim::AppHealth;
use smol::Timer;
use smol::future::or;

use self::tcp::Handshake;
pub(crate) use self::trust::CA_BYTES;
use crate::service::{Check, Host, HttpProbe, Probe};

/// Until an endpoint first passes, the pause between checks is a tenth of its age, at least this.
pub(crate) const FIRST_PAUSE: Duration = Duration::from_millis(25);

/// The note of a check that its client runs, without a result from that.
const NOT_REPORTED: &str = "no result: the client that runs the check does not report";

/// What a check found, and its note.
pub(crate) type Finding = (AppHealth, String);

/// Runs a check once. A command also gets these variables.
pub(crate) async fn run(check: &Check, host: &Host, variables: &[(&str, &OsStr)]) -> Finding {
    run_within(check, host, variables, &|_| true).await
}

/// The same for a check that may connect only to some addresses.
pub(crate) async fn run_within(
    check: &Check,
    host: &Host,
    variables: &[(&str, &OsStr)],
    permits: &impl Fn(IpAddr) -> bool,
) -> Finding {
    let request = match &check.probe {
        None => return (AppHealth::Passing, String::new()),
        Some(Probe::Reported | Probe::Ttl(_)) => {
            return (AppHealth::Failing, NOT_REPORTED.to_owned());
        }
        Some(Probe::Exec(command)) => return exec::run(command, variables, check.timeout).await,
        Some(Probe::Http(request)) => Some(request),
        Some(Probe::Tcp) => None,
    };
    // The resolver's time does not count against the server.
    let addrs = match locate(host, check.port, permits).await {
        Ok(addrs) => addrs,
        Err(note) => return (AppHealth::Failing, note),
    };
    let probe = async {
        let Some(request) = request else {
            tcp::connect(&addrs, Handshake::HalfOpen).await?;
            return Ok((AppHealth::Passing, String::new()));
        };
        follow(request.clone(), (host.clone(), check.port), addrs, permits).await
    };
    let late = async {
        Timer::after(check.timeout).await;
        Err(io::ErrorKind::TimedOut.into())
    };
    or(probe, late).await.unwrap_or_else(|error: io::Error| {
        (
            AppHealth::Failing,
            format!("{}: {host}:{}", error.kind(), check.port),
        )
    })
}

async fn locate(
    host: &Host,
    port: u16,
    permits: &impl Fn(IpAddr) -> bool,
) -> Result<Vec<SocketAddr>, String> {
    let all = resolver::addresses(host).await?;
    let permitted = all.iter().filter(|address| permits(**address));
    let addrs: Vec<_> = permitted
        .map(|address| SocketAddr::new(*address, port))
        .collect();
    match addrs.is_empty() {
        true => Err(format!(
            "not the host that registered the check: {}",
            all[0]
        )),
        false => Ok(addrs),
    }
}

/// Sends a request, and those that it is redirected to.
async fn follow(
    mut request: HttpProbe,
    mut target: (Host, u16),
    mut addrs: Vec<SocketAddr>,
    permits: &impl Fn(IpAddr) -> bool,
) -> io::Result<Finding> {
    for _ in 0..redirect::REQUESTS {
        let stream = tcp::connect(&addrs, Handshake::Complete).await?;
        let (finding, response) = http::run(stream, &request, (&target.0, target.1)).await;
        let Some(next) = response.and_then(|of| redirect::next(&request, &target, &of)) else {
            return Ok(finding);
        };
        (request, target) = next;
        addrs = match locate(&target.0, target.1, permits).await {
            Ok(addrs) => addrs,
            Err(note) => return Ok((AppHealth::Failing, note)),
        };
    }
    Ok((
        AppHealth::Failing,
        format!("too many redirects: {}", request.path),
    ))
}
