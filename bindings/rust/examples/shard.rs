//! Joins a shard group, and prints when the work on a shard starts and stops. Press Enter to leave:
//! shard GROUP COUNT [SOCKET]

use std::path::Path;
use std::time::Duration;
use std::{env, io, process, thread};

use muster_client::{Client, Error, OwnedShard, ShardRunner, WantedShards};

fn main() {
    let arguments: Vec<String> = env::args().skip(1).collect();
    let count = arguments.get(1).and_then(|count| count.parse().ok());
    let (Some(group), Some(count)) = (arguments.first(), count) else {
        eprintln!("usage: shard GROUP COUNT [SOCKET]");
        process::exit(2);
    };
    if let Err(error) = run(group, count, arguments.get(2).map(Path::new)) {
        eprintln!("shard: {error}");
        process::exit(1);
    }
}

fn run(group: &str, count: u32, socket: Option<&Path>) -> Result<(), Error> {
    let runner = ShardRunner::new(&Client::find(socket)?, WantedShards::new(group, count))?
        .on_call("token", |shard, _| (0, shard.token().to_string().into()));
    let group = runner.leave_handle();
    thread::spawn(move || {
        if io::stdin().lines().next().is_some() {
            group.leave();
        }
    });
    runner.run(work)
}

fn work(shard: &OwnedShard) {
    println!(
        "shard {} started with token {}",
        shard.number(),
        shard.token()
    );
    while !shard.wait_for_stop(Duration::from_secs(1)) {
        // Process the shard's next batch here, and pass the token with each write.
    }
    println!("shard {} stopped", shard.number());
}
