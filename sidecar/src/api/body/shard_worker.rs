//! The streaming response that stays open while a client is a worker of a shard group.

use std::task::{Context, Poll, ready};

use muster_swim::{Time, WorkerUpdate};

use super::call::line;
use super::lease::{LeaseClient, LeaseStream, Step};
use crate::agent::{Handle, Worker};
use crate::api::state::sessions::Session;
use crate::shapes;

/// Sends `joined`, and then one line for each update. The lease is renewed only after the client
/// has read all lines, so a suspended client loses its shards.
pub(crate) struct WorkerBody {
    handle: Handle,
    worker: Worker,
    stream: LeaseStream<WorkerUpdate>,
    has_sent_joined: bool,
    /// The number of updates that were sent.
    sent: u64,
    pub(crate) session: Option<Session>,
}

impl WorkerBody {
    /// `first` is the update that the route has already received. `until` is the end of the lease
    /// of a worker that resumes.
    pub(crate) fn new(
        handle: &Handle,
        (worker, first): (Worker, WorkerUpdate),
        until: Option<Time>,
        client: LeaseClient,
    ) -> WorkerBody {
        let mut stream = LeaseStream::new(client, first, worker.updates.clone());
        stream.set_until(until.unwrap_or(Time::ZERO));
        WorkerBody {
            handle: handle.clone(),
            worker,
            stream,
            has_sent_joined: false,
            sent: 0,
            session: None,
        }
    }

    pub(crate) fn poll_next(&mut self, context: &mut Context<'_>) -> Poll<Option<Vec<u8>>> {
        if !std::mem::replace(&mut self.has_sent_joined, true) {
            let joined = shapes::joined_line(self.worker.id, &self.worker.name);
            return Poll::Ready(Some(line(&joined)));
        }
        Poll::Ready(match ready!(self.stream.poll_step(context)) {
            Step::Update(update) => Some(self.handle_update(&update)),
            Step::KeepAlive => Some(b"\n".to_vec()),
            Step::End => None,
        })
    }

    fn handle_update(&mut self, update: &WorkerUpdate) -> Vec<u8> {
        self.sent += 1;
        let (handle, id, sent) = (self.handle.clone(), self.worker.id, self.sent);
        let on_read = move || handle.note_worker_read(id, sent);
        match update {
            WorkerUpdate::Held { until, .. } => {
                self.stream.set_until(*until);
                self.stream.await_read(on_read);
            }
            // The renewal before this line may not have been read yet.
            WorkerUpdate::Waiting(_) | WorkerUpdate::Revoked { .. } => {
                self.stream.await_read(on_read)
            }
            WorkerUpdate::Lost(_) => self.stream.end_at_expiry(self.handle.clock()),
            WorkerUpdate::Refused(_) | WorkerUpdate::Left => self.stream.end(),
        }
        let (clock, client_clock) = (self.handle.clock(), self.stream.client_clock());
        let seconds = |time| client_clock.convert(clock.boot_time(time).as_secs_f64());
        let mut update = shapes::shard_line(update, seconds);
        update.grace_ms = self.handle.grace_ms(update.lease_ms);
        line(&update)
    }
}
