//! Finds the file of a command before it runs, and describes how it ended.

use std::env;
use std::ffi::{OsStr, OsString};
use std::fmt;
use std::fs::File;
use std::io::{self, ErrorKind, Read};
use std::os::unix::ffi::OsStrExt;
use std::path::{Path, PathBuf};
use std::time::Duration;

use rustix::fs::{Access, FileType, access, stat};
use rustix::io::Errno;
use rustix::process::{Signal, WaitStatus};
use serde::{Deserialize, Serialize};

use crate::cli::Failure;
use crate::cli::output::notice;

/// The exit status of a shell for a command that is not there.
const NOT_FOUND: u8 = 127;

/// And for one that cannot be run.
const NOT_RUN: u8 = 126;

/// How much of a file the kernel reads to identify its format (`BINPRM_BUF_SIZE`).
const HEAD: u64 = 256;

/// Runs scripts that name no interpreter, as `execvp` has it.
const SHELL: &str = "/bin/sh";

/// How a command ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum End {
    Exited(u8),
    Signalled(u8),
}

impl std::fmt::Display for End {
    fn fmt(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            End::Exited(status) => write!(formatter, "exited with status {status}"),
            End::Signalled(signal) => write!(
                formatter,
                "was killed by signal {}",
                crate::shapes::signal_name(*signal)
            ),
        }
    }
}

impl End {
    pub(crate) fn is_crash(self) -> bool {
        crate::history::is_crash(Some(self.code()), None)
    }

    pub(crate) const KILLED: End = End::by(Signal::KILL);

    /// The exit status that a shell reports for Ctrl-C.
    pub(super) const INTERRUPTED: u8 = End::by(Signal::INT).code();

    pub(super) fn of(status: WaitStatus) -> End {
        let byte = |number: i32| u8::try_from(number).unwrap_or(u8::MAX);
        match status.terminating_signal() {
            Some(signal) => End::Signalled(byte(signal)),
            None => End::Exited(status.exit_status().map_or(u8::MAX, byte)),
        }
    }

    const fn by(signal: Signal) -> End {
        End::Signalled(signal.as_raw() as u8)
    }

    /// The exit status as a shell reports it.
    pub(crate) const fn code(self) -> u8 {
        match self {
            End::Exited(code) => code,
            End::Signalled(signal) => signal.saturating_add(128),
        }
    }
}

/// A command that was found.
pub(crate) struct Program {
    /// As it was typed.
    typed: String,
    pub(super) file: OsString,
    pub(super) arguments: Vec<OsString>,
    pub(super) stop_signal: Signal,
    pub(super) stop_timeout: Option<Duration>,
}

/// Why a command did not start.
pub(crate) struct Problem {
    text: String,
    code: u8,
}

impl Problem {
    /// Prints the problem, and returns the status that a shell would report.
    pub(crate) fn report(self) -> End {
        notice!("{}", self.text);
        End::Exited(self.code)
    }
}

impl fmt::Display for Problem {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str(&self.text)
    }
}

impl From<Problem> for Failure {
    fn from(problem: Problem) -> Failure {
        Failure::Ended(problem.report().code())
    }
}

impl Program {
    pub(super) fn new(typed: &OsStr, arguments: &[OsString]) -> Program {
        Program {
            typed: typed.to_string_lossy().into_owned(),
            file: typed.to_owned(),
            arguments: arguments.to_vec(),
            stop_signal: Signal::TERM,
            stop_timeout: None,
        }
    }

    /// Sets the signal of an orderly stop, and the time after which KILL follows.
    pub(crate) fn stopped_by(self, stop_signal: Signal, stop_timeout: Option<Duration>) -> Program {
        Program {
            stop_signal,
            stop_timeout,
            ..self
        }
    }

    /// Finds the file of a command, and what runs it.
    pub(crate) fn find(command: &[OsString]) -> Result<Program, Problem> {
        let (typed, arguments) = command.split_first().expect("clap requires a command");
        let mut program = Program::new(typed, arguments);
        let file = look_up(Path::new(typed)).map_err(|error| program.refused(&error.into()))?;
        match Runner::of(&file) {
            Runner::Kernel => {}
            Runner::Interpreter(path) => {
                can_be_run(&path).map_err(|error| program.lacks(&path, &error.into()))?;
            }
            Runner::Shell => {
                program.file = SHELL.into();
                program.arguments.insert(0, file.into());
            }
        }
        Ok(program)
    }

    /// Why it could not be started.
    pub(super) fn refused(&self, error: &io::Error) -> Problem {
        let typed = &self.typed;
        if error.kind() == ErrorKind::NotFound {
            return Problem {
                text: format!("command {typed:?} not found: check its name, or give its full path"),
                code: NOT_FOUND,
            };
        }
        Problem {
            text: format!("{typed:?} cannot be run: {error}"),
            code: NOT_RUN,
        }
    }

    /// The processes or handlers that supervise it could not be set up.
    pub(crate) fn unsupervised(&self, error: &io::Error) -> Problem {
        let typed = &self.typed;
        Problem {
            text: format!(
                "cannot supervise {typed:?}: {error}; check that /proc is mounted, and that the \
                 limits on processes and open files leave room for three more"
            ),
            code: NOT_RUN,
        }
    }

    fn lacks(&self, interpreter: &Path, error: &io::Error) -> Problem {
        let typed = &self.typed;
        let is_there = error.kind() != ErrorKind::NotFound;
        Problem {
            text: format!(
                "{typed:?} cannot be run: its first line names the interpreter {interpreter:?}: \
                 {error}"
            ),
            code: if is_there { NOT_RUN } else { NOT_FOUND },
        }
    }
}

/// What runs a file.
#[derive(Debug, PartialEq, Eq)]
enum Runner {
    Kernel,
    /// The one that its first line names.
    Interpreter(PathBuf),
    Shell,
}

impl Runner {
    fn of(file: &Path) -> Runner {
        let mut head = Vec::new();
        let read = File::open(file).and_then(|file| file.take(HEAD).read_to_end(&mut head));
        // What can be run and not read is no script.
        if read.is_err() {
            return Runner::Kernel;
        }
        let Some(line) = head.strip_prefix(b"#!") else {
            let is_text = !head.contains(&0);
            return if is_text {
                Runner::Shell
            } else {
                Runner::Kernel
            };
        };
        let line = line.split(|byte| *byte == b'\n').next().unwrap_or_default();
        let mut words = line.split(|byte| matches!(byte, b' ' | b'\t'));
        match words.find(|word| !word.is_empty()) {
            Some(path) => Runner::Interpreter(PathBuf::from(OsStr::from_bytes(path))),
            None => Runner::Shell,
        }
    }
}

/// As `execvp` looks for it: also a file that cannot be run does not end the search.
fn look_up(program: &Path) -> Result<PathBuf, Errno> {
    if program.as_os_str().as_bytes().contains(&b'/') {
        return can_be_run(program).map(|()| program.to_owned());
    }
    let path = env::var_os("PATH").unwrap_or_else(|| "/bin:/usr/bin".into());
    let mut denied = false;
    for folder in env::split_paths(&path) {
        let file = folder.join(program);
        match can_be_run(&file) {
            Ok(()) => return Ok(file),
            Err(error) => denied |= error == Errno::ACCESS,
        }
    }
    Err(if denied { Errno::ACCESS } else { Errno::NOENT })
}

fn can_be_run(path: &Path) -> Result<(), Errno> {
    let is_folder = FileType::from_raw_mode(stat(path)?.st_mode).is_dir();
    if is_folder {
        return Err(Errno::ACCESS);
    }
    access(path, Access::EXEC_OK)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn interpreter_is_read_from_the_start_of_the_file() {
        let folder = tempfile::tempdir().expect("a temporary directory");
        let file = folder.path().join("job");
        let interpreter = |path: &str| Runner::Interpreter(path.into());
        for (content, runner) in [
            (&b"#!/bin/sh\necho"[..], interpreter("/bin/sh")),
            (
                b"#! \t/usr/bin/env python3 -u\n",
                interpreter("/usr/bin/env"),
            ),
            (b"#!/bin/sh\r\necho", interpreter("/bin/sh\r")),
            (b"#!/bin/sh", interpreter("/bin/sh")),
            (b"#!\necho", Runner::Shell),
            (b"echo without a first line\n", Runner::Shell),
            (b"", Runner::Shell),
            (b"\x7fELF\x02\x01\x01\0\0", Runner::Kernel),
        ] {
            std::fs::write(&file, content).expect("it is written");
            assert_eq!(Runner::of(&file), runner, "{content:?}");
        }
        assert_eq!(Runner::of(&folder.path().join("none")), Runner::Kernel);
    }
}
