//! The default location of the local socket.

use std::fs;
use std::io;
use std::os::unix::fs::{DirBuilderExt, MetadataExt, PermissionsExt};
use std::os::unix::net::UnixStream;
use std::path::{Path, PathBuf};

use rustix::fs::{CWD, RenameFlags, renameat_with};

use muster_client::socket_candidates;

/// The maximum length of a socket path: `sun_path` has 108 bytes, including the terminating NUL.
pub(crate) const PATH_BYTES: usize = 107;

/// The default socket path: the first of [`socket_candidates`] that is meant for this user.
pub(crate) fn default_socket() -> PathBuf {
    let mut candidates = socket_candidates();
    // Cron does not look in the directory of root's login session, which ends with the session. An
    // agent that runs beside the system's own still needs it.
    if let [session, system, _] = &candidates[..]
        && rustix::process::geteuid().is_root()
        && session.parent() == Some(Path::new("/run/user/0"))
        && UnixStream::connect(system).is_err()
    {
        return candidates.swap_remove(1);
    }
    // Without `XDG_RUNTIME_DIR`, the first candidate is in `/run/muster`, which is for root.
    let has_first = candidates.len() > 2 || rustix::process::geteuid().is_root();
    let place = if has_first { 0 } else { candidates.len() - 1 };
    candidates.swap_remove(place)
}

/// Creates the directory of a default socket. The directory in `/tmp` must be private and owned by
/// this user, because anyone could have created it first.
pub(crate) fn prepare_directory(socket: &Path) -> io::Result<()> {
    let Some(directory) = socket.parent() else {
        return Ok(());
    };
    if directory == private_directory() {
        return prepare_private(directory);
    }
    if !directory.exists() && create_searchable(directory).is_ok() {
        return Ok(());
    }
    // Another agent may have been faster, or the file system lacks an exclusive rename.
    fs::create_dir_all(directory)
}

/// Where to create a temporary directory, so that a socket at `suffix` below it fits the limit.
pub(crate) fn temporary_root(suffix: &str) -> PathBuf {
    let wanted = std::env::temp_dir();
    let fits = wanted.as_os_str().len() + suffix.len() <= PATH_BYTES;
    if fits { wanted } else { "/tmp".into() }
}

/// Creates a directory that appears with mode 0755 whatever the umask, so that only the socket's
/// mode decides who may connect.
fn create_searchable(directory: &Path) -> io::Result<()> {
    let parent = directory.parent().ok_or(io::ErrorKind::NotFound)?;
    let mut staged = tempfile::tempdir_in(parent)?;
    fs::set_permissions(&staged, fs::Permissions::from_mode(0o755))?;
    renameat_with(CWD, staged.path(), CWD, directory, RenameFlags::NOREPLACE)?;
    staged.disable_cleanup(true);
    Ok(())
}

fn prepare_private(directory: &Path) -> io::Result<()> {
    match fs::DirBuilder::new().mode(0o700).create(directory) {
        Err(error) if error.kind() == io::ErrorKind::AlreadyExists => {}
        made => return made,
    }
    let found = fs::symlink_metadata(directory)?;
    let owner = rustix::process::geteuid().as_raw();
    if found.is_dir() && found.uid() == owner && found.mode() & 0o077 == 0 {
        return Ok(());
    }
    Err(io::Error::other(format!(
        "{} must be a directory with mode 0700 that user {owner} owns",
        directory.display()
    )))
}

/// The directory of the last candidate, which is in `/tmp`.
fn private_directory() -> PathBuf {
    let mut last = socket_candidates().pop().unwrap_or_default();
    last.pop();
    last
}

#[cfg(test)]
mod tests {
    use std::process::Command;

    use muster_tests::{TestDir, stdout};

    use super::*;

    #[test]
    fn the_directory_ignores_the_umask() {
        // All threads share the umask, so the test runs itself in another process.
        if let Some(socket) = std::env::var_os("SOCKET_TO_PREPARE") {
            return prepare_directory(socket.as_ref()).expect("it is created");
        }
        let dir = TestDir::new();
        let mut command = Command::new("sh");
        command.args(["-c", r#"umask 077; exec "$0" directory_ignores_the_umask"#]);
        command.arg(std::env::current_exe().expect("this program"));
        stdout(command.env("SOCKET_TO_PREPARE", dir.path().join("run/s")));
        let created = dir.path().join("run").metadata().expect("it exists");
        assert_eq!(created.mode() & 0o777, 0o755);
    }
}
