//! The lines of a request that holds a lease: a lock, or a worker's shards.

use std::time::Duration;

use serde::de::DeserializeOwned;

use super::Lines;
use crate::error::Error;
use crate::transport::waiting::{Pollable, Readiness, finish};

/// A line that reports the state of a lease.
pub(crate) trait LeaseLine: DeserializeOwned {
    /// The reason to report if the response ends without a final line.
    const CLOSED: &str;

    /// Prepares the line for the program, and returns whether it is the final one.
    fn accept(&mut self) -> bool;
}

/// Ends after a final line or an error, because the lease is lost then.
#[derive(Debug)]
pub(crate) struct LeaseLines<T> {
    pub(crate) stream: Lines<T>,
    is_over: bool,
}

impl<T: LeaseLine> LeaseLines<T> {
    pub(crate) fn new(stream: Lines<T>) -> LeaseLines<T> {
        let is_over = false;
        LeaseLines { stream, is_over }
    }

    /// Blocks until the next line arrives.
    pub(crate) fn wait(&mut self) -> Option<Result<T, Error>> {
        let next = finish(self, Duration::MAX);
        self.is_over |= next.is_err();
        next.transpose()
    }
}

impl<T: LeaseLine> Pollable for LeaseLines<T> {
    type Output = Option<T>;

    fn advance(&mut self) -> Result<Option<Option<T>>, Error> {
        if self.is_over {
            return Ok(Some(None));
        }
        let next = self.stream.expect_next(T::CLOSED);
        let mut line = next.inspect_err(|_| self.is_over = true)?;
        self.is_over = line.as_mut().is_some_and(T::accept);
        Ok(line.map(Some))
    }

    fn awaits(&self) -> Readiness<'_> {
        self.stream.awaits()
    }

    fn timeout_error(&mut self, waited: Duration) -> Error {
        self.stream.timeout_error(waited)
    }
}
