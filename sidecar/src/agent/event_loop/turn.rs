//! Shares the thread between the event loop and the tasks that serve clients and streams.

use std::time::{Duration, Instant};

use smol::future::yield_now;

/// How long the loop may handle inputs in a row, and how long the tasks then run at most.
const LENGTH: Duration = Duration::from_millis(1);

/// The most steps that the tasks get. Without any ready task, these take a few microseconds.
const TASK_STEPS: usize = 64;

/// The time since the loop last waited. While inputs keep arriving it never does, so an agent that
/// is short of CPU time would serve its peers, and write no renewal to its own clients.
#[derive(Debug, Default)]
pub(super) struct Turn {
    since: Option<Instant>,
}

impl Turn {
    /// Records that the loop waits, which lets the tasks run.
    pub(super) fn end(&mut self) {
        self.since = None;
    }

    /// Lets the tasks run if the loop has had its turn.
    pub(super) async fn yield_if_over(&mut self) {
        let now = Instant::now();
        if now - *self.since.get_or_insert(now) < LENGTH {
            return;
        }
        for _ in 0..TASK_STEPS {
            yield_now().await;
            if now.elapsed() >= LENGTH {
                break;
            }
        }
        self.end();
    }
}

#[cfg(test)]
mod tests;
