//! An inbox whose calls have already begun.

use std::collections::VecDeque;
use std::time::{Duration, Instant};

use super::subscription::Subscription;
use crate::client::Client;
use crate::error::Error;
use crate::lines::answers::{ANSWER_BYTES, is_receipt};
use crate::lines::parse;
use crate::operations;
use crate::shapes::{AnswerReceipt, Offered};
use crate::transport::clock::now;
use crate::transport::pending::Exchange;
use crate::transport::waiting::{Pollable, Readiness, finish};

/// A call that has arrived, but has not begun.
#[derive(Debug)]
struct Delivered {
    call: Offered,
    read_at: Instant,
}

impl Client {
    /// Like [`inbox`](Client::inbox), but each call has already begun: do the work, and answer it.
    /// See the example of [`Consumer`].
    pub fn consume(&self, topic: &str) -> Result<Consumer, Error> {
        let inbox = Subscription::new(self, &operations::inbox(topic)).direct();
        self.subscribe(inbox).map(Consumer::new)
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
    pub(crate) inbox: Subscription,
    /// Calls that were read while a receipt was due.
    early: VecDeque<Delivered>,
    /// A call that may not begin yet. It waits until its deadline, or until another is offered.
    declined: Option<Delivered>,
    /// A call with its `begin` request.
    beginning: Option<(Offered, Box<Exchange<'static>>)>,
}

impl Consumer {
    pub(crate) fn new(inbox: Subscription) -> Consumer {
        Consumer {
            inbox,
            early: VecDeque::new(),
            declined: None,
            beginning: None,
        }
    }

    /// Like [`Client::answer_call`], but uses the connection on which the call arrived, which is
    /// faster. It does not take the next call. See the example of [`Consumer`].
    pub fn answer(&mut self, id: u64, status: u8, body: &[u8]) -> Result<(), Error> {
        let timeout = self.inbox.client.timeout();
        match self.send_answer(id, status, body)? {
            true => finish(&mut Receipt(self), timeout),
            false => self.inbox.client.answer_call(id, status, body),
        }
    }

    /// Returns false if the answer needs a request: this connection takes no answers, or the agent
    /// will reject the answer for its size.
    pub(crate) fn send_answer(&mut self, id: u64, status: u8, body: &[u8]) -> Result<bool, Error> {
        let lines = self.inbox.lines()?;
        if lines.due_receipts().is_none() || body.len() > ANSWER_BYTES {
            return Ok(false);
        }
        lines.send_answer(id, status, body).map(|()| true)
    }

    /// The next call that has begun. `may_begin` gets the shard of each call.
    pub(crate) fn next_if(
        &mut self,
        mut may_begin: impl FnMut(Option<u32>) -> bool,
    ) -> Result<Option<Offered>, Error> {
        loop {
            match self.finish_begin()? {
                Some(None) => {}
                begun => return Ok(begun.flatten()),
            }
            // A receipt here belongs to an answer that timed out or was cancelled.
            while self.early.is_empty() && self.read()?.is_some() {}
            let is_live =
                |of: &Delivered| of.read_at.elapsed().as_millis() < of.call.left_ms.into();
            let declined = self.declined.take().filter(is_live);
            let Some(next) = self.early.pop_front().or(declined) else {
                return Ok(None);
            };
            if !may_begin(next.call.shard) {
                self.declined = Some(next);
                return Ok(None);
            }
            if next.call.begin_by.is_some_and(|by| now() < by) {
                return Ok(Some(next.call));
            }
            let (client, begin) = (&self.inbox.client, operations::begin_call(next.call.id));
            let request = Exchange::new(client.socket(), begin.request()).in_pool(client.pool());
            self.beginning = Some((next.call, Box::new(request.into_owned())));
        }
    }

    pub(crate) fn is_beginning(&self) -> bool {
        self.beginning.is_some()
    }

    /// Closes the connection, so that the agent offers its calls again if they have not begun.
    pub(crate) fn disconnect(&mut self) {
        self.inbox.disconnect();
        (self.early, self.declined, self.beginning) = Default::default();
    }

    /// Reads a line if one is ready. A call is added to `early`, and a receipt is returned.
    fn read(&mut self) -> Result<Option<Option<AnswerReceipt>>, Error> {
        let Some(line) = self.inbox.try_next().inspect_err(|_| self.disconnect())? else {
            return Ok(None);
        };
        let socket = self.inbox.client.socket();
        if is_receipt(&line) {
            return Ok(Some(Some(parse(socket, &line)?)));
        }
        self.early.push_back(Delivered {
            call: parse(socket, &line)?,
            read_at: Instant::now(),
        });
        Ok(Some(None))
    }

    /// Completes the `begin` request, if there is one. Returns the call if it may start.
    fn finish_begin(&mut self) -> Result<Option<Option<Offered>>, Error> {
        let Some((_, request)) = &mut self.beginning else {
            return Ok(Some(None));
        };
        let Some(response) = request.advance().transpose() else {
            return Ok(None);
        };
        let call = self.beginning.take().map(|(call, _)| call);
        match response {
            Err(error) if error.is_problem("no-such-call") => Ok(Some(None)),
            response => response.map(|_| Some(call)),
        }
    }
}

impl Pollable for Consumer {
    type Output = Offered;

    fn advance(&mut self) -> Result<Option<Offered>, Error> {
        self.next_if(|_| true)
    }

    fn awaits(&self) -> Readiness<'_> {
        match &self.beginning {
            Some((_, request)) => request.awaits(),
            None if self.declined.is_some() => self.inbox.awaits().or_moment(),
            None => self.inbox.awaits(),
        }
    }

    fn timeout_error(&mut self, waited: Duration) -> Error {
        self.inbox.timeout_error(waited)
    }
}

impl Iterator for Consumer {
    type Item = Result<Offered, Error>;

    /// Waits for the next call. A restart of the agent is one error, after which it reconnects.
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
                && self.0.inbox.lines()?.due_receipts() == Some(0)
            {
                let refused = |problem| Err(Error::Refused(Box::new(problem)));
                return receipt.problem.map_or(Ok(Some(())), refused);
            }
        }
        Ok(None)
    }

    fn awaits(&self) -> Readiness<'_> {
        self.0.inbox.awaits()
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
