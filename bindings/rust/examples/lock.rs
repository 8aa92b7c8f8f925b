//! Acquires a lock, prints its fencing token, and holds it until it is lost: lock NAME [SOCKET]

use std::env;
use std::path::Path;
use std::sync::mpsc;
use std::thread;
use std::time::Duration;

use muster_client::{Client, Error, WantedLock};
use rustix::time::{ClockId, clock_gettime};

fn main() {
    let arguments: Vec<String> = env::args().skip(1).collect();
    let [name, socket @ ..] = arguments.as_slice() else {
        eprintln!("usage: lock NAME [SOCKET]");
        std::process::exit(2);
    };
    if let Err(error) = hold(name, socket.first().map(Path::new)) {
        eprintln!("lock: {error}");
        std::process::exit(1);
    }
}

fn hold(name: &str, socket: Option<&Path>) -> Result<(), Error> {
    let mut lines = Client::find(socket)?.lock(&WantedLock::new(name))?;
    // Read in another thread, so that this one can stop in time if no further line arrives.
    let (sender, receiver) = mpsc::channel();
    thread::spawn(move || {
        while let Some(line) = lines.next() {
            let _ = sender.send((line, lines.stop_at()));
        }
    });
    let mut token = None;
    let mut left = Duration::MAX;
    while let Ok((line, stop_at)) = receiver.recv_timeout(left) {
        let line = line?;
        if line.state == "held" {
            left = time_left(stop_at);
            if token.is_none() {
                token = line.token;
                println!("held with token {}", token.unwrap_or_default());
            }
        } else if let Some(reason) = line.reason {
            println!("{}: {reason}", line.state);
            return Ok(());
        }
    }
    println!("lost: not-renewed");
    Ok(())
}

/// The time until the holder must begin to stop.
fn time_left(end: f64) -> Duration {
    let now = Duration::try_from(clock_gettime(ClockId::Boottime)).unwrap_or_default();
    Duration::from_secs_f64(end.max(0.0)).saturating_sub(now)
}
