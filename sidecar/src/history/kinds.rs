//! The enums in a record.

use super::named_enum::{closed_enum, open_enum};

open_enum! {
    /// The type of a record.
    pub(crate) enum Kind {
        MemberUp = "member-up",
        MemberUpdated = "member-updated",
        MemberSuspect = "member-suspect",
        MemberDegraded = "member-degraded",
        MemberUnreachable = "member-unreachable",
        MemberReachable = "member-reachable",
        MemberDead = "member-dead",
        MemberLeft = "member-left",
        MemberRetired = "member-retired",
        CoordinatorChanged = "coordinator-changed",
        QuorumLost = "quorum-lost",
        QuorumRegained = "quorum-regained",
        SelfRemoved = "self-removed",
        SelfReadmitted = "self-readmitted",
        AgentStarted = "agent-started",
        AgentStopped = "agent-stopped",
        AgentCrashed = "agent-crashed",
        ClockSet = "clock-set",
        AppUp = "app-up",
        AppDown = "app-down",
        AppHealth = "app-health",
        LockHeld = "lock-held",
        LockFree = "lock-free",
        LockFailed = "lock-failed",
        LockLost = "lock-lost",
        ShardOwned = "shard-owned",
        ShardFree = "shard-free",
        ShardFailed = "shard-failed",
        ShardLost = "shard-lost",
        Resolved = "resolved",
    }
    includes Condition, Action, Operation, Run
}

closed_enum! {
    /// A problem that the coordinator opens with a record, and ends with [`Kind::Resolved`].
    pub(crate) enum Condition {
        ServiceDown = "service-down",
        LockVacant = "lock-vacant",
        ShardsUnowned = "shards-unowned",
        ShardsFailing = "shards-failing",
    }
}

closed_enum! {
    /// What an operator has done to a lock.
    pub(crate) enum Action {
        Paused = "lock-paused",
        Resumed = "lock-resumed",
        Moved = "lock-moved",
        Revoked = "lock-revoked",
    }
}

closed_enum! {
    /// What an operator has done to the cluster.
    pub(crate) enum Operation {
        KeyRotated = "key-rotated",
        MemberRemoved = "member-removed",
        ClusterRecovered = "cluster-recovered",
    }
}

closed_enum! {
    /// A step in the run of a cron job.
    pub(crate) enum Run {
        Started = "run-started",
        Exited = "run-exited",
        Interrupted = "run-interrupted",
        Missed = "run-missed",
    }
}

open_enum! {
    /// Why something has happened.
    pub(crate) enum Cause {
        // Of a member's state.
        Verdict = "verdict",
        Goodbye = "goodbye",
        Superseded = "superseded",
        Convicted = "convicted",
        Replaced = "replaced",
        // Of the end of an app.
        Exited = "exited",
        Signalled = "signalled",
        Detached = "detached",
        Lost = "lost",
        MemberDead = "member-dead",
        MemberLeft = "member-left",
        MemberReplaced = "member-replaced",
        // Of a failure of an endpoint, or of work.
        Starting = "starting",
        CheckFailed = "check-failed",
        ReportedFailing = "reported-failing",
        HolderFailed = "holder-failed",
        MemberUnreachable = "member-unreachable",
        Stalled = "stalled",
        // Of the end of a lease.
        Moved = "moved",
        NotRenewed = "not-renewed",
        NotRead = "not-read",
        Closed = "closed",
        ReleaseTimeout = "release-timeout",
        // Of a missed run, and of unowned shards.
        PassedOver = "passed-over",
        LockHeld = "lock-held",
        NoWorker = "no-worker",
        // Of the end of a condition.
        Recovered = "recovered",
        Dismissed = "dismissed",
        Removed = "removed",
        Retired = "retired",
        Withdrawn = "withdrawn",
    }
}

open_enum! {
    /// An app's health.
    pub(crate) enum Health {
        Passing = "passing",
        Warning = "warning",
        Failing = "failing",
    }
}

open_enum! {
    /// How the probes of a member have failed.
    pub(crate) enum Silence {
        CutOff = "cut-off",
        Refused = "refused",
        Stalled = "stalled",
        Replaced = "replaced",
    }
}

/// What a type of record is about.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Topic {
    Member,
    /// The coordinator, the quorum, or an operation.
    Cluster,
    /// The agent that has made the record.
    Agent,
    App,
    Lock,
    Shard,
    Condition,
}

impl Kind {
    pub(super) fn topic(&self) -> Topic {
        match self {
            Kind::MemberUp
            | Kind::MemberUpdated
            | Kind::MemberSuspect
            | Kind::MemberDegraded
            | Kind::MemberUnreachable
            | Kind::MemberReachable
            | Kind::MemberDead
            | Kind::MemberLeft
            | Kind::MemberRetired => Topic::Member,
            Kind::CoordinatorChanged
            | Kind::QuorumLost
            | Kind::QuorumRegained
            | Kind::Operation(_) => Topic::Cluster,
            Kind::SelfRemoved
            | Kind::SelfReadmitted
            | Kind::AgentStarted
            | Kind::AgentStopped
            | Kind::AgentCrashed
            | Kind::ClockSet => Topic::Agent,
            Kind::AppUp | Kind::AppDown | Kind::AppHealth => Topic::App,
            Kind::LockHeld
            | Kind::LockFree
            | Kind::LockFailed
            | Kind::LockLost
            | Kind::Action(_)
            | Kind::Run(_) => Topic::Lock,
            Kind::ShardOwned | Kind::ShardFree | Kind::ShardFailed | Kind::ShardLost => {
                Topic::Shard
            }
            Kind::Resolved | Kind::Condition(_) => Topic::Condition,
            // The types of a later release are kept and passed on like those with the same prefix.
            Kind::Other(name) => match name.split('-').next() {
                Some("coordinator" | "quorum") => Topic::Cluster,
                Some("self" | "agent" | "clock") => Topic::Agent,
                Some("app" | "service") => Topic::App,
                Some("lock" | "run") => Topic::Lock,
                Some("shard" | "shards") => Topic::Shard,
                _ => Topic::Member,
            },
        }
    }

    pub(crate) fn condition(&self) -> Option<Condition> {
        if let Kind::Condition(condition) = self {
            Some(*condition)
        } else {
            None
        }
    }

    pub(crate) fn is_of_quorum(&self) -> bool {
        matches!(self, Kind::QuorumLost | Kind::QuorumRegained)
    }
}
