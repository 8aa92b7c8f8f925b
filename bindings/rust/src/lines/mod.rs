//! Streaming responses that consist of JSON lines.

pub(crate) mod answers;
pub(crate) mod deadline;
pub(crate) mod lease;
pub(crate) mod loss;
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
use self::deadline::Deadline;
use self::resume::{Observer, Resumer};
use self::session::ShardHandle;
use crate::error::Error;
use crate::http::Request;
use crate::lines::reader::LineReader;
use crate::operations::fail_lock_at;
use crate::shapes::Failure;
use crate::transport::cancel::Canceller;
use crate::transport::clock::{ClockCheck, offset_header};
use crate::transport::connection::Connection;
use crate::transport::pending::{Exchange, Outgoing, Pending, Progress};
use crate::transport::pool::Pool;
use crate::transport::selector::Selector;
use crate::transport::waiting::{Pollable, Readiness, finish_unless};

/// How long reporting a stall to the agent may take.
const REPORT_TIMEOUT: Duration = Duration::from_secs(1);

/// A streamed response in progress, for your own event loop; see
/// [`Client::begin_lines`](crate::Client::begin_lines). Its descriptor is readable when
/// [`try_next`](PendingLines::try_next) has something to do, and writable while
/// [`is_sending`](PendingLines::is_sending). Dropping it closes the request.
///
/// A lock or a shard worker that is requested this way is resumed when the agent restarts. If only
/// the grace period is left without a renewal, its last line is `lost`.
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

    pub(crate) fn begin_with(
        socket: &Path,
        request: &Request<'_>,
        headers: &str,
        canceller: Canceller,
    ) -> Result<Option<PendingLines>, Error> {
        let epoll = Resumer::applies_to(request).then(Selector::new);
        PendingLines::open(socket, request, headers, canceller, epoll.transpose()?)
    }

    /// Requests a lock with only one descriptor. Wait with [`PendingLines::awaits`].
    pub(crate) fn begin_lock(
        socket: &Path,
        request: &Request<'_>,
        canceller: Canceller,
    ) -> Result<Option<PendingLines>, Error> {
        PendingLines::open(socket, request, "", canceller, None)
    }

    fn open(
        socket: &Path,
        request: &Request<'_>,
        headers: &str,
        canceller: Canceller,
        epoll: Option<Selector>,
    ) -> Result<Option<PendingLines>, Error> {
        let is_leased = Resumer::applies_to(request);
        let headers = if is_leased { resume::HEADER } else { headers };
        let connected = |connection: &Connection| canceller.follow(connection);
        let Some(reader) = LineReader::begin(socket, request, headers, connected)? else {
            return Ok(None);
        };
        let resumer = is_leased.then(|| Resumer::new(request, &reader, epoll));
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

    /// A header of the response.
    pub(crate) fn header(&self, name: &str) -> Option<&str> {
        self.reader.pending.head()?.header(name)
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

    /// The deadline of its lease. Other requests have one that has passed.
    pub(crate) fn deadline(&self) -> Arc<Deadline> {
        let resumer = self.resumer.as_ref();
        resumer.map_or_else(Arc::default, |resumer| Arc::clone(&resumer.deadline))
    }

    /// Explains why a lock is about to be given up, which must precede its release. Returns false
    /// if no lock is held, or if it is being moved.
    pub(crate) fn report_stall(&self, failure: &Failure, stop: &impl AsFd) -> bool {
        let Some((path, token)) = self.resumer.as_ref().and_then(Resumer::held_lock) else {
            return false;
        };
        let report = fail_lock_at(path, token, failure);
        let timeout = REPORT_TIMEOUT.min(self.deadline().known_left().unwrap_or_default());
        let mut exchange = Exchange::new(self.reader.socket(), report.request());
        // The release must follow even if the report fails.
        drop(finish_unless(&mut exchange, timeout, Some(stop.as_fd())));
        true
    }

    /// Reads the head of the response, and returns whether the stream of lines has begun.
    /// `unsupported` is the reason to report if the response is something else.
    pub(crate) fn accept(&mut self, unsupported: &'static str) -> Result<bool, Error> {
        self.reader.unsupported = unsupported;
        loop {
            let progress = self.reader.pending.receive()?;
            let has_begun = self.reader.check(progress)?;
            if has_begun || progress == Progress::Idle {
                return Ok(has_begun);
            }
        }
    }

    pub(crate) fn awaits(&self) -> Readiness<'_> {
        match &self.resumer {
            Some(resumer) => resumer.awaits(&self.reader),
            None => self.reader.pending.awaits(),
        }
    }
}

impl AsFd for PendingLines {
    fn as_fd(&self) -> BorrowedFd<'_> {
        let stable = self.resumer.as_ref().and_then(Resumer::descriptor);
        stable.unwrap_or(self.connection())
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
        parse(self.socket(), &line).map(|line| Some(Line::Is(line)))
    }

    /// Like [`Lines::try_next`], but fails with the reason `closed` if the response has ended.
    pub(crate) fn expect_next(&mut self, closed: &'static str) -> Result<Option<T>, Error> {
        match self.try_next()? {
            Some(Line::Is(line)) => Ok(Some(line)),
            Some(Line::End) => Err(Error::disconnected(self.socket(), closed)),
            None => Ok(None),
        }
    }
}

pub(crate) fn parse<T: DeserializeOwned>(socket: &Path, line: &[u8]) -> Result<T, Error> {
    let unreadable = |error| Error::unreadable(socket, format!("cannot parse a line ({error})"));
    serde_json::from_slice(line).map_err(unreadable)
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
#[derive(Debug)]
pub(crate) struct LinesRequest<'a, T> {
    outgoing: Outgoing<'a>,
    unsupported: &'static str,
    headers: String,
    canceller: Canceller,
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
            outgoing: Outgoing::new(socket, request),
            unsupported,
            headers: String::new(),
            canceller: Canceller::new(),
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
    pub(crate) fn in_pool(mut self, pool: &Arc<Pool>) -> LinesRequest<'a, T> {
        self.outgoing.pool = Some(Arc::clone(pool));
        self
    }

    pub(crate) fn into_owned(self) -> LinesRequest<'static, T> {
        LinesRequest {
            outgoing: self.outgoing.into_owned(),
            unsupported: self.unsupported,
            headers: self.headers,
            canceller: self.canceller,
            lines: self.lines,
            of: PhantomData,
        }
    }

    /// Abandons the request, so that it is sent again.
    pub(crate) fn reset(&mut self) {
        self.lines = None;
        self.outgoing.retry.schedule(None);
    }

    fn send(&self) -> Result<Option<PendingLines>, Error> {
        let (to, headers) = (&self.outgoing, &self.headers);
        match &to.pool {
            Some(pool) => PendingLines::begin(Some(pool), &to.socket, &to.request, headers),
            None => {
                PendingLines::begin_with(&to.socket, &to.request, headers, self.canceller.clone())
            }
        }
    }
}

impl<T: DeserializeOwned> Pollable for LinesRequest<'_, T> {
    type Output = Lines<T>;

    fn advance(&mut self) -> Result<Option<Lines<T>>, Error> {
        let Some(lines) = &mut self.lines else {
            if self.outgoing.retry.is_due() {
                let sent = self.send();
                self.lines = self.outgoing.unless_busy(sent)?;
            }
            // The response has rarely arrived yet, so a read would be wasted.
            return Ok(None);
        };
        let has_begun = lines.accept(self.unsupported);
        let (lines, of) = (
            self.lines.take_if(|_| !matches!(has_begun, Ok(false))),
            PhantomData,
        );
        match has_begun {
            Ok(_) => Ok(lines.map(|lines| Lines { lines, of })),
            Err(error) => self.outgoing.unless_busy(Err(error)),
        }
    }

    fn awaits(&self) -> Readiness<'_> {
        match &self.lines {
            Some(lines) => lines.reader.pending.awaits(),
            None => self.outgoing.retry.awaits(),
        }
    }

    fn timeout_error(&mut self, waited: Duration) -> Error {
        self.outgoing.timeout_error(self.lines.is_some(), waited)
    }
}
