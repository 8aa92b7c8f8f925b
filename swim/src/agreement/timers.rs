//! A replica's timers.

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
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
}

impl Timer {
    /// The timer's name in logs and traces.
    pub(crate) fn reason(self) -> &'static str {
        match self {
            Timer::Voting => "voting",
            Timer::Govern => "govern",
            Timer::Reports => "reports",
            Timer::Ask => "ask",
            Timer::Found => "found",
            Timer::Disk => "disk",
            Timer::Quorum => "quorum",
        }
    }
}
