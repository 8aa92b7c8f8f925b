//! The types of incidents.

use crate::history::named_enum::closed_enum;
use crate::history::{Action, Condition, Operation};

closed_enum! {
    /// The type of an incident.
    pub(super) enum Type {
        Joined = "joined",
        Tags = "tags",
        AgentStarted = "agent-started",
        Coordinator = "coordinator",
        QuorumLost = "quorum-lost",
        SelfRemoved = "self-removed",
        AppUp = "app-up",
        AppDown = "app-down",
        AppHealth = "app-health",
        CrashLoop = "crash-loop",
        LockHeld = "lock-held",
        LockFree = "lock-free",
        LockFailed = "lock-failed",
        LockLost = "lock-lost",
        ShardOwned = "shard-owned",
        ShardFree = "shard-free",
        ShardFailed = "shard-failed",
        ShardLost = "shard-lost",
        Run = "run",
        RunInterrupted = "run-interrupted",
        RunMissed = "run-missed",
    }
    includes Absence, Condition, Action, Operation
}

closed_enum! {
    /// The outcome of a period in which a member was not alive.
    pub(super) enum Absence {
        Suspect = "suspect",
        Unreachable = "unreachable",
        Recovered = "recovered",
        Outage = "outage",
        Degraded = "degraded",
        Dead = "dead",
        Removed = "removed",
        Restarted = "restarted",
        Left = "left",
    }
}

closed_enum! {
    /// The `kind` of an incident in the API.
    pub(super) enum Area {
        Failures = "failures",
        Members = "members",
        Coordinator = "coordinator",
        Locks = "locks",
        Shards = "shards",
        Apps = "apps",
    }
}
