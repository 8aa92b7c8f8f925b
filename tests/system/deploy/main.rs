//! Tests real agents with the tools that operators use: Prometheus, HAProxy, nginx, DNS
//! resolvers, Schemathesis, systemd and a manifest validator.
//!
//! `tests/run servers` installs these, and sets `MUSTER_PYTHON` to the directory of the Python
//! programs.

mod agents;
mod alerts;
mod api;
mod balancers;
mod dashboard;
mod discovery;
mod dns;
mod http;
mod manifests;
mod metrics;
mod prometheus;
mod site;
mod supervisor;

use std::fs;
use std::path::{Path, PathBuf};
use std::process::{Command, Output};
use std::time::Duration;

/// The timeout for anything that takes seconds on an idle machine.
const TIMEOUT: Duration = Duration::from_secs(60);

/// The root of the project.
fn root() -> PathBuf {
    fs::canonicalize("..").expect("tests run in the folder of their crate")
}

/// A program of a Python package.
fn python(program: &str) -> Command {
    let folder = std::env::var_os("MUSTER_PYTHON");
    let folder = folder.expect("MUSTER_PYTHON names the programs of Python: `tests/run servers`");
    Command::new(Path::new(&folder).join(program))
}

/// Runs a command that must succeed, and returns its output.
fn succeed(command: &mut Command) -> String {
    let Output {
        status,
        stdout,
        stderr,
    } = command
        .output()
        .unwrap_or_else(|error| panic!("{command:?}: {error}; `tests/run servers` installs it"));
    let text = [stdout, stderr].map(|part| String::from_utf8_lossy(&part).into_owned());
    assert!(
        status.success(),
        "{command:?} failed with {status}:\n{}",
        text.concat()
    );
    text.concat()
}
