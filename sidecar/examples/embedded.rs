//! Embeds a member in a program. It runs on its own thread, and serves the same API as an agent.
//!
//! `cargo run -p muster-cluster --no-default-features --example embedded`

use muster_sidecar::Member;

fn main() -> Result<(), Box<dyn std::error::Error>> {
    let member = Member::builder()
        .name("embedded")
        .bind(([127, 0, 0, 1], 0))
        .start()?;
    let client = member.client();

    client.set_tag("role", "example")?;
    for peer in client.live_members()?.current().iter() {
        println!("{} {:?}", peer.name, peer.tags);
    }
    Ok(member.leave()?)
}
