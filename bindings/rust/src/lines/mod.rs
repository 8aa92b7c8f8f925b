//! Streaming responses that consist of JSON lines.

pub(crate) mod answers;
pub(crate) mod lease;
pub(crate) mod progress;
mod reader;
pub(crate) mod resume;
pub(crate) mod session;

pub use reader::Line;

use std::marker::PhantomData;
use std::os::fd::{AsFd, BorrowedFd};
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use serde::de::DeserializeOwned;

use self::answers::ANSWER_BYTES;
use self::resume::{Observer, Resumer};
use self::session::ShardHandle;
use crate::error::Error;
use crate::http::Request;
use crate::lines::reader::LineReader;
use crate::transport::cancel::Canceller;
use crate::transport::clock::{ClockCheck, offset_header};
use crate::transport::connection::Connection;
use crate::transport::pending::{Pending, Progress};
use crate::transport::pool::Pool;
use crate::transport::waiting::{Pollable, Readiness};

/// A streamed response in progress, for your own event loop; see
/// [`Client::begin_lines`](crate::Client::begin_lines). Its descriptor is readable when
/// [`try_next`](PendingLines::try_next) has something to do, and writable while
/// [`is_sending`](PendingLines::is_sending). Dropping it closes the request.
///
/// A lock or a shard worker that is requested this way is resumed when the agent restarts.
#[derive(Debug)]
pub struct PendingLines {
    /// Dropped before the reader returns its connection to the pool.
    _unfollow: Option<Unfollow>,
    reader: LineReader,
    resumer: Option<Resumer>,
    canceller: Canceller,
}

/// Keeps a late [`Canceller::cancel`] away from the next request on a reused connection.
#[derive(Debug)]
struct Unfollow(Canceller);

impl Drop for Unfollow {
    fn drop(&mut self) {
        self.0.unfollow();
    }
}

impl PendingLines {
    /// Connects and sends the request. Returns `None` if the agent's listen queue is full.
    /// Only a call uses the pool, because other streams end with their connection.
    pub(crate) fn begin(
        pool: Option<&Arc<Pool>>,
        socket: &Path,
        request: &Request<'_>,
        headers: &str,
    ) -> Result<Option<PendingLines>, Error> {
        let canceller = Canceller::new();
        let Some(pool) = pool.filter(|_| request.target().starts_with("/v1/calls/")) else {
            return PendingLines::begin_with(socket, request, headers, canceller);
        };
        let clock = ClockCheck::start();
        let headers = offset_header() + headers;
        let Some(pending) = Pending::begin_pooled(pool, socket, request, &headers)? else {
            return Ok(None);
        };
        let followed = canceller.follow(pending.connection());
        followed.map_err(|error| Error::disconnected(socket, error))?;
        Ok(Some(PendingLines {
            _unfollow: Some(Unfollow(canceller.clone())),
            reader: LineReader::new(pending, clock),
            resumer: None,
            canceller,
        }))
    }

    fn begin_with(
        socket: &Path,
        request: &Request<'_>,
        headers: &str,
        canceller: Canceller,
    ) -> Result<Option<PendingLines>, Error> {
        let is_leased = Resumer::applies_to(request);
        let headers = if is_leased { resume::HEADER } else { headers };
        let connected = |connection: &Connection| canceller.follow(connection);
        let Some(reader) = LineReader::begin(socket, request, headers, connected)? else {
            return Ok(None);
        };
        let resumer = is_leased.then(|| Resumer::new(request, &reader));
        Ok(Some(PendingLines {
            _unfollow: None,
            resumer: resumer.transpose()?,
            reader,
            canceller,
        }))
    }

    /// Whether part of the request is still to be sent.
    pub fn is_sending(&self) -> bool {
        self.resumer.is_none() && self.reader.is_sending()
    }

    /// Whether the agent has accepted the request, as of the last
    /// [`try_next`](PendingLines::try_next).
    pub fn is_agreed(&self) -> bool {
        self.is_resuming() || self.reader.is_accepted()
    }

    /// Whether this request holds a lock or shards, and waits for its agent to restart.
    pub fn is_resuming(&self) -> bool {
        self.resumer.as_ref().is_some_and(Resumer::is_resuming)
    }

    /// A handle with which another thread can cancel the request.
    pub fn canceller(&self) -> Canceller {
        self.canceller.clone()
    }

    /// If the request joins a shard group, the handle that releases its shards. Do not send release
    /// requests yourself: this library must know which shards to list when it resumes the worker.
    pub fn shard_handle(&self) -> Option<ShardHandle> {
        self.resumer.as_ref()?.shard_handle()
    }

    /// The next line, a JSON document, if one has arrived. Never blocks.
    pub fn try_next(&mut self) -> Result<Option<Line<Vec<u8>>>, Error> {
        match &mut self.resumer {
            Some(resumer) => resumer.try_next(&mut self.reader, &self.canceller),
            None => self.reader.try_next(),
        }
    }

    /// Answers a call on the connection of its inbox, which must have been opened with
    /// `answers=true`. Never blocks. The agent's receipt is one of the next lines:
    /// `{"answered":ID}`, with a `problem` if it has rejected the answer.
    ///
    /// ```no_run
    /// use muster_client::{Client, Request};
    ///
    /// let request = Request::new("POST", "/v1/inbox/kill?answers=true");
    /// if let Some(mut inbox) = Client::find(None)?.begin_lines(&request)? {
    ///     // … once call 7 has arrived and begun:
    ///     inbox.send_answer(7, 0, b"done")?;
    /// }
    /// # Ok::<(), muster_client::Error>(())
    /// ```
    pub fn send_answer(&mut self, id: u64, status: u8, body: &[u8]) -> Result<(), Error> {
        let Some(due) = &mut self.reader.due_receipts else {
            return Err(Error::Invalid(
                "this request takes no answers: open the inbox with `answers=true`".to_owned(),
            ));
        };
        if body.len() > ANSWER_BYTES {
            let length = body.len();
            let why = format!("the answer has {length} bytes, but the limit is {ANSWER_BYTES}");
            return Err(Error::Invalid(why));
        }
        let chunk = answers::chunk(id, status, body);
        self.reader.pending.send_more(chunk.as_bytes())?;
        *due += 1;
        Ok(())
    }

    /// The number of answers without a receipt, or `None` if the request takes no answers.
    pub(crate) fn due_receipts(&self) -> Option<usize> {
        self.reader.due_receipts
    }

    /// The current connection to the agent.
    pub(crate) fn connection(&self) -> BorrowedFd<'_> {
        self.reader.as_fd()
    }

    pub(crate) fn stop_at(&self) -> f64 {
        self.resumer
            .as_ref()
            .map_or(0.0, |resumer| resumer.give_up_at)
    }

    pub(crate) fn on_reconnect(&mut self, observer: Observer) {
        if let Some(resumer) = &mut self.resumer {
            resumer.observer = Some(observer);
        }
    }

    /// The socket, the path and the token of a lock that is held, and is not being moved.
    pub(crate) fn held_lock(&self) -> Option<(&Path, &str, u64)> {
        let (path, token) = self.resumer.as_ref()?.held_lock()?;
        Some((self.reader.socket(), path, token))
    }

    fn awaits(&self) -> Readiness<'_> {
        match &self.resumer {
            Some(resumer) => Readiness::from(resumer.as_fd()),
            None => Readiness::response_to(Some(&self.reader.pending)),
        }
    }
}

impl AsFd for PendingLines {
    fn as_fd(&self) -> BorrowedFd<'_> {
        self.resumer.as_ref().map_or(self.connection(), AsFd::as_fd)
    }
}

/// A streaming response whose lines are parsed as `T`.
#[derive(Debug)]
pub(crate) struct Lines<T> {
    pub(crate) lines: PendingLines,
    of: PhantomData<fn() -> T>,
}

impl<T: DeserializeOwned> Lines<T> {
    pub(crate) fn socket(&self) -> &Path {
        self.lines.reader.socket()
    }

    /// Returns the next line if one is ready. Never blocks.
    pub(crate) fn try_next(&mut self) -> Result<Option<Line<T>>, Error> {
        let line = match self.lines.try_next()? {
            Some(Line::Is(line)) => line,
            Some(Line::End) => return Ok(Some(Line::End)),
            None => return Ok(None),
        };
        self.parse(&line).map(|line| Some(Line::Is(line)))
    }

    /// Like [`Lines::try_next`], but fails with the reason `closed` if the response has ended.
    pub(crate) fn expect_next(&mut self, closed: &'static str) -> Result<Option<T>, Error> {
        match self.try_next()? {
            Some(Line::Is(line)) => Ok(Some(line)),
            Some(Line::End) => Err(Error::disconnected(self.socket(), closed)),
            None => Ok(None),
        }
    }

    pub(crate) fn parse<L: DeserializeOwned>(&self, line: &[u8]) -> Result<L, Error> {
        serde_json::from_slice(line).map_err(|error| {
            Error::unreadable(self.socket(), format!("cannot parse a line ({error})"))
        })
    }
}

impl<T> AsFd for Lines<T> {
    fn as_fd(&self) -> BorrowedFd<'_> {
        self.lines.as_fd()
    }
}

impl<T: DeserializeOwned> Pollable for Lines<T> {
    type Output = Line<T>;

    fn advance(&mut self) -> Result<Option<Line<T>>, Error> {
        self.try_next()
    }

    fn awaits(&self) -> Readiness<'_> {
        self.lines.awaits()
    }

    fn timeout_error(&mut self, waited: Duration) -> Error {
        Error::silent(self.socket(), waited)
    }
}

/// A request for a stream of lines that the agent has not accepted yet.
pub(crate) struct LinesRequest<'a, T> {
    socket: &'a Path,
    request: &'a Request<'a>,
    unsupported: &'static str,
    headers: String,
    canceller: Canceller,
    pool: Option<&'a Arc<Pool>>,
    lines: Option<PendingLines>,
    of: PhantomData<fn() -> T>,
}

impl<'a, T> LinesRequest<'a, T> {
    /// `unsupported` is the reason to report if the response is not a stream of lines.
    pub(crate) fn new(
        socket: &'a Path,
        request: &'a Request<'a>,
        unsupported: &'static str,
    ) -> LinesRequest<'a, T> {
        LinesRequest {
            socket,
            request,
            unsupported,
            headers: String::new(),
            canceller: Canceller::new(),
            pool: None,
            lines: None,
            of: PhantomData,
        }
    }

    /// Adds header lines, and uses an existing canceller.
    pub(crate) fn with(self, headers: String, canceller: Canceller) -> LinesRequest<'a, T> {
        LinesRequest {
            headers,
            canceller,
            ..self
        }
    }

    /// Adds header lines.
    pub(crate) fn with_headers(self, headers: &str) -> LinesRequest<'a, T> {
        let headers = headers.to_owned();
        LinesRequest { headers, ..self }
    }

    /// Reuses a connection of this pool, for a call.
    pub(crate) fn in_pool(self, pool: &'a Arc<Pool>) -> LinesRequest<'a, T> {
        let pool = Some(pool);
        LinesRequest { pool, ..self }
    }

    /// Abandons the request, so that it is sent again.
    pub(crate) fn reset(&mut self) {
        self.lines = None;
    }
}

impl<T: DeserializeOwned> Pollable for LinesRequest<'_, T> {
    type Output = Lines<T>;

    fn advance(&mut self) -> Result<Option<Lines<T>>, Error> {
        if self.lines.is_none() {
            let canceller = self.canceller.clone();
            self.lines = match self.pool {
                Some(_) => {
                    PendingLines::begin(self.pool, self.socket, self.request, &self.headers)?
                }
                None => {
                    PendingLines::begin_with(self.socket, self.request, &self.headers, canceller)?
                }
            };
            if self.pool.is_some() {
                // The response to a call has rarely arrived yet, so a read would be wasted.
                return Ok(None);
            }
        }
        let Some(lines) = &mut self.lines else {
            return Ok(None);
        };
        lines.reader.unsupported = self.unsupported;
        loop {
            let progress = lines.reader.pending.receive()?;
            if lines.reader.check(progress)? {
                let lines = self.lines.take();
                return Ok(lines.map(|lines| Lines {
                    lines,
                    of: PhantomData,
                }));
            }
            if progress == Progress::Idle {
                return Ok(None);
            }
        }
    }

    fn awaits(&self) -> Readiness<'_> {
        Readiness::response_to(self.lines.as_ref().map(|lines| &lines.reader.pending))
    }

    fn timeout_error(&mut self, waited: Duration) -> Error {
        Error::silent(self.socket, waited)
    }
}
