//! Runs the command of `--exec`.

use std::io::{self, Write};
use std::path::Path;
use std::process::{Command, ExitStatus, Stdio};

use crate::cli::Failure;

/// Runs a shell command with one line of input. A variable without a value is removed.
pub(crate) fn run(
    command: &str,
    input: &str,
    socket: &Path,
    variables: &[(&str, Option<String>)],
) -> Result<ExitStatus, Failure> {
    let cannot_run = |error: io::Error| Failure::Message(format!("cannot run `sh -c`: {error}"));
    let mut shell = Command::new("sh");
    shell.arg("-c").arg(command).stdin(Stdio::piped());
    for (name, value) in variables {
        match value {
            Some(value) => shell.env(name, value),
            None => shell.env_remove(name),
        };
    }
    let mut child = shell
        .env("MUSTER_SOCKET", socket)
        .spawn()
        .map_err(cannot_run)?;
    if let Some(mut stdin) = child.stdin.take() {
        // The command need not read its input, so a closed pipe is not an error.
        let _ = writeln!(stdin, "{input}");
    }
    child.wait().map_err(cannot_run)
}
