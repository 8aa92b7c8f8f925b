//! Makes the event loop run a job, from a destructor or from another thread.

use std::sync::atomic::{AtomicBool, Ordering};

use smol::channel::Sender;

/// Identifies a job that the [`Handle`](super::Handle) keeps.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct JobId(pub(super) u64);

/// Its job becomes due when it is dropped.
#[derive(Debug)]
pub(super) struct Trigger {
    pub(super) job: JobId,
    pub(super) due: Sender<JobId>,
    pub(super) is_cancelled: AtomicBool,
}

impl Drop for Trigger {
    fn drop(&mut self) {
        if self.is_cancelled.load(Ordering::Relaxed) {
            return;
        }
        // This fails only when the agent is stopping, which ends whatever the job would end.
        let _ = self.due.try_send(self.job);
    }
}

impl PartialEq for Trigger {
    fn eq(&self, other: &Trigger) -> bool {
        self.job == other.job
    }
}

impl Eq for Trigger {}
