//! Prints the orphaned ledgers of dead members, then deletes them: takeover [SOCKET]

use std::env;
use std::path::Path;

use muster_client::{Client, Error, LedgerOf};

fn main() {
    let socket = env::args().nth(1);
    if let Err(error) = take_over(socket.as_deref().map(Path::new)) {
        eprintln!("takeover: {error}");
        std::process::exit(1);
    }
}

fn take_over(socket: Option<&Path>) -> Result<(), Error> {
    let client = Client::find(socket)?;
    let left = client.left_ledgers()?.ledgers;
    for left in left.iter().filter(|left| left.copies > 0) {
        let of = LedgerOf::from(left);
        let body = client.ledger(&of)?.body;
        let body = String::from_utf8_lossy(&body);
        println!("{} {}: {body}", left.member, left.name);
        client.drop_ledger(&of)?;
    }
    Ok(())
}
