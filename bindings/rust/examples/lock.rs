//! Acquires a lock, prints its fencing token, and holds it until it is lost: lock NAME [SOCKET]

use std::env;
use std::path::Path;
use std::time::Duration;

use muster_client::{Client, Error, WantedLock};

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
    let lock = Client::find(socket)?.acquire(&WantedLock::new(name))?;
    println!("held with token {}", lock.token());
    loop {
        // Do one step of the work here, and pass the token with each write.
        if let Some(reason) = lock.wait_for_loss(Duration::from_secs(1)) {
            println!("lost: {reason}");
            return Ok(());
        }
    }
}
