//! The quickstart's three hosts, and the clone from which they are set up.
//!
//! `bin` has fakes for commands such as `ssh`.

use std::ffi::OsStr;
use std::fs;
use std::os::unix::fs::symlink;
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use muster_tests::{Network, Running, attempt, muster_binary, signal_group};
use rustix::process::Signal;
use tempfile::{NamedTempFile, TempDir};

use crate::TIMEOUT;

/// The host names, in order.
pub(super) const NAMES: [&str; 3] = ["db1", "db2", "db3"];

pub(super) struct Hosts {
    /// Dropping it kills all processes on the hosts.
    pub(super) network: Network,
    /// The processes that keep the hosts' namespaces alive.
    holders: Vec<Running>,
    clone: TempDir,
}

impl Hosts {
    pub(super) fn start() -> Hosts {
        let network = Network::new(NAMES.len());
        let clone = tempfile::tempdir().expect("the temporary folder can be written");
        let linked = symlink(file("../../../../sidecar"), clone.path().join("sidecar"));
        linked.expect("the folder is empty");
        let holders = (1..=NAMES.len()).map(|number| hold(&network, number));
        Hosts {
            holders: holders.collect(),
            network,
            clone,
        }
    }

    /// Writes a file in the clone.
    pub(super) fn write(&self, name: &str, text: &str) {
        fs::write(self.clone.path().join(name), text).expect("the clone can be written");
    }

    /// Runs commands in the clone. Panics with their output if one fails.
    pub(super) fn in_clone(&self, commands: &str) {
        let mut shell = self.command("sh");
        let shell = shell.args(["-ec", commands]).current_dir(self.clone.path());
        attempt(shell).unwrap_or_else(|message| panic!("{commands}\n{message}"));
    }

    /// Runs commands on a host, and returns their standard output.
    ///
    /// # Errors
    /// All their output, if one fails.
    pub(super) fn run(&self, host: &str, commands: &str) -> Result<String, String> {
        attempt(&mut self.ssh(host, commands))
    }

    /// Starts commands on a host that run until they are interrupted.
    pub(super) fn open(&self, host: &str, commands: &str) -> Terminal {
        let output = NamedTempFile::new().expect("the temporary folder can be written");
        let copy = || output.as_file().try_clone();
        let (one, other) = (copy(), copy());
        let mut ssh = self.ssh(host, commands);
        ssh.stdin(Stdio::null())
            .stdout(one.expect("a file descriptor is available"))
            .stderr(other.expect("a file descriptor is available"));
        // Use a separate process group, as a terminal does.
        let process = Running::spawn(ssh.process_group(0));
        Terminal { process, output }
    }

    fn ssh(&self, host: &str, commands: &str) -> Command {
        let mut ssh = self.command(file("bin/ssh"));
        ssh.arg(format!("root@{host}")).arg(commands);
        ssh
    }

    /// A command with the hosts in its environment, and `bin` first on its `PATH`.
    fn command(&self, program: impl AsRef<OsStr>) -> Command {
        let path = std::env::var("PATH").expect("there is a path");
        let mut command = Command::new(program);
        command
            .env("PATH", format!("{}:{path}", file("bin").display()))
            .stdin(Stdio::null())
            .env("MUSTER_BIN", muster_binary());
        for (name, holder) in NAMES.iter().zip(&self.holders) {
            command.env(name, holder.pid().to_string());
        }
        command
    }
}

/// Resolves a path relative to the `quickstart` directory.
fn file(name: &str) -> PathBuf {
    let folder = Path::new("system/cluster/quickstart").join(name);
    fs::canonicalize(folder).expect("tests run in the folder of their crate")
}

/// Sets up a host in a network namespace. As on a fresh Debian, its own name resolves to a loopback
/// address.
fn hold(network: &Network, number: usize) -> Running {
    let own = NAMES[number - 1];
    let mut names = format!("127.0.0.1 localhost\n127.0.1.1 {own}\n");
    for (index, name) in NAMES.iter().enumerate().filter(|(_, name)| **name != own) {
        names += &format!("{} {name}\n", Network::ipv4(index + 1, false));
    }
    network.namespace(number).set_hosts_file(&names);
    let mut command = network.command(number);
    command
        .args(["unshare", "--mount", "--uts"])
        .arg(file("host"))
        .arg(own)
        .arg(file("bin/systemctl"))
        .stdin(Stdio::null())
        .stdout(Stdio::piped());
    let holder = Running::spawn(&mut command);
    holder.stdout.line(own, |line| line == "up");
    holder
}

/// Commands that are still running.
pub(super) struct Terminal {
    process: Running,
    output: NamedTempFile,
}

impl Terminal {
    /// What they have printed so far.
    pub(super) fn shown(&self) -> String {
        fs::read_to_string(self.output.path()).expect("it was made when they began")
    }

    /// Ctrl-C.
    pub(super) fn interrupt(mut self) {
        signal_group(self.process.pid(), Signal::INT);
        let ended = self.process.wait_within(TIMEOUT);
        assert!(ended.is_ok(), "{}", self.shown());
    }
}
