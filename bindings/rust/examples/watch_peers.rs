//! Joins the service `worker`, and prints its peers and what happens to them: watch_peers [APP]

use std::error::Error;
use std::time::Duration;

use muster_client::shapes::Registration;
use muster_client::{Client, News, Waited};

fn main() -> Result<(), Box<dyn Error>> {
    let name = std::env::args().nth(1).unwrap_or_else(|| "worker".into());
    let client = Client::find(None)?;
    let _app = client.attach_service(&name, &Registration::of_service("worker"))?;
    // With this cursor, the stream begins with a reset that has the current endpoints.
    let mut events = client.watch_services(&["worker"], Some("0.0"), &[])?;
    loop {
        let Waited::News(News::Event(message)) = events.wait(Duration::MAX)? else {
            continue;
        };
        if let Some(change) = message.endpoint_event()? {
            let (peer, kind) = (change.endpoint, change.event.kind);
            let cause = change.event.details.cause.unwrap_or_default();
            println!("{kind}: {} on {} ({cause})", peer.app, peer.member);
        } else if let Some(report) = message.reset_report()? {
            for run in report.endpoints.iter().flatten() {
                println!("running: {} on {}", run.endpoint.app, run.endpoint.member);
            }
        }
    }
}
