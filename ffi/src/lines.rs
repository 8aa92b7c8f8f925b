//! Streaming responses of JSON lines. Only one thread of the creating process may read at a time.

use std::os::fd::{AsFd, AsRawFd, RawFd};
use std::sync::{Mutex, MutexGuard};

use muster_client::{Canceller, Line, PendingLines, Request, ShardHandle};

use crate::client::{Client, Response, check};
use crate::failure::Failure;
use crate::origin::{CREATE_NEW, Origin};

/// A pending request whose response is read line by line.
#[derive(Debug)]
pub struct Lines {
    origin: Origin,
    lines: Mutex<PendingLines>,
    descriptor: RawFd,
    canceller: Canceller,
    shards: Option<ShardHandle>,
}

impl Lines {
    /// Sends a request without blocking. Fails with
    /// [`Status::Again`](crate::failure::Status::Again) if the agent's listen queue is full.
    pub(crate) fn begin(client: &Client, request: &Request<'_>) -> Result<Lines, Failure> {
        check(request)?;
        let lines = client.agent.begin_lines(request)?;
        let lines = lines.ok_or_else(Failure::again)?;
        Ok(Lines {
            origin: Origin::here(),
            descriptor: lines.as_fd().as_raw_fd(),
            canceller: lines.canceller(),
            shards: lines.shard_handle(),
            lines: Mutex::new(lines),
        })
    }

    pub(crate) fn descriptor(&self) -> i32 {
        if self.origin.is_here() {
            self.descriptor
        } else {
            -1
        }
    }

    /// Returns the next line without blocking, or `None` after the last one.
    pub(crate) fn next(&self) -> Result<Option<Response>, Failure> {
        match self.lock()?.try_next()? {
            Some(Line::Is(line)) => Ok(Some(Response::of_line(line))),
            Some(Line::End) => Ok(None),
            None => Err(Failure::again()),
        }
    }

    /// Sends an answer on the connection of an inbox.
    pub(crate) fn answer(&self, id: u64, status: u8, body: &[u8]) -> Result<(), Failure> {
        Ok(self.lock()?.send_answer(id, status, body)?)
    }

    /// Whether the agent has accepted the request, as of the last `next`.
    pub(crate) fn is_agreed(&self) -> Result<bool, Failure> {
        Ok(self.lock()?.is_agreed())
    }

    pub(crate) fn is_resuming(&self) -> Result<bool, Failure> {
        Ok(self.lock()?.is_resuming())
    }

    /// The handle of a worker's shards, which any thread may use.
    pub(crate) fn shards(&self) -> Result<&ShardHandle, Failure> {
        self.origin.check("streaming response", CREATE_NEW)?;
        self.shards.as_ref().ok_or_else(|| {
            Failure::invalid(
                "this request has not joined a shard group: pass the handle of a \
                 POST /v1/shards/{group} request",
            )
        })
    }

    pub(crate) fn cancel(&self) {
        self.canceller.cancel();
    }

    fn lock(&self) -> Result<MutexGuard<'_, PendingLines>, Failure> {
        self.origin.check("streaming response", CREATE_NEW)?;
        let lock = self.lines.try_lock();
        lock.map_err(|_| Failure::busy("streaming response"))
    }
}
