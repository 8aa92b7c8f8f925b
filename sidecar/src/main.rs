//! The `muster` executable.

use std::process::ExitCode;

fn main() -> ExitCode {
    // The test is in this crate, because `cargo rustc` passes the feature to no other.
    if cfg!(target_feature = "crt-static") {
        muster_peer::disable_nss_modules();
    }
    muster_sidecar::internal::main()
}
