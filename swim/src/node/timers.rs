//! A node's timers.

use super::StreamId;
use crate::members::Name;

/// What a timer is for.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(crate) enum Timer {
    /// The next probe of a random member.
    Tick,
    /// The next beat on a ring.
    Beat(usize),
    /// An expected beat is overdue.
    Overdue,
    /// A stage of a probe round times out.
    Round(u32),
    /// An indirect probe for another member times out.
    Relay(u32),
    /// A suspicion times out.
    Suspicion(Name),
    /// The next push of fresh updates.
    Push,
    /// The next comparison of tables with a random member.
    PushPull,
    /// A stream made no progress.
    Stream(StreamId),
    /// The next attempt to join through a seed.
    Seed(String),
    /// More addresses of a seed are tried.
    SeedAddresses(String),
    /// The next attempt to contact a lost member or a seed.
    Reconnect,
    /// The next step of leaving, or its deadline.
    Leave,
    /// Local clients have had time to learn of the next coordinator.
    Handover,
    /// The next probe of another member with this node's name, or its timeout.
    Namesake,
    /// A member that is unreachable or has left is forgotten.
    Forget(Name),
    /// A removed key expires.
    Keys,
    /// A call times out, or a call stream is retried.
    Calls,
    /// The next deadline of the ledgers.
    Ledgers,
    /// The next deadline of the locks.
    Locks,
}

impl Timer {
    /// A label for logs and traces.
    pub(crate) fn reason(&self) -> &'static str {
        match self {
            Timer::Tick => "tick",
            Timer::Beat(_) => "beat",
            Timer::Overdue => "overdue",
            Timer::Round(_) => "round",
            Timer::Relay(_) => "relay",
            Timer::Suspicion(_) => "suspicion",
            Timer::Push => "push",
            Timer::PushPull => "push-pull",
            Timer::Stream(_) => "stream",
            Timer::Seed(_) | Timer::SeedAddresses(_) => "seed",
            Timer::Reconnect => "reconnect",
            Timer::Leave => "leave",
            Timer::Handover => "handover",
            Timer::Namesake => "namesake",
            Timer::Forget(_) => "forget",
            Timer::Keys => "keys",
            Timer::Calls => "calls",
            Timer::Ledgers => "ledgers",
            Timer::Locks => "locks",
        }
    }
}
