//! Embeds a member in a program. It runs on its own thread, and serves the same API as an agent.
//!
//! `cargo run -p muster-cluster --example embedded`

use std::error::Error;
use std::sync::mpsc;
use std::thread;

use muster_client::{Client, StreamData};
use muster_sidecar::daemon::{Orders, run_embedded};
use muster_sidecar::settings::Settings;

const SETTINGS: &str = r#"
name = "embedded"
bind = "127.0.0.1:0"
preset = "local"
"#;

fn main() -> Result<(), Box<dyn Error>> {
    let folder = tempfile::tempdir()?;
    let socket = folder.path().join("muster.sock");
    let text = format!("{SETTINGS}socket = {socket:?}\n");
    let settings = Settings::of_text("settings of the example".as_ref(), &text)?;

    let (orders, (serving, served)) = (Orders::default(), mpsc::channel());
    let member = thread::spawn({
        let orders = orders.clone();
        move || run_embedded(settings, &orders, |socket| drop(serving.send(socket)))
    });
    let socket = served.recv()?;

    // Any client of an agent's socket works with this one.
    let client = Client::at(socket);
    let now = client.members(&[])?.cursor;
    client.set_tag("role", "example")?;
    for item in client.watch(Some(&now), &[])? {
        if let StreamData::Event(event) = item? {
            println!("{} {:?}", event.kind, event.member.tags);
            if event.kind == "member-updated" {
                break;
            }
        }
    }
    orders.leave();
    member.join().expect("the member does not panic")?;
    Ok(())
}
