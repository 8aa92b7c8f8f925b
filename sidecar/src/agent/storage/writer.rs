//! Writes to storage on a separate thread, so that a slow disk never blocks the protocol.

use std::cell::Cell;
use std::sync::mpsc::{Receiver, SyncSender, sync_channel};
use std::time::{Duration, Instant};
use std::{io, thread};

use muster_swim::{SaveTicket, Write};
use smol::Timer;
use smol::channel::{self, Sender};
use smol::future::or;

use super::{Store, StoreMetrics};
use crate::agent::input::Input;

/// The capacity of the write queue. If it fills up, the disk is considered hung.
const WRITE_QUEUE: usize = 1024;

/// How long shutdown waits for the last writes.
const CLOSE: Duration = Duration::from_secs(2);

/// A handle to the storage thread.
pub(in crate::agent) struct Writer {
    queue: SyncSender<QueuedWrite>,
    /// A write was rejected. Accepting a later one would leave a gap in the stored state.
    refused: Cell<bool>,
    ended: channel::Receiver<()>,
    metrics: StoreMetrics,
}

struct QueuedWrite {
    ticket: SaveTicket,
    writes: Vec<Write>,
}

impl Writer {
    /// Starts the thread. Each write is acknowledged with [`Input::Saved`], in order.
    pub(in crate::agent) fn start(store: Store, inputs: Sender<Input>) -> io::Result<Writer> {
        let (queue, incoming) = sync_channel(WRITE_QUEUE);
        let (end, ended) = channel::bounded(1);
        let metrics = StoreMetrics::of(store.file());
        let thread_metrics = metrics.clone();
        let work = move || {
            save_all(&store, &incoming, &inputs, &thread_metrics);
            // Release the directory's lock before signalling completion.
            drop((store, end));
        };
        thread::Builder::new()
            .name("muster-memory".to_owned())
            .spawn(work)?;
        Ok(Writer {
            queue,
            refused: Cell::new(false),
            ended,
            metrics,
        })
    }

    pub(in crate::agent) fn metrics(&self) -> StoreMetrics {
        self.metrics.clone()
    }

    /// Queues a write. Returns false if the queue is full, and for every later write.
    #[must_use]
    pub(in crate::agent) fn save(&self, ticket: SaveTicket, writes: Vec<Write>) -> bool {
        if !self.refused.get() {
            let sent = self.queue.try_send(QueuedWrite { ticket, writes });
            self.refused.set(sent.is_err());
        }
        !self.refused.get()
    }

    /// Waits up to two seconds for the pending writes to finish and the directory to be unlocked.
    pub(in crate::agent) async fn close(self) {
        drop(self.queue);
        let end = async {
            // Nothing is ever sent: closing the channel is the signal.
            let _ = self.ended.recv().await;
        };
        let late = async {
            Timer::after(CLOSE).await;
        };
        or(end, late).await;
    }
}

/// Commits all queued writes in one transaction (group commit), which helps on a slow disk.
fn save_all(
    store: &Store,
    incoming: &Receiver<QueuedWrite>,
    inputs: &Sender<Input>,
    metrics: &StoreMetrics,
) {
    let mut failure: Option<String> = None;
    while let Ok(first) = incoming.recv() {
        let rest = incoming.try_iter().take(WRITE_QUEUE);
        let queue: Vec<QueuedWrite> = std::iter::once(first).chain(rest).collect();
        // After a failure the stored state is unknown, so no further writes are attempted.
        if failure.is_none() {
            let start = Instant::now();
            let saved = store.save(queue.iter().flat_map(|queued| &queued.writes));
            metrics.saves.observe(start.elapsed().as_secs_f64());
            failure = saved.err().map(|error| error.to_string());
        }
        for queued in queue {
            let outcome = match &failure {
                None => Ok(()),
                Some(error) => Err(format!("{}: {error}", store.dir().display())),
            };
            // A stopping agent ignores acknowledgements, but the remaining writes still go to disk.
            let _ = inputs.send_blocking(Input::Saved(queued.ticket, outcome));
        }
    }
}
