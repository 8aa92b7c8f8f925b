//! Writes to storage on a separate thread, so that a slow disk never blocks the protocol.

use std::sync::mpsc::{self, Receiver};
use std::time::{Duration, Instant};
use std::{io, thread};

use muster_swim::{SaveTicket, Write};
use smol::Timer;
use smol::channel::{self, Sender};
use smol::future::or;

use super::{Store, StoreMetrics};
use crate::agent::input::Input;

/// How long shutdown waits for the last writes.
const CLOSE: Duration = Duration::from_secs(2);

/// A handle to the storage thread.
pub(in crate::agent) struct Writer {
    /// The core stops saving when a write is overdue, which limits the length of this queue.
    queue: mpsc::Sender<Vec<QueuedWrite>>,
    /// The writes since the last [`Writer::submit`].
    staged: Vec<QueuedWrite>,
    ended: channel::Receiver<()>,
}

struct QueuedWrite {
    ticket: SaveTicket,
    writes: Vec<Write>,
    /// Whether the writes are the whole state.
    is_whole: bool,
}

impl Writer {
    /// Starts the thread. Each write is acknowledged with [`Input::Saved`], in order.
    pub(in crate::agent) fn start(mut store: Store, inputs: Sender<Input>) -> io::Result<Writer> {
        let (queue, incoming) = mpsc::channel();
        let (end, ended) = channel::bounded(1);
        let metrics = store.metrics();
        let work = move || {
            save_all(&mut store, &incoming, &inputs, &metrics);
            // Release the directory's lock before signalling completion.
            drop((store, end));
        };
        thread::Builder::new()
            .name("muster-memory".to_owned())
            .spawn(work)?;
        Ok(Writer {
            queue,
            staged: Vec::new(),
            ended,
        })
    }

    /// Adds a write to the next group. After a failure, only one with the whole state can succeed.
    pub(in crate::agent) fn stage(
        &mut self,
        ticket: SaveTicket,
        writes: Vec<Write>,
        is_whole: bool,
    ) {
        self.staged.push(QueuedWrite {
            ticket,
            writes,
            is_whole,
        });
    }

    /// Passes the staged writes to the thread together, so that they share a commit.
    pub(in crate::agent) fn submit(&mut self) {
        if !self.staged.is_empty() {
            // If the thread has died, the writes miss their deadline.
            let _ = self.queue.send(std::mem::take(&mut self.staged));
        }
    }

    /// Waits up to two seconds for the pending writes to finish and the directory to be unlocked.
    pub(in crate::agent) async fn close(mut self) {
        self.submit();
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
    store: &mut Store,
    incoming: &Receiver<Vec<QueuedWrite>>,
    inputs: &Sender<Input>,
    metrics: &StoreMetrics,
) {
    let mut failure: Option<String> = None;
    while let Ok(mut queue) = incoming.recv() {
        queue.extend(incoming.try_iter().flatten());
        let whole = queue.iter().rposition(|queued| queued.is_whole);
        if let Some(at) = whole {
            metrics.begin_save(Instant::now());
            failure = store
                .replace(&queue[at].writes)
                .err()
                .map(|error| error.to_string());
            metrics.end_save(Instant::now());
        }
        // After a failure the stored state is unknown, so no changes are applied to it.
        let changes = &queue[whole.map_or(0, |at| at + 1)..];
        if failure.is_none() && !changes.is_empty() {
            metrics.begin_save(Instant::now());
            let saved = store.save(changes.iter().flat_map(|queued| &queued.writes));
            metrics.end_save(Instant::now());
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
