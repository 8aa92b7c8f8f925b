//! A non-blocking connection to the agent's socket.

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

use crate::transport::socket_paths;

/// The size of the read buffer.
pub(crate) const READ_BYTES: usize = 64 * 1024;

/// The maximum size of a response. It is enough for 65,536 members with all their tags.
pub(crate) const RESPONSE_BYTES: usize = 256 * 1024 * 1024;

/// A connection, and the unsent part of its request. Forked children do not keep it open.
#[derive(Debug)]
pub(crate) struct Connection {
    socket: Arc<ProcessLocal<OwnedFd>>,
    unsent: Vec<u8>,
}

/// The result of one read.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Read {
    /// No data is available.
    Nothing,
    /// This many bytes were read.
    Bytes(usize),
    /// The peer closed the connection.
    End,
}

impl Connection {
    /// Connects, or returns `None` if the listen queue is full.
    pub(crate) fn open(path: &Path) -> io::Result<Option<Connection>> {
        socket_paths::check(path)?;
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

    /// Sends as much as fits into the socket buffer, and copies only the rest, which `read` sends
    /// later.
    pub(crate) fn send(&mut self, head: &[u8], body: &[u8]) -> io::Result<()> {
        let sent = self.send_some(&[IoSlice::new(head), IoSlice::new(body)])?;
        self.keep_unsent(head, body, sent);
        Ok(())
    }

    /// Sends more of the request's body, after whatever is still unsent.
    pub(crate) fn send_more(&mut self, bytes: &[u8]) -> io::Result<()> {
        let unsent = std::mem::take(&mut self.unsent);
        self.send(&unsent, bytes)
    }

    /// Like `send`, but returns false if the peer has closed the connection. Nothing was sent then.
    pub(crate) fn try_send(&mut self, head: &[u8], body: &[u8]) -> bool {
        let parts = [IoSlice::new(head), IoSlice::new(body)];
        let mut nothing = SendAncillaryBuffer::default();
        let sent = sendmsg(&*self.socket, &parts, &mut nothing, SendFlags::NOSIGNAL);
        sent.map(|sent| self.keep_unsent(head, body, sent)).is_ok()
    }

    fn keep_unsent(&mut self, head: &[u8], body: &[u8], sent: usize) {
        if sent < head.len() + body.len() {
            self.unsent = [head, body].concat().split_off(sent);
        }
    }

    /// Another owner of the socket, for the next request.
    pub(crate) fn share(&self) -> Connection {
        Connection {
            socket: Arc::clone(&self.socket),
            unsent: Vec::new(),
        }
    }

    /// Whether the connection was opened by a process from which this one was forked.
    pub(crate) fn is_inherited(&self) -> bool {
        self.socket.is_inherited()
    }

    /// The socket, for as long as this connection exists.
    pub(crate) fn socket(&self) -> Weak<ProcessLocal<OwnedFd>> {
        Arc::downgrade(&self.socket)
    }

    /// Whether part of the request is unsent, so that the caller must also poll for writability.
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

    /// Sends without raising `SIGPIPE` if the peer has closed the connection.
    fn send_some(&self, parts: &[IoSlice<'_>]) -> io::Result<usize> {
        let whole = parts.iter().map(|part| part.len()).sum();
        let mut nothing = SendAncillaryBuffer::default();
        loop {
            match sendmsg(&*self.socket, parts, &mut nothing, SendFlags::NOSIGNAL) {
                Ok(count) => return Ok(count),
                Err(Errno::INTR) => {}
                Err(Errno::AGAIN) => return Ok(0),
                // The agent may have responded before it closed, so let the next read decide.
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
