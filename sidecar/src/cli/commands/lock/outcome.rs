//! The outcomes of waiting for a lock.

use muster_client::{AsyncClient, AsyncLockLines};

use crate::cli::output::table::printable;
use crate::shapes::LockLine;

/// A lock that is held.
pub(super) struct Acquired {
    pub(super) client: AsyncClient,
    pub(super) lines: AsyncLockLines,
    pub(super) held: LockLine,
}

impl Acquired {
    /// Reads the renewals, and returns `None` when the lock is lost.
    pub(super) async fn until_lost<T>(&mut self) -> Option<T> {
        loop {
            let line = self.lines.next().await.ok()??;
            self.held = Some(line).filter(|line| line.state == "held")?;
        }
    }
}

/// Why the lock was not acquired.
pub(super) enum NotAcquired {
    TimedOut(String),
    Refused(String),
    /// A cron job's candidate is drained or ineligible.
    PassedOver(String),
}

impl NotAcquired {
    pub(super) fn has_run_on(member: &str) -> NotAcquired {
        NotAcquired::TimedOut(format!("it has run on {} meanwhile", printable(member)))
    }

    pub(super) fn undecided() -> NotAcquired {
        let why = "the coordinator cannot determine whether the job has already run";
        NotAcquired::Refused(why.to_owned())
    }

    pub(super) fn lost() -> NotAcquired {
        NotAcquired::Refused("the lock was lost before the job could start".to_owned())
    }
}
