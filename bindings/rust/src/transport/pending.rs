//! One request and its response.

use std::borrow::Cow;
use std::os::fd::{AsFd, BorrowedFd};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;
use std::{fmt, io};

use serde::de::DeserializeOwned;

use crate::error::Error;
use crate::http::{Decoder, Head, Request};
use crate::transport::apps::identify;
use crate::transport::connection::{Connection, READ_BYTES, RESPONSE_BYTES, Read};
use crate::transport::pool::{self, Loan, Pool};
use crate::transport::retry::Retry;
use crate::transport::waiting::{Pollable, Readiness};

/// The initial read buffer of a request on a pooled connection. Most responses fit into it.
const FIRST_READ_BYTES: usize = 1024;

/// A complete, successful response.
///
/// ```no_run
/// # fn main() -> Result<(), Box<dyn std::error::Error>> {
/// use muster_client::{Client, Request};
///
/// let description = Client::find(None)?.request(&Request::new("GET", "/v1/openapi.json"))?;
/// assert_eq!((description.status(), description.media_type()), (200, "application/json"));
/// let description: serde_json::Value = description.json()?;
/// println!("{}", description["info"]["version"]);
/// # Ok(())
/// # }
/// ```
#[derive(Clone, PartialEq, Eq)]
pub struct Response {
    head: Head,
    body: Vec<u8>,
}

impl Response {
    /// The HTTP status, which is always 2xx.
    pub fn status(&self) -> u16 {
        self.head.status
    }

    /// The media type of the body, in lower case and without parameters.
    pub fn media_type(&self) -> &str {
        &self.head.media_type
    }

    /// Looks up a header, ignoring case.
    pub fn header(&self, name: &str) -> Option<&str> {
        self.head.header(name)
    }

    /// All headers, in the order in which they were received.
    pub fn headers(&self) -> impl Iterator<Item = (&str, &str)> {
        let headers = self.head.headers.iter();
        headers.map(|(name, value)| (name.as_str(), value.as_str()))
    }

    /// The body.
    pub fn body(&self) -> &[u8] {
        &self.body
    }

    /// Consumes the response, and returns its body.
    pub fn into_body(self) -> Vec<u8> {
        self.body
    }

    /// Parses the body as JSON.
    pub fn json<T: DeserializeOwned>(&self) -> Result<T, serde_json::Error> {
        serde_json::from_slice(&self.body)
    }
}

impl fmt::Debug for Response {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut shown = formatter.debug_struct("Response");
        shown.field("head", &self.head);
        let body = String::from_utf8_lossy(&self.body);
        shown.field("body", &body).finish()
    }
}

/// A request in progress, for your own event loop; see [`Client::begin`](crate::Client::begin).
/// Call [`take`](Pending::take) when its descriptor is readable or, while
/// [`is_sending`](Pending::is_sending), writable.
///
/// ```no_run
/// use muster_client::{Client, Request};
///
/// let client = Client::find(None)?;
/// if let Some(mut pending) = client.begin(&Request::new("GET", "/v1/ring"))? {
///     // … once its descriptor is readable:
///     println!("{:?}", pending.take()?);
/// }
/// # Ok::<(), muster_client::Error>(())
/// ```
#[derive(Debug)]
pub struct Pending {
    socket: PathBuf,
    connection: Connection,
    decoder: Decoder,
    /// The part of the body that was received and not yet consumed.
    pub(crate) body: Vec<u8>,
    buffer: Vec<u8>,
    /// Set if the connection may be reused after a complete response.
    loan: Option<Loan>,
}

/// The result of one read.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Progress {
    /// No data is available.
    Idle,
    /// Part of the response arrived.
    More,
    /// The response is complete.
    Done,
}

impl Pending {
    /// Connects and sends the request. Returns `None` if the agent's listen queue is full.
    pub(crate) fn begin(socket: &Path, request: &Request<'_>) -> Result<Option<Pending>, Error> {
        let headers = identify(socket, request);
        Pending::begin_with(socket, request, &headers, |_| Ok(()))
    }

    /// Like [`Pending::begin`], with a connection from the pool if there is one.
    pub(crate) fn begin_in(
        pool: Option<&Arc<Pool>>,
        socket: &Path,
        request: &Request<'_>,
    ) -> Result<Option<Pending>, Error> {
        let Some(pool) = pool else {
            return Pending::begin(socket, request);
        };
        let headers = identify(socket, request);
        Pending::begin_pooled(pool, socket, request, &headers)
    }

    /// Sends a request with additional header lines on a connection that returns to the pool.
    pub(crate) fn begin_pooled(
        pool: &Arc<Pool>,
        socket: &Path,
        request: &Request<'_>,
        headers: &str,
    ) -> Result<Option<Pending>, Error> {
        let head = request.head_with(&[headers, pool::HEADER].concat());
        let sent = pool.send(socket, (&head.map_err(Error::Invalid)?, request.body()));
        let Some(sent) = sent.map_err(|error| Error::no_agent(socket, error))? else {
            return Ok(None);
        };
        let (connection, loan) = sent.map_err(|error| Error::disconnected(socket, error))?;
        Ok(Some(Pending::new(socket, connection, request, Some(loan))))
    }

    /// Like [`Pending::begin`], with additional header lines. `connected` runs before anything is
    /// sent.
    pub(crate) fn begin_with(
        socket: &Path,
        request: &Request<'_>,
        headers: &str,
        connected: impl FnOnce(&Connection) -> io::Result<()>,
    ) -> Result<Option<Pending>, Error> {
        let head = request.head_with(headers).map_err(Error::Invalid)?;
        let opened = Connection::open(socket).map_err(|error| Error::no_agent(socket, error))?;
        let Some(mut connection) = opened else {
            return Ok(None);
        };
        let sent = connected(&connection).and_then(|()| connection.send(&head, request.body()));
        sent.map_err(|error| Error::disconnected(socket, error))?;
        Ok(Some(Pending::new(socket, connection, request, None)))
    }

    fn new(
        socket: &Path,
        connection: Connection,
        request: &Request<'_>,
        loan: Option<Loan>,
    ) -> Pending {
        Pending {
            socket: socket.to_owned(),
            connection,
            decoder: Decoder::new(request.method()),
            body: Vec::new(),
            buffer: vec![0; loan.as_ref().map_or(READ_BYTES, |_| FIRST_READ_BYTES)],
            loan,
        }
    }

    pub(crate) fn connection(&self) -> &Connection {
        &self.connection
    }

    /// Whether part of the request is still to be sent.
    pub fn is_sending(&self) -> bool {
        self.connection.is_sending()
    }

    /// Returns the response if it is complete. Never blocks.
    pub fn take(&mut self) -> Result<Option<Response>, Error> {
        loop {
            match self.receive()? {
                Progress::Idle => return Ok(None),
                Progress::More => {}
                Progress::Done => break,
            }
        }
        let head = self.decoder.head().cloned().unwrap_or_default();
        let body = std::mem::take(&mut self.body);
        match head.status {
            200..300 => Ok(Some(Response { head, body })),
            _ => Err(Error::refusal(&self.socket, &head, &body)),
        }
    }

    pub(crate) fn awaits(&self) -> Readiness<'_> {
        Readiness::from(self.as_fd()).or_writable(self.is_sending())
    }

    pub(crate) fn socket(&self) -> &Path {
        &self.socket
    }

    pub(crate) fn head(&self) -> Option<&Head> {
        self.decoder.head()
    }

    /// Sends more of a chunked request body, without blocking.
    pub(crate) fn send_more(&mut self, bytes: &[u8]) -> Result<(), Error> {
        if self.connection.is_inherited() {
            return Err(Error::inherited());
        }
        let sent = self.connection.send_more(bytes);
        sent.map_err(|error| Error::disconnected(&self.socket, error))
    }

    /// Reads once, without blocking.
    pub(crate) fn receive(&mut self) -> Result<Progress, Error> {
        self.receive_up_to(usize::MAX)
    }

    /// Like [`Pending::receive`], but reads at most `limit` bytes.
    pub(crate) fn receive_up_to(&mut self, limit: usize) -> Result<Progress, Error> {
        if self.connection.is_inherited() {
            return Err(Error::inherited());
        }
        if self.decoder.is_done() {
            return Ok(Progress::Done);
        }
        let limit = limit.min(self.buffer.len());
        let read = self.connection.read(&mut self.buffer[..limit]);
        let count = match read.map_err(|error| Error::disconnected(&self.socket, error))? {
            Read::Nothing => return Ok(Progress::Idle),
            Read::Bytes(count) => count,
            Read::End if self.decoder.end() => return Ok(Progress::Done),
            Read::End => {
                return Err(Error::disconnected(
                    &self.socket,
                    "the response is incomplete",
                ));
            }
        };
        let pushed = self.decoder.push(&self.buffer[..count], &mut self.body);
        if let Err(error) = pushed {
            self.loan = None;
            return Err(Error::not_muster(&self.socket, error));
        }
        if count == self.buffer.len() {
            self.buffer.resize(READ_BYTES, 0);
        }
        if self.body.len() > RESPONSE_BYTES {
            return Err(Error::not_muster(&self.socket, "its response is too long"));
        }
        match self.decoder.is_done() {
            true => Ok(Progress::Done),
            false => Ok(Progress::More),
        }
    }
}

/// An incomplete response closes the connection, which cancels the request.
impl Drop for Pending {
    fn drop(&mut self) {
        if let (Some(loan), Some(head)) = (self.loan.take(), self.decoder.head())
            && self.decoder.is_done()
        {
            loan.give_back(&self.connection, head);
        }
    }
}

impl AsFd for Pending {
    fn as_fd(&self) -> BorrowedFd<'_> {
        self.connection.as_fd()
    }
}

/// A request with its destination, which can be sent again.
#[derive(Debug)]
pub(crate) struct Outgoing<'a> {
    pub(crate) socket: Cow<'a, Path>,
    pub(crate) request: Cow<'a, Request<'a>>,
    pub(crate) pool: Option<Arc<Pool>>,
    pub(crate) retry: Retry,
}

impl<'a> Outgoing<'a> {
    pub(crate) fn new(socket: &'a Path, request: &'a Request<'a>) -> Outgoing<'a> {
        Outgoing {
            socket: socket.into(),
            request: Cow::Borrowed(request),
            pool: None,
            retry: Retry::default(),
        }
    }

    pub(crate) fn into_owned(self) -> Outgoing<'static> {
        Outgoing {
            socket: self.socket.into_owned().into(),
            request: Cow::Owned(self.request.to_static()),
            pool: self.pool,
            retry: self.retry,
        }
    }

    /// Turns the result of an attempt to send into `None` if the request must wait for its turn.
    pub(crate) fn unless_busy<T>(
        &mut self,
        sent: Result<Option<T>, Error>,
    ) -> Result<Option<T>, Error> {
        match sent {
            Ok(None) => self.retry.schedule_in_burst(None),
            Err(error) if error.is_busy() => self.retry.schedule_in_burst(Some(error)),
            sent => return sent,
        }
        Ok(None)
    }

    /// An attempt that is in flight may take effect, so an earlier refusal does not describe it.
    pub(crate) fn timeout_error(&mut self, is_in_flight: bool, waited: Duration) -> Error {
        let refusal = self.retry.take_cause().filter(|_| !is_in_flight);
        refusal.unwrap_or_else(|| Error::silent(&self.socket, waited))
    }
}

/// A whole request and response, including retries while the agent is busy.
#[derive(Debug)]
pub(crate) struct Exchange<'a> {
    outgoing: Outgoing<'a>,
    call: Option<Pending>,
}

impl<'a> Exchange<'a> {
    pub(crate) fn new(socket: &'a Path, request: &'a Request<'a>) -> Exchange<'a> {
        let (outgoing, call) = (Outgoing::new(socket, request), None);
        Exchange { outgoing, call }
    }

    /// Reuses a connection of this pool.
    pub(crate) fn in_pool(mut self, pool: &Arc<Pool>) -> Exchange<'a> {
        self.outgoing.pool = Some(Arc::clone(pool));
        self
    }

    pub(crate) fn into_owned(self) -> Exchange<'static> {
        let (outgoing, call) = (self.outgoing.into_owned(), self.call);
        Exchange { outgoing, call }
    }

    /// Sends the request if that is due.
    pub(crate) fn send(&mut self) -> Result<(), Error> {
        let to = &mut self.outgoing;
        if self.call.is_none() && to.retry.is_due() {
            let sent = Pending::begin_in(to.pool.as_ref(), &to.socket, &to.request);
            self.call = to.unless_busy(sent)?;
        }
        Ok(())
    }
}

impl Pollable for Exchange<'_> {
    type Output = Response;

    fn advance(&mut self) -> Result<Option<Response>, Error> {
        self.send()?;
        let response = self.call.as_mut().map_or(Ok(None), Pending::take);
        if response.is_ok() {
            return response;
        }
        self.call = None;
        self.outgoing.unless_busy(response)
    }

    fn awaits(&self) -> Readiness<'_> {
        (self.call.as_ref()).map_or_else(|| self.outgoing.retry.awaits(), Pending::awaits)
    }

    fn timeout_error(&mut self, waited: Duration) -> Error {
        self.outgoing.timeout_error(self.call.is_some(), waited)
    }
}
