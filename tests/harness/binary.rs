//! Locates the binary under test.

use std::env;
use std::path::PathBuf;

/// The `muster` binary under test: `MUSTER_BIN`, or else the one in this test's target directory.
///
/// Panics if there is none.
pub fn muster_binary() -> PathBuf {
    if let Some(path) = env::var_os("MUSTER_BIN") {
        let path = PathBuf::from(path);
        assert!(
            path.is_file(),
            "MUSTER_BIN is {}, which is not a file",
            path.display()
        );
        return path;
    }
    let test = env::current_exe().expect("the kernel knows the path of a running program");
    let beside = test
        .ancestors()
        .skip(1)
        .take(2)
        .map(|folder| folder.join("muster"))
        .find(|path| path.is_file());
    beside.unwrap_or_else(|| {
        panic!(
            "no `muster` near {}: build it with `cargo build -p muster-cluster`, or set MUSTER_BIN",
            test.display()
        )
    })
}
