//! Makes the agent join a cluster: join HOST:PORT [SOCKET]

use std::env;
use std::path::Path;

use muster_client::Client;

fn main() {
    let arguments: Vec<String> = env::args().skip(1).collect();
    let Some(seed) = arguments.first() else {
        eprintln!("usage: join HOST:PORT [SOCKET]");
        std::process::exit(2);
    };
    let client = Client::find(arguments.get(1).map(Path::new));
    if let Err(error) = client.and_then(|client| client.join(&[seed])) {
        eprintln!("join: {error}");
        std::process::exit(1);
    }
}
