//! The socket that a command knows as `NOTIFY_SOCKET`.

use std::env;
use std::ffi::{OsStr, OsString};
use std::fs::{self, File, Permissions};
use std::io::{self, IoSliceMut};
use std::mem::MaybeUninit;
use std::os::fd::OwnedFd;
use std::os::linux::net::SocketAddrExt;
use std::os::unix::fs::{MetadataExt, PermissionsExt};
use std::os::unix::net::{SocketAddr, UnixDatagram};
use std::path::Path;
use std::time::Duration;

use rustix::fs::{FlockOperation, flock};
use rustix::net::sockopt::set_socket_passcred;
use rustix::net::{RecvAncillaryBuffer, RecvAncillaryMessage, RecvFlags, UCred, recvmsg};
use rustix::process::geteuid;
use smol::Async;
use smol::future::{pending, yield_now};
use tempfile::TempDir;

use crate::cli::output::notice;
use crate::descendants::is_descendant;
use crate::service_manager::{DESCRIPTORS, NOTIFY_SOCKET};

/// How the name of a socket's directory, or its abstract address, begins.
const PREFIX: &str = "muster-notify-";

/// The name of the socket in its directory.
const FILE: &str = "socket";

/// The longest message that systemd accepts.
const MESSAGE_BYTES: usize = 4096;

/// The usual limit on the messages that a socket queues (`max_dgram_qlen` under systemd).
const QUEUED: usize = 512;

pub(crate) struct NotifySocket {
    socket: Async<UnixDatagram>,
    address: OsString,
    /// With the descriptor that locks it.
    _directory: Option<(TempDir, File)>,
}

/// Dropping it closes its descriptors, which is what `sd_notify_barrier` waits for.
pub(crate) struct Message {
    pub(crate) text: String,
    pub(super) descriptors: Vec<OwnedFd>,
}

impl Message {
    /// Whether it has this line, such as `READY=1`.
    pub(crate) fn says(&self, assignment: &str) -> bool {
        self.text.lines().any(|line| line == assignment)
    }

    /// The time in a field such as `WATCHDOG_USEC`.
    pub(crate) fn time(&self, field: &str) -> Option<Duration> {
        let mut lines = self.text.lines();
        let value = lines.find_map(|line| line.strip_prefix(field)?.strip_prefix('='))?;
        value.parse().ok().map(Duration::from_micros)
    }
}

impl NotifySocket {
    /// Not every library supports an abstract address, so that is the last resort. A unit with
    /// `ProtectSystem=strict` cannot write to the temporary directory.
    pub(crate) fn bind() -> io::Result<NotifySocket> {
        let socket = NotifySocket::in_directory(&env::temp_dir());
        let socket = socket.or_else(|_| NotifySocket::in_directory(Path::new("/dev/shm")));
        socket.or_else(|_| {
            let name = format!("{PREFIX}{:016x}", fastrand::u64(..));
            let socket = UnixDatagram::bind_addr(&SocketAddr::from_abstract_name(&name)?)?;
            NotifySocket::new(socket, format!("@{name}").into(), None)
        })
    }

    /// The command may switch to another user, so the senders are checked instead of the path.
    fn in_directory(parent: &Path) -> io::Result<NotifySocket> {
        remove_stale(parent);
        let directory = TempDir::with_prefix_in(PREFIX, parent)?;
        let path = std::path::absolute(directory.path().join(FILE))?;
        let socket = UnixDatagram::bind(&path)?;
        // systemd-tmpfiles spares a directory that is locked, and a file with the sticky bit.
        let lock = File::open(&directory)?;
        let _ = flock(&lock, FlockOperation::NonBlockingLockExclusive);
        fs::set_permissions(&path, Permissions::from_mode(0o1777))?;
        fs::set_permissions(&directory, Permissions::from_mode(0o711))?;
        NotifySocket::new(socket, path.into(), Some((directory, lock)))
    }

    fn new(
        socket: UnixDatagram,
        address: OsString,
        directory: Option<(TempDir, File)>,
    ) -> io::Result<NotifySocket> {
        set_socket_passcred(&socket, true)?;
        Ok(NotifySocket {
            socket: Async::new(socket)?,
            address,
            _directory: directory,
        })
    }

    /// What the command needs in its environment.
    pub(crate) fn variable(&self) -> (&'static str, &OsStr) {
        (NOTIFY_SOCKET, &self.address)
    }

    /// The next message from the command. The future is cancel-safe.
    pub(crate) async fn receive(&self) -> Message {
        loop {
            // A flood of messages must not keep the wrapper from renewing its lease.
            yield_now().await;
            match self.socket.read_with(receive).await {
                Ok(Some(message)) => return message,
                Ok(None) => {}
                Err(_) => return pending().await,
            }
        }
    }

    /// The messages that are queued, such as the last ones of a command that has exited.
    pub(crate) fn remaining(&self) -> impl Iterator<Item = Message> {
        let next = |_| receive(self.socket.get_ref()).ok();
        (0..QUEUED).map_while(next).flatten()
    }
}

/// Removes the sockets that this user's wrappers have left behind because they were killed.
fn remove_stale(parent: &Path) {
    for entry in fs::read_dir(parent).into_iter().flatten().flatten() {
        // This does not follow a symbolic link.
        let is_own = |found: fs::Metadata| found.is_dir() && found.uid() == geteuid().as_raw();
        if !entry.file_name().to_string_lossy().starts_with(PREFIX)
            || !entry.metadata().is_ok_and(is_own)
        {
            continue;
        }
        let path = entry.path().join(FILE);
        let connected = UnixDatagram::unbound().and_then(|probe| probe.connect(&path));
        if connected.is_err_and(|error| error.kind() == io::ErrorKind::ConnectionRefused) {
            let _ = fs::remove_file(&path).and_then(|()| fs::remove_dir(entry.path()));
        }
    }
}

/// Returns `None` for a message from another sender than the command, or one that is too long.
fn receive(socket: &UnixDatagram) -> io::Result<Option<Message>> {
    let mut bytes = [0; MESSAGE_BYTES + 1];
    let mut space =
        [MaybeUninit::uninit(); rustix::cmsg_space!(ScmCredentials(1), ScmRights(DESCRIPTORS))];
    let mut ancillary = RecvAncillaryBuffer::new(&mut space);
    let parts = &mut [IoSliceMut::new(&mut bytes)];
    let read = recvmsg(socket, parts, &mut ancillary, RecvFlags::CMSG_CLOEXEC)?;
    let (mut is_from_command, mut descriptors) = (false, Vec::new());
    for part in ancillary.drain() {
        if let RecvAncillaryMessage::ScmCredentials(sender) = part {
            is_from_command = is_trusted(&sender);
        } else if let RecvAncillaryMessage::ScmRights(rights) = part {
            descriptors.extend(rights);
        }
    }
    if is_from_command && read.bytes > MESSAGE_BYTES {
        notice!("ignoring an sd_notify message of more than {MESSAGE_BYTES} bytes; shorten it");
        return Ok(None);
    }
    let text = String::from_utf8_lossy(&bytes[..read.bytes]).into_owned();
    Ok(is_from_command.then_some(Message { text, descriptors }))
}

/// The wrapper's own user and root could signal the command anyway.
fn is_trusted(sender: &UCred) -> bool {
    sender.uid == geteuid() || sender.uid.is_root() || is_descendant(sender.pid)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_message_is_never_truncated() {
        let (command, wrapper) = UnixDatagram::pair().unwrap();
        set_socket_passcred(&wrapper, true).unwrap();
        for (sent, expected) in [
            (MESSAGE_BYTES, Some(MESSAGE_BYTES)),
            (MESSAGE_BYTES + 1, None),
        ] {
            command.send(&vec![b'x'; sent]).unwrap();
            assert_eq!(receive(&wrapper).unwrap().map(|of| of.text.len()), expected);
        }
    }
}
