//! Simulates a full disk.

use std::fs::{self, File};
use std::path::{Path, PathBuf};
use std::process::Command;

use crate::compile;

/// A disk that a test can fill and free. See `full_disk.c`.
#[derive(Debug)]
pub(crate) struct Disk {
    library: PathBuf,
    mark: PathBuf,
}

impl Disk {
    /// Panics without a C compiler.
    pub(crate) fn new(folder: &Path) -> Disk {
        fs::create_dir_all(folder).expect("the test's folder can be written");
        let library = folder.join("full_disk.so");
        compile(
            include_str!("full_disk.c"),
            &["-shared", "-fPIC", "-ldl"],
            &library,
        );
        Disk {
            library,
            mark: folder.join("full"),
        }
    }

    /// Makes a command use this disk.
    pub(crate) fn give(&self, command: &mut Command) {
        command.env("LD_PRELOAD", &self.library);
        command.env("FULL_DISK", &self.mark);
    }

    /// Makes all writes fail, or succeed again.
    pub(crate) fn fill(&self, full: bool) {
        if full {
            File::create(&self.mark).expect("the test's folder can be written");
        } else {
            fs::remove_file(&self.mark).expect("the disk was full");
        }
    }
}
