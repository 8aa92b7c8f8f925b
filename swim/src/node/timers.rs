//! What a node's timers are for.

use super::StreamId;
use crate::members::Name;

/// What a timer is for.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(crate) enum Timer {
    /// The next probe of a random member.
    Tick,
    /// The next beat on a ring.
    Beat(usize),
    /// A beat that should have come is overdue.
    Overdue,
    /// A stage of a probe round.
    Round(u32),
    /// A ping for somebody else.
    Relay(u32),
    /// A suspicion ends.
    Suspicion(Name),
    /// The next push of fresh updates.
    Push,
    /// The next comparison of tables with a random member.
    PushPull,
    /// A stream made no progress.
    Stream(StreamId),
    /// The next try of a seed.
    Seed(String),
    /// More addresses of a seed are tried.
    SeedAddresses(String),
    /// The next contact to a lost member or seed.
    Reconnect,
    /// The next goodbye, or the end of waiting.
    Leave,
    /// The clients have had time to hear of the successor.
    Handover,
    /// The namesake has had its time to answer.
    Namesake,
    /// A lost or departed member is forgotten.
    Forget(Name),
    /// A key is forgotten.
    Keys,
    /// A call is over, or a stream for calls is tried again.
    Calls,
    /// Something about ledgers is due.
    Ledgers,
    /// Something about locks is due.
    Locks,
}

impl Timer {
    /// A word for logs and traces.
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
