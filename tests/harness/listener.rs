//! Follows an agent's events with `muster watch`, which survives restarts of the agent.

use std::fs::File;
use std::path::Path;
use std::process::{Child, Command, Stdio};

use serde_json::Value;
use tempfile::NamedTempFile;

/// `muster watch`, and what it has printed.
#[derive(Debug)]
pub struct Listener {
    process: Child,
    output: NamedTempFile,
}

impl Listener {
    /// Starts `program watch` on this socket.
    pub fn new(program: &Path, socket: &Path) -> Listener {
        let output = NamedTempFile::new().expect("the temporary folder can be written");
        let file = output.reopen().expect("it was just made");
        let mut command = Command::new(program);
        command.args(["watch", "--output", "json", "--socket"]);
        command
            .arg(socket)
            .stdin(Stdio::null())
            .stderr(Stdio::null());
        let process = command.stdout::<File>(file).spawn();
        Listener {
            process: process.expect("the program can be run"),
            output,
        }
    }

    /// The events so far.
    pub fn events(&self) -> Vec<Value> {
        let text = std::fs::read_to_string(self.output.path()).expect("it can be read");
        let whole = text.split_inclusive('\n');
        let whole = whole.filter(|line| line.ends_with('\n'));
        let event = |line| serde_json::from_str(line).expect("each line is an event");
        whole.map(event).collect()
    }

    /// The members named in the events of this kind, in order.
    pub fn members_of_kind(&self, kind: &str) -> Vec<String> {
        let events = self.events().into_iter();
        let events = events.filter(|event| event["type"] == kind);
        let name = |event: Value| event["member"]["name"].as_str().map(str::to_owned);
        events.filter_map(name).collect()
    }
}

impl Drop for Listener {
    fn drop(&mut self) {
        // It may have exited already.
        let _ = self.process.kill();
        let _ = self.process.wait();
    }
}
