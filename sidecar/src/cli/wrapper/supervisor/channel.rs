//! Messages between a wrapper and its guard: lines of JSON on a UNIX socket, with descriptors.

use std::cell::RefCell;
use std::ffi::OsString;
use std::io::{self, IoSlice, IoSliceMut};
use std::mem::MaybeUninit;
use std::os::fd::{AsFd, BorrowedFd, OwnedFd};
use std::os::unix::net::UnixStream;
use std::sync::Arc;
use std::time::Duration;

use rustix::io::{Errno, retry_on_intr};
use rustix::net::{
    RecvAncillaryBuffer, RecvAncillaryMessage, RecvFlags, SendAncillaryBuffer,
    SendAncillaryMessage, SendFlags, recvmsg, sendmsg,
};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use smol::Async;

use super::holder::Holder;
use super::lease::Lease;
use super::program::End;
use crate::descendants::Process;

/// Room for the descriptors of one message.
const ANCILLARY_BYTES: usize = rustix::cmsg_space!(ScmRights(3));

/// The first message. It carries the command's standard input and output, and the descriptor that
/// its policy names.
#[derive(Debug, Serialize, Deserialize)]
pub(super) struct Start {
    pub(super) file: OsString,
    pub(super) arguments: Vec<OsString>,
    pub(super) variables: Vec<(OsString, OsString)>,
    /// The variables that get the command's process id.
    pub(super) pid_variables: Vec<String>,
    pub(super) ignored_signals: u64,
    pub(super) blocked_signals: u64,
    /// The soft limit on open files, if the wrapper has raised its own.
    pub(super) file_limit: Option<u64>,
    pub(super) policy: Policy,
    pub(super) stop_signal: i32,
    pub(super) lease: Option<Lease>,
    pub(super) holder: Option<Holder>,
}

/// A [`Role`](super::Role) without its descriptors.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) enum Policy {
    Locked { keep_daemons: bool },
    Shard,
    Attached,
    Job,
}

/// From the wrapper to the guard.
#[derive(Debug, Serialize, Deserialize)]
pub(super) enum Order {
    Renew(Lease),
    /// The lease is now held through the connection that this message carries.
    Reconnected,
    /// Stop the command gracefully, and kill what is left at this time.
    StopBy(Duration),
    /// Kill what is left at this time.
    KillAt(Duration),
    Abort,
    /// Send TERM to all processes, and kill what is left at this time or when the lease ends.
    TerminateBy(Duration),
    /// The wrapper received this signal.
    Signal {
        signal: i32,
        sent_to_group: bool,
    },
}

/// From the guard to the wrapper.
#[derive(Debug, Serialize, Deserialize)]
pub(super) enum Report {
    Started {
        pid: i32,
    },
    /// The lease was too close to its end to start the command.
    Expired,
    NotStarted {
        errno: i32,
    },
    /// These processes survive KILL. The guard keeps waiting for them.
    Unkillable(Vec<Process>),
    Finished {
        end: End,
        was_aborted: bool,
        terminated: Vec<Process>,
    },
}

/// Sends one message, with copies of `descriptors`.
pub(super) fn send(
    socket: impl AsFd,
    message: &impl Serialize,
    descriptors: &[BorrowedFd<'_>],
) -> io::Result<()> {
    let mut line = serde_json::to_vec(message)?;
    line.push(b'\n');
    let mut space = [MaybeUninit::uninit(); ANCILLARY_BYTES];
    let mut ancillary = SendAncillaryBuffer::new(&mut space);
    if !descriptors.is_empty() {
        let fits = ancillary.push(SendAncillaryMessage::ScmRights(descriptors));
        assert!(fits, "no message has more than three descriptors");
    }
    let mut rest = line.as_slice();
    while !rest.is_empty() {
        let parts = [IoSlice::new(rest)];
        let sent = retry_on_intr(|| sendmsg(&socket, &parts, &mut ancillary, SendFlags::NOSIGNAL))?;
        ancillary.clear();
        rest = &rest[sent..];
    }
    Ok(())
}

/// What one attempt to receive gave.
pub(super) enum Received<T> {
    Message(T),
    Nothing,
    Closed,
}

/// Collects the bytes and descriptors that arrive on a socket.
#[derive(Default)]
pub(super) struct Receiver {
    bytes: Vec<u8>,
    /// In the order of their arrival, until somebody takes them.
    pub(super) descriptors: Vec<OwnedFd>,
}

impl Receiver {
    /// The next message. Never blocks.
    pub(super) fn receive<T: DeserializeOwned>(&mut self, socket: impl AsFd) -> Received<T> {
        loop {
            if let Some(end) = self.bytes.iter().position(|byte| *byte == b'\n') {
                let line: Vec<u8> = self.bytes.drain(..=end).collect();
                return serde_json::from_slice(&line).map_or(Received::Closed, Received::Message);
            }
            let mut buffer = [0; 16 * 1024];
            let mut space = [MaybeUninit::uninit(); ANCILLARY_BYTES];
            let mut ancillary = RecvAncillaryBuffer::new(&mut space);
            let flags = RecvFlags::DONTWAIT | RecvFlags::CMSG_CLOEXEC;
            let parts = &mut [IoSliceMut::new(&mut buffer)];
            match retry_on_intr(|| recvmsg(&socket, parts, &mut ancillary, flags)) {
                Ok(read) if read.bytes > 0 => self.bytes.extend_from_slice(&buffer[..read.bytes]),
                Err(Errno::AGAIN) => return Received::Nothing,
                Ok(_) | Err(_) => return Received::Closed,
            }
            for message in ancillary.drain() {
                if let RecvAncillaryMessage::ScmRights(descriptors) = message {
                    self.descriptors.extend(descriptors);
                }
            }
        }
    }
}

/// The wrapper's end.
pub(super) struct AsyncChannel {
    socket: Async<Arc<UnixStream>>,
    receiver: RefCell<Receiver>,
}

impl AsyncChannel {
    pub(super) fn new(socket: UnixStream) -> io::Result<AsyncChannel> {
        Ok(AsyncChannel {
            socket: Async::new(Arc::new(socket))?,
            receiver: RefCell::default(),
        })
    }

    /// Never blocks. An order that a stopped or dead guard cannot take is dropped: the wrapper
    /// notices either case by other means.
    pub(super) fn send(&self, order: &Order) {
        let _ = send(&self.socket, order, &[]);
    }

    pub(super) fn socket(&self) -> Arc<UnixStream> {
        Arc::clone(self.socket.get_ref())
    }

    /// The next report; `None` once the guard is gone.
    pub(super) async fn receive(&self) -> Option<Report> {
        loop {
            let received = self.receiver.borrow_mut().receive(&self.socket);
            match received {
                Received::Message(report) => return Some(report),
                Received::Nothing => self.socket.readable().await.ok()?,
                Received::Closed => return None,
            }
        }
    }
}
