//! Reads the repository's files, and reports violations.

use std::fs;
use std::path::{Path, PathBuf};

/// Directories of generated or downloaded files.
const SKIPPED: [&str; 6] = [
    ".git",
    "target",
    "dist",
    "node_modules",
    "__pycache__",
    ".venv",
];

/// One text file.
pub(crate) struct File {
    /// Its path from the root of the project, with `/`.
    pub(crate) path: String,
    /// Its contents.
    pub(crate) text: String,
}

impl File {
    /// Whether its path has this suffix.
    pub(crate) fn is(&self, ending: &str) -> bool {
        self.path.ends_with(ending)
    }

    /// Whether it is Rust test code.
    pub(crate) fn is_rust_test(&self) -> bool {
        let in_folder = |folder: &str| self.path.split('/').any(|part| part == folder);
        self.is(".rs") && (in_folder("tests") || in_folder("benches") || self.is("/tests.rs"))
    }
}

/// The root of the project.
pub(crate) fn root() -> PathBuf {
    fs::canonicalize("..").expect("tests run in the folder of their crate")
}

/// Every text file in the repository, sorted by path.
pub(crate) fn all() -> Vec<File> {
    let mut files = Vec::new();
    collect(&root(), "", &mut files);
    assert!(
        files.len() > 20,
        "the repository was not found: only {} files",
        files.len()
    );
    files
}

/// The names in the root folder.
pub(crate) fn root_names() -> Vec<String> {
    let entries = fs::read_dir(root()).expect("the root can be read");
    let mut names: Vec<String> = entries
        .map(|entry| entry.expect("the root can be read").file_name())
        .map(|name| name.to_string_lossy().into_owned())
        .collect();
    names.sort();
    names
}

/// Fails with the whole list, unless it is empty.
pub(crate) fn none(what: &str, problems: &[String]) {
    let list = problems.join("\n  ");
    assert!(problems.is_empty(), "{what}:\n  {list}");
}

fn collect(folder: &Path, prefix: &str, files: &mut Vec<File>) {
    let entries = fs::read_dir(folder).expect("the project can be read");
    let mut paths: Vec<PathBuf> = entries
        .map(|entry| entry.expect("the project can be read").path())
        .collect();
    paths.sort();
    for path in paths {
        let name = path
            .file_name()
            .expect("an entry of a folder has a name")
            .to_string_lossy();
        let relative = format!("{prefix}{name}");
        if path.is_symlink() || SKIPPED.contains(&name.as_ref()) {
            continue;
        }
        if path.is_dir() {
            collect(&path, &format!("{relative}/"), files);
        } else if let Ok(text) = fs::read_to_string(&path) {
            files.push(File {
                path: relative,
                text,
            });
        }
    }
}
