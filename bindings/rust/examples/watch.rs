//! Prints the members, and then each event: watch [SOCKET]

use std::env;
use std::path::Path;

use muster_client::{Client, Error, StreamData};

fn main() {
    let socket = env::args().nth(1);
    if let Err(error) = watch(socket.as_deref().map(Path::new)) {
        eprintln!("watch: {error}");
        std::process::exit(1);
    }
}

fn watch(socket: Option<&Path>) -> Result<(), Error> {
    let client = Client::find(socket)?;
    let members = client.members(&[])?;
    for member in &members.members {
        println!("{} is {}", member.name, member.state);
    }
    // The stream starts with the first event after the list.
    for data in client.watch(Some(&members.cursor), &[])? {
        match data? {
            StreamData::Event(event) => println!("{} {}", event.kind, event.member.name),
            StreamData::Reset(reset) => println!("{} (full member list)", reset.kind),
        }
    }
    Ok(())
}
