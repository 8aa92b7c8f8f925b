//! Shard messages, which are sent as the bodies of internal calls. The order of variants and fields
//! is the wire format: append, never reorder.

use serde::{Deserialize, Serialize};

use super::{
    FailingShard, ShardAnswer, ShardCause, ShardLimit, ShardOwner, ShardQuery, WaitReason, WorkerId,
};
use crate::agreed_state::Epoch;
use crate::base::bounded::at_most;
use crate::base::{Field, Retired, Token, limits};
pub(super) use crate::features::leases::Room;
use crate::features::leases::{Failure, Requester};
use crate::members::Name;

const SHARDS: usize = limits::GROUP_SHARDS as usize;

/// In a renewal: the longest lease that the sender wants, in milliseconds.
pub(super) const RENEWAL_LIMIT: Field<u32> = Field::new(1);

/// A request from a member to the coordinator, or from the coordinator to a member.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) enum Request {
    /// The whole state of the workers that are new, have changed, or are unknown to this
    /// coordinator, and the workers that have stopped.
    Report {
        from: Requester,
        /// The coordinator's epoch, as the sender knew it.
        epoch: Epoch,
        #[serde(deserialize_with = "at_most::<{ limits::MEMBER_WORKERS }, _, _>")]
        closed: Vec<(WorkerId, ShardCause)>,
        #[serde(deserialize_with = "at_most::<{ limits::MEMBER_WORKERS }, _, _>")]
        reports: Vec<Report>,
    },
    /// Extends the lease of each worker whose assignment still has this version.
    Renew {
        from: Requester,
        #[serde(deserialize_with = "at_most::<{ limits::MEMBER_WORKERS }, _, _>")]
        workers: Vec<(WorkerId, Version)>,
    },
    /// From the coordinator: these workers have a new assignment, and should report.
    Changed {
        #[serde(deserialize_with = "at_most::<{ limits::MEMBER_WORKERS }, _, _>")]
        workers: Vec<WorkerId>,
    },
    /// Asks for a listing. A table continues at row `from`: first the shards, then the workers.
    Query {
        query: ShardQuery,
        from: u32,
    },
    /// Asks for the changes after `since`. The response is delayed until there are any.
    Watch {
        since: Option<(Epoch, u64)>,
    },
    InUse(Retired),
    /// From a resigning coordinator to its successor: the shards that are in a grace period.
    HandOver {
        reservations: Vec<Reservation>,
    },
    /// `Report`, with the shards that the workers released because their work failed.
    ReportFailures {
        from: Requester,
        epoch: Epoch,
        #[serde(deserialize_with = "at_most::<{ limits::MEMBER_WORKERS }, _, _>")]
        closed: Vec<(WorkerId, ShardCause)>,
        #[serde(deserialize_with = "at_most::<{ limits::MEMBER_WORKERS }, _, _>")]
        reports: Vec<Report>,
        #[serde(deserialize_with = "at_most::<{ limits::MEMBER_WORKERS }, _, _>")]
        failures: Vec<Failed>,
    },
    /// Lists the failing shards of a group, from the first of these numbers to the last.
    Failing {
        group: Name,
        shards: (u32, u32),
    },
    /// Counts the failing shards of each group.
    FailingTotals,
}

/// The shards that one worker has released because their work failed.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Failed {
    pub(super) id: WorkerId,
    /// Each takes at most 13 bytes and its detail. Only the first [`DETAILS`] have one.
    #[serde(deserialize_with = "at_most::<{ SHARDS }, _, _>")]
    pub(super) shards: Vec<(u32, Token, Failure)>,
}

/// As many details as fit into a call beside the largest report.
pub(super) const DETAILS: usize = 8;

/// Orders the assignments of a worker. Versions are drawn from the same sequence as tokens, so a
/// worker has seen a grant exactly if its version is at least the grant's token.
pub(super) type Version = Token;

/// What a worker asks for. It never changes.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Spec {
    pub(super) group: Name,
    pub(super) count: u32,
    pub(super) name: Name,
    /// False if the name is generated.
    pub(super) is_named: bool,
    pub(super) grace_ms: u32,
}

/// The state of one worker. It has released every shard that it has seen and does not list.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Report {
    pub(super) id: WorkerId,
    pub(super) spec: Spec,
    pub(super) version: Version,
    pub(super) is_leaving: bool,
    pub(super) is_drained: bool,
    /// How much of its lease is left.
    pub(super) left_ms: u32,
    #[serde(deserialize_with = "at_most::<{ SHARDS }, _, _>")]
    pub(super) shards: Vec<Owned>,
}

/// A shard in a report or an assignment. It takes at most 15 bytes, so a group fits into one call.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Owned {
    pub(super) shard: u32,
    pub(super) token: Token,
    pub(super) is_revoked: bool,
    /// How long the worker has owned it, at most [`MAX_AGE_SECONDS`].
    pub(super) age_seconds: u32,
}

/// The largest number that is encoded in four bytes: eight years.
pub(super) const MAX_AGE_SECONDS: u32 = (1 << 28) - 1;

/// Shards that wait for the next worker of a name.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Reservation {
    pub(super) group: Name,
    pub(super) count: u32,
    pub(super) worker: Name,
    pub(super) left_ms: u32,
    #[serde(deserialize_with = "at_most::<{ SHARDS }, _, _>")]
    pub(super) shards: Vec<u32>,
}

/// The response to a [`Request`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) enum Response {
    Done,
    /// This member is not currently the coordinator of the sender's cluster.
    NotLeading,
    /// The status of the first reports, in order: as many as fit.
    Reported {
        lease_ms: u32,
        #[serde(deserialize_with = "at_most::<{ limits::MEMBER_WORKERS }, _, _>")]
        statuses: Vec<Status>,
    },
    /// All leases were extended, except those of the `stale` workers, which must report.
    Renewed {
        lease_ms: u32,
        #[serde(deserialize_with = "at_most::<{ limits::MEMBER_WORKERS }, _, _>")]
        stale: Vec<WorkerId>,
    },
    /// One page of a listing, and the row at which the next one starts.
    Listed {
        answer: ShardAnswer,
        next: Option<u32>,
    },
    NoSuchGroup,
    NoSuchShard {
        count: u32,
    },
    /// The present owners of the shards that have changed, up to the change `at`.
    Changes {
        at: (Epoch, u64),
        has_more: bool,
        /// All groups with their counts, once no other can have an owner.
        groups: Option<Vec<(Name, u32)>>,
        changes: Vec<Change>,
    },
    /// One page of failing shards, and the shard at which the next one starts.
    Failing {
        #[serde(deserialize_with = "at_most::<{ SHARDS }, _, _>")]
        shards: Vec<FailingShard>,
        next: Option<u32>,
    },
    FailingTotals(Vec<(Name, u32)>),
}

/// The coordinator's reply to one [`Report`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) enum Status {
    /// The worker's whole assignment. Its lease has been extended.
    Assigned {
        version: Version,
        waiting: Option<WaitReason>,
        #[serde(deserialize_with = "at_most::<{ SHARDS }, _, _>")]
        shards: Vec<Owned>,
    },
    /// It does not own the shards that it lists.
    Lost,
    /// The coordinator cannot decide yet.
    Retry,
    OtherCount(u32),
    Full(ShardLimit),
    TooOld(Name),
}

/// Shards that have the same owner, or none.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Change {
    pub(super) group: Name,
    pub(super) owner: Option<ShardOwner>,
    #[serde(deserialize_with = "at_most::<{ SHARDS }, _, _>")]
    pub(super) shards: Vec<u32>,
}
