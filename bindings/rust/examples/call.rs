//! Calls members and prints the outcomes: call TARGET TOPIC BODY [SOCKET]

use std::env;
use std::path::Path;
use std::time::Duration;

use muster_client::{Call, Client, Error, Outcome};

fn main() {
    let arguments: Vec<String> = env::args().skip(1).collect();
    let [target, topic, body, socket @ ..] = arguments.as_slice() else {
        eprintln!("usage: call TARGET TOPIC BODY [SOCKET]");
        std::process::exit(2);
    };
    let call = Call::new(target, topic).with_body(body.as_bytes());
    let call = call.within(Duration::from_secs(5));
    if let Err(error) = send(&call, socket.first().map(Path::new)) {
        eprintln!("call: {error}");
        std::process::exit(1);
    }
}

fn send(call: &Call<'_>, socket: Option<&Path>) -> Result<(), Error> {
    for called in Client::find(socket)?.call(call)? {
        let called = called?;
        let member = &called.member;
        match Outcome::from(&called) {
            Outcome::Answered { body, .. } => {
                println!("{member} answered {}", String::from_utf8_lossy(&body));
            }
            Outcome::Delivered => println!("{member} told"),
            Outcome::NotDone(reason) => println!("{member} not-done {reason}"),
            Outcome::Unknown(reason) => println!("{member} unknown {reason}"),
        }
    }
    Ok(())
}
