//! A test's temporary directory.

use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::path::Path;
use std::sync::Arc;

use tempfile::TempDir;

use crate::wait_for;

/// A temporary directory, which is removed with its last clone.
#[derive(Clone, Debug)]
pub struct TestDir(Arc<TempDir>);

impl TestDir {
    /// Creates an empty directory.
    #[expect(clippy::new_without_default, reason = "it writes to the disk")]
    pub fn new() -> TestDir {
        TestDir(Arc::new(TempDir::new().expect("a temporary directory")))
    }

    /// Its path.
    pub fn path(&self) -> &Path {
        self.0.path()
    }

    /// The path of an entry, as an argument for a command.
    pub fn join(&self, name: &str) -> String {
        self.path().join(name).display().to_string()
    }

    /// Creates an executable file, and returns its path.
    pub fn script(&self, name: &str, lines: &str) -> String {
        let path = self.join(name);
        fs::write(&path, lines).expect("it is written");
        fs::set_permissions(&path, fs::Permissions::from_mode(0o755)).expect("it can be run");
        path
    }

    /// Waits until the directory is empty and no process refers to it.
    pub fn wait_until_empty(&self) {
        let leftovers = || [self.files(), self.processes()].concat();
        let shown = || leftovers().join("\n");
        wait_for("an empty folder", shown, || {
            leftovers().is_empty().then_some(())
        });
    }

    /// The paths of its entries.
    pub fn files(&self) -> Vec<String> {
        let entries = fs::read_dir(self.path()).expect("the folder is there");
        entries
            .flatten()
            .map(|entry| entry.path().display().to_string())
            .collect()
    }

    /// The processes whose command line contains the directory.
    pub fn processes(&self) -> Vec<String> {
        let folder = self.path().display().to_string();
        let processes = fs::read_dir("/proc").expect("a Linux system").flatten();
        processes
            .filter_map(|process| fs::read(process.path().join("cmdline")).ok())
            .map(|line| String::from_utf8_lossy(&line).replace('\0', " "))
            .filter(|line| line.contains(&folder))
            .collect()
    }
}
