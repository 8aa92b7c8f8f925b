//! Checks that an idle agent does not allocate. This file has only one test, because the allocation
//! counters are global to the process.

use std::alloc::System;
use std::ffi::OsString;
use std::io::{Read, Write};
use std::net::{TcpListener, UdpSocket};
use std::os::unix::net::UnixStream;
use std::path::Path;
use std::process::{Child, Command, Stdio};
use std::thread;
use std::time::{Duration, Instant};

use clap::{Args as _, FromArgMatches as _};
use muster_sidecar::daemon;
use muster_sidecar::settings::{Flags, Settings};
use stats_alloc::{INSTRUMENTED_SYSTEM, Region, StatsAlloc};

#[global_allocator]
static COUNTING: &StatsAlloc<System> = &INSTRUMENTED_SYSTEM;

/// A generous timeout, even for a busy machine.
const DEADLINE: Duration = Duration::from_secs(60);

/// Long enough for each member to ping every other member several times, and short enough to fit
/// between two checks of the key file, which do allocate.
const QUIET: Duration = Duration::from_secs(3);

/// Another member, in a separate process.
struct Peer(Child);

impl Drop for Peer {
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

fn program() -> OsString {
    std::env::var_os("CARGO_BIN_EXE_muster").expect("Cargo sets this variable")
}

fn start_peer(name: &str, addresses: &[&str], folder: &Path) -> Peer {
    let mut command = Command::new(program());
    command.args(["agent", "--preset", "local", "--name", name]);
    command.arg("--key-file").arg(folder.join("keys"));
    command
        .args(addresses)
        .arg("--socket")
        .arg(folder.join(name));
    let child = command.stdin(Stdio::null()).stdout(Stdio::null()).spawn();
    Peer(child.expect("the built program can be run"))
}

fn make_key(file: &Path) {
    let mut command = Command::new(program());
    let status = command.args(["keys", "generate"]).arg(file).status();
    assert!(
        status.is_ok_and(|status| status.success()),
        "the key is generated"
    );
}

/// The agent's member counts by state, as JSON.
fn member_counts(socket: &Path) -> Option<String> {
    let mut stream = UnixStream::connect(socket).ok()?;
    let request = b"GET /v1/status HTTP/1.1\r\nhost: m\r\nconnection: close\r\n\r\n";
    stream.write_all(request).ok()?;
    let mut text = String::new();
    stream.read_to_string(&mut text).ok()?;
    let body = text.lines().last()?;
    let status: serde_json::Value = serde_json::from_str(body).ok()?;
    Some(status["members"].to_string())
}

fn run_agent(arguments: Vec<String>) {
    let command = Flags::augment_args(clap::Command::new("agent").no_binary_name(true));
    let matches = command.try_get_matches_from(arguments);
    let flags = Flags::from_arg_matches(&matches.expect("valid flags"));
    let settings = Settings::load_with(flags.expect("valid flags"), |_| None);
    thread::spawn(|| daemon::run(settings.expect("valid settings")));
}

/// An address for an agent that starts later. The port is below the ephemeral range, which starts
/// at 32768, so that no connection takes it in the meantime.
fn free_addr() -> String {
    let first = 20_000 + std::process::id() % 10_000;
    let mut addrs = (first..32_768).map(|port| format!("127.0.0.1:{port}"));
    let free = addrs.find(|addr| UdpSocket::bind(addr).is_ok() && TcpListener::bind(addr).is_ok());
    free.expect("a free port")
}

/// Covers receiving a datagram, sending the reply, and all timers. An idle member must spend no
/// time in the allocator, and its heap must not grow.
#[test]
fn a_quiet_member_allocates_nothing() {
    let folder = tempfile::tempdir().expect("a temporary directory");
    let addr = free_addr();
    let socket = folder.path().join("own");
    let path = socket.display().to_string();
    let keys = folder.path().join("keys");
    make_key(&keys);
    // Non-voting, because a voter allocates for its periodic consensus messages.
    let own = ["--preset", "local", "--name", "own", "--non-voting"];
    let own = own.map(str::to_owned).into_iter();
    let own = own.chain(["--key-file".to_owned(), keys.display().to_string()]);
    let addresses =
        ["--bind", "127.0.0.1:0", "--join", &addr, "--socket", &path].map(str::to_owned);
    run_agent(own.chain(addresses).collect());
    let others = ["--bind", "127.0.0.1:0", "--join", &addr];
    let _peers = [
        ("a", &["--bind", &addr][..]),
        ("b", &others),
        ("c", &others),
    ]
    .map(|(name, addresses)| start_peer(name, addresses, folder.path()));
    let start = Instant::now();
    let all_alive = |member_counts: &str| member_counts.starts_with(r#"{"alive":4,"#);
    loop {
        let before = member_counts(&socket);
        // Let the agent finish handling the status request before the measurement starts.
        thread::sleep(QUIET / 10);
        let region = Region::new(COUNTING);
        thread::sleep(QUIET);
        let change = region.change();
        let count = change.allocations + change.reallocations;
        let is_whole = before.as_deref().is_some_and(all_alive) && member_counts(&socket) == before;
        if count == 0 && is_whole {
            return;
        }
        let state = format!("{count} allocations in {QUIET:?}, members {before:?}");
        assert!(start.elapsed() < DEADLINE, "{state}");
        eprintln!("{state}");
    }
}
