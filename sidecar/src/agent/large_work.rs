//! Runs work that needs megabytes on another thread, one at a time, and returns that memory to the
//! system afterwards.

use std::cell::Cell;
use std::time::Duration;

use smol::lock::Mutex;
use smol::{Task, Timer};

use super::blocking;
use super::handle::Handle;

/// How long after large work its response has usually been sent.
const CLEANUP: Duration = Duration::from_secs(1);

pub(crate) struct LargeWork {
    handle: Handle,
    turn: Mutex<()>,
    cleanup: Cell<Option<Task<()>>>,
}

impl LargeWork {
    pub(super) fn new(handle: Handle) -> LargeWork {
        LargeWork {
            handle,
            turn: Mutex::new(()),
            cleanup: Cell::new(None),
        }
    }

    pub(crate) async fn run<T: Send + 'static>(
        &self,
        work: impl FnOnce() -> T + Send + 'static,
    ) -> T {
        let _turn = self.turn.lock().await;
        let result = blocking::run(work).await;
        self.cleanup.set(self.handle.spawn(async {
            Timer::after(CLEANUP).await;
            blocking::run(muster_peer::release_free_memory).await;
        }));
        result
    }
}
