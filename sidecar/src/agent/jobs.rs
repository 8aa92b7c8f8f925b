//! The work that tasks pass to the event loop, and the channels for its results.

use std::cell::Cell;
use std::fmt;
use std::future::poll_fn;
use std::pin::Pin;
use std::task::{Context, Poll};

use muster_swim::Time;
use smol::channel::{Receiver, Sender, bounded, unbounded};
use smol::future::or;
use smol::stream::Stream;

use super::command_error::CommandError;

/// A change of the node. Whoever runs it must drain the node afterwards.
pub(crate) type Job = Box<dyn FnOnce(Time)>;

/// The sending end of a [`JobQueue`]. It never waits, so a destructor can use it. The limits on
/// connections bound the number of jobs.
pub(super) struct JobSender {
    deferred: Sender<Job>,
    requests: Sender<Job>,
}

/// The jobs that wait for the loop. Deferred jobs go before requests, because a client may just
/// have dropped an app or a lock of the name that it now requests.
pub(crate) struct JobQueue {
    deferred: Pin<Box<Receiver<Job>>>,
    requests: Pin<Box<Receiver<Job>>>,
}

/// Its job is deferred to the loop when it is dropped.
pub(super) struct Trigger {
    job: Cell<Option<Job>>,
    deferred: Sender<Job>,
}

/// Where the result of a request goes.
pub(crate) struct Reply<T>(Sender<Result<T, CommandError>>);

pub(super) fn queue() -> (JobSender, JobQueue) {
    let ((deferred, deferred_jobs), (requests, requested_jobs)) = (unbounded(), unbounded());
    let queue = JobQueue {
        deferred: Box::pin(deferred_jobs),
        requests: Box::pin(requested_jobs),
    };
    (JobSender { deferred, requests }, queue)
}

impl JobSender {
    pub(super) fn on_drop(&self, job: Job) -> Trigger {
        Trigger {
            job: Cell::new(Some(job)),
            deferred: self.deferred.clone(),
        }
    }

    /// Queues a request, and waits until it fails, its reply is sent, or the loop stops.
    pub(super) async fn request<T: 'static>(
        &self,
        start: impl FnOnce(Reply<T>, Time) -> Result<(), CommandError> + 'static,
    ) -> Result<T, CommandError> {
        let (sender, result) = bounded(1);
        let job = move |now| {
            if let Err(error) = start(Reply(sender.clone()), now) {
                Reply(sender).send(Err(error));
            }
        };
        // If the loop has stopped, the job is dropped, which closes the channel.
        let _ = self.requests.try_send(Box::new(job));
        let stopped = async {
            self.requests.closed().await;
            None
        };
        let result = or(async { result.recv().await.ok() }, stopped).await;
        result.unwrap_or(Err(CommandError::Stopping))
    }

    pub(super) fn is_closed(&self) -> bool {
        self.requests.is_closed()
    }
}

impl JobQueue {
    /// A closed queue stays pending.
    pub(crate) fn poll_next(&mut self, context: &mut Context<'_>) -> Poll<Job> {
        for jobs in [&mut self.deferred, &mut self.requests] {
            if let Poll::Ready(Some(job)) = jobs.as_mut().poll_next(context) {
                return Poll::Ready(job);
            }
        }
        Poll::Pending
    }

    pub(crate) async fn next(&mut self) -> Job {
        poll_fn(|context| self.poll_next(context)).await
    }

    /// Fails all pending and future requests with [`CommandError::Stopping`].
    pub(crate) fn close(&self) {
        for jobs in [&self.deferred, &self.requests] {
            jobs.close();
            // A job holds its feature, and so a sender that would keep the job alive forever.
            while jobs.try_recv().is_ok() {}
        }
    }
}

impl Drop for JobQueue {
    fn drop(&mut self) {
        self.close();
    }
}

impl Trigger {
    /// Discards the job, which saves the loop a turn.
    pub(super) fn cancel(&self) {
        self.job.take();
    }
}

impl Drop for Trigger {
    fn drop(&mut self) {
        if let Some(job) = self.job.take() {
            // This fails only when the agent is stopping, which ends whatever the job would end.
            let _ = self.deferred.try_send(job);
        }
    }
}

impl fmt::Debug for Trigger {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.debug_struct("Trigger").finish_non_exhaustive()
    }
}

impl<T> Reply<T> {
    pub(crate) fn send(self, result: Result<T, CommandError>) {
        // The channel has room for this one result, but the client may have disconnected.
        let _ = self.0.try_send(result);
    }

    /// Whether the client has stopped waiting.
    pub(super) fn is_abandoned(&self) -> bool {
        self.0.is_closed()
    }
}

#[cfg(test)]
mod tests;
