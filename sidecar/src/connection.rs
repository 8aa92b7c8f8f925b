//! An accepted connection that the forked children of an embedding program do not inherit.

mod hosts;
mod readiness;

use std::io::{self, Read, Write};
use std::os::fd::{AsFd, BorrowedFd};
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::task::{Context, Poll, ready};

use muster_peer::fork::ProcessLocal;
use rustix::io::Errno;
use rustix::net::sockopt::socket_error;
use rustix::net::{SendAncillaryBuffer, SendFlags, sendmsg};
use smol::Async;
use smol::io::{AsyncRead, AsyncWrite};

pub(crate) use self::hosts::ConnectedHosts;
pub(crate) use self::readiness::{Readable, Sources, check_sockets};

/// A non-blocking connection. Clones share the socket.
#[derive(Debug)]
pub(crate) struct Connection<S: AsFd>(Arc<Shared<S>>);

#[derive(Debug)]
struct Shared<S: AsFd> {
    socket: Async<ProcessLocal<S>>,
    readable: Readable,
    is_reset: AtomicBool,
}

impl<S: AsFd> Connection<S> {
    /// Waits until `accept` returns a connection of the listener.
    pub(crate) async fn accept<L: AsFd>(
        listener: &Async<ProcessLocal<L>>,
        accept: impl Fn(&L) -> io::Result<S>,
    ) -> io::Result<Connection<S>> {
        // `Async::read_with` would call `accept` whenever it is polled, which is after every task.
        let socket = loop {
            match ProcessLocal::open(|| accept(listener.get_ref())) {
                Err(error) if error.kind() == io::ErrorKind::WouldBlock => {}
                accepted => break Async::new(accepted?)?,
            }
            listener.readable().await?;
        };
        Ok(Connection(Arc::new(Shared {
            readable: Readable::new(&socket),
            socket,
            is_reset: AtomicBool::new(false),
        })))
    }

    pub(crate) fn socket(&self) -> &S {
        self.0.socket.get_ref()
    }

    /// For a UNIX socket: whether the peer is known to have closed it without reading the last
    /// data that was written.
    pub(crate) fn is_reset(&self) -> bool {
        // No read may have reported it yet. Fetching the error clears it.
        if socket_error(self) == Ok(Err(Errno::CONNRESET)) {
            self.0.is_reset.store(true, Ordering::Relaxed);
        }
        self.0.is_reset.load(Ordering::Relaxed)
    }

    fn note_reset(&self, result: io::Result<usize>) -> io::Result<usize> {
        let resets = [io::ErrorKind::ConnectionReset, io::ErrorKind::BrokenPipe];
        if result
            .as_ref()
            .is_err_and(|error| resets.contains(&error.kind()))
        {
            self.0.is_reset.store(true, Ordering::Relaxed);
        }
        result
    }

    fn poll_write_with(
        &self,
        context: &mut Context<'_>,
        write: impl Fn(&S) -> io::Result<usize>,
    ) -> Poll<io::Result<usize>> {
        loop {
            match write(self.socket()) {
                Err(error) if error.kind() == io::ErrorKind::WouldBlock => {}
                result => return Poll::Ready(self.note_reset(result)),
            }
            ready!(self.0.socket.poll_writable(context))?;
        }
    }
}

impl<S: AsFd> Clone for Connection<S> {
    fn clone(&self) -> Connection<S> {
        Connection(Arc::clone(&self.0))
    }
}

impl<S: AsFd> AsFd for Connection<S> {
    fn as_fd(&self) -> BorrowedFd<'_> {
        self.0.socket.as_fd()
    }
}

impl<S: AsFd> AsyncRead for Connection<S>
where
    for<'a> &'a S: Read,
{
    fn poll_read(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut [u8],
    ) -> Poll<io::Result<usize>> {
        let (shared, capacity) = (&self.0, buffer.len());
        let read = || self.note_reset(self.socket().read(buffer));
        shared
            .readable
            .poll_read(&shared.socket, context, capacity, read)
    }
}

impl<S: AsFd> AsyncWrite for Connection<S>
where
    for<'a> &'a S: Write,
{
    fn poll_write(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        self.poll_write_with(context, |mut socket| socket.write(bytes))
    }

    fn poll_write_vectored(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
        parts: &[io::IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        // `writev` would raise SIGPIPE, which a program that embeds the agent may not ignore.
        self.poll_write_with(context, |socket| {
            let mut control = SendAncillaryBuffer::default();
            Ok(sendmsg(socket, parts, &mut control, SendFlags::NOSIGNAL)?)
        })
    }

    fn poll_flush(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }

    fn poll_close(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        // The peer may have closed the connection already.
        let _ = rustix::net::shutdown(&*self, rustix::net::Shutdown::Write);
        Poll::Ready(Ok(()))
    }
}
