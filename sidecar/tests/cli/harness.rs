//! Helpers for running `muster` and waiting for its effects.

use std::ffi::OsString;
use std::fs;
use std::io::{BufRead, BufReader, Read, Write};
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, ExitStatus, Output, Stdio};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};
use std::thread;
use std::time::{Duration, Instant};

use muster_client::{Client, Request};
use rustix::process::{Pid, Signal, WaitId, WaitIdOptions, kill_process, waitid};
use tempfile::TempDir;

/// A generous timeout, even for a busy machine.
pub(crate) const DEADLINE: Duration = Duration::from_secs(60);

/// The path of the binary. It is read at run time, because a build may be reused in another clone.
pub(crate) fn program() -> OsString {
    std::env::var_os("CARGO_BIN_EXE_muster").expect("Cargo sets this variable")
}

/// A `muster` command without the `MUSTER_*` variables of the test's environment.
pub(crate) fn muster(arguments: &[&str]) -> Command {
    let mut command = Command::new(program());
    for (name, _) in std::env::vars_os() {
        if name.to_string_lossy().starts_with("MUSTER_") {
            command.env_remove(name);
        }
    }
    command.args(arguments).stdin(Stdio::null());
    command
}

/// Runs a command to completion.
pub(crate) fn output(command: &mut Command) -> Output {
    command.output().expect("the built program can be run")
}

/// Standard output of a command that must succeed.
pub(crate) fn stdout(command: &mut Command) -> String {
    let output = output(command);
    let stderr = String::from_utf8_lossy(&output.stderr);
    assert!(
        output.status.success(),
        "{command:?} failed ({}): {stderr}",
        output.status
    );
    String::from_utf8(output.stdout).expect("output is UTF-8")
}

/// Waits until `condition` returns a value. On timeout, panics with `what` and `state`.
pub(crate) fn wait_for<T>(
    what: &str,
    state: impl Fn() -> String,
    mut condition: impl FnMut() -> Option<T>,
) -> T {
    let start = Instant::now();
    loop {
        if let Some(value) = condition() {
            return value;
        }
        assert!(
            start.elapsed() < DEADLINE,
            "timed out waiting for {what}; current state:\n{}",
            state()
        );
        thread::sleep(Duration::from_millis(20));
    }
}

/// Sends a signal to a process that a test started.
pub(crate) fn signal(pid: u32, signal: Signal) {
    let pid = i32::try_from(pid)
        .ok()
        .and_then(Pid::from_raw)
        .expect("a process id");
    kill_process(pid, signal).expect("the process runs");
}

/// The output of a process so far, collected by a thread.
#[derive(Clone, Default)]
pub(crate) struct Text {
    text: Arc<Mutex<String>>,
    is_open: Arc<AtomicBool>,
}

impl Text {
    fn collect(from: impl Read + Send + 'static) -> Text {
        let text = Text::default();
        text.is_open.store(true, Ordering::SeqCst);
        let collected = text.clone();
        thread::spawn(move || {
            for line in BufReader::new(from).lines().map_while(Result::ok) {
                let mut text = collected.text.lock().expect("no holder panics");
                text.push_str(&line);
                text.push('\n');
            }
            collected.is_open.store(false, Ordering::SeqCst);
        });
        text
    }

    pub(crate) fn get(&self) -> String {
        self.text.lock().expect("no holder panics").clone()
    }

    /// Waits for the end of the output, and returns all of it. When a process exits, its last lines
    /// may not have been collected yet.
    pub(crate) fn complete(&self) -> String {
        wait_for(
            "the end of the output",
            || self.get(),
            || (!self.is_open.load(Ordering::SeqCst)).then(|| self.get()),
        )
    }

    /// Waits until a line satisfies `condition`, and returns the last such line.
    pub(crate) fn line(&self, what: &str, condition: impl Fn(&str) -> bool) -> String {
        wait_for(
            what,
            || self.get(),
            || {
                self.get()
                    .lines()
                    .rev()
                    .find(|line| condition(line))
                    .map(str::to_owned)
            },
        )
    }
}

/// A running `muster`, killed when it is dropped.
pub(crate) struct Running {
    process: Child,
    pub(crate) stdout: Text,
    pub(crate) stderr: Text,
}

impl Running {
    pub(crate) fn start(command: &mut Command) -> Running {
        command
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .stderr(Stdio::piped());
        Running::of(command.spawn().expect("the built program can be started"))
    }

    /// Starts a command whose standard output has no reader.
    pub(crate) fn start_unread(command: &mut Command) -> Running {
        command.stdout(Stdio::piped()).stderr(Stdio::piped());
        let mut process = command.spawn().expect("the built program can be started");
        drop(process.stdout.take());
        Running::of(process)
    }

    fn of(mut process: Child) -> Running {
        let stdout = process.stdout.take().map(Text::collect);
        let stderr = process.stderr.take().map(Text::collect);
        Running {
            process,
            stdout: stdout.unwrap_or_default(),
            stderr: stderr.unwrap_or_default(),
        }
    }

    pub(crate) fn pid(&self) -> u32 {
        self.process.id()
    }

    /// Sends SIGKILL, and waits for the exit. The kernel closes a process's descriptors one by one,
    /// so until then some of its sockets may be closed while others still accept connections.
    pub(crate) fn kill(&mut self) {
        self.process.kill().expect("it is our child");
        let exited = WaitIdOptions::EXITED | WaitIdOptions::NOWAIT;
        let _ = waitid(WaitId::Pid(Pid::from_child(&self.process)), exited);
    }

    pub(crate) fn type_line(&mut self, line: &str) {
        let stdin = self.process.stdin.as_mut().expect("standard input is open");
        writeln!(stdin, "{line}").expect("it reads its standard input");
    }

    pub(crate) fn close_stdin(&mut self) {
        self.process.stdin = None;
    }

    pub(crate) fn wait(&mut self) -> ExitStatus {
        let (stdout, stderr) = (self.stdout.clone(), self.stderr.clone());
        let state = || format!("{}{}", stdout.get(), stderr.get());
        wait_for("the process to exit", state, || {
            self.process.try_wait().expect("it is our child")
        })
    }
}

impl Drop for Running {
    fn drop(&mut self) {
        let _ = self.process.kill();
        let _ = self.process.wait();
    }
}

/// A temporary directory that can also list the files and processes left behind.
pub(crate) struct TestDir(TempDir);

impl TestDir {
    pub(crate) fn new() -> TestDir {
        TestDir(tempfile::tempdir().expect("a temporary directory"))
    }

    pub(crate) fn path(&self) -> &Path {
        self.0.path()
    }

    pub(crate) fn join(&self, name: &str) -> String {
        self.path().join(name).display().to_string()
    }

    /// Creates an executable file, and returns its path.
    pub(crate) fn script(&self, name: &str, lines: &str) -> String {
        let path = self.join(name);
        fs::write(&path, lines).expect("it is written");
        fs::set_permissions(&path, fs::Permissions::from_mode(0o755)).expect("it can be run");
        path
    }

    /// Waits until the directory is empty and no process refers to it.
    pub(crate) fn wait_until_empty(&self) {
        let leftovers = || [self.files(), self.processes()].concat();
        let shown = || leftovers().join("\n");
        wait_for("an empty folder", shown, || {
            leftovers().is_empty().then_some(())
        });
    }

    pub(crate) fn files(&self) -> Vec<String> {
        let entries = fs::read_dir(self.path()).expect("the folder is there");
        entries
            .flatten()
            .map(|entry| entry.path().display().to_string())
            .collect()
    }

    /// The processes whose command line contains the directory.
    pub(crate) fn processes(&self) -> Vec<String> {
        let folder = self.path().display().to_string();
        let processes = fs::read_dir("/proc").expect("a Linux system").flatten();
        processes
            .filter_map(|process| fs::read(process.path().join("cmdline")).ok())
            .map(|line| String::from_utf8_lossy(&line).replace('\0', " "))
            .filter(|line| line.contains(&folder))
            .collect()
    }
}

/// An agent with its socket in a test's directory.
pub(crate) struct Agent {
    pub(crate) running: Running,
    pub(crate) socket: PathBuf,
}

impl Agent {
    pub(crate) fn start(dir: &TestDir, name: &str) -> Agent {
        Agent::start_with(dir, name, &[])
    }

    /// Starts an agent with additional arguments, and waits until it responds.
    pub(crate) fn start_with(dir: &TestDir, name: &str, more: &[&str]) -> Agent {
        let socket = dir.path().join(format!("{name}.sock"));
        let path = socket.display().to_string();
        let arguments = [
            "agent",
            "--name",
            name,
            "--bind",
            "127.0.0.1:0",
            "--socket",
            &path,
        ];
        let running = Running::start(muster(&arguments).args(["--preset", "local"]).args(more));
        let agent = Agent { running, socket };
        let log = (agent.running.stdout.clone(), agent.running.stderr.clone());
        wait_for(
            "an agent that answers",
            || log.0.get() + &log.1.get(),
            || {
                output(&mut agent.ask(&["status"]))
                    .status
                    .success()
                    .then_some(())
            },
        );
        agent
    }

    /// Waits until the agent's metrics have all of these samples, each with a whole number.
    pub(crate) fn wait_for_metrics(&self, lines: &[&str]) {
        let metrics = || {
            let response = Client::at(&self.socket).request(&Request::new("GET", "/metrics"));
            String::from_utf8_lossy(response.expect("the metrics").body()).into_owned()
        };
        wait_for(&lines.join(", "), metrics, || {
            let page = metrics();
            let is_there = |wanted: &&str| page.lines().any(|line| line == format!("{wanted}.0"));
            lines.iter().all(is_there).then_some(())
        });
    }

    /// A `muster` command that connects to this agent.
    pub(crate) fn ask(&self, arguments: &[&str]) -> Command {
        let mut command = muster(arguments);
        command.arg("--socket").arg(&self.socket);
        command
    }
}
