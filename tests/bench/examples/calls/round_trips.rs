//! The latency and the rate of calls through two agents, and of requests through two NATS servers.
//!
//! In both systems the callers use one server and the consumers the other, each with a thread and a
//! connection of its own. The systems take turns, so that both see the same background load.
//!
//! These differences remain. Muster's clients use a UNIX socket and the real library, and those of
//! NATS use TCP and a minimal client. An agent has one thread for calls, and a NATS server uses all
//! cores. An agent logs each call, and delivers one at a time to a consumer, whereas NATS sends a
//! consumer further requests while it works.

use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::sync::Barrier;
use std::time::{Duration, Instant};
use std::{env, io, thread};

use muster_benches::rows::Options;
use muster_benches::servers::{at, start_members, timed};
use muster_tests::{Agent, DEADLINE, Running, wait};

use super::{answer, call_one, nats};

const CALLERS: usize = 64;

/// The consumers that serve [`CALLERS`]. Each handles one call at a time.
const CONSUMERS: usize = 8;

/// How much is measured.
#[derive(Clone, Copy)]
struct Amount {
    turns: usize,
    /// The calls of one caller in a turn.
    calls: usize,
    /// The length of a turn with many callers.
    time: Duration,
}

/// Prints a Markdown table. The rows of other languages need variables that `tests/bench/run` sets.
pub(crate) fn compare(options: &Options) -> io::Result<()> {
    let (turns, calls, time) = match options.smoke {
        true => (1, 20, Duration::from_millis(100)),
        false => (3, 1500, Duration::from_secs(1)),
    };
    let amount = Amount { turns, calls, time };
    let count = turns * calls;
    println!(
        "\n| a call between two hosts, {count} times | Muster | NATS | Muster / NATS |\n|---|---|---|---|"
    );
    let mut rust = [Vec::new(), Vec::new()];
    let mut rates = [0.0; 2];
    for _ in 0..amount.turns {
        let pair = Pair::start()?;
        pair.add_consumers(1)?;
        let client = pair.members[0].client();
        rust[0].extend(timed(amount.calls, || call_one(&client, "n1", b"4711"))?);
        rust[1].extend(timed(amount.calls, nats::caller(pair.ports[0], CALLERS)?)?);
        pair.add_consumers(CONSUMERS - 1)?;
        rates[0] += rate(amount.time, |_| {
            let client = pair.members[0].client();
            Ok(move || call_one(&client, "n1", b"4711"))
        })?;
        rates[1] += rate(amount.time, |number| nats::caller(pair.ports[0], number))?;
    }
    let [ours, theirs] = &mut rust;
    print_latency("from Rust", ours, theirs);
    let scripts = Path::new(env!("CARGO_MANIFEST_DIR"));
    if let Some(go) = env::var_os("MUSTER_GO_CALLS") {
        compare_program(&[go.into()], &[("muster", "from Go")], Some(theirs), amount)?;
        let node = ["node".into(), scripts.join("node/calls.mjs")];
        compare_program(&node, &[("muster", "from Node.js")], None, amount)?;
    }
    if let Some(folder) = env::var_os("MUSTER_PYTHON") {
        let python = [
            Path::new(&folder).join("python"),
            scripts.join("python/calls.py"),
        ];
        let clients = [
            ("blocking", "from Python"),
            ("asyncio", "from Python with asyncio"),
        ];
        compare_program(&python, &clients, None, amount)?;
    }
    let [ours, theirs] = rates.map(|sum| sum / amount.turns as f64);
    let ratio = ours / theirs;
    println!("| calls a second from {CALLERS} callers | {ours:.0} | {theirs:.0} | {ratio:.2} |");
    Ok(())
}

/// Two agents and two NATS servers.
struct Pair {
    members: Vec<Agent>,
    ports: [u16; 2],
    _servers: [Running; 2],
}

impl Pair {
    fn start() -> io::Result<Pair> {
        let missing = |error| io::Error::other(format!("cannot start nats-server: {error}"));
        let (servers, ports) = nats::servers().map_err(missing)?;
        Ok(Pair {
            members: start_members(2),
            ports,
            _servers: servers,
        })
    }

    /// Starts consumers in both systems. They exit with their servers.
    fn add_consumers(&self, count: usize) -> io::Result<()> {
        for _ in 0..count {
            let (client, port) = (self.members[1].client(), self.ports[1]);
            thread::spawn(move || answer(&client));
            thread::spawn(move || nats::answer(port));
        }
        Ok(())
    }
}

/// The calls a second that [`CALLERS`] threads complete, each with one call in progress.
fn rate<C>(time: Duration, connect: impl Fn(usize) -> io::Result<C> + Sync) -> io::Result<f64>
where
    C: FnMut() -> io::Result<()>,
{
    let ready = Barrier::new(CALLERS);
    let run = |number| {
        let caller =
            connect(number).and_then(|mut call| wait::retry(DEADLINE, &mut call).map(|()| call));
        ready.wait();
        let (mut call, begun, mut count) = (caller?, Instant::now(), 0_u32);
        while begun.elapsed() < time {
            call()?;
            count += 1;
        }
        io::Result::Ok((count, begun, Instant::now()))
    };
    let runs = thread::scope(|scope| {
        let threads: Vec<_> = (0..CALLERS)
            .map(|at| scope.spawn(move || run(at)))
            .collect();
        let runs = threads
            .into_iter()
            .map(|one| one.join().expect("no caller panics"));
        runs.collect::<io::Result<Vec<_>>>()
    })?;
    let first = runs.iter().map(|(_, begun, _)| *begun).min();
    let last = runs.iter().map(|(_, _, ended)| *ended).max();
    let taken = last.zip(first).map_or(time, |(last, first)| last - first);
    let count: u32 = runs.iter().map(|(count, ..)| count).sum();
    Ok(f64::from(count) / taken.as_secs_f64())
}

/// Compares the clients of another language with that of NATS, or else with `minimal`, the times of
/// this program's own NATS client. Callers and consumers are separate processes.
fn compare_program(
    program: &[PathBuf],
    clients: &[(&str, &str)],
    minimal: Option<&[Duration]>,
    amount: Amount,
) -> io::Result<()> {
    let library = env::current_exe()?.with_file_name("../libmuster.so");
    let measure = |client: &str, [caller, consumer]: [PathBuf; 2]| {
        let command = |role: &str, address: &Path| {
            let mut command = Command::new(&program[0]);
            command.args(&program[1..]).args([client, role]);
            command.arg(address).env("MUSTER_LIBRARY", &library);
            command
        };
        let _consumer = Running::start_silent(&mut command("answer", &consumer))?;
        let mut calling = command("call", &caller);
        calling
            .arg(amount.calls.to_string())
            .stderr(Stdio::inherit());
        let output = calling.output()?;
        if !output.status.success() {
            return Err(io::Error::other(format!("the {client} caller failed")));
        }
        let text = String::from_utf8_lossy(&output.stdout);
        let parse = |nanos: &str| nanos.parse().map(Duration::from_nanos);
        let times = text.split_ascii_whitespace().map(parse);
        times
            .collect::<Result<Vec<_>, _>>()
            .map_err(io::Error::other)
    };
    let mut ours = vec![Vec::new(); clients.len()];
    let mut theirs = minimal.unwrap_or_default().to_vec();
    let pair = Pair::start()?;
    let sockets = [0, 1].map(|number| pair.members[number].socket.clone());
    let ports = pair.ports.map(|port| PathBuf::from(port.to_string()));
    for _ in 0..amount.turns {
        for ((client, _), times) in clients.iter().zip(&mut ours) {
            times.extend(measure(client, sockets.clone())?);
        }
        if minimal.is_none() {
            theirs.extend(measure("nats", ports.clone())?);
        }
    }
    for ((_, name), times) in clients.iter().zip(&mut ours) {
        print_latency(name, times, &mut theirs);
    }
    Ok(())
}

fn print_latency(name: &str, ours: &mut [Duration], theirs: &mut [Duration]) {
    ours.sort();
    theirs.sort();
    for (quantile, part) in [("median", 0.5), ("99th percentile", 0.99)] {
        let [ours, theirs] = [&ours, &theirs].map(|times| at(times, part).as_secs_f64() * 1000.0);
        let ratio = ours / theirs;
        println!("| {name}, {quantile} | {ours:.2} ms | {theirs:.2} ms | {ratio:.2} |");
    }
}
