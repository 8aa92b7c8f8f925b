//! One host in the network, and its agent.

use std::fs::{self, OpenOptions};
use std::os::unix::process::ExitStatusExt;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::Arc;
use std::time::Duration;

use rustix::process::{Resource, Rlimit, Signal, getrlimit, prlimit};
use serde_json::Value;

use crate::command::isolate;
use crate::disk::Disk;
use crate::http::PendingRequest;
use crate::log::{Line, Log, Mark};
use crate::view::{CoordinatorView, View};
use crate::{
    Agent, Namespace, Running, TestDir, attempt, http, muster, muster_binary, output, processes,
};

/// How a process terminated.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Exit {
    /// It exited with this status.
    Code(i32),
    /// It was killed by this signal.
    Signal(i32),
}

/// The resource usage of a process.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Footprint {
    /// Open file descriptors.
    pub descriptors: usize,
    /// Resident memory, in KiB. It omits the pages of the binary, which are mapped whenever a rare
    /// path first runs.
    pub resident_kib: u64,
}

/// The binary and protocol version that an agent runs.
#[derive(Clone, Debug)]
pub struct Release {
    /// The path of `muster`.
    pub program: PathBuf,
}

impl Release {
    /// The binary under test.
    pub fn current() -> Release {
        Release::built(muster_binary())
    }

    /// Another binary.
    pub fn built(program: PathBuf) -> Release {
        Release { program }
    }
}

/// A host, whose agent may be running, paused or absent.
#[derive(Debug)]
pub struct Host {
    name: String,
    agent: Option<Agent>,
    namespace: Arc<Namespace>,
    dir: TestDir,
    socket: PathBuf,
    data: PathBuf,
    log: Log,
    disk: Option<Disk>,
    release: Release,
}

impl Host {
    pub(crate) fn new(name: String, namespace: Arc<Namespace>, dir: &TestDir) -> Host {
        let folder = dir.path();
        Host {
            socket: folder.join(format!("{name}.sock")),
            data: folder.join(format!("{name}.data")),
            log: Log::new(folder.join(format!("{name}.log"))),
            namespace,
            dir: dir.clone(),
            disk: None,
            release: Release::current(),
            agent: None,
            name,
        }
    }

    /// The host's name, which is also its agent's default name.
    pub fn name(&self) -> &str {
        &self.name
    }

    /// The agent's local socket.
    pub fn socket(&self) -> &Path {
        &self.socket
    }

    /// The agent's data directory, which survives restarts.
    pub fn data(&self) -> &Path {
        &self.data
    }

    /// Selects the release for the next start of the agent.
    pub fn run_release(&mut self, release: &Release) {
        self.release = release.clone();
    }

    /// Gives the agent a disk that can be filled, from its next start on.
    pub fn enable_fillable_disk(&mut self) {
        self.disk = Some(Disk::new(&self.data.with_extension("disk")));
    }

    /// Fills the host's disk, or frees it.
    pub fn fill_disk(&self, full: bool) {
        let disk = self.disk.as_ref().expect("it was given one");
        disk.fill(full);
    }

    /// Whether an agent was started, and not yet reaped by [`Host::kill`] or [`Host::wait_exit`].
    pub fn is_running(&self) -> bool {
        self.agent.is_some()
    }

    /// Starts `muster agent` with these arguments, in this host's namespace.
    pub fn start(&mut self, arguments: &[String]) {
        assert!(self.agent.is_none(), "{} is already running", self.name);
        let mut file = OpenOptions::new();
        let file = file.create(true).append(true).open(self.log.path());
        let file = file.expect("the test's folder can be written");
        let copy = file.try_clone().expect("a file descriptor is available");
        let mut command = self.inside();
        command
            .arg("agent")
            .args(arguments)
            .stdout(file)
            .stderr(copy);
        if let Some(disk) = &self.disk {
            disk.give(&mut command);
        }
        self.agent = Some(Agent::spawn(command, &self.dir, self.socket.clone()));
    }

    /// Kills the agent with SIGKILL.
    pub fn kill(&mut self) {
        let mut agent = self.agent.take().expect("an agent was started");
        agent.running.kill();
    }

    /// Asks the agent to leave, with SIGTERM.
    pub fn terminate(&self) {
        self.process().signal(Signal::TERM);
    }

    /// Makes the agent reload its settings and keys, with SIGHUP.
    pub fn reload(&self) {
        self.process().signal(Signal::HUP);
    }

    /// Pauses the agent with SIGSTOP.
    pub fn pause(&self) {
        self.process().signal(Signal::STOP);
    }

    /// Resumes a paused agent.
    pub fn resume(&self) {
        self.process().signal(Signal::CONT);
    }

    /// Waits for the agent to exit.
    ///
    /// # Errors
    /// It is still running after the timeout.
    pub fn wait_exit(&mut self, timeout: Duration) -> Result<Exit, String> {
        let agent = self.agent.as_mut().expect("an agent was started");
        let status = agent.running.wait_within(timeout)?;
        self.agent = None;
        Ok(match (status.code(), status.signal()) {
            (Some(code), _) => Exit::Code(code),
            (None, signal) => Exit::Signal(signal.unwrap_or(0)),
        })
    }

    /// Whether the agent has exited but was not yet reaped.
    pub(crate) fn has_exited(&self) -> bool {
        self.is_running() && self.process().has_exited()
    }

    /// The agent's member list.
    ///
    /// # Errors
    /// The request fails, or the response is malformed.
    pub fn view(&self) -> Result<View, String> {
        self.get("/v1/members")
    }

    /// The agent's status.
    ///
    /// # Errors
    /// The request fails, or the response is malformed.
    pub fn status(&self) -> Result<Value, String> {
        self.get("/v1/status")
    }

    /// The coordinator, according to this agent.
    ///
    /// # Errors
    /// The request fails, or the agent knows no coordinator.
    pub fn coordinator(&self) -> Result<CoordinatorView, String> {
        self.get("/v1/coordinator")
    }

    /// Runs a `muster` command against this host's agent, and returns its standard output.
    ///
    /// # Errors
    /// The command's output, if it fails.
    pub fn muster(&self, arguments: &[&str]) -> Result<String, String> {
        attempt(muster(arguments).arg("--socket").arg(&self.socket))
    }

    /// Runs a `muster` command in this host's namespace. Returns its exit status and output.
    pub fn muster_inside(&self, arguments: &[&str]) -> (Option<i32>, String) {
        let mut command = self.inside();
        command.args(arguments).arg("--socket").arg(&self.socket);
        let output = output(&mut command);
        let text = String::from_utf8_lossy(&output.stdout).into_owned();
        (output.status.code(), text)
    }

    /// A `muster` command in this host's namespace, without inherited settings.
    fn inside(&self) -> Command {
        let mut command = self.namespace.command();
        isolate(&mut command).arg(&self.release.program);
        command
    }

    /// Sets the running agent's limit on open files.
    pub fn limit_files(&self, limit: u64) {
        let limit = Rlimit {
            current: Some(limit),
            // Keep the hard limit, which the agent inherited from this process.
            ..getrlimit(Resource::Nofile)
        };
        let pid = processes::id(self.process().pid());
        let set = prlimit(Some(pid), Resource::Nofile, limit);
        set.expect("the limits of a child can be lowered");
    }

    /// Sends a GET request without waiting for the response.
    ///
    /// # Errors
    /// The agent is not listening.
    pub fn ask(&self, path: &str) -> Result<PendingRequest, String> {
        http::send(&self.socket, "GET", path)
    }

    /// Sends a request without a body, and returns the response body.
    ///
    /// # Errors
    /// The request fails, or the status is not 2xx.
    pub fn request(&self, method: &str, path: &str) -> Result<String, String> {
        http::body(&self.socket, method, path)
    }

    /// Sends a GET request, and parses the response as JSON.
    ///
    /// # Errors
    /// The request fails, or the response is malformed.
    pub fn get<T: serde::de::DeserializeOwned>(&self, path: &str) -> Result<T, String> {
        http::get(&self.socket, path)
    }

    /// The current end of the log.
    pub fn mark(&self) -> Mark {
        self.log.mark()
    }

    /// The events that were logged since `mark`.
    pub fn events(&self, mark: Mark) -> Vec<Line> {
        self.log.events(mark)
    }

    /// The kinds of the `self-*` events logged since `mark`, in order.
    pub fn self_event_kinds(&self, mark: Mark) -> Vec<String> {
        let events = self.events(mark).into_iter();
        let own = events.filter(|line| line.kind.starts_with("self-"));
        own.map(|line| line.kind).collect()
    }

    /// The agent's output, across all restarts.
    pub fn log_text(&self) -> String {
        self.log.text()
    }

    /// The last lines of [`Host::log_text`].
    pub fn log_tail(&self, lines: usize) -> String {
        self.log.tail(lines)
    }

    /// The agent's current resource usage.
    pub fn footprint(&self) -> Footprint {
        let folder = PathBuf::from(format!("/proc/{}", self.process().pid()));
        let status = fs::read_to_string(folder.join("status")).expect("the agent is running");
        let resident = status
            .lines()
            .find_map(|line| line.strip_prefix("RssAnon:"))
            .and_then(|rest| rest.split_whitespace().next())
            .and_then(|number| number.parse().ok());
        Footprint {
            descriptors: fs::read_dir(folder.join("fd"))
                .expect("the agent is running")
                .count(),
            resident_kib: resident.expect("proc(5): RssAnon in KiB"),
        }
    }

    /// The agent's CPU time (proc(5): fields 14 and 15 of `stat`).
    pub fn processor_time(&self) -> Duration {
        let stat = fs::read_to_string(format!("/proc/{}/stat", self.process().pid()));
        let stat = stat.expect("the agent is running");
        let after_name = stat.rsplit_once(')').map_or("", |(_, rest)| rest);
        let fields = after_name.split_whitespace().skip(11).take(2);
        let ticks: u64 = fields.filter_map(|field| field.parse::<u64>().ok()).sum();
        // The unit is 10 ms, regardless of the kernel's tick rate (proc(5), USER_HZ).
        Duration::from_millis(10 * ticks)
    }

    fn process(&self) -> &Running {
        &self.agent.as_ref().expect("an agent was started").running
    }
}
