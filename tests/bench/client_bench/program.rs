//! Prints the median times of calls and locks, in microseconds: program CALLER CONSUMER TIMES
//!
//! It is compiled against the client of each release. The feature `guards` needs release 0.5.

#![allow(deprecated, reason = "it measures what programs of release 0.4 use")]

use std::time::Instant;
use std::{env, thread};

use muster_client::{Call, Client, Error, WantedLock};

fn main() -> Result<(), Error> {
    let arguments: Vec<String> = env::args().collect();
    let (caller, consumer) = (Client::at(&arguments[1]), Client::at(&arguments[2]));
    let (target, times) = (
        consumer.status()?.name,
        arguments[3].parse().expect("a count"),
    );
    answer_in_background(&consumer)?;
    let call = Call::new(target, "bench").with_body(b"4711");
    measure("a call", times, || {
        assert_eq!(caller.call_one(&call)?.outcome, "answered");
        Ok(())
    })?;
    measure("a lock, whose lines the program reads", times, || {
        let mut lines = caller
            .lock(&WantedLock::new("bench"))?
            .map_while(Result::ok);
        assert!(lines.any(|line| line.state == "held"));
        Ok(())
    })?;
    measure("a lock that a thread renews", times, || acquire(&caller))
}

fn measure(name: &str, times: usize, act: impl Fn() -> Result<(), Error>) -> Result<(), Error> {
    let once = |_| {
        let begun = Instant::now();
        act().map(|()| begun.elapsed())
    };
    let mut all = (0..times).map(once).collect::<Result<Vec<_>, _>>()?;
    all.sort();
    println!("{name}\t{}", all[times / 2].as_micros());
    Ok(())
}

#[cfg(feature = "guards")]
fn answer_in_background(client: &Client) -> Result<(), Error> {
    let mut calls = client.serve("bench")?;
    thread::spawn(move || calls.try_for_each(|call| call?.answer(0, "done").map(drop)));
    Ok(())
}

#[cfg(not(feature = "guards"))]
fn answer_in_background(client: &Client) -> Result<(), Error> {
    let mut calls = client.consume("bench")?;
    thread::spawn(move || {
        while let Some(call) = calls.next() {
            calls.answer(call?.id, 0, b"done")?;
        }
        Ok::<(), Error>(())
    });
    Ok(())
}

#[cfg(feature = "guards")]
fn acquire(client: &Client) -> Result<(), Error> {
    client.acquire(&WantedLock::new("bench")).map(drop)
}

#[cfg(not(feature = "guards"))]
fn acquire(client: &Client) -> Result<(), Error> {
    use muster_client::{RenewingLines, Request};
    use rustix::event::{PollFd, PollFlags, poll};

    let lines = client.begin_lines(&Request::new("POST", "/v1/locks/bench"))?;
    let lines = RenewingLines::start(lines.expect("the agent is idle"))?;
    while lines.lease_left().is_zero() {
        poll(&mut [PollFd::new(&lines, PollFlags::IN)], None).expect("a descriptor");
        lines.try_next()?;
    }
    Ok(())
}
