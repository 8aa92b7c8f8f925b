//! Creates the socket file, so that two agents never share a path and a socket in use is never
//! deleted.

use std::ffi::OsString;
use std::fs::{self, File};
use std::io;
use std::os::fd::OwnedFd;
use std::os::unix::ffi::{OsStrExt, OsStringExt};
use std::os::unix::fs::{FileTypeExt, MetadataExt, PermissionsExt};
use std::os::unix::net::UnixListener;
use std::path::{self, Path, PathBuf};
use std::thread;
use std::time::{Duration, Instant};

use muster_peer::fork::ProcessLocal;
use rustix::fs::{FlockOperation, Mode, flock};
use rustix::io::Errno;
use rustix::net;
use rustix::net::{AddressFamily, SocketAddrUnix, SocketFlags, SocketType};
use smol::Async;

use crate::access::{Access, AccountKind, Peer, UnknownName};
use crate::settings::PATH_BYTES;

/// The length of the listen backlog.
const BACKLOG: i32 = 128;

/// How long to wait for another starting agent to unlock the directory.
const LOCK_WAIT: Duration = Duration::from_secs(2);

/// The API's UNIX socket. Dropping it removes the socket file, unless that has been replaced.
#[derive(Debug)]
pub(crate) struct Listener {
    // Dropped first: while the socket still listens, no other agent treats the file as stale and
    // replaces it.
    file: SocketFile,
    pub(crate) inner: Async<ProcessLocal<UnixListener>>,
}

impl Listener {
    pub(crate) fn path(&self) -> &Path {
        &self.file.path
    }
}

/// The socket could not be created. Nothing was changed, unless the variant says otherwise.
#[derive(Debug, thiserror::Error)]
pub(crate) enum SocketError {
    /// The path is too long for a UNIX socket address.
    #[error(
        "socket path {path:?} is {bytes} bytes long, but the limit is {PATH_BYTES}; choose a \
         shorter one with --socket"
    )]
    TooLong {
        /// The socket's path.
        path: PathBuf,
        /// The path's length in bytes.
        bytes: usize,
    },
    /// The socket's directory cannot be opened.
    #[error(
        "cannot open the socket's directory {folder:?}: {error}; create it, or choose another \
         path with --socket"
    )]
    Folder {
        /// The directory.
        folder: PathBuf,
        /// The operating system's error.
        error: io::Error,
    },
    /// Another process has locked the socket's directory, and did not unlock it in time.
    #[error(
        "another process has locked the socket's directory {folder:?}; find it with `fuser -v \
         {folder:?}`, or choose another path with --socket"
    )]
    Locked {
        /// The directory.
        folder: PathBuf,
    },
    /// A running process is listening on the path.
    #[error(
        "socket {path:?} is in use by {holder}; stop that process, or choose another path with \
         --socket"
    )]
    InUse {
        /// The socket's path.
        path: PathBuf,
        /// A description of that process.
        holder: String,
    },
    /// The path exists and is not a socket. It is never deleted.
    #[error(
        "{path:?} exists and is {what}, not a socket: move it away, or choose another path with --socket"
    )]
    NotASocket {
        /// The socket's path.
        path: PathBuf,
        /// A description of the file type.
        what: &'static str,
    },
    /// A user or group in the settings does not exist.
    #[error(transparent)]
    UnknownName(#[from] UnknownName),
    /// A system call failed. If the socket file had been created, it is removed.
    #[error("socket {path:?}: cannot {step}: {error}")]
    System {
        /// The socket's path.
        path: PathBuf,
        /// The operation that failed.
        step: &'static str,
        /// The operating system's error.
        error: io::Error,
    },
}

/// Creates the socket file and listens on it. A stale socket is replaced. A socket in use causes an
/// error that names the listening process, and any other kind of file is left unchanged.
///
/// The whole operation runs under an `flock` of the *directory*. Otherwise two starting agents
/// could both find the file stale, and the second would delete the first one's new socket. A
/// separate lock file could never be removed without bringing the race back.
///
/// The socket gets its mode and group under another name. The kernel checks them even before
/// `listen`, so a client that reconnects would otherwise be denied access for a moment.
pub(crate) fn bind(path: &Path, access: &Access) -> Result<Listener, SocketError> {
    access.check()?;
    let bytes = path.as_os_str().as_bytes().len();
    if bytes > PATH_BYTES {
        return Err(SocketError::TooLong {
            path: path.to_owned(),
            bytes,
        });
    }
    let _lock = lock_directory(path)?;
    remove_stale(path)?;
    let staged = staging_path(path);
    remove_stale(&staged)?;
    let system = |step| move |error: io::Error| system(path, step, error);
    let socket = ProcessLocal::open(|| unbound().map(UnixListener::from));
    let socket = socket.map_err(system("create a socket"))?;
    // Start with a private mode, so that the file is never more open than configured.
    rustix::fs::fchmod(&socket, Mode::RUSR | Mode::WUSR)
        .map_err(|error| system("set its mode")(error.into()))?;
    let address =
        SocketAddrUnix::new(&staged).map_err(|error| system("use this path")(error.into()))?;
    net::bind(&socket, &address).map_err(|error| system("bind")(error.into()))?;
    let mut file = SocketFile::new(&staged).map_err(system("stat the new file"))?;
    set_permissions(&staged, path, access)?;
    net::listen(&socket, BACKLOG).map_err(|error| system("listen")(error.into()))?;
    let inner = Async::new(socket).map_err(system("register it for polling"))?;
    file.rename(path).map_err(system("move it into place"))?;
    Ok(Listener { file, inner })
}

/// Where the socket is prepared. The name is fixed, so that the next start removes what a crash
/// left, and resembles `path`, because `ss` keeps showing it.
fn staging_path(path: &Path) -> PathBuf {
    let mut bytes = path.as_os_str().as_bytes().to_vec();
    let mark = if bytes.ends_with(b"~") { b'#' } else { b'~' };
    bytes.truncate(PATH_BYTES - 1);
    bytes.push(mark);
    OsString::from_vec(bytes).into()
}

/// Opens and locks the directory of `path`, so that only one starting agent at a time inspects it.
fn lock_directory(path: &Path) -> Result<ProcessLocal<File>, SocketError> {
    let folder = match path.parent() {
        Some(parent) if !parent.as_os_str().is_empty() => parent,
        Some(_) | None => Path::new("."),
    };
    let failed = |error| SocketError::Folder {
        folder: folder.to_owned(),
        error,
    };
    let file = ProcessLocal::open(|| File::open(folder)).map_err(failed)?;
    let deadline = Instant::now() + LOCK_WAIT;
    loop {
        match flock(&file, FlockOperation::NonBlockingLockExclusive) {
            Ok(()) => return Ok(file),
            Err(Errno::WOULDBLOCK) if Instant::now() < deadline => {
                thread::sleep(Duration::from_millis(10));
            }
            Err(Errno::WOULDBLOCK) => {
                return Err(SocketError::Locked {
                    folder: folder.to_owned(),
                });
            }
            Err(error) => return Err(failed(error.into())),
        }
    }
}

/// Ensures that `path` does not exist, by removing a stale socket.
fn remove_stale(path: &Path) -> Result<(), SocketError> {
    let kind = match fs::symlink_metadata(path) {
        Ok(metadata) => metadata.file_type(),
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(()),
        Err(error) => return Err(system(path, "stat the file", error)),
    };
    if !kind.is_socket() {
        let what = if kind.is_dir() {
            "a directory"
        } else if kind.is_symlink() {
            "a symbolic link"
        } else {
            "a file"
        };
        return Err(SocketError::NotASocket {
            path: path.to_owned(),
            what,
        });
    }
    let in_use = |holder| {
        Err(SocketError::InUse {
            path: path.to_owned(),
            holder,
        })
    };
    let probe = unbound().map_err(|error| system(path, "create a socket", error))?;
    let address = SocketAddrUnix::new(path).map_err(|e| system(path, "use this path", e.into()))?;
    match net::connect(&probe, &address) {
        Ok(()) => in_use(holder(&probe)),
        Err(Errno::CONNREFUSED) => {
            fs::remove_file(path).map_err(|error| system(path, "remove the stale file", error))
        }
        // The backlog is full, so a process is listening.
        Err(Errno::AGAIN) => in_use("a process that is not accepting connections".to_owned()),
        Err(Errno::PROTOTYPE) => in_use("a process that uses another socket type".to_owned()),
        Err(error) => Err(system(path, "check whether it is in use", error.into())),
    }
}

/// Describes the process at the other end of a new connection.
fn holder(connection: &OwnedFd) -> String {
    match Peer::of(connection) {
        Ok(Peer { pid, .. }) if pid <= 0 => "a process in another PID namespace".to_owned(),
        Ok(peer) => match peer.command() {
            Some(command) => format!("process {} ({command})", peer.pid),
            None => format!("process {}", peer.pid),
        },
        Err(_) => "a live process".to_owned(),
    }
}

/// Sets the group and mode of the new file. The group comes first, so that the mode never grants
/// access to the wrong group.
fn set_permissions(staged: &Path, path: &Path, access: &Access) -> Result<(), SocketError> {
    if let Some(group) = &access.group {
        let id = rustix::process::Gid::from_raw(AccountKind::Group.id_of(group)?);
        let step =
            "change its group to `socket_group` (the agent's user must belong to that group)";
        rustix::fs::chown(staged, None, Some(id)).map_err(|e| system(path, step, e.into()))?;
    }
    let mode = fs::Permissions::from_mode(access.mode & 0o777);
    fs::set_permissions(staged, mode).map_err(|error| system(path, "set its mode", error))
}

fn unbound() -> io::Result<OwnedFd> {
    let flags = SocketFlags::CLOEXEC | SocketFlags::NONBLOCK;
    Ok(net::socket_with(
        AddressFamily::UNIX,
        SocketType::STREAM,
        flags,
        None,
    )?)
}

fn system(path: &Path, step: &'static str, error: io::Error) -> SocketError {
    SocketError::System {
        path: path.to_owned(),
        step,
        error,
    }
}

/// The file of a bound socket. It is removed on drop, unless another file has replaced it. The
/// kernel does not reuse the inode number while the socket is open.
#[derive(Debug)]
struct SocketFile {
    path: PathBuf,
    device: u64,
    inode: u64,
}

impl SocketFile {
    fn new(path: &Path) -> io::Result<SocketFile> {
        let metadata = fs::symlink_metadata(path)?;
        // The working directory may change before the file is removed.
        let path = path::absolute(path)?;
        let (device, inode) = (metadata.dev(), metadata.ino());
        Ok(SocketFile {
            path,
            device,
            inode,
        })
    }

    fn rename(&mut self, path: &Path) -> io::Result<()> {
        let path = path::absolute(path)?;
        fs::rename(&self.path, &path)?;
        self.path = path;
        Ok(())
    }
}

impl Drop for SocketFile {
    fn drop(&mut self) {
        let ours = fs::symlink_metadata(&self.path)
            .is_ok_and(|found| (found.dev(), found.ino()) == (self.device, self.inode));
        if ours {
            // If this fails, the next start replaces the stale file.
            let _ = fs::remove_file(&self.path);
        }
    }
}

#[cfg(test)]
mod tests;
