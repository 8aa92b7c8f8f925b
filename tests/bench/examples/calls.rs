//! Benchmarks calls between members, against requests through two NATS servers and Serf queries.

#[path = "calls/nats.rs"]
mod nats;
#[path = "calls/round_trips.rs"]
mod round_trips;

use std::io;
use std::process::{Command, ExitCode};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::thread;
use std::time::{Duration, Instant};

use muster_benches::rows::Options;
use muster_benches::servers::{at, free_ports, show, start_members, timed};
use muster_client::shapes::Called;
use muster_client::{Call, Client, Error};
use muster_tests::Running;

const TOPIC: &str = "bench";

/// The cluster size and call size for measuring failure detection under load.
const MEMBERS: usize = 8;
const CALL_BYTES: usize = 64 * 1024;

/// The cluster size for calls to all members.
const CROWD: usize = 150;

/// How long the load runs before a member is killed.
const WARM: Duration = Duration::from_secs(2);

fn main() -> ExitCode {
    match measure() {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            eprintln!("bench-calls: {error}");
            ExitCode::FAILURE
        }
    }
}

fn measure() -> io::Result<()> {
    let options = Options::parse().map_err(io::Error::other)?;
    if options.only_members().is_some() {
        return Ok(());
    }
    if options.wants("a call between two hosts") {
        round_trips::compare(&options)?;
    }
    if options.wants("a killed process while all call") {
        deaths(&options)?;
    }
    if options.wants("all members at once") {
        all(&options)?;
    }
    Ok(())
}

fn call(client: &Client, member: &str, body: &[u8]) -> io::Result<()> {
    let call = Call::new(member, TOPIC).with_body(body);
    for called in client.call(&call).map_err(io::Error::other)? {
        check(&called.map_err(io::Error::other)?)?;
    }
    Ok(())
}

fn call_one(client: &Client, member: &str, body: &[u8]) -> io::Result<()> {
    let called = client.call_one(&Call::new(member, TOPIC).with_body(body));
    check(&called.map_err(io::Error::other)?)
}

fn check(called: &Called) -> io::Result<()> {
    match called.outcome == "answered" {
        true => Ok(()),
        false => Err(io::Error::other(format!("{called:?}"))),
    }
}

/// Compares a call to all members with a Serf query.
fn all(options: &Options) -> io::Result<()> {
    let (members, times) = if options.smoke { (10, 2) } else { (CROWD, 20) };
    println!("\n{members} members asked at once, {times} times");
    println!(
        "{:>12} {:>10} {:>10} {:>10}",
        "", "ms median", "ms 99 %", "ms most"
    );
    let ours = {
        let crowd = start_members(members);
        for member in &crowd {
            let callee = member.client();
            thread::spawn(move || answer(&callee));
        }
        let caller = crowd[0].client();
        timed(times, || call(&caller, "@all", b"4711"))?
    };
    show("muster", &ours);
    match serf(members, times) {
        Ok((theirs, fewest)) => {
            show("serf", &theirs);
            println!(
                "Serf's worst query had {fewest} responses; Muster reports an outcome for every member"
            );
        }
        Err(error) => println!("{:>12} not measured: {error}", "serf"),
    }
    Ok(())
}

/// Times Serf queries that every agent answers. Also returns the smallest number of responses.
fn serf(members: usize, times: usize) -> io::Result<(Vec<Duration>, usize)> {
    let ports = free_ports(2 * members)?;
    let rpc = format!("127.0.0.1:{}", ports[members]);
    let mut agents = Vec::new();
    for number in 0..members {
        let mut command = Command::new("serf");
        command.args(["agent", "-profile=local", &format!("-node=n{number}")]);
        command.arg(format!("-bind=127.0.0.1:{}", ports[number]));
        command.arg(format!("-rpc-addr=127.0.0.1:{}", ports[members + number]));
        command.arg("-event-handler=query:bench=echo done");
        command.arg(format!("-retry-join=127.0.0.1:{}", ports[0]));
        agents.push(Running::start_silent(&mut command)?);
    }
    let mut fewest = members;
    let taken = timed(times, || {
        let mut command = Command::new("serf");
        command.args(["query", &format!("-rpc-addr={rpc}"), "bench"]);
        let stdout_text = command.output()?;
        let stdout_text = String::from_utf8_lossy(&stdout_text.stdout).into_owned();
        let answered = stdout_text.matches("Response from").count();
        // Each query loses a few responses. Many are missing only while agents are still joining.
        if answered < members * 9 / 10 {
            let few = format!("{answered} of {members} answered");
            return Err(io::Error::other(few));
        }
        fewest = fewest.min(answered);
        Ok(())
    })?;
    Ok((taken, fewest))
}

/// Measures the detection time for a killed member, when idle and under maximum call load.
fn deaths(options: &Options) -> io::Result<()> {
    let times = if options.smoke { 1 } else { 10 };
    println!("\na killed process among {MEMBERS} members, {times} times");
    println!(
        "{:>12} {:>10} {:>10} {:>10}",
        "", "calls/s", "ms median", "ms most"
    );
    for busy in [false, true] {
        let (mut known, mut rates) = (Vec::new(), Vec::new());
        for _ in 0..times {
            let (after, rate) = death(busy)?;
            known.push(after);
            rates.push(rate);
        }
        known.sort();
        let ms = |part| at(&known, part).as_secs_f64() * 1000.0;
        let (name, rate) = (
            if busy { "busy" } else { "quiet" },
            rates.iter().sum::<u64>(),
        );
        println!(
            "{name:>12} {:>10} {:>10.1} {:>10.1}",
            rate / times,
            ms(0.5),
            ms(1.0)
        );
    }
    Ok(())
}

/// Kills the last member. Returns the time until all others know, and the preceding call rate.
fn death(busy: bool) -> io::Result<(Duration, u64)> {
    let mut members = start_members(MEMBERS);
    let done = Arc::new(AtomicU64::new(0));
    for number in (0..MEMBERS).filter(|_| busy) {
        let (callee, caller) = (members[number].client(), members[number].client());
        let (done, to) = (Arc::clone(&done), format!("n{}", (number + 1) % MEMBERS));
        thread::spawn(move || answer(&callee));
        // The thread exits with its agent, or when the directory is removed.
        thread::spawn(move || {
            while caller.healthy().is_ok() {
                if call(&caller, &to, &[b'x'; CALL_BYTES]).is_ok() {
                    done.fetch_add(1, Ordering::Relaxed);
                }
            }
        });
    }
    let warm = Instant::now();
    let watches = (0..MEMBERS - 1).map(|number| {
        let watch = members[number].client().watch(None, &["member-dead"]);
        watch.map_err(io::Error::other)
    });
    let watches = watches.collect::<io::Result<Vec<_>>>()?;
    while warm.elapsed() < WARM {
        thread::sleep(Duration::from_millis(20));
    }
    let rate = done.load(Ordering::Relaxed) / warm.elapsed().as_secs().max(1);
    let killed = Instant::now();
    members[MEMBERS - 1].running.kill();
    for mut watch in watches {
        watch
            .next()
            .expect("the stream stays open")
            .map_err(io::Error::other)?;
    }
    Ok((killed.elapsed(), rate))
}

/// Answers calls until the agent exits.
fn answer(client: &Client) -> Result<(), Error> {
    let mut calls = client.consume(TOPIC)?;
    while let Some(call) = calls.next() {
        calls.answer(call?.id, 0, b"done")?;
    }
    Ok(())
}
