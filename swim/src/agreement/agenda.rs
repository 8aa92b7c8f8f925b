//! What a replica has yet to do: its timers, its pending work, and the outputs for its node.

use std::collections::VecDeque;

use strum::IntoStaticStr;

use super::output::Output;
use crate::base::{Time, Timers};

/// The node keeps it, and lends it to the replica with each call.
#[derive(Debug, Default)]
pub(crate) struct Agenda {
    pub(super) timers: Timers<Timer>,
    /// The number of decision rounds run so far, or `None` if no consensus work is pending.
    pub(super) round: Option<usize>,
    pub(super) outputs: VecDeque<Output>,
}

impl Agenda {
    /// The next output. The caller must perform them in order.
    #[must_use]
    pub(crate) fn next_output(&mut self) -> Option<Output> {
        crate::base::queue::pop(&mut self.outputs)
    }

    /// When the next timer is due, and its name.
    pub(crate) fn poll_timeout(&self) -> Option<(Time, &'static str)> {
        let (at, timer) = self.timers.first()?;
        Some((at, timer.into()))
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, IntoStaticStr)]
#[strum(serialize_all = "kebab-case")]
pub(crate) enum Timer {
    /// The consensus has a deadline.
    Voting,
    /// The coordinator has work that is due.
    Govern,
    /// Unacknowledged reports are resent.
    Reports,
    /// Unanswered requests are resent.
    Ask,
    /// Checks whether enough members are present to form a cluster.
    Found,
    /// A save is overdue, or it is time to test the disk with a write.
    Disk,
    /// There has been no sign of a quorum for too long.
    Quorum,
    /// A sole voter that has restarted checks whether it may decide.
    Restart,
    /// The cluster that this node has begun to join has sent no history.
    Join,
    /// The running cluster has not confirmed the view that was loaded from disk.
    StoredView,
    /// The next members are notified that this voter has lost or regained the quorum.
    Notices,
}
