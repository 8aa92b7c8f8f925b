//! A substitute for the programs of util-linux and systemd. See `tool.c`.

use muster_tests::{TestDir, compile};

/// Builds `./tool` for scripts that run in this directory.
pub(crate) fn install(dir: &TestDir) {
    compile(include_str!("tool.c"), &[], &dir.path().join("tool"));
}
