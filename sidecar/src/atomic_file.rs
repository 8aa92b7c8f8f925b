//! Replaces files atomically: a reader, or the next process after a crash, finds either the old
//! contents or all of the new ones.

use std::fs::{self, File, Permissions};
use std::io::{self, Write};
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};

use tempfile::{Builder, NamedTempFile};

/// Only this user can read a new file.
const MODE: u32 = 0o600;

/// How long a write must last.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Lasts {
    /// This needs no sync, because the page cache lasts as long.
    UntilReboot,
    Forever,
}

/// The next contents of a file, in a temporary file beside it. Dropping it removes that file, so a
/// failed write takes no space on a full disk.
pub(crate) struct Draft {
    file: NamedTempFile,
    path: PathBuf,
}

impl Draft {
    /// For a file with one writer. The draft is `NAME.new`, so a crash leaves at most that one
    /// behind, and the next write removes it.
    pub(crate) fn new(path: &Path) -> io::Result<Draft> {
        let draft = with_suffix(path, "new");
        remove(&draft)?;
        let name = draft.file_name().unwrap_or_default();
        Draft::build(Builder::new().prefix(name).rand_bytes(0), path)
    }

    /// For a file that several processes write. The draft has a random name after `prefix`.
    pub(crate) fn shared(path: &Path, prefix: &str) -> io::Result<Draft> {
        Draft::build(Builder::new().prefix(prefix), path)
    }

    fn build(builder: &mut Builder<'_, '_>, path: &Path) -> io::Result<Draft> {
        builder.permissions(Permissions::from_mode(MODE));
        Ok(Draft {
            file: builder.tempfile_in(directory_of(path))?,
            path: path.to_owned(),
        })
    }

    pub(crate) fn file(&self) -> &File {
        self.file.as_file()
    }

    /// Replaces the file. It syncs nothing.
    pub(crate) fn publish(self) -> io::Result<()> {
        self.file.persist(self.path)?;
        Ok(())
    }

    /// Like [`Draft::publish`], but fails if the file exists.
    pub(crate) fn publish_new(self) -> io::Result<()> {
        self.file.persist_noclobber(self.path)?;
        Ok(())
    }
}

/// Replaces a file that has one writer.
pub(crate) fn replace(path: &Path, bytes: &[u8], lasts: Lasts) -> io::Result<()> {
    let draft = Draft::new(path)?;
    draft.file().write_all(bytes)?;
    if lasts == Lasts::UntilReboot {
        return draft.publish();
    }
    draft.file().sync_all()?;
    draft.publish()?;
    sync_directory_of(path)
}

pub(crate) fn sync_directory_of(path: &Path) -> io::Result<()> {
    File::open(directory_of(path))?.sync_all()
}

pub(crate) fn directory_of(path: &Path) -> &Path {
    let parent = path
        .parent()
        .filter(|parent| !parent.as_os_str().is_empty());
    parent.unwrap_or(Path::new("."))
}

pub(crate) fn with_suffix(path: &Path, suffix: &str) -> PathBuf {
    let mut path = path.as_os_str().to_owned();
    path.push(format!(".{suffix}"));
    path.into()
}

/// Succeeds if the file does not exist.
pub(crate) fn remove(path: &Path) -> io::Result<()> {
    match fs::remove_file(path) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
        other => other,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_replacement_is_private_and_leaves_no_draft() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("state");
        fs::write(with_suffix(&path, "new"), "left by a crash").unwrap();
        replace(&path, b"first", Lasts::Forever).unwrap();
        let abandoned = Draft::new(&path).unwrap();
        abandoned.file().write_all(b"second").unwrap();
        drop(abandoned);
        assert_eq!(fs::read(&path).unwrap(), b"first");
        assert_eq!(path.metadata().unwrap().permissions().mode() & 0o777, MODE);
        assert_eq!(fs::read_dir(&directory).unwrap().count(), 1);
    }
}
