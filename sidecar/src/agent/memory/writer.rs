//! Writes to storage on a separate thread, so that a slow disk never blocks the protocol.

use std::cell::Cell;
use std::io;
use std::sync::mpsc::{Receiver, SyncSender, sync_channel};
use std::thread;
use std::time::{Duration, Instant};

use muster_swim::{SaveTicket, Write};
use smol::Timer;
use smol::channel::{self, Sender};
use smol::future::or;

use super::{Store, StoreFigures};
use crate::agent::input::Input;

/// The capacity of the write queue. If it fills up, the disk is considered hung.
const ORDERS: usize = 1024;

/// How long shutdown waits for the last writes.
const CLOSE: Duration = Duration::from_secs(2);

/// A handle to the storage thread.
pub(in crate::agent) struct Writer {
    orders: SyncSender<Order>,
    /// A write was rejected. Accepting a later one would leave a gap in the stored state.
    refused: Cell<bool>,
    ended: channel::Receiver<()>,
    figures: StoreFigures,
}

struct Order {
    ticket: SaveTicket,
    writes: Vec<Write>,
}

impl Writer {
    /// Starts the thread. Each write is acknowledged with [`Input::Saved`], in order.
    pub(in crate::agent) fn start(store: Store, inputs: Sender<Input>) -> io::Result<Writer> {
        let (orders, incoming) = sync_channel(ORDERS);
        let (end, ended) = channel::bounded(1);
        let figures = StoreFigures::of(store.file());
        let kept = figures.clone();
        let work = move || {
            save_all(&store, &incoming, &inputs, &kept);
            // Release the directory's lock before signalling completion.
            drop((store, end));
        };
        thread::Builder::new()
            .name("muster-memory".to_owned())
            .spawn(work)?;
        Ok(Writer {
            orders,
            refused: Cell::new(false),
            ended,
            figures,
        })
    }

    pub(in crate::agent) fn figures(&self) -> StoreFigures {
        self.figures.clone()
    }

    /// Queues a write. Returns false if the queue is full, and for every later write.
    #[must_use]
    pub(in crate::agent) fn save(&self, ticket: SaveTicket, writes: Vec<Write>) -> bool {
        if !self.refused.get() {
            let sent = self.orders.try_send(Order { ticket, writes });
            self.refused.set(sent.is_err());
        }
        !self.refused.get()
    }

    /// Waits up to two seconds for the pending writes to finish and the directory to be unlocked.
    pub(in crate::agent) async fn close(self) {
        drop(self.orders);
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
    incoming: &Receiver<Order>,
    inputs: &Sender<Input>,
    figures: &StoreFigures,
) {
    let mut failure: Option<String> = None;
    while let Ok(first) = incoming.recv() {
        let rest = incoming.try_iter().take(ORDERS);
        let orders: Vec<Order> = std::iter::once(first).chain(rest).collect();
        // After a failure the stored state is unknown, so no further writes are attempted.
        if failure.is_none() {
            let start = Instant::now();
            let saved = store.save(orders.iter().flat_map(|order| &order.writes));
            figures.saves.observe(start.elapsed().as_secs_f64());
            failure = saved.err().map(|error| error.to_string());
        }
        for order in orders {
            let outcome = match &failure {
                None => Ok(()),
                Some(error) => Err(format!("{}: {error}", store.dir().display())),
            };
            // A stopping agent ignores acknowledgements, but the remaining writes still go to disk.
            let _ = inputs.send_blocking(Input::Saved(order.ticket, outcome));
        }
    }
}
