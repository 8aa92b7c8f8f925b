//! The data directory: what a voter must remember over a restart.
//!
//! One file, an embedded store (redb) with two tables: `header` says whose memory it is, `core`
//! holds what the core saves, which nobody but the core can read. `image` reads a file without
//! trusting it, `store` makes and opens it, `writer` saves on a thread of its own, `figures` tells
//! the metrics how that goes.

#![allow(
    clippy::result_large_err,
    reason = "redb's errors are large, but rare, and do not leave this module"
)]

mod backend;
mod figures;
mod image;
mod store;
#[cfg(test)]
mod tests;
mod writer;

use std::io;
use std::path::PathBuf;

pub(crate) use figures::StoreFigures;
pub(crate) use store::Store;
pub(super) use writer::Writer;

/// Why a data directory cannot be used. Nothing in it was changed.
#[derive(Debug, thiserror::Error)]
pub enum MemoryError {
    /// Something else has that name.
    #[error("the data directory {} is not a directory: choose another path with --data-dir", .dir.display())]
    NotADirectory {
        /// As it was named.
        dir: PathBuf,
    },
    /// The system refused a step.
    #[error("the data directory {}: cannot {step}: {error}; {}", .dir.display(), advice(.error))]
    System {
        /// Which.
        dir: PathBuf,
        /// The step.
        step: &'static str,
        /// What the system says.
        error: io::Error,
    },
    /// There are no random numbers.
    #[error("cannot generate a voter key: {0}")]
    Random(io::Error),
    /// Another agent has it.
    #[error(
        "the data directory {} is in use by {holder}: members that share a directory could vote \
         twice; choose another one with --data-dir",
        .dir.display()
    )]
    InUse {
        /// Which.
        dir: PathBuf,
        /// Who, as far as can be seen.
        holder: String,
    },
    /// It is the memory of somebody else.
    #[error(
        "the data directory {} belongs to {what} {found:?}, not to {what} {wanted:?}: correct \
         --{flag}, or choose another directory with --data-dir",
        .dir.display()
    )]
    OfAnother {
        /// Which.
        dir: PathBuf,
        /// `cluster` or `member`.
        what: &'static str,
        /// The flag that names it.
        flag: &'static str,
        /// Whose it is.
        found: String,
        /// Who would use it.
        wanted: String,
    },
    /// A later version of Muster wrote it.
    #[error(
        "{} has format {found}, written by {writer}, but this version supports formats only up to \
         {known}: run that version or a later one",
        .file.display()
    )]
    Newer {
        /// The file.
        file: PathBuf,
        /// Its format.
        found: u64,
        /// Which version wrote it.
        writer: String,
        /// The last one known here.
        known: u64,
    },
    /// An earlier version of Muster wrote it.
    #[error(
        "{} has the obsolete format {found}, which has no voter keys, and the version that wrote \
         it is incompatible with this one: stop all members, move the file away on each, and start \
         them again; they will form a new cluster",
        .file.display()
    )]
    Older {
        /// The file.
        file: PathBuf,
        /// Its format.
        found: u64,
    },
    /// It is not as it was written.
    #[error(
        "{} is damaged ({what}) and was left unchanged: check the disk, move the file away and \
         start again; the member then rejoins as a new voter, which replaces the old one. Never \
         restore an older copy: it would lack votes that this member has cast",
        .file.display()
    )]
    Damaged {
        /// The file.
        file: PathBuf,
        /// What is wrong with it.
        what: String,
    },
}

/// What to do about an error of the system.
fn advice(error: &io::Error) -> &'static str {
    let full = "free some disk space, or choose another directory with --data-dir";
    let known = [
        (
            io::ErrorKind::PermissionDenied,
            "give the agent's user write access, or choose another directory with --data-dir",
        ),
        (
            io::ErrorKind::ReadOnlyFilesystem,
            "mount the file system read-write, or choose another directory with --data-dir",
        ),
        (io::ErrorKind::StorageFull, full),
        (io::ErrorKind::QuotaExceeded, full),
    ];
    let found = known.iter().find(|(kind, _)| *kind == error.kind());
    found.map_or(
        "fix this error, or choose another directory with --data-dir",
        |(_, words)| words,
    )
}
