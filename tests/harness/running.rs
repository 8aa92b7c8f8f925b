//! A process in the background, and its output.

use std::io::{self, BufRead, BufReader, Read, Write};
use std::process::{Child, Command, ExitStatus, Stdio};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};
use std::thread;
use std::time::Duration;

use rustix::process::{Signal, WaitId, WaitIdOptions, waitid};

use crate::processes::{children, id, kill_family, signal};
use crate::wait::{DEADLINE, retry, wait_for};

/// The output of a process so far, collected by a thread.
#[derive(Clone, Debug, Default)]
pub struct Text {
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

    /// The complete lines so far.
    pub fn get(&self) -> String {
        self.text.lock().expect("no holder panics").clone()
    }

    /// Waits for the end of the output, and returns all of it. When a process exits, its last lines
    /// may not have been collected yet.
    pub fn complete(&self) -> String {
        wait_for(
            "the end of the output",
            || self.get(),
            || (!self.is_open.load(Ordering::SeqCst)).then(|| self.get()),
        )
    }

    /// Waits until a line satisfies `condition`, and returns the last such line.
    pub fn line(&self, what: &str, condition: impl Fn(&str) -> bool) -> String {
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

/// A child process. Dropping it kills the process and all its descendants.
#[derive(Debug)]
pub struct Running {
    process: Child,
    /// Its standard output, if that is a pipe.
    pub stdout: Text,
    /// Its standard error, if that is a pipe.
    pub stderr: Text,
}

impl Running {
    /// Starts a command with pipes as its input and output.
    pub fn start(command: &mut Command) -> Running {
        command
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .stderr(Stdio::piped());
        Running::spawn(command)
    }

    /// Starts a command with the input and output that it was given.
    pub fn spawn(command: &mut Command) -> Running {
        let process = command.spawn();
        Running::of(process.unwrap_or_else(|error| panic!("{command:?}: {error}")))
    }

    /// Starts a command, and discards its output.
    ///
    /// # Errors
    /// The program is missing.
    pub fn start_silent(command: &mut Command) -> io::Result<Running> {
        let silent = command.stdout(Stdio::null()).stderr(Stdio::null());
        silent.spawn().map(Running::of)
    }

    /// Starts a command whose standard output has no reader.
    pub fn start_unread(command: &mut Command) -> Running {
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

    /// The process id.
    pub fn pid(&self) -> u32 {
        self.process.id()
    }

    /// Sends SIGKILL, and waits for the exit. The kernel closes a process's descriptors one by one,
    /// so until then some of its sockets may be closed while others still accept connections.
    pub fn kill(&mut self) {
        self.process.kill().expect("it is our child");
        let exited = WaitIdOptions::EXITED | WaitIdOptions::NOWAIT;
        let _ = waitid(WaitId::Pid(id(self.pid())), exited);
    }

    /// Writes a line to its standard input.
    pub fn type_line(&mut self, line: &str) {
        let stdin = self.process.stdin.as_mut().expect("standard input is open");
        writeln!(stdin, "{line}").expect("it reads its standard input");
    }

    /// Closes its standard input.
    pub fn close_stdin(&mut self) {
        self.process.stdin = None;
    }

    /// Sends a signal to the process, but not to its descendants.
    pub fn signal(&self, sent: Signal) {
        signal(self.pid(), sent);
    }

    /// Sends SIGSTOP, and waits until all threads have stopped.
    pub fn pause(&self) {
        self.signal(Signal::STOP);
        waitid(WaitId::Pid(id(self.pid())), WaitIdOptions::STOPPED).expect("it is our child");
    }

    /// Its standard output so far, followed by its standard error.
    pub fn log(&self) -> String {
        self.stdout.get() + &self.stderr.get()
    }

    /// Whether the process has exited.
    pub fn has_exited(&self) -> bool {
        let options = WaitIdOptions::EXITED | WaitIdOptions::NOHANG | WaitIdOptions::NOWAIT;
        !matches!(waitid(WaitId::Pid(id(self.pid())), options), Ok(None))
    }

    /// Waits for the process to exit.
    ///
    /// # Errors
    /// It is still running after the timeout.
    pub fn wait_within(&mut self, timeout: Duration) -> Result<ExitStatus, String> {
        let status = retry(timeout, || {
            self.process.try_wait().expect("it is our child").ok_or(())
        });
        status.map_err(|()| format!("the process is still running\n{}", self.log()))
    }

    /// Waits for the process to exit. Panics after [`DEADLINE`].
    pub fn wait(&mut self) -> ExitStatus {
        self.wait_within(DEADLINE)
            .unwrap_or_else(|why| panic!("{why}"))
    }
}

impl Drop for Running {
    fn drop(&mut self) {
        // Once it is reaped, its id may belong to another process.
        if matches!(self.process.try_wait(), Ok(None)) && !children(self.pid()).is_empty() {
            kill_family(self.pid());
        }
        let _ = self.process.kill();
        let _ = self.process.wait();
    }
}
