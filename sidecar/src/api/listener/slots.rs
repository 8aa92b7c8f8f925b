//! Separate limits for the kinds of connection, so that none can starve another.

use std::cell::RefCell;
use std::rc::Rc;
use std::sync::Arc;

use smol::lock::{Semaphore, SemaphoreGuardArc};

/// What a connection is used for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Usage {
    /// A request that completes quickly, or a connection that has not sent one yet.
    Short,
    /// An event stream, which needs only read access.
    Events,
    /// A lock, an attachment, an inbox or a call, which needs app access.
    Session,
    /// A connection that a client library keeps open for further short requests and calls.
    Reused,
}

/// The limit of one usage.
#[derive(Debug)]
struct Pool {
    size: usize,
    free: Arc<Semaphore>,
}

/// The limits of one listener.
#[derive(Debug)]
pub(crate) struct Slots {
    short: Pool,
    events: Pool,
    sessions: Pool,
    reused: Pool,
    /// For connections beyond the limit, until their request shows what they are for.
    overflow: Arc<Semaphore>,
}

/// One connection's share of the limits.
pub(crate) struct Slot {
    slots: Rc<Slots>,
    /// Without a usage, the permit belongs to the overflow pool.
    held: RefCell<(Option<Usage>, SemaphoreGuardArc)>,
}

impl Slots {
    /// `connections` applies to short requests and to streams of events, each.
    pub(crate) fn new(
        connections: usize,
        sessions: usize,
        reused: usize,
        overflow: usize,
    ) -> Rc<Slots> {
        let pool = |size| Pool {
            size,
            free: Arc::new(Semaphore::new(size)),
        };
        Rc::new(Slots {
            short: pool(connections),
            events: pool(connections),
            sessions: pool(sessions),
            reused: pool(reused),
            overflow: Arc::new(Semaphore::new(overflow)),
        })
    }

    /// Waits until one more connection can at least be refused. Others stay in the kernel's queue.
    pub(crate) async fn reserve(self: &Rc<Slots>) -> Slot {
        let place = self.overflow.acquire_arc().await;
        Slot {
            slots: Rc::clone(self),
            held: RefCell::new((None, place)),
        }
    }

    fn pool(&self, usage: Usage) -> &Pool {
        match usage {
            Usage::Short => &self.short,
            Usage::Events => &self.events,
            Usage::Session => &self.sessions,
            Usage::Reused => &self.reused,
        }
    }
}

impl Slot {
    /// Moves the connection to the pool of `usage`. If that is full, the error says so.
    pub(crate) fn claim(&self, usage: Usage) -> Result<(), String> {
        let mut held = self.held.borrow_mut();
        let pool = self.slots.pool(usage);
        if held.0 != Some(usage) {
            let place = pool.free.try_acquire_arc();
            *held = (Some(usage), place.ok_or_else(|| full(usage, pool.size))?);
        }
        Ok(())
    }

    pub(crate) fn is_reused(&self) -> bool {
        self.held.borrow().0 == Some(Usage::Reused)
    }

    pub(crate) fn is_overflow(&self) -> bool {
        self.held.borrow().0.is_none()
    }
}

fn full(usage: Usage, size: usize) -> String {
    match usage {
        Usage::Short | Usage::Reused => {
            format!("{size} connections are already open; close idle ones and retry")
        }
        Usage::Events => format!("{size} event streams are already open; close some and retry"),
        Usage::Session => format!(
            "{size} requests for locks, apps, inboxes and calls are already open; close some and \
             retry. The limit is at most half of the agent's open file limit"
        ),
    }
}
