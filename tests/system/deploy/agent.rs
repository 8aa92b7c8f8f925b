//! Agents on loopback addresses with an HTTP listener. They are killed on drop.

use std::fs::{self, File};
use std::net::{Ipv4Addr, SocketAddr};
use std::path::PathBuf;
use std::process::{Child, Command, ExitStatus, Stdio};

use muster_tests::{muster_binary, wait};
use rustix::process::{Pid, Signal, WaitId, WaitIdOptions, kill_process, waitid};
use tempfile::TempDir;

use crate::TIMEOUT;

/// A running agent and its folder.
pub(crate) struct Agent {
    process: Child,
    launch: Command,
    pub(crate) folder: TempDir,
    pub(crate) http: SocketAddr,
}

impl Agent {
    /// An agent that votes alone and has a data directory.
    pub(crate) fn start() -> Agent {
        Agent::start_with(|_| {})
    }

    /// Like `start`, but `prepare` can modify the command first.
    pub(crate) fn start_with(prepare: impl FnOnce(&mut Command)) -> Agent {
        Agent::start_as("n1", Ipv4Addr::LOCALHOST, prepare)
    }

    /// Starts a cluster of three agents with these names, each on its own address.
    pub(crate) fn start_three(names: [&str; 3]) -> [Agent; 3] {
        let first = Agent::start_as(names[0], Agent::host(0), |_| {});
        let second = first.joined_by(names[1], Agent::host(1));
        let third = first.joined_by(names[2], Agent::host(2));
        [first, second, third]
    }

    /// The loopback address of the agent with this index.
    pub(crate) fn host(number: u8) -> Ipv4Addr {
        Ipv4Addr::new(127, 2, 0, 1 + number)
    }

    /// Starts another agent that joins this one.
    pub(crate) fn joined_by(&self, name: &str, host: Ipv4Addr) -> Agent {
        let addr = self.logged_addr(" agent-started ");
        let addr = addr.expect("the log has its address");
        Agent::start_as(name, host, |command| {
            command.arg("--join").arg(addr.to_string());
        })
    }

    fn start_as(name: &str, host: Ipv4Addr, prepare: impl FnOnce(&mut Command)) -> Agent {
        Agent::start_named(name, |command| {
            command.args(["--preset", "local"]);
            command.args(["--bind", &format!("{host}:0"), "--http", "127.0.0.1:0"]);
            prepare(command);
        })
    }

    /// An agent with the default settings. `prepare` must configure an HTTP listener.
    pub(crate) fn start_named(name: &str, prepare: impl FnOnce(&mut Command)) -> Agent {
        let folder = tempfile::tempdir().expect("the temporary folder can be written");
        let log = File::create(folder.path().join("log")).expect("a log can be written");
        let mut command = Command::new(muster_binary());
        command
            .args(["agent", "--name", name])
            .arg("--socket")
            .arg(folder.path().join("s.sock"))
            .arg("--data-dir")
            .arg(folder.path().join("data"))
            .stdin(Stdio::null())
            .stderr(log.try_clone().expect("a descriptor is free"))
            .stdout(log);
        prepare(&mut command);
        let process = command.spawn().expect("the binary can be started");
        let mut agent = Agent {
            process,
            launch: command,
            folder,
            http: SocketAddr::from(([127, 0, 0, 1], 0)),
        };
        agent.wait_ready();
        agent
    }

    /// Stops the agent gracefully, and starts it again with the same arguments.
    pub(crate) fn restart(&mut self) {
        self.signal(Signal::TERM);
        assert!(self.wait().success(), "{}", self.log());
        self.process = self.launch.spawn().expect("the binary can be started");
        self.wait_ready();
    }

    fn wait_ready(&mut self) {
        let ready = wait::until(TIMEOUT, || match self.logged_addr(" http-started ") {
            Some(http) => {
                self.http = http;
                let ready = self.command(&["status", "--quiet"]).output();
                let ready = ready.map_err(|error| error.to_string())?;
                let why = String::from_utf8_lossy(&ready.stderr).into_owned();
                ready.status.success().then_some(()).ok_or(why)
            }
            None => Err("the log names no TCP address".to_owned()),
        });
        ready.unwrap_or_else(|why| panic!("{why}\n{}", self.log()));
    }

    /// The `addr` field of the last log line that contains `line`.
    fn logged_addr(&self, line: &str) -> Option<SocketAddr> {
        let log = self.log();
        let line = log.lines().rfind(|whole| whole.contains(line))?;
        let (_, addr) = line.split_once(" addr=")?;
        addr.split_whitespace().next()?.parse().ok()
    }

    pub(crate) fn socket(&self) -> PathBuf {
        self.folder.path().join("s.sock")
    }

    /// A `muster` command for this agent.
    pub(crate) fn command(&self, arguments: &[&str]) -> Command {
        let mut command = Command::new(muster_binary());
        command.args(arguments).arg("--socket").arg(self.socket());
        command
    }

    pub(crate) fn log(&self) -> String {
        fs::read_to_string(self.folder.path().join("log")).unwrap_or_default()
    }

    pub(crate) fn signal(&self, signal: Signal) {
        let pid = i32::try_from(self.process.id())
            .ok()
            .and_then(Pid::from_raw);
        kill_process(pid.expect("a process id"), signal).expect("it runs");
    }

    /// Sends SIGSTOP, and waits until all threads of the agent have stopped.
    pub(crate) fn pause(&self) {
        self.signal(Signal::STOP);
        let child = WaitId::Pid(Pid::from_child(&self.process));
        waitid(child, WaitIdOptions::STOPPED).expect("it is our child");
    }

    /// Waits for the agent to exit.
    pub(crate) fn wait(&mut self) -> ExitStatus {
        let mut end = None;
        let ended = wait::until(TIMEOUT, || {
            end = self.process.try_wait().expect("it is our child");
            end.map(drop)
                .ok_or_else(|| "it is still running".to_owned())
        });
        ended.unwrap_or_else(|why| panic!("{why}:\n{}", self.log()));
        end.expect("it has ended")
    }
}

impl Drop for Agent {
    fn drop(&mut self) {
        // It may have exited already.
        let _ = self.process.kill();
        let _ = self.process.wait();
    }
}
