//! A failover test to copy into your own project. It needs `muster-client` and `serde_json`.

use std::error::Error;
use std::io::{BufRead, BufReader, Write};
use std::process::{Command, Stdio};
use std::time::Duration;

use muster_client::{Client, WantedLock};
use serde_json::Value;

/// In your project, this is `"muster"`.
const MUSTER: &str = env!("CARGO_BIN_EXE_muster");

#[test]
fn a_standby_takes_over_when_the_leaders_agent_hangs() -> Result<(), Box<dyn Error>> {
    let mut dev = Command::new(MUSTER)
        .args(["dev", "--members", "3", "--output", "json"])
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .spawn()?;
    // The cluster stops when this is dropped, even if the test fails.
    let mut commands = dev.stdin.take().ok_or("no input")?;
    let mut lines = BufReader::new(dev.stdout.take().ok_or("no output")?).lines();
    let mut answer = || -> Result<Value, Box<dyn Error>> {
        Ok(lines.next().ok_or("muster dev has exited")??.parse()?)
    };
    let members = answer()?["members"].take();
    let [n1, n2] = [0, 1].map(|n| Client::at(members[n]["socket"].as_str().expect("a path")));

    let lock = WantedLock::new("leader").within(Duration::from_secs(60));
    let leader = n1.acquire(&lock)?;
    writeln!(commands, "pause n1")?;
    assert_eq!(answer()?["type"], "done");
    let successor = n2.acquire(&lock)?;
    assert!(!leader.is_held());
    assert!(successor.token() > leader.token());

    drop(commands);
    assert!(dev.wait()?.success());
    Ok(())
}
