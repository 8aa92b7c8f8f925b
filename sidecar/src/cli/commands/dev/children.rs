//! The agents of `muster dev`, which are real `muster agent` processes.

use std::ffi::OsString;
use std::fs::{self, File};
use std::io;
use std::net::{Ipv4Addr, SocketAddr, TcpListener, UdpSocket};
use std::os::unix::process::{CommandExt, ExitStatusExt};
use std::path::{Path, PathBuf};
use std::process::{Child as Process, Command, ExitStatus, Stdio};

use rustix::process::{Pid, Signal, kill_process};

/// How many log lines are shown when an agent exits during startup.
const LOG_TAIL_LINES: usize = 4;

/// The configuration that all agents share.
#[derive(Clone, Debug)]
pub(super) struct Setup {
    /// The path of this executable.
    pub(super) program: PathBuf,
    /// The directory for sockets, logs and data directories.
    pub(super) folder: PathBuf,
    /// Additional arguments for `muster agent`.
    pub(super) arguments: Vec<String>,
    /// The loopback address at which the agents reach each other.
    pub(super) ip: Ipv4Addr,
    /// Whether to run the demo service, DNS and the web page.
    pub(super) has_demo: bool,
}

impl Setup {
    /// The flag for a listener at its earlier address or any port, unless the user has given one.
    fn listener(&self, flag: &str, earlier: Option<SocketAddr>) -> Option<String> {
        let is_given = |given: &String| given.split('=').next() == Some(flag);
        let addr = earlier.unwrap_or(([127, 0, 0, 1], 0).into());
        (self.has_demo && !self.arguments.iter().any(is_given)).then(|| format!("{flag}={addr}"))
    }
}

/// One agent, across its restarts.
#[derive(Debug)]
pub(super) struct Child {
    /// The member name.
    pub(super) name: String,
    pub(super) socket: PathBuf,
    /// The log file, which every instance appends to.
    pub(super) log: PathBuf,
    /// The data directory, which is kept across restarts.
    data: PathBuf,
    /// The listen address, once the agent has reported it. A restart tries the same address.
    pub(super) addr: Option<SocketAddr>,
    /// The same for its DNS listener and its web page.
    pub(super) dns: Option<SocketAddr>,
    pub(super) http: Option<SocketAddr>,
    /// How many times the agent has been started.
    pub(super) start_count: u32,
    pub(super) state: ProcessState,
    process: Option<Process>,
}

/// The actual state of an agent's process, which may differ from the cluster's view of it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum ProcessState {
    /// Not started yet, because the address of the first agent is still unknown.
    Waiting,
    /// Started, but its API has not responded yet.
    Starting,
    Running,
    /// Stopped by a signal.
    Paused,
    Ended(ExitStatus),
}

impl ProcessState {
    /// Whether the process exists.
    pub(super) fn is_alive(self) -> bool {
        match self {
            ProcessState::Starting | ProcessState::Running | ProcessState::Paused => true,
            ProcessState::Waiting | ProcessState::Ended(_) => false,
        }
    }

    /// The text in the table: `running`, `killed (9)`, `exited (1)`.
    pub(super) fn describe(self) -> String {
        match self {
            ProcessState::Waiting => "waiting".to_owned(),
            ProcessState::Starting => "starting".to_owned(),
            ProcessState::Running => "running".to_owned(),
            ProcessState::Paused => "paused".to_owned(),
            ProcessState::Ended(status) => match (status.signal(), status.code()) {
                (Some(signal), _) => format!("killed ({signal})"),
                (None, code) => format!("exited ({})", code.unwrap_or_default()),
            },
        }
    }
}

impl Child {
    /// Creates an agent without starting it.
    pub(super) fn new(name: String, folder: &Path) -> Child {
        Child {
            socket: folder.join(format!("{name}.sock")),
            log: folder.join(format!("{name}.log")),
            data: folder.join(format!("{name}.data")),
            name,
            addr: None,
            dns: None,
            http: None,
            start_count: 0,
            state: ProcessState::Waiting,
            process: None,
        }
    }

    /// Starts a new instance that joins through `seeds`. Call this on a thread that lives as long
    /// as the program: the parent-death signal is sent when the *thread* that spawned the child
    /// exits.
    pub(super) fn start(&mut self, setup: &Setup, seeds: &[SocketAddr]) -> io::Result<()> {
        let log = File::options().create(true).append(true).open(&self.log)?;
        let bind = self.addr.unwrap_or((setup.ip, 0).into()).to_string();
        let mut command = Command::new(&setup.program);
        command
            .arg("agent")
            .args(["--name", &self.name, "--bind", &bind])
            .arg("--socket")
            .arg(&self.socket)
            .arg(format!("--exit-with-parent={}", std::process::id()))
            .args(self.data_dir_flag(setup))
            .args(setup.listener("--dns", self.dns))
            .args(setup.listener("--http", self.http))
            .args(&setup.arguments)
            .args(
                seeds
                    .iter()
                    .flat_map(|seed| ["--join".to_owned(), seed.to_string()]),
            )
            .stdin(Stdio::null())
            .stdout(log.try_clone()?)
            .stderr(log)
            // A separate process group, so that Ctrl-C reaches only `muster dev`, which then stops
            // the agents.
            .process_group(0);
        let ours = std::env::vars_os().map(|(name, _)| name);
        for name in ours.filter(|name| name.to_string_lossy().starts_with("MUSTER_")) {
            command.env_remove(name);
        }
        self.process = Some(command.spawn()?);
        self.start_count += 1;
        self.state = ProcessState::Starting;
        Ok(())
    }

    /// Forgets and returns the addresses that other processes have bound since the agent exited.
    pub(super) fn forget_taken_addresses(&mut self) -> Vec<SocketAddr> {
        let is_taken = |addr: &mut SocketAddr| {
            TcpListener::bind(*addr).is_err() || UdpSocket::bind(*addr).is_err()
        };
        [&mut self.addr, &mut self.dns, &mut self.http]
            .into_iter()
            .filter_map(|addr| addr.take_if(is_taken))
            .collect()
    }

    /// The `--data-dir` flag, unless the user passed `--data-dir` or `--non-voting`.
    fn data_dir_flag(&self, setup: &Setup) -> Option<OsString> {
        let chosen = ["--non-voting", "--data-dir"];
        let is_chosen = |given: &String| chosen.iter().any(|flag| given.starts_with(flag));
        let mut flag = OsString::from("--data-dir=");
        flag.push(&self.data);
        (!setup.arguments.iter().any(is_chosen)).then_some(flag)
    }

    /// The pid of the current process, or of the last one if it has exited.
    pub(super) fn pid(&self) -> Option<u32> {
        self.process.as_ref().map(Process::id)
    }

    /// Sends a signal to the process. Fails if it is not running.
    pub(super) fn signal(&self, signal: Signal) -> io::Result<()> {
        // The pid cannot have been reused: an exited process keeps it until `reap`.
        match self
            .pid()
            .filter(|_| self.state.is_alive())
            .and_then(as_pid)
        {
            Some(pid) => Ok(kill_process(pid, signal)?),
            None => Err(io::Error::other("the agent is not running")),
        }
    }

    /// Reaps the process if it has exited, without blocking.
    pub(super) fn reap(&mut self) -> Option<ExitStatus> {
        let status = self.process.as_mut()?.try_wait().ok()??;
        self.state = ProcessState::Ended(status);
        Some(status)
    }

    /// Whether the process is stopped (state `T` in proc(5)).
    pub(super) fn is_stopped(&self) -> bool {
        let Some(pid) = self.pid() else { return false };
        let stat = fs::read_to_string(format!("/proc/{pid}/stat")).unwrap_or_default();
        // The command name in parentheses may itself contain parentheses.
        stat.rsplit_once(") ")
            .is_some_and(|(_, rest)| rest.starts_with('T'))
    }

    /// The last lines of the log.
    pub(super) fn log_tail(&self) -> Vec<String> {
        let log = fs::read(&self.log).unwrap_or_default();
        let tail = String::from_utf8_lossy(&log[log.len().saturating_sub(4096)..]).into_owned();
        let lines: Vec<&str> = tail
            .lines()
            .filter(|line| !line.trim().is_empty())
            .collect();
        lines[lines.len().saturating_sub(LOG_TAIL_LINES)..]
            .iter()
            .map(|line| (*line).to_owned())
            .collect()
    }
}

impl Drop for Child {
    fn drop(&mut self) {
        if let Some(process) = &mut self.process
            && self.state.is_alive()
        {
            let _ = process.kill();
            let _ = process.wait();
        }
    }
}

/// Converts a process id to the type that rustix takes.
pub(super) fn as_pid(id: u32) -> Option<Pid> {
    Pid::from_raw(i32::try_from(id).ok()?)
}
