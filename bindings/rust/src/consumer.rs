//! An inbox whose calls have already begun.

use std::time::Duration;

use serde::Deserialize;

use crate::calls::{UNSUPPORTED, next_offer};
use crate::client::Client;
use crate::clock::now;
use crate::error::Error;
use crate::http::Request;
use crate::lines::{Lines, LinesRequest};
use crate::pending::Pending;
use crate::question;
use crate::shapes::Offered;
use crate::waiting::{Operation, Readiness, finish};

/// A line of the inbox.
#[derive(Debug, Deserialize)]
struct Delivered {
    #[serde(flatten)]
    call: Offered,
    /// Until this time, the call may be started without a `begin` request.
    begin_by: Option<f64>,
}

/// Like [`Inbox`](crate::Inbox), but each call has already begun, which usually saves a request.
/// Open it with [`Client::consume`]. The next call arrives after the previous one is answered.
///
/// ```no_run
/// # fn main() -> Result<(), muster_client::Error> {
/// let client = muster_client::Client::find(None)?;
/// for call in client.consume("kill")? {
///     client.answer_call(call?.id, 0, b"done")?;
/// }
/// # Ok(())
/// # }
/// ```
#[derive(Debug)]
pub struct Consumer {
    client: Client,
    lines: Lines<Delivered>,
    /// A call that needs a `begin` request, and that request once it is sent.
    beginning: Option<(Offered, Option<Pending>)>,
}

impl Consumer {
    /// Sends `begin`. Returns whether the call may start, once the agent has responded.
    fn begin(&mut self) -> Result<Option<bool>, Error> {
        let Some((call, request)) = &mut self.beginning else {
            return Ok(Some(false));
        };
        if request.is_none() {
            let (pool, begin) = (self.client.pool(), question::begin_call(call.id));
            *request = Pending::begin_in(Some(pool), self.client.socket(), begin.request())?;
        }
        match request.as_mut().map_or(Ok(None), Pending::take) {
            Err(error) if is_problem(&error, "no-such-call") => Ok(Some(false)),
            response => Ok(response?.map(|_| true)),
        }
    }
}

impl Operation for Consumer {
    type Output = Offered;

    fn advance(&mut self) -> Result<Option<Offered>, Error> {
        loop {
            let Some(may_start) = self.begin().transpose() else {
                return Ok(None);
            };
            let call = self.beginning.take();
            if may_start? {
                return Ok(call.map(|(call, _)| call));
            }
            let Some(Delivered { call, begin_by }) = next_offer(&mut self.lines)? else {
                return Ok(None);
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

/// The requests that open a consumer: the preferred one, and that for agents before 0.3.
pub(crate) fn requests(topic: &str) -> [Request<'static>; 2] {
    let plain = question::inbox(topic).request().to_static();
    let target = format!("{}?begin_on_delivery={}", plain.target(), now());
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

impl Operation for ConsumerRequest<'_> {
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
