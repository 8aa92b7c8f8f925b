//! Benchmarks acquiring and releasing a lock, against etcd.

use std::fmt::Write as _;
use std::io::{self, BufRead, BufReader, Read, Write};
use std::net::TcpStream;
use std::process::{Command, ExitCode};
use std::time::Duration;

use muster_benches::rows::Options;
use muster_benches::servers::{at, connected, free_ports, show, start_members, timed};
use muster_client::WantedLock;
use muster_tests::Running;
use tempfile::TempDir;

/// The number of members, and of etcd servers.
const SERVERS: usize = 3;

fn main() -> ExitCode {
    match measure() {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            eprintln!("bench-locks: {error}");
            ExitCode::FAILURE
        }
    }
}

fn measure() -> io::Result<()> {
    let options = Options::parse().map_err(io::Error::other)?;
    if options.only_members().is_some() || !options.wants("a lock taken and freed") {
        return Ok(());
    }
    let times = if options.smoke { 50 } else { 1_000 };
    println!("\na lock taken and freed, one after the other");
    println!(
        "{:>12} {:>10} {:>10} {:>10}",
        "", "ms median", "ms 99 %", "ms most"
    );
    let ours = muster(times)?;
    show("muster", &ours);
    match etcd(times) {
        Ok(theirs) => {
            show("etcd", &theirs);
            let ratio = |part| at(&ours, part).as_secs_f64() / at(&theirs, part).as_secs_f64();
            println!("{:>12} {:>10.2} {:>10.2}", "ratio", ratio(0.5), ratio(0.99));
        }
        Err(error) => println!("{:>12} not measured: {error}", "etcd"),
    }
    Ok(())
}

fn muster(times: usize) -> io::Result<Vec<Duration>> {
    let members = start_members(SERVERS);
    let client = members[SERVERS - 1].client();
    let wanted = WantedLock::new("bench");
    timed(times, || {
        client.acquire(&wanted).map(drop).map_err(io::Error::other)
    })
}

fn etcd(times: usize) -> io::Result<Vec<Duration>> {
    let (ports, folder) = (free_ports(2 * SERVERS)?, TempDir::new()?);
    let url = |at: usize| format!("http://127.0.0.1:{}", ports[at]);
    let mut all = String::new();
    for number in 0..SERVERS {
        let _ = write!(all, "s{number}={},", url(SERVERS + number));
    }
    let server = |number: usize| {
        let (client, peer) = (url(number), url(SERVERS + number));
        let mut command = Command::new("etcd");
        command
            .arg(format!("--name=s{number}"))
            .arg(format!("--initial-cluster={}", all.trim_end_matches(',')))
            .arg(format!("--listen-peer-urls={peer}"))
            .arg(format!("--initial-advertise-peer-urls={peer}"))
            .arg(format!("--listen-client-urls={client}"))
            .arg(format!("--advertise-client-urls={client}"))
            .arg("--data-dir")
            .arg(folder.path().join(format!("s{number}")));
        Running::start_silent(&mut command)
    };
    let _servers = (0..SERVERS).map(server).collect::<io::Result<Vec<_>>>()?;
    let mut client = BufReader::new(connected(ports[SERVERS - 1])?);
    let mut lease = String::new();
    timed(times, || {
        if lease.is_empty() {
            let granted = post(&mut client, "/v3/lease/grant", r#"{"TTL":600}"#)?;
            lease = field(&granted, "ID")?;
        }
        let lock = format!(r#"{{"name":"YmVuY2g=","lease":"{lease}"}}"#);
        let held = post(&mut client, "/v3/lock/lock", &lock)?;
        let free = format!(r#"{{"key":"{}"}}"#, field(&held, "key")?);
        post(&mut client, "/v3/lock/unlock", &free).map(drop)
    })
}

/// Sends a POST request on an open connection.
fn post(client: &mut BufReader<TcpStream>, path: &str, body: &str) -> io::Result<String> {
    let length = body.len();
    let request =
        format!("POST {path} HTTP/1.1\r\nHost: etcd\r\nContent-Length: {length}\r\n\r\n{body}");
    client.get_mut().write_all(request.as_bytes())?;
    let (mut status, mut length) = (String::new(), 0);
    client.read_line(&mut status)?;
    loop {
        let mut line = String::new();
        client.read_line(&mut line)?;
        let line = line.trim_end().to_ascii_lowercase();
        if line.is_empty() {
            break;
        }
        if let Some(value) = line.strip_prefix("content-length: ") {
            length = value.parse().map_err(io::Error::other)?;
        }
    }
    let mut answer = vec![0; length];
    client.read_exact(&mut answer)?;
    let answer = String::from_utf8_lossy(&answer).into_owned();
    match status.contains(" 200 ") {
        true => Ok(answer),
        false => Err(io::Error::other(format!("{status}{answer}"))),
    }
}

/// Extracts a string field from a JSON response.
fn field(answer: &str, name: &str) -> io::Result<String> {
    let start = format!("\"{name}\":\"");
    let value = answer
        .split_once(&start)
        .and_then(|(_, rest)| rest.split_once('"'));
    let missing = || io::Error::other(format!("no {name} in {answer}"));
    value.map(|(value, _)| value.to_owned()).ok_or_else(missing)
}
