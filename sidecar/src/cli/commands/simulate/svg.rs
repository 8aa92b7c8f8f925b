//! Writes the SVG report.

use std::fs;
use std::io::{self, Write};
use std::path::{Path, PathBuf};

use tempfile::NamedTempFile;

use super::results::Results;
use crate::cli::Failure;

mod page;
mod panels;

/// Checks that [`write_svg`] will be able to write to `path`. Call this before the runs.
pub(super) fn check_writable(path: &Path) -> Result<(), Failure> {
    let checked = match write_mode(path) {
        WriteMode::Rename(target) => temporary_beside(&target).map(drop),
        WriteMode::Direct => fs::OpenOptions::new().write(true).open(path).map(drop),
    };
    checked.map_err(|error| cannot_write(path, &error))
}

/// Writes the report. An existing file is replaced atomically.
pub(super) fn write_svg(path: &Path, results: &Results<'_>) -> Result<(), Failure> {
    let svg = page::draw(results)
        .map_err(|error| Failure::Message(format!("cannot draw the report: {error}")))?;
    let written = match write_mode(path) {
        WriteMode::Rename(target) => replace(&target, &svg),
        WriteMode::Direct => fs::write(path, &svg),
    };
    written.map_err(|error| cannot_write(path, &error))
}

/// How to write to a path.
enum WriteMode {
    /// Write a temporary file and rename it to this path, which has symbolic links resolved.
    Rename(PathBuf),
    /// Write directly, because the path is a device or a pipe that must not be replaced.
    Direct,
}

fn write_mode(path: &Path) -> WriteMode {
    match fs::metadata(path) {
        Ok(found) if !found.is_file() && !found.is_dir() => WriteMode::Direct,
        Ok(_) => WriteMode::Rename(path.canonicalize().unwrap_or_else(|_| path.to_owned())),
        Err(_) => WriteMode::Rename(path.to_owned()),
    }
}

fn replace(path: &Path, text: &str) -> io::Result<()> {
    let mut file = temporary_beside(path)?;
    file.write_all(text.as_bytes())?;
    file.persist(path).map_err(|error| error.error)?;
    Ok(())
}

/// Creates a temporary file next to `path`, with the normal permissions of a new file.
fn temporary_beside(path: &Path) -> io::Result<NamedTempFile> {
    if path.is_dir() {
        return Err(io::ErrorKind::IsADirectory.into());
    }
    let folder = path.parent().filter(|folder| *folder != Path::new(""));
    let permissions = std::os::unix::fs::PermissionsExt::from_mode(0o666);
    tempfile::Builder::new()
        .prefix(".muster-report-")
        .permissions(permissions)
        .tempfile_in(folder.unwrap_or(Path::new(".")))
}

fn cannot_write(path: &Path, error: &io::Error) -> Failure {
    let path = path.display();
    Failure::Message(format!(
        "cannot write the report to {path}: {error}; pass --svg a path in a writable directory"
    ))
}

#[cfg(test)]
mod tests;
