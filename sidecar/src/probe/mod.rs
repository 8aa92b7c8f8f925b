//! Runs one health check, for the agent's services and for the wrappers' commands.

mod exec;
mod http;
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
use crate::service::{Check, Host, Probe};

/// Until an endpoint first passes, the pause between checks is a tenth of its age, at least this.
pub(crate) const FIRST_PAUSE: Duration = Duration::from_millis(25);

/// The note of a check that its client runs, without a result from that.
const NOT_REPORTED: &str = "no result: the client that runs the check does not report";

/// What a check found, and its note.
pub(crate) type Finding = (AppHealth, String);

/// Runs a check once. A command also gets these variables.
pub(crate) async fn run(check: &Check, host: &Host, variables: &[(&str, &OsStr)]) -> Finding {
    let request = match &check.probe {
        None => return (AppHealth::Passing, String::new()),
        Some(Probe::Reported) => return (AppHealth::Failing, NOT_REPORTED.to_owned()),
        Some(Probe::Exec(command)) => return exec::run(command, variables, check.timeout).await,
        Some(Probe::Http(request)) => Some(request),
        Some(Probe::Tcp) => None,
    };
    let addr = |address: IpAddr| SocketAddr::new(address, check.port);
    let addrs: Vec<SocketAddr> = host.addresses().into_iter().map(addr).collect();
    let probe = async {
        let Some(request) = request else {
            tcp::connect(&addrs, Handshake::HalfOpen).await?;
            return Ok((AppHealth::Passing, String::new()));
        };
        let stream = tcp::connect(&addrs, Handshake::Complete).await?;
        Ok(http::run(stream, request, (host, check.port)).await)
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
