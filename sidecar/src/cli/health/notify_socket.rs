//! The socket that a command knows as `NOTIFY_SOCKET`.

use std::ffi::{OsStr, OsString};
use std::fs::{self, Permissions};
use std::io::{self, IoSliceMut};
use std::mem::MaybeUninit;
use std::os::linux::net::SocketAddrExt;
use std::os::unix::fs::PermissionsExt;
use std::os::unix::net::{SocketAddr, UnixDatagram};

use rustix::net::sockopt::set_socket_passcred;
use rustix::net::{RecvAncillaryBuffer, RecvAncillaryMessage, RecvFlags, UCred, recvmsg};
use rustix::process::geteuid;
use smol::Async;
use smol::future::{pending, yield_now};
use tempfile::TempDir;

use crate::cli::supervisor::is_descendant;

/// The longest message that systemd accepts.
const MESSAGE_BYTES: usize = 4096;

pub(super) struct NotifySocket {
    socket: Async<UnixDatagram>,
    address: OsString,
    _directory: Option<TempDir>,
}

impl NotifySocket {
    /// Not every library supports an abstract address, so that is only for a host without a
    /// writable temporary directory.
    pub(super) fn bind() -> io::Result<NotifySocket> {
        NotifySocket::in_directory().or_else(|_| {
            let name = format!("muster-notify-{:016x}", fastrand::u64(..));
            let socket = UnixDatagram::bind_addr(&SocketAddr::from_abstract_name(&name)?)?;
            NotifySocket::new(socket, format!("@{name}").into(), None)
        })
    }

    /// The command may switch to another user, so the senders are checked instead of the path.
    fn in_directory() -> io::Result<NotifySocket> {
        let directory = TempDir::with_prefix("muster-notify-")?;
        let path = std::path::absolute(directory.path().join("socket"))?;
        let socket = UnixDatagram::bind(&path)?;
        fs::set_permissions(&path, Permissions::from_mode(0o777))?;
        fs::set_permissions(&directory, Permissions::from_mode(0o711))?;
        NotifySocket::new(socket, path.into(), Some(directory))
    }

    fn new(
        socket: UnixDatagram,
        address: OsString,
        directory: Option<TempDir>,
    ) -> io::Result<NotifySocket> {
        set_socket_passcred(&socket, true)?;
        Ok(NotifySocket {
            socket: Async::new(socket)?,
            address,
            _directory: directory,
        })
    }

    pub(super) fn address(&self) -> &OsStr {
        &self.address
    }

    /// The next message from the command. The future is cancel-safe.
    pub(super) async fn receive(&self) -> String {
        loop {
            // A flood of messages must not keep the wrapper from renewing its lease.
            yield_now().await;
            match self.socket.read_with(receive).await {
                Ok((message, Some(sender))) if is_trusted(&sender) => return message,
                Ok(_) => {}
                Err(_) => return pending().await,
            }
        }
    }
}

/// Descriptors in the message are closed, which is what `sd_notify_barrier` waits for.
fn receive(socket: &UnixDatagram) -> io::Result<(String, Option<UCred>)> {
    let mut bytes = [0; MESSAGE_BYTES];
    let mut space = [MaybeUninit::uninit(); rustix::cmsg_space!(ScmCredentials(1))];
    let mut ancillary = RecvAncillaryBuffer::new(&mut space);
    let parts = &mut [IoSliceMut::new(&mut bytes)];
    let read = recvmsg(socket, parts, &mut ancillary, RecvFlags::CMSG_CLOEXEC)?;
    let mut sender = None;
    for message in ancillary.drain() {
        if let RecvAncillaryMessage::ScmCredentials(credentials) = message {
            sender = Some(credentials);
        }
    }
    Ok((
        String::from_utf8_lossy(&bytes[..read.bytes]).into_owned(),
        sender,
    ))
}

/// The wrapper's own user and root could signal the command anyway.
fn is_trusted(sender: &UCred) -> bool {
    sender.uid == geteuid() || sender.uid.is_root() || is_descendant(sender.pid)
}
