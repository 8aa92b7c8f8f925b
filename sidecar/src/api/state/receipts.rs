//! Finds out when clients have read their lines. The kernel sends no notice of that, so it is
//! polled. One task does that for all clients, because thousands of leases are renewed together,
//! and a timer and a wakeup for each would cost more than its line.

use std::cell::RefCell;
use std::rc::{Rc, Weak};
use std::time::{Duration, Instant};

use smol::Timer;
use smol::channel::{Receiver, Sender, bounded};
use smol::future::or;

/// The first and the longest delay between two checks of a client.
const FIRST_DELAY: Duration = Duration::from_millis(1);
const LONGEST_DELAY: Duration = Duration::from_millis(50);

/// Checks one client, and returns true when it is done. Dropping it cancels the checks.
pub(crate) type Receipt = Rc<dyn Fn() -> bool>;

pub(crate) struct Receipts {
    awaited: RefCell<Vec<Awaited>>,
    added: (Sender<()>, Receiver<()>),
}

struct Awaited {
    receipt: Weak<dyn Fn() -> bool>,
    delay: Duration,
    /// `None` before the first check.
    due: Option<Instant>,
}

impl Default for Receipts {
    fn default() -> Receipts {
        Receipts {
            awaited: RefCell::default(),
            added: bounded(1),
        }
    }
}

impl Receipts {
    pub(crate) fn add(&self, receipt: &Receipt) {
        self.awaited.borrow_mut().push(Awaited {
            receipt: Rc::downgrade(receipt),
            delay: FIRST_DELAY,
            due: None,
        });
        let _ = self.added.0.try_send(());
    }

    /// Runs the checks forever.
    pub(crate) async fn collect(&self) {
        loop {
            let due = self
                .check(Instant::now())
                .map_or_else(Timer::never, Timer::at);
            or(async { _ = self.added.1.recv().await }, async {
                _ = due.await
            })
            .await;
            Timer::after(FIRST_DELAY).await;
        }
    }

    /// Runs the checks that are due, and returns the time of the next.
    fn check(&self, now: Instant) -> Option<Instant> {
        let mut awaited = self.awaited.borrow_mut();
        awaited.retain_mut(|one| {
            if one.due.is_some_and(|due| due > now) {
                return true;
            }
            one.due = Some(now + one.delay);
            one.delay = (one.delay * 2).min(LONGEST_DELAY);
            one.receipt.upgrade().is_some_and(|is_done| !is_done())
        });
        awaited.iter().filter_map(|one| one.due).min()
    }
}
