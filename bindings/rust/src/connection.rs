//! A connection to a local socket; nothing in here waits.

use std::io::{self, IoSlice};
use std::os::fd::{AsFd, BorrowedFd, OwnedFd};
use std::path::Path;
use std::sync::{Arc, Weak};

use muster_peer::fork::ProcessLocal;
use rustix::io::Errno;
use rustix::net::{
    AddressFamily, RecvFlags, SendAncillaryBuffer, SendFlags, SocketAddrUnix, SocketFlags,
    SocketType, connect, recv, sendmsg, socket_with,
};

/// Bytes read in one go.
pub(crate) const READ_BYTES: usize = 64 * 1024;

/// Largest answer: 65,536 members with all their tags stay below.
pub(crate) const ANSWER_BYTES: usize = 256 * 1024 * 1024;

/// A connection, and what of the request is still to be sent. Forked children do not keep it open.
#[derive(Debug)]
pub(crate) struct Connection {
    socket: Arc<ProcessLocal<OwnedFd>>,
    unsent: Vec<u8>,
}

/// What came of reading once.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Read {
    /// Nothing is there now.
    Nothing,
    /// So many bytes.
    Bytes(usize),
    /// The other side closed.
    End,
}

impl Connection {
    /// `None`: the listener's queue is full now.
    pub(crate) fn open(path: &Path) -> io::Result<Option<Connection>> {
        let address = SocketAddrUnix::new(path).map_err(|_| io::ErrorKind::InvalidInput)?;
        let flags = SocketFlags::CLOEXEC | SocketFlags::NONBLOCK;
        let create = || socket_with(AddressFamily::UNIX, SocketType::STREAM, flags, None);
        let socket = ProcessLocal::open(create)?;
        match connect(&socket, &address) {
            Ok(()) => Ok(Some(Connection {
                socket: Arc::new(socket),
                unsent: Vec::new(),
            })),
            Err(Errno::AGAIN) => Ok(None),
            Err(error) => Err(error.into()),
        }
    }

    /// Sends what there is room for now, without a copy of it; the rest goes with `read`.
    pub(crate) fn send(&mut self, head: &[u8], body: &[u8]) -> io::Result<()> {
        let sent = self.send_some(&[IoSlice::new(head), IoSlice::new(body)])?;
        if sent < head.len() + body.len() {
            self.unsent = [head, body].concat().split_off(sent);
        }
        Ok(())
    }

    /// Whether the connection was opened by a process from which this one was forked.
    pub(crate) fn is_inherited(&self) -> bool {
        self.socket.is_inherited()
    }

    /// The socket, for as long as this connection exists.
    pub(crate) fn socket(&self) -> Weak<ProcessLocal<OwnedFd>> {
        Arc::downgrade(&self.socket)
    }

    /// Whether it also waits for room to send.
    pub(crate) fn is_sending(&self) -> bool {
        !self.unsent.is_empty()
    }

    pub(crate) fn read(&mut self, buffer: &mut [u8]) -> io::Result<Read> {
        if self.is_sending() {
            let sent = self.send_some(&[IoSlice::new(&self.unsent)])?;
            self.unsent.drain(..sent);
        }
        loop {
            match recv(&*self.socket, &mut *buffer, RecvFlags::empty()) {
                Ok((0, _)) => return Ok(Read::End),
                Ok((count, _)) => return Ok(Read::Bytes(count)),
                Err(Errno::INTR) => {}
                Err(Errno::AGAIN) => return Ok(Read::Nothing),
                Err(error) => return Err(error.into()),
            }
        }
    }

    /// Without the signal that a peer which went away would cause.
    fn send_some(&self, parts: &[IoSlice<'_>]) -> io::Result<usize> {
        let whole = parts.iter().map(|part| part.len()).sum();
        let mut nothing = SendAncillaryBuffer::default();
        loop {
            match sendmsg(&*self.socket, parts, &mut nothing, SendFlags::NOSIGNAL) {
                Ok(count) => return Ok(count),
                Err(Errno::INTR) => {}
                Err(Errno::AGAIN) => return Ok(0),
                // It may have answered before it closed: reading tells.
                Err(Errno::PIPE | Errno::CONNRESET) => return Ok(whole),
                Err(error) => return Err(error.into()),
            }
        }
    }
}

impl AsFd for Connection {
    fn as_fd(&self) -> BorrowedFd<'_> {
        self.socket.as_fd()
    }
}
