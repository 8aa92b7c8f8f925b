//! The request of an inbox, which is repeated when its connection has ended.

use std::marker::PhantomData;
use std::time::Duration;

use muster_peer::fork::Generation;
use serde::de::DeserializeOwned;

use super::UNSUPPORTED;
use crate::client::Client;
use crate::error::Error;
use crate::http::Request;
use crate::lines::{Line, PendingLines, parse};
use crate::operations::Operation;
use crate::transport::cancel::Canceller;
use crate::transport::clock::now;
use crate::transport::retry::Retry;
use crate::transport::waiting::{Pollable, Readiness};

const CLOSED: &str = "the inbox was closed";

#[derive(Debug)]
pub(crate) struct Subscription {
    pub(crate) client: Client,
    target: String,
    /// Whether calls may begin on delivery, and are answered on this connection.
    is_direct: bool,
    lines: Option<PendingLines>,
    pub(crate) has_connected: bool,
    pub(crate) canceller: Canceller,
    retry: Retry,
    generation: Generation,
}

impl Subscription {
    pub(crate) fn new(client: &Client, inbox: &Operation<'_, ()>) -> Subscription {
        Subscription {
            client: client.clone(),
            target: inbox.request().target().to_owned(),
            is_direct: false,
            lines: None,
            has_connected: false,
            canceller: Canceller::new(),
            retry: Retry::default(),
            generation: Generation::current(),
        }
    }

    /// Saves the consumer's two requests for each call.
    pub(crate) fn direct(self) -> Subscription {
        let is_direct = true;
        Subscription { is_direct, ..self }
    }

    pub(crate) fn is_open(&self) -> bool {
        self.lines.as_ref().is_some_and(PendingLines::is_agreed)
    }

    /// The connection on which the last call has arrived.
    pub(crate) fn lines(&mut self) -> Result<&mut PendingLines, Error> {
        let closed = || Error::disconnected(self.client.socket(), CLOSED);
        self.lines.as_mut().ok_or_else(closed)
    }

    /// Returns whether the agent has accepted the inbox. Retries after a transient error.
    pub(crate) fn reopen(&mut self) -> Result<bool, Error> {
        match self.advance() {
            Err(error) if error.is_retried(self.has_connected) => {
                self.retry.schedule(Some(error));
                Ok(false)
            }
            opened => opened.map(|opened| opened.is_some()),
        }
    }

    /// The next line. The end of a connection is one error, after which it reconnects.
    pub(crate) fn try_next(&mut self) -> Result<Option<Vec<u8>>, Error> {
        if !self.reopen()? {
            return Ok(None);
        }
        let error = match self.lines()?.try_next() {
            Ok(Some(Line::Is(line))) => return Ok(Some(line)),
            Ok(None) => return Ok(None),
            Ok(Some(Line::End)) => Error::disconnected(self.client.socket(), CLOSED),
            Err(error) => error,
        };
        self.disconnect();
        Err(error)
    }

    pub(crate) fn disconnect(&mut self) {
        self.lines = None;
        self.retry.schedule(None);
    }

    fn open(&mut self) -> Result<bool, Error> {
        if self.lines.is_none() && self.retry.is_due() {
            let mut target = self.target.clone();
            if self.is_direct {
                target += &format!("?begin_on_delivery={}&answers=true", now());
            }
            let (request, canceller) = (Request::new("POST", target), self.canceller.clone());
            self.retry.schedule(None);
            self.lines = PendingLines::begin_with(self.client.socket(), &request, "", canceller)?;
            self.has_connected = true;
        }
        (self.lines.as_mut()).map_or(Ok(false), |lines| lines.accept(UNSUPPORTED))
    }
}

/// Completes when the agent has accepted the inbox.
impl Pollable for Subscription {
    type Output = ();

    fn advance(&mut self) -> Result<Option<()>, Error> {
        if self.generation.is_inherited() {
            return Err(Error::inherited());
        }
        if self.is_open() {
            return Ok(Some(()));
        }
        let is_open = self.open().inspect_err(|_| self.lines = None)?;
        Ok(is_open.then(|| self.retry = Retry::default()))
    }

    fn awaits(&self) -> Readiness<'_> {
        (self.lines.as_ref()).map_or_else(|| self.retry.awaits(), PendingLines::awaits)
    }

    fn timeout_error(&mut self, waited: Duration) -> Error {
        let silent = || Error::silent(self.client.socket(), waited);
        self.retry.take_cause().unwrap_or_else(silent)
    }
}

/// The calls that an inbox receives, which have not begun.
#[derive(Debug)]
pub(crate) struct Offers<T>(Subscription, PhantomData<fn() -> T>);

impl<T> From<Subscription> for Offers<T> {
    fn from(subscription: Subscription) -> Offers<T> {
        Offers(subscription, PhantomData)
    }
}

impl<T: DeserializeOwned> Pollable for Offers<T> {
    type Output = T;

    fn advance(&mut self) -> Result<Option<T>, Error> {
        let line = self.0.try_next()?;
        (line.map(|line| parse(self.0.client.socket(), &line))).transpose()
    }

    fn awaits(&self) -> Readiness<'_> {
        self.0.awaits()
    }

    fn timeout_error(&mut self, waited: Duration) -> Error {
        self.0.timeout_error(waited)
    }
}

impl Client {
    /// Waits until the agent has accepted an inbox.
    pub(crate) fn subscribe(&self, mut inbox: Subscription) -> Result<Subscription, Error> {
        self.run(&mut inbox, self.timeout()).map(|()| inbox)
    }
}
