//! Calls and other requests that an event loop completes.

use std::os::fd::{AsFd, BorrowedFd};
use std::path::PathBuf;
use std::time::Duration;

use crate::calls::{Call, Calling, Outcome};
use crate::client::Client;
use crate::error::Error;
use crate::lines::Line;
use crate::operations::Operation;
use crate::shapes::Called;
use crate::transport::pending::Exchange;
use crate::transport::selector::Polled;
use crate::transport::waiting::Timed;

impl Client {
    /// Like [`ask`](Client::ask), but returns immediately. See [`PendingOperation`].
    pub fn start<T>(&self, operation: &Operation<'_, T>) -> Result<PendingOperation<T>, Error> {
        let exchange = Exchange::new(self.socket(), operation.request()).in_pool(self.pool());
        let timeout = self.timeout().saturating_add(operation.takes());
        let mut exchange = Polled::new(Timed::new(exchange.into_owned(), timeout))?;
        exchange.work.work.send()?;
        Ok(PendingOperation {
            exchange,
            operation: Some(operation.to_static()),
            socket: self.socket().to_owned(),
        })
    }

    /// Like [`call`](Client::call), but returns immediately. See [`PendingCall`].
    pub fn start_call(&self, call: &Call<'_>) -> Result<PendingCall, Error> {
        let calling = Calling::new(self, &call.request(), call.timeout()).into_owned();
        let mut calling = Polled::new(Timed::new(calling, call.timeout()))?;
        // The first step only sends the request.
        calling.wait(Duration::ZERO)?;
        Ok(PendingCall {
            calling,
            single_target: call.check_single().ok().map(str::to_owned),
            is_over: false,
        })
    }
}

/// A request in progress. It waits for an agent that is busy, and fails at the client's timeout.
/// When its descriptor is readable, call [`wait`](PendingOperation::wait) with a timeout of zero.
///
/// ```no_run
/// use std::time::Duration;
/// use muster_client::{Client, operations};
///
/// let mut request = Client::find(None)?.start(&operations::left_ledgers())?;
/// if let Some(orphaned) = request.wait(Duration::ZERO)? {
///     println!("{} ledgers", orphaned.ledgers.len());
/// }
/// # Ok::<(), muster_client::Error>(())
/// ```
#[derive(Debug)]
#[must_use = "dropping it cancels the request"]
pub struct PendingOperation<T> {
    exchange: Polled<Timed<Exchange<'static>>>,
    operation: Option<Operation<'static, T>>,
    socket: PathBuf,
}

impl<T> PendingOperation<T> {
    /// Waits up to `timeout` for the result, which it returns only once.
    pub fn wait(&mut self, timeout: Duration) -> Result<Option<T>, Error> {
        let operation = self.operation.take().ok_or_else(Error::closed)?;
        match self.exchange.wait(timeout) {
            Ok(Some(response)) => return operation.read(&response, &self.socket).map(Some),
            Ok(None) => self.operation = Some(operation),
            Err(error) => return Err(error.of_own_request(&self.socket)),
        }
        Ok(None)
    }
}

impl<T> AsFd for PendingOperation<T> {
    fn as_fd(&self) -> BorrowedFd<'_> {
        self.exchange.as_fd()
    }
}

/// A call in progress. It is used like a [`PendingOperation`].
#[derive(Debug)]
#[must_use = "dropping it cancels the call wherever it has not started"]
pub struct PendingCall {
    calling: Polled<Timed<Calling<'static>>>,
    single_target: Option<String>,
    is_over: bool,
}

impl PendingCall {
    /// Waits up to `timeout` for the outcome on the next member. [`Line::End`] follows the last
    /// one, or an error. If the agent fails during a call to one member, the outcome is `unknown`.
    pub fn wait(&mut self, timeout: Duration) -> Result<Option<Line<Called>>, Error> {
        if self.is_over {
            return Ok(Some(Line::End));
        }
        let Some(next) = self.calling.wait(timeout).transpose() else {
            return Ok(None);
        };
        self.is_over = self.single_target.is_some() || !matches!(next, Ok(Some(_)));
        let called = match (next, self.single_target.take()) {
            (Err(error), Some(member)) => Some(Called {
                member,
                outcome: "unknown".into(),
                reason: Some(Outcome::reason_of_unreported(error)?),
                ..Called::default()
            }),
            (next, _) => next?,
        };
        Ok(Some(called.map_or(Line::End, Line::Is)))
    }
}

impl AsFd for PendingCall {
    fn as_fd(&self) -> BorrowedFd<'_> {
        self.calling.as_fd()
    }
}
