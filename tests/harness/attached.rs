//! An app that runs under `muster attach`.

use std::process::Stdio;
use std::time::Duration;

use rustix::process::Signal;

use crate::{Host, Running, muster, signal};

/// `muster attach` with an idle command. Both are killed on drop.
#[derive(Debug)]
pub struct Attached {
    attach: Running,
    /// The process id of the command.
    command: u32,
}

impl Attached {
    /// Attaches a command to a host's agent, with extra arguments for `muster attach`.
    pub fn start(host: &Host, app: &str, arguments: &[&str]) -> Attached {
        let mut attach = muster(&["attach", "--name", app]);
        attach.args(arguments).arg("--socket").arg(host.socket());
        attach.args(["--", "sh", "-c", "echo $$; exec sleep 3600"]);
        let attach = Running::spawn(attach.stdout(Stdio::piped()));
        let line = attach.stdout.line("the command's start", |_| true);
        let command = line.parse().expect("a process id");
        Attached { attach, command }
    }

    /// Sends a signal to the command itself.
    pub fn signal(&self, sent: Signal) {
        signal(self.command, sent);
    }

    /// Waits for `muster attach` to exit, and returns its exit status.
    ///
    /// # Errors
    /// It is still running after the timeout.
    pub fn wait_exit(&mut self, timeout: Duration) -> Result<Option<i32>, String> {
        Ok(self.attach.wait_within(timeout)?.code())
    }
}
