//! Follows an agent's events with `muster watch`, which survives restarts of the agent.

use std::path::Path;
use std::process::Command;

use serde_json::Value;

use crate::Running;

/// `muster watch`, and what it has printed.
#[derive(Debug)]
pub struct Listener(Running);

impl Listener {
    /// Starts `program watch` on this socket.
    pub fn new(program: &Path, socket: &Path) -> Listener {
        let mut command = Command::new(program);
        command.args(["watch", "--output", "json", "--socket"]);
        Listener(Running::start(command.arg(socket)))
    }

    /// The events so far.
    pub fn events(&self) -> Vec<Value> {
        let event = |line: &str| serde_json::from_str(line).expect("each line is an event");
        self.0.stdout.get().lines().map(event).collect()
    }

    /// The members named in the events of this kind, in order.
    pub fn members_of_kind(&self, kind: &str) -> Vec<String> {
        let events = self.events().into_iter();
        let events = events.filter(|event| event["type"] == kind);
        let name = |event: Value| event["member"]["name"].as_str().map(str::to_owned);
        events.filter_map(name).collect()
    }
}
