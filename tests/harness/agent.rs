//! Starts an agent, and talks to it.

use std::path::PathBuf;
use std::process::{self, Command, Stdio};

use muster_client::Client;
use rustix::process::Signal;
use serde_json::Value;

use crate::{Running, TestDir, http, muster, output, wait_for};

/// The flag for a test that waits for a lease to expire, or for a silent member's verdict.
pub const SHORT_TOLERANCE: &str = "--outage-tolerance=2s";

/// The settings of [`Agent::start`]. They are variables, so that a test's flags override them. The
/// tolerance keeps a busy machine from causing a false death or a lost lease.
const DEFAULTS: [(&str, &str); 3] = [
    ("MUSTER_BIND", "127.0.0.1:0"),
    ("MUSTER_PRESET", "local"),
    ("MUSTER_OUTAGE_TOLERANCE", "30s"),
];

/// An agent process. It is killed on drop, and when the thread that started it exits.
#[derive(Debug)]
pub struct Agent {
    /// The process.
    pub running: Running,
    /// Its local socket.
    pub socket: PathBuf,
    /// The directory of the socket, which outlives the process.
    pub dir: TestDir,
    command: Command,
}

impl Agent {
    /// Starts an agent on loopback with generous timeouts, and waits until it responds.
    pub fn start(dir: &TestDir, name: &str) -> Agent {
        Agent::start_with(dir, name, &[])
    }

    /// Like [`Agent::start`], with additional flags.
    pub fn start_with(dir: &TestDir, name: &str, flags: &[&str]) -> Agent {
        Agent::start_custom(dir, name, |command| command.envs(DEFAULTS).args(flags))
    }

    /// Starts an agent with only the settings that `prepare` adds, and waits until it responds.
    pub fn start_custom(
        dir: &TestDir,
        name: &str,
        prepare: impl FnOnce(&mut Command) -> &mut Command,
    ) -> Agent {
        let mut command = muster(&["agent", "--name", name]);
        prepare(command.stdout(Stdio::piped()).stderr(Stdio::piped()));
        let agent = Agent::spawn(command, dir, dir.path().join(format!("{name}.sock")));
        agent.status();
        agent
    }

    /// Starts a command that is `muster agent`, or replaces itself with it.
    pub(crate) fn spawn(mut command: Command, dir: &TestDir, socket: PathBuf) -> Agent {
        command.arg(format!("--exit-with-parent={}", process::id()));
        command.arg("--socket").arg(&socket);
        // Disable the default data directory, so that only `--data-dir` persists state.
        command.env("MUSTER_DATA_DIR", "none");
        Agent {
            running: Running::spawn(&mut command),
            socket,
            dir: dir.clone(),
            command,
        }
    }

    /// Stops the agent gracefully, starts it with the same settings, and waits until it is ready.
    pub fn restart(&mut self) {
        self.stop();
        self.start_again();
    }

    /// Stops the agent gracefully, and waits for its exit.
    pub fn stop(&mut self) {
        self.running.signal(Signal::TERM);
        assert!(self.running.wait().success(), "{}", self.running.log());
    }

    /// Starts the agent that has exited with the same settings, and waits until it is ready.
    pub fn start_again(&mut self) {
        self.running = Running::spawn(&mut self.command);
        self.wait_until_ready();
    }

    /// Like [`Agent::start_again`], but expects exit status 1, and returns the output.
    pub fn fail_to_start_again(&mut self) -> String {
        self.running = Running::spawn(&mut self.command);
        assert_eq!(
            self.running.wait().code(),
            Some(1),
            "{}",
            self.running.log()
        );
        self.running.stderr.complete()
    }

    /// Waits until the agent is a member of a working cluster.
    pub fn wait_until_ready(&self) {
        self.fetch("/readyz");
    }

    /// Kills it once a buddy monitors it, so that the verdict does not wait for the tolerance.
    pub fn crash(&mut self) {
        let ring = || {
            let response = self
                .client()
                .request(&muster_client::Request::new("GET", "/v1/ring"));
            String::from_utf8_lossy(response.expect("it answers").body()).into_owned()
        };
        crate::wait_for("its links", ring, || {
            let ring: Value = serde_json::from_str(&ring()).ok()?;
            let links = ring["links"].as_array()?;
            let is_up = links.iter().all(|link| link["state"] == "up");
            (is_up && links.iter().any(|link| link["ours"] == false)).then_some(())
        });
        self.running.kill();
    }

    /// The agent's status.
    pub fn status(&self) -> Value {
        serde_json::from_str(&self.fetch("/v1/status")).expect("valid JSON")
    }

    /// A string in the agent's status, such as `addr` or `http`.
    pub fn status_field(&self, field: &str) -> String {
        self.status()[field].as_str().expect("a string").to_owned()
    }

    /// Waits until a GET request succeeds, and returns the response body.
    fn fetch(&self, path: &str) -> String {
        wait_for(
            path,
            || self.running.log(),
            || {
                let stderr = &self.running.stderr;
                assert!(!self.running.has_exited(), "exited: {}", stderr.complete());
                http::body(&self.socket, "GET", path).ok()
            },
        )
    }

    /// A client of this agent.
    pub fn client(&self) -> Client {
        Client::at(&self.socket)
    }

    /// A `muster` command that connects to this agent.
    pub fn ask(&self, arguments: &[&str]) -> Command {
        let mut command = muster(arguments);
        command.arg("--socket").arg(&self.socket);
        command
    }

    /// The standard error of a command that must fail.
    pub fn refusal(&self, arguments: &[&str]) -> String {
        let refused = output(muster(arguments).env("MUSTER_SOCKET", &self.socket));
        assert!(!refused.status.success(), "{refused:?}");
        String::from_utf8_lossy(&refused.stderr).into_owned()
    }
}
