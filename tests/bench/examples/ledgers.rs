//! Benchmarks ledger writes with one copy, against a Redis `SET` with one replica, and the
//! ledger of a lock against another ledger.

use std::io::{self, BufRead, BufReader, Write};
use std::net::TcpStream;
use std::process::{Command, ExitCode};
use std::time::{Duration, Instant};

use muster_benches::rows::Options;
use muster_benches::servers::{at, connected, free_ports, show, start_members, timed};
use muster_client::WantedLock;
use muster_tests::{DEADLINE, Running, wait};
use tempfile::TempDir;

/// The size of the ledger.
const BYTES: usize = 1024;

fn main() -> ExitCode {
    match measure() {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            eprintln!("bench-ledgers: {error}");
            ExitCode::FAILURE
        }
    }
}

fn measure() -> io::Result<()> {
    let options = Options::parse().map_err(io::Error::other)?;
    if options.only_members().is_some() || !options.wants("a ledger that another one holds") {
        return Ok(());
    }
    let times = if options.smoke { 50 } else { 5_000 };
    println!("\na ledger of {BYTES} bytes that another one holds, one write after the other");
    println!(
        "{:>12} {:>10} {:>10} {:>10}",
        "", "ms median", "ms 99 %", "ms most"
    );
    let [ours, of_lock] = muster(times)?;
    show("muster", &ours);
    match redis(times) {
        Ok(theirs) => {
            show("Redis", &theirs);
            show_ratio("ratio", &ours, &theirs);
        }
        Err(error) => println!("{:>12} not measured: {error}", "Redis"),
    }
    show("of a lock", &of_lock);
    show_ratio("lock/muster", &of_lock, &ours);
    Ok(())
}

fn show_ratio(name: &str, times: &[Duration], base: &[Duration]) {
    let ratio = |part| at(times, part).as_secs_f64() / at(base, part).as_secs_f64();
    println!("{name:>12} {:>10.2} {:>10.2}", ratio(0.5), ratio(0.99));
}

/// The sorted times for a member's ledger and for a lock's. The writes alternate, so that both see
/// the same load. The writer is not the coordinator, where a request to it would cost nothing.
fn muster(times: usize) -> io::Result<[Vec<Duration>; 2]> {
    let members = start_members(2);
    let writer = members[1].client();
    let lock = writer.acquire(&WantedLock::new("bench").within(DEADLINE));
    let lock = lock.map_err(io::Error::other)?;
    let body = [b'x'; BYTES];
    let of_member = || {
        let written = writer.write_ledger("bench", &body, 1, None);
        match written.map_err(io::Error::other)?.copies {
            1 => Ok(()),
            other => Err(io::Error::other(format!("{other} others hold it"))),
        }
    };
    let of_lock = || lock.write_ledger(&body, 1).map_err(io::Error::other);
    let writes: [&dyn Fn() -> io::Result<()>; 2] = [&of_member, &of_lock];
    for write in writes {
        wait::retry(DEADLINE, write)?;
    }
    let mut taken = [Vec::new(), Vec::new()];
    for _ in 0..times {
        for (write, taken) in writes.iter().zip(&mut taken) {
            let begun = Instant::now();
            write()?;
            taken.push(begun.elapsed());
        }
    }
    for taken in &mut taken {
        taken.sort();
    }
    Ok(taken)
}

fn redis(times: usize) -> io::Result<Vec<Duration>> {
    let ports = free_ports(2)?;
    // A replica's initial sync goes through a file.
    let folder = TempDir::new()?;
    let server = |port: u16| {
        let mut command = Command::new("redis-server");
        command.current_dir(folder.path());
        command.args(["--bind", "127.0.0.1", "--port", &port.to_string()]);
        command.args(["--save", "", "--appendonly", "no"]);
        command
    };
    let _primary = Running::start_silent(&mut server(ports[0]))?;
    let mut second = server(ports[1]);
    second.args(["--replicaof", "127.0.0.1", &ports[0].to_string()]);
    let _replica = Running::start_silent(&mut second)?;
    let mut client = BufReader::new(connected(ports[0])?);
    let set = format!("SET bench {}\r\nWAIT 1 1000\r\n", "x".repeat(BYTES));
    let mut write = || {
        client.get_mut().write_all(set.as_bytes())?;
        match (line(&mut client)?.as_str(), line(&mut client)?.as_str()) {
            ("+OK", ":1") => Ok(()),
            other => Err(io::Error::other(format!("{other:?}"))),
        }
    };
    wait::retry(DEADLINE, &mut write)?;
    timed(times, write)
}

fn line(client: &mut BufReader<TcpStream>) -> io::Result<String> {
    let mut line = String::new();
    client.read_line(&mut line)?;
    Ok(line.trim_end().to_owned())
}
