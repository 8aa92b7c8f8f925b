//! The check whether an app's work may have been taken over.

use std::time::Duration;

use super::{Attached, AttachmentState, Status};
use crate::error::Error;
use crate::operations;
use crate::transport::pending::Exchange;
use crate::transport::retry::Retry;
use crate::transport::waiting::{Pollable, Readiness};

/// One check, which is repeated while the agent restarts.
pub(crate) struct QuorumCheck<'a> {
    app: &'a Attached,
    exchange: Option<Exchange<'static>>,
    retry: Retry,
}

impl<'a> QuorumCheck<'a> {
    pub(crate) fn new(app: &'a Attached) -> QuorumCheck<'a> {
        QuorumCheck {
            app,
            exchange: None,
            retry: Retry::default(),
        }
    }

    fn check_handle(&self) -> Result<(), Error> {
        let status = (self.app.shared.read(Status::clone)).ok_or_else(Error::inherited)?;
        if status.state() == AttachmentState::LedgerClosed {
            let why = "the app's ledger was offered for takeover: stop its work, and attach again";
            return Err(Error::problem(409, "closed", why));
        }
        let why = "the agent has ended the app: attach it again";
        match self.app.judge(status)? {
            Some(_) => Err(Error::broken(self.app.client.socket(), why)),
            None => Ok(()),
        }
    }

    fn request(&self) -> Exchange<'static> {
        let operation = operations::app_quorum(&self.app.name);
        let exchange = Exchange::new(self.app.client.socket(), operation.request());
        exchange.in_pool(self.app.client.pool()).into_owned()
    }
}

impl Pollable for QuorumCheck<'_> {
    type Output = ();

    fn advance(&mut self) -> Result<Option<()>, Error> {
        self.check_handle()?;
        if self.exchange.is_none() && self.retry.is_due() {
            self.exchange = Some(self.request());
        }
        let error = match self.exchange.as_mut().map_or(Ok(None), Exchange::advance) {
            Ok(response) => return Ok(response.map(drop)),
            Err(error) => error,
        };
        self.exchange = None;
        if !error.is_transient() || error.is_problem("no-coordinator") {
            return Err(error);
        }
        self.retry.schedule(Some(error));
        Ok(None)
    }

    fn awaits(&self) -> Readiness<'_> {
        (self.exchange.as_ref()).map_or_else(|| self.retry.awaits(), Exchange::awaits)
    }

    fn timeout_error(&mut self, waited: Duration) -> Error {
        let cause = self.retry.take_cause().filter(|_| self.exchange.is_none());
        cause.unwrap_or_else(|| Error::silent(self.app.client.socket(), waited))
    }
}
