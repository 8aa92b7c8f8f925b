//! Serves the calls of one topic to a runner's shards, one at a time.

use std::os::fd::AsFd;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::time::{Duration, Instant};

use rustix::event::PollFlags;

use super::owned::{OwnedShard, WorkingShards};
use super::{ShardCall, UNSUPPORTED};
use crate::calls::Offers;
use crate::client::Client;
use crate::error::Error;
use crate::lines::LinesRequest;
use crate::operations;
use crate::shapes::{Offered, Problem};
use crate::transport::waiting::{Pollable, finish_unless, wait};

/// The delay before an inbox is opened again, or a call's shard is looked up again.
const RETRY: Duration = Duration::from_millis(20);

/// Returns the status and the answer of a call.
pub(super) type Handler<'a> =
    Box<dyn Fn(&OwnedShard, &Offered) -> (u8, Vec<u8>) + Send + Sync + 'a>;

/// One inbox of a worker.
pub(super) struct Consumer<'a> {
    pub(super) client: &'a Client,
    pub(super) topic: &'a str,
    pub(super) session: String,
    pub(super) handler: &'a Handler<'a>,
    pub(super) shards: &'a WorkingShards,
}

impl Consumer<'_> {
    /// Serves calls until the membership ends. Reopens the inbox after an error or a panic, and
    /// fails only if the topic is invalid or not permitted.
    pub(super) fn run(&self) -> Result<(), Error> {
        while !self.shards.is_closed() {
            match self.open() {
                Ok(inbox) => drop(catch_unwind(AssertUnwindSafe(|| self.serve(inbox)))),
                Err(Error::Refused(problem)) if is_permanent(&problem) => {
                    return Err(Error::Refused(problem));
                }
                Err(_) => {}
            }
            wait(&[(self.shards.closed(), PollFlags::IN)], RETRY)?;
        }
        Ok(())
    }

    fn open(&self) -> Result<Offers<ShardCall>, Error> {
        let operation = operations::shard_inbox(self.topic, &self.session, None);
        let mut opening = LinesRequest::new(self.client.socket(), operation.request(), UNSUPPORTED);
        let closed = Some(self.shards.closed());
        finish_unless(&mut opening, self.client.timeout(), closed).map(Offers)
    }

    /// A call can arrive before its shard's `acquired` line was read, or after the work has ended.
    /// It then waits for the shard until its deadline, or until the agent offers another call.
    fn serve(&self, mut inbox: Offers<ShardCall>) -> Result<(), Error> {
        let mut waiting: Option<(ShardCall, Instant)> = None;
        while !self.shards.is_closed() {
            if let Some(offered) = inbox.advance()? {
                waiting = Some((offered, Instant::now()));
            }
            if let Some((offered, since)) = waiting.take() {
                let shard = self.shards.get(offered.shard);
                if let Some(shard) = shard.filter(|shard| shard.has_lease()) {
                    self.answer(&shard, &offered.call)?;
                    continue;
                }
                let is_live = since.elapsed() < Duration::from_millis(offered.call.left_ms);
                waiting = is_live.then_some((offered, since));
            }
            let timeout = waiting.as_ref().map_or(Duration::MAX, |_| RETRY);
            let descriptors = [inbox.0.as_fd(), self.shards.closed()];
            wait(&descriptors.map(|each| (each, PollFlags::IN)), timeout)?;
        }
        Ok(())
    }

    /// After an error, closing the inbox reports the call's outcome as `unknown`.
    fn answer(&self, shard: &OwnedShard, call: &Offered) -> Result<(), Error> {
        let answered = self.client.begin_call(call.id).and_then(|()| {
            let (status, body) = (self.handler)(shard, call);
            self.client.answer_call(call.id, status, &body)
        });
        match answered {
            // The caller no longer waits, or the call has followed its shard.
            Err(Error::Refused(problem)) if problem.status == 404 => Ok(()),
            answered => answered,
        }
    }
}

fn is_permanent(problem: &Problem) -> bool {
    matches!(problem.status, 400 | 403) || problem.word() == "no-such-route"
}
