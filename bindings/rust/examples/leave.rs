//! Makes the agent leave the cluster and stop: leave [SOCKET]

use std::env;
use std::path::Path;

use muster_client::Client;

fn main() {
    let socket = env::args().nth(1);
    let client = Client::find(socket.as_deref().map(Path::new));
    // Waits until it has left.
    if let Err(error) = client.and_then(|client| client.leave()) {
        eprintln!("leave: {error}");
        std::process::exit(1);
    }
}
