//! The types of incidents.

use strum::IntoStaticStr;

use crate::history::{Action, Condition, Operation};

/// The type of an incident.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, IntoStaticStr)]
#[strum(serialize_all = "kebab-case")]
pub(super) enum Type {
    Joined,
    Tags,
    AgentStarted,
    Coordinator,
    QuorumLost,
    SelfRemoved,
    AppUp,
    AppDown,
    AppHealth,
    CrashLoop,
    LockHeld,
    LockFree,
    LockFailed,
    LockLost,
    ShardOwned,
    ShardFree,
    ShardFailed,
    ShardLost,
    Run,
    RunInterrupted,
    RunMissed,
    #[strum(transparent)]
    Absence(Absence),
    #[strum(transparent)]
    Condition(Condition),
    #[strum(transparent)]
    Action(Action),
    #[strum(transparent)]
    Operation(Operation),
}

impl Type {
    pub(super) fn as_str(self) -> &'static str {
        self.into()
    }
}

/// The outcome of a period in which a member was not alive.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, IntoStaticStr)]
#[strum(serialize_all = "kebab-case")]
pub(super) enum Absence {
    Suspect,
    Unreachable,
    Recovered,
    Outage,
    Degraded,
    Dead,
    Removed,
    Restarted,
    Left,
}

impl Absence {
    pub(super) fn as_str(self) -> &'static str {
        self.into()
    }
}

/// The `kind` of an incident in the API.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, IntoStaticStr)]
#[strum(serialize_all = "kebab-case")]
pub(super) enum Area {
    Failures,
    Members,
    Coordinator,
    Locks,
    Shards,
    Apps,
}

impl Area {
    pub(super) fn as_str(self) -> &'static str {
        self.into()
    }
}
