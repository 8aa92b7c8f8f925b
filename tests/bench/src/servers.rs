//! Starts real servers and agents on loopback, and times requests to them.

use std::io;
use std::net::{Ipv4Addr, TcpListener, TcpStream};
use std::process::Stdio;
use std::time::{Duration, Instant};

use muster_tests::wait::retry;
use muster_tests::{Agent, TestDir, wait_for_metrics};

/// How long a server, or a route through two servers, may take to become ready.
pub const TIMEOUT: Duration = Duration::from_secs(30);

/// The quantile `part` of sorted times.
pub fn at(times: &[Duration], part: f64) -> Duration {
    times[((times.len() - 1) as f64 * part) as usize]
}

/// Prints a row with the median, the 99th percentile and the maximum.
pub fn show(name: &str, times: &[Duration]) {
    let ms = |part| at(times, part).as_secs_f64() * 1000.0;
    println!(
        "{name:>12} {:>10.3} {:>10.3} {:>10.3}",
        ms(0.5),
        ms(0.99),
        ms(1.0)
    );
}

/// Retries `ask` until it succeeds, then times it `times` times. The result is sorted.
pub fn timed(times: usize, mut ask: impl FnMut() -> io::Result<()>) -> io::Result<Vec<Duration>> {
    retry(TIMEOUT, &mut ask)?;
    let mut taken = Vec::with_capacity(times);
    for _ in 0..times {
        let begun = Instant::now();
        ask()?;
        taken.push(begun.elapsed());
    }
    taken.sort();
    Ok(taken)
}

/// Starts `count` members on loopback, and waits until they see each other.
pub fn start_members(count: usize) -> Vec<Agent> {
    let (dir, mut members) = (TestDir::new(), Vec::<Agent>::new());
    for number in 0..count {
        let join = members
            .first()
            .map(|seed| format!("--join={}", seed.status_field("addr")));
        members.push(Agent::start_custom(
            &dir,
            &format!("n{number}"),
            |command| {
                command.args(["--preset", "local", "--bind", "127.0.0.1:0"]);
                command.args(join).stdout(Stdio::null())
            },
        ));
    }
    let all_alive = format!(r#"muster_members{{state="alive"}} {count}"#);
    for member in &members {
        wait_for_metrics(&member.socket, &[&all_alive]);
    }
    members
}

/// Connects to a port as soon as it is listening.
pub fn connected(port: u16) -> io::Result<TcpStream> {
    let stream = retry(TIMEOUT, || TcpStream::connect((Ipv4Addr::LOCALHOST, port)))?;
    stream.set_nodelay(true)?;
    Ok(stream)
}

/// Ports that are free now.
pub fn free_ports(count: usize) -> io::Result<Vec<u16>> {
    let listeners = (0..count).map(|_| TcpListener::bind((Ipv4Addr::LOCALHOST, 0)));
    let listeners = listeners.collect::<io::Result<Vec<TcpListener>>>()?;
    let ports = listeners.iter().map(|held| Ok(held.local_addr()?.port()));
    ports.collect()
}
