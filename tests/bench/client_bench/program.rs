//! Prints the median times of calls, locks and ledgers, in microseconds:
//! program CALLER CONSUMER TIMES
//!
//! It is compiled against the client of each release.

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
            .lock_lines(&WantedLock::new("bench"))?
            .map_while(Result::ok);
        assert!(lines.any(|line| line.state == "held"));
        Ok(())
    })?;
    measure("a lock that a thread renews", times, || {
        caller.acquire(&WantedLock::new("bench")).map(drop)
    })?;
    let body = [b'x'; 1024];
    measure("a write of a 1 KiB ledger", times, || {
        caller.write_ledger("bench", &body, 2, None).map(drop)
    })?;
    let lock = caller.acquire(&WantedLock::new("master"))?;
    measure("the same for the ledger of a lock", times, || {
        lock.write_ledger(&body, 2)
    })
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

fn answer_in_background(client: &Client) -> Result<(), Error> {
    let mut calls = client.serve("bench")?;
    thread::spawn(move || calls.try_for_each(|call| call?.answer(0, "done").map(drop)));
    Ok(())
}
