//! Drives a non-blocking operation from `Stream::poll_next`.

use std::panic::AssertUnwindSafe;
use std::task::{Context, Poll, ready};

use async_io::Async;

use crate::error::Error;
use crate::transport::selector::Selector;
use crate::transport::waiting::{Pollable, system};

/// The registration with the reactor, which is created at the first wait.
#[derive(Debug, Default)]
pub(super) struct Waiter(AssertUnwindSafe<Option<Async<Selector>>>);

impl Waiter {
    pub(super) fn poll<W: Pollable>(
        &mut self,
        work: &mut W,
        context: &mut Context<'_>,
    ) -> Poll<Result<W::Output, Error>> {
        loop {
            if let Some(output) = work.advance()? {
                return Poll::Ready(Ok(output));
            }
            let selector = match &mut *self.0 {
                Some(selector) => selector,
                none => none.insert(Async::new_nonblocking(Selector::new()?).map_err(system)?),
            };
            selector.get_ref().arm(work.awaits())?;
            ready!(selector.poll_readable(context)).map_err(system)?;
        }
    }
}
