//! The `muster` executable.

use std::process::ExitCode;

fn main() -> ExitCode {
    muster_sidecar::cli::main()
}
