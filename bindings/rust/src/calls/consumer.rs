//! An inbox whose calls have already begun.

use std::collections::VecDeque;
use std::time::Duration;

use serde::Deserialize;

use crate::calls::UNSUPPORTED;
use crate::client::Client;
use crate::error::Error;
use crate::http::Request;
use crate::lines::answers::{ANSWER_BYTES, is_receipt};
use crate::lines::{Line, Lines, LinesRequest};
use crate::operations;
use crate::shapes::{AnswerReceipt, Offered};
use crate::transport::clock::now;
use crate::transport::pending::Pending;
use crate::transport::waiting::{Pollable, Readiness, finish};

/// A line of the inbox.
#[derive(Debug, Deserialize)]
struct Delivered {
    #[serde(flatten)]
    call: Offered,
    /// Until this time, the call may be started without a `begin` request.
    begin_by: Option<f64>,
}

impl Client {
    /// Like [`inbox`](Client::inbox), but each call has already begun: do the work, and answer it.
    /// See the example of [`Consumer`].
    pub fn consume(&self, topic: &str) -> Result<Consumer, Error> {
        self.run(ConsumerRequest::new(self, &requests(topic)), self.timeout())
    }
}

/// Like [`Inbox`](crate::Inbox), but each call has already begun, which usually saves a request.
/// Open it with [`Client::consume`]. The next call arrives after the previous one is answered.
///
/// ```no_run
/// # fn main() -> Result<(), muster_client::Error> {
/// let client = muster_client::Client::find(None)?;
/// let mut calls = client.consume("kill")?;
/// while let Some(call) = calls.next() {
///     calls.answer(call?.id, 0, b"done")?;
/// }
/// # Ok(())
/// # }
/// ```
#[derive(Debug)]
pub struct Consumer {
    client: Client,
    lines: Lines<Delivered>,
    /// Calls that were read while a receipt was due.
    early: VecDeque<Delivered>,
    /// A call that needs a `begin` request, and that request once it is sent.
    beginning: Option<(Offered, Option<Pending>)>,
}

impl Consumer {
    /// Like [`Client::answer_call`], but uses the connection on which the call arrived, which is
    /// faster. It does not take the next call. See the example of [`Consumer`].
    pub fn answer(&mut self, id: u64, status: u8, body: &[u8]) -> Result<(), Error> {
        let timeout = self.client.timeout();
        match self.send_answer(id, status, body)? {
            true => finish(&mut Receipt(self), timeout),
            false => self.client.answer_call(id, status, body),
        }
    }

    /// Returns false if the answer needs a request: the agent is older than 0.3, or will reject
    /// the answer for its size.
    pub(crate) fn send_answer(&mut self, id: u64, status: u8, body: &[u8]) -> Result<bool, Error> {
        let lines = &mut self.lines.lines;
        if lines.due_receipts().is_none() || body.len() > ANSWER_BYTES {
            return Ok(false);
        }
        lines.send_answer(id, status, body).map(|()| true)
    }

    #[cfg(feature = "async")]
    pub(crate) fn client(&self) -> &Client {
        &self.client
    }

    /// Reads a line if one is ready. A call is added to `early`, and a receipt is returned.
    fn read(&mut self) -> Result<Option<Option<AnswerReceipt>>, Error> {
        match self.lines.lines.try_next()? {
            Some(Line::Is(line)) if is_receipt(&line) => Ok(Some(Some(self.lines.parse(&line)?))),
            Some(Line::Is(line)) => {
                self.early.push_back(self.lines.parse(&line)?);
                Ok(Some(None))
            }
            Some(Line::End) => Err(Error::disconnected(
                self.lines.socket(),
                "the inbox was closed",
            )),
            None => Ok(None),
        }
    }

    /// Completes the `begin` request, if there is one. Returns the call if it may start.
    fn finish_begin(&mut self) -> Result<Option<Option<Offered>>, Error> {
        let Some(may_start) = self.begin().transpose() else {
            return Ok(None);
        };
        let call = self.beginning.take().map(|(call, _)| call);
        may_start.map(|may_start| Some(call.filter(|_| may_start)))
    }

    /// Sends `begin`. Returns whether the call may start, once the agent has responded.
    fn begin(&mut self) -> Result<Option<bool>, Error> {
        let Some((call, request)) = &mut self.beginning else {
            return Ok(Some(false));
        };
        if request.is_none() {
            let (pool, begin) = (self.client.pool(), operations::begin_call(call.id));
            *request = Pending::begin_in(Some(pool), self.client.socket(), begin.request())?;
        }
        match request.as_mut().map_or(Ok(None), Pending::take) {
            Err(error) if is_problem(&error, "no-such-call") => Ok(Some(false)),
            response => Ok(response?.map(|_| true)),
        }
    }
}

impl Pollable for Consumer {
    type Output = Offered;

    fn advance(&mut self) -> Result<Option<Offered>, Error> {
        loop {
            match self.finish_begin()? {
                Some(None) => {}
                begun => return Ok(begun.flatten()),
            }
            let Some(Delivered { call, begin_by }) = self.early.pop_front() else {
                // A receipt here belongs to an answer that timed out or was cancelled.
                match self.read()? {
                    Some(_) => continue,
                    None => return Ok(None),
                }
            };
            if begin_by.is_some_and(|by| now() < by) {
                return Ok(Some(call));
            }
            self.beginning = Some((call, None));
        }
    }

    fn awaits(&self) -> Readiness<'_> {
        match &self.beginning {
            Some((_, request)) => Readiness::response_to(request.as_ref()),
            None => self.lines.awaits(),
        }
    }

    fn timeout_error(&mut self, waited: Duration) -> Error {
        self.lines.timeout_error(waited)
    }
}

impl Iterator for Consumer {
    type Item = Result<Offered, Error>;

    /// Waits for the next call. After an error, such as when the agent restarts, open a new one.
    fn next(&mut self) -> Option<Result<Offered, Error>> {
        Some(finish(self, Duration::MAX))
    }
}

/// Waits for the receipt for a consumer's last answer.
pub(crate) struct Receipt<'a>(pub(crate) &'a mut Consumer);

impl Pollable for Receipt<'_> {
    type Output = ();

    fn advance(&mut self) -> Result<Option<()>, Error> {
        while let Some(receipt) = self.0.read()? {
            if let Some(receipt) = receipt
                && self.0.lines.lines.due_receipts() == Some(0)
            {
                let refused = |problem| Err(Error::Refused(Box::new(problem)));
                return receipt.problem.map_or(Ok(Some(())), refused);
            }
        }
        Ok(None)
    }

    fn awaits(&self) -> Readiness<'_> {
        self.0.lines.awaits()
    }

    fn timeout_error(&mut self, waited: Duration) -> Error {
        self.0.timeout_error(waited)
    }
}

/// Waits for a consumer's `begin` request, without reading another call.
#[cfg(feature = "async")]
pub(crate) struct Beginning<'a>(pub(crate) &'a mut Consumer);

#[cfg(feature = "async")]
impl Pollable for Beginning<'_> {
    type Output = Option<Offered>;

    fn advance(&mut self) -> Result<Option<Option<Offered>>, Error> {
        self.0.finish_begin()
    }

    fn awaits(&self) -> Readiness<'_> {
        self.0.awaits()
    }

    fn timeout_error(&mut self, waited: Duration) -> Error {
        self.0.timeout_error(waited)
    }
}

/// The requests that open a consumer: the preferred one, and that for agents before 0.3.
pub(crate) fn requests(topic: &str) -> [Request<'static>; 2] {
    let plain = operations::inbox(topic).request().to_static();
    let target = format!(
        "{}?begin_on_delivery={}&answers=true",
        plain.target(),
        now()
    );
    [Request::new("POST", target), plain]
}

/// A consumer that the agent has not accepted yet.
pub(crate) struct ConsumerRequest<'a> {
    client: &'a Client,
    opening: LinesRequest<'a, Delivered>,
    fallback: Option<&'a Request<'a>>,
}

impl<'a> ConsumerRequest<'a> {
    pub(crate) fn new(client: &'a Client, [first, second]: &'a [Request<'a>; 2]) -> Self {
        ConsumerRequest {
            client,
            opening: LinesRequest::new(client.socket(), first, UNSUPPORTED),
            fallback: Some(second),
        }
    }
}

impl Pollable for ConsumerRequest<'_> {
    type Output = Consumer;

    fn advance(&mut self) -> Result<Option<Consumer>, Error> {
        let opened = self.opening.advance();
        let is_refused = matches!(&opened, Err(error) if is_problem(error, "invalid-request"));
        if let Some(plain) = self.fallback.take_if(|_| is_refused) {
            self.opening = LinesRequest::new(self.client.socket(), plain, UNSUPPORTED);
            return self.advance();
        }
        Ok(opened?.map(|lines| Consumer {
            client: self.client.clone(),
            lines,
            early: VecDeque::new(),
            beginning: None,
        }))
    }

    fn awaits(&self) -> Readiness<'_> {
        self.opening.awaits()
    }

    fn timeout_error(&mut self, waited: Duration) -> Error {
        self.opening.timeout_error(waited)
    }
}

fn is_problem(error: &Error, kind: &str) -> bool {
    matches!(error, Error::Refused(problem)
        if problem.kind.strip_prefix("urn:muster:problem:") == Some(kind))
}
