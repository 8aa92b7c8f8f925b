//! What local programs pass to the node for shards, and what they get back.

use std::time::Duration;

use serde::{Deserialize, Serialize};
use strum::IntoStaticStr;

use super::{ShardAnswer, ShardChange, ShardTicket, WorkerSecret};
use crate::base::{Time, Token, limits};
use crate::members::Name;

/// Identifies a worker, also across a restart of its member. Whoever knows it can release the
/// worker's shards. See the example of [`Node::join_group`](crate::Node::join_group).
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct WorkerId(pub u64);

/// The parameters of a worker; see the example of [`Node::join_group`](crate::Node::join_group).
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct NewWorker {
    /// The name of the group, at most [`limits::GROUP_NAME_BYTES`].
    pub group: Name,
    /// The number of shards in the group.
    pub count: u32,
    /// A name that is stable across restarts of the worker.
    pub name: Option<Name>,
    /// How long its shards wait for the next worker of that name.
    pub grace: Duration,
    /// How long it may take to release a revoked shard.
    pub release_timeout: Duration,
    /// Whether it will [resume](crate::WorkerStart::Resumed) if this node restarts.
    pub is_resumable: bool,
}

impl NewWorker {
    /// An unnamed worker with a release timeout of 30 s.
    pub fn new(group: Name, count: u32) -> NewWorker {
        NewWorker {
            group,
            count,
            name: None,
            grace: Duration::ZERO,
            release_timeout: Duration::from_secs(30),
            is_resumable: false,
        }
    }

    pub(super) fn check(&self) -> Result<(), ShardError> {
        let (shortest, longest) = limits::RELEASE_TIMEOUT;
        if !(1..=limits::GROUP_SHARDS).contains(&self.count) {
            return Err(ShardError::InvalidCount(self.count.into()));
        }
        if self.group.as_str().len() > limits::GROUP_NAME_BYTES {
            return Err(ShardError::NameTooLong(self.group.as_str().len()));
        }
        if self.grace > limits::SHARD_GRACE {
            return Err(ShardError::InvalidGrace);
        }
        if self.name.is_none() && !self.grace.is_zero() {
            return Err(ShardError::Unnamed);
        }
        if !(shortest..=longest).contains(&self.release_timeout) {
            return Err(ShardError::InvalidReleaseTimeout);
        }
        Ok(())
    }
}

/// Whether a worker is new; see the example of [`Node::join_group`](crate::Node::join_group).
#[derive(Clone, Copy, Debug)]
pub enum WorkerStart<'a> {
    /// It has no shards yet.
    New {
        /// An unpredictable number, which becomes its id.
        nonce: u64,
    },
    /// It worked through an earlier node of the same name. The program must not have closed its
    /// request, or read a last notification.
    Resumed {
        /// Its last secret.
        secret: &'a WorkerSecret,
        /// When its lease expires.
        until: Time,
        /// The shards that it has not released.
        owned: &'a [(u32, Token)],
    },
}

/// An output about shards; see the example of [`Node::join_group`](crate::Node::join_group).
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ShardOutput {
    /// A notification for a local worker.
    Update(WorkerId, WorkerUpdate),
    /// The result of a [query](crate::Node::query_shards).
    Answer(ShardTicket, Result<ShardAnswer, ShardError>),
    /// A change of owners, while shards are [watched](crate::ShardRequest::Watch).
    Changed(ShardChange),
}

/// A notification for a worker; see the example of [`Node::join_group`](crate::Node::join_group).
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum WorkerUpdate {
    /// It currently gets no shards.
    Waiting(WaitReason),
    /// Its lease was granted or renewed. It is renewed again only if the worker reads this in time.
    Held {
        /// The shards that it gains, if any.
        acquired: Vec<(u32, Token)>,
        /// When the lease on all its shards expires.
        until: Time,
        /// The duration of the lease at each renewal.
        lease: Duration,
        /// What a resumable worker must keep, if it has changed.
        secret: Option<WorkerSecret>,
    },
    /// It must stop working on these shards and release them.
    Revoked {
        /// The shards.
        shards: Vec<(u32, Token)>,
        /// When it loses all its shards unless it has released these.
        deadline: Time,
    },
    /// It has lost all its shards and must stop. This is the last notification.
    Lost(ShardCause),
    /// It was not admitted to the group. This is the last notification.
    Refused(ShardError),
    /// It has left the group, and released all its shards. This is the last notification.
    Left,
}

/// Why a worker gets no shards.
///
/// ```
/// assert_eq!(muster_swim::WaitReason::NameInUse.as_str(), "name-in-use");
/// ```
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, IntoStaticStr)]
#[strum(serialize_all = "kebab-case")]
pub enum WaitReason {
    /// No coordinator answers.
    NoCoordinator,
    /// A new coordinator waits until all shards are claimed, or all earlier leases have expired.
    Recovering,
    /// Another live worker has the same name.
    NameInUse,
    /// Its predecessors exited several times soon after they joined, or its shards failed on it.
    CrashLoop,
    /// Its member is being drained.
    Drained,
    /// It is leaving the group.
    Leaving,
}

impl WaitReason {
    /// The value used in listings and JSON.
    pub fn as_str(self) -> &'static str {
        self.into()
    }
}

/// Why a worker no longer owns a shard.
///
/// ```
/// assert_eq!(muster_swim::ShardCause::ReleaseTimeout.as_str(), "release-timeout");
/// ```
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, IntoStaticStr)]
#[strum(serialize_all = "kebab-case")]
pub enum ShardCause {
    /// The shard was moved to even out the load.
    Rebalanced,
    /// The worker released it without being asked.
    Released,
    /// The worker left the group.
    Left,
    /// Its member was drained.
    Drained,
    /// It closed its request, or exited.
    Closed,
    /// No coordinator renewed its lease in time.
    NotRenewed,
    /// It did not read the renewals, because it was suspended or busy.
    #[strum(serialize = "not-read")]
    Unread,
    /// It did not release a revoked shard in time.
    ReleaseTimeout,
    /// The coordinator does not know it as the owner.
    #[strum(serialize = "not-known")]
    Unknown,
    /// Its member is leaving.
    Leaving,
}

impl ShardCause {
    /// The value used in listings and JSON.
    pub fn as_str(self) -> &'static str {
        self.into()
    }
}

/// Why a request about shards failed.
///
/// ```
/// let error = muster_swim::ShardError::InvalidCount(0);
/// assert_eq!(error.to_string(), "a group must have 1 to 4096 shards, not 0");
/// ```
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ShardError {
    /// The count is zero or above the limit.
    #[error("a group must have 1 to {max} shards, not {0}", max = limits::GROUP_SHARDS)]
    InvalidCount(u64),
    /// The group's name is too long.
    #[error("the group's name is {0} bytes; the limit is {max}", max = limits::GROUP_NAME_BYTES)]
    NameTooLong(usize),
    /// The grace period is too long.
    #[error("the grace period must be at most 1h")]
    InvalidGrace,
    /// A worker without a name has a grace period.
    #[error("a grace period requires a worker name that is stable across restarts")]
    Unnamed,
    /// The release timeout is out of range.
    #[error("the release timeout must be between 100ms and 1h")]
    InvalidReleaseTimeout,
    /// The group has another number of shards.
    #[error(
        "group {group:?} has {count} shards: use that count, or stop all its workers to change it"
    )]
    OtherCount {
        /// The group.
        group: Name,
        /// The count in use.
        count: u32,
    },
    /// A limit is reached.
    #[error(transparent)]
    Full(ShardLimit),
    /// No coordinator answers.
    #[error(
        "no coordinator answers: a majority of the voters is unavailable, or an election is in \
         progress; see `muster status`"
    )]
    NoCoordinator,
    /// A voter runs a release that does not support shards.
    #[error("{0} runs an earlier release that does not support shards: upgrade it first")]
    TooOld(Name),
    /// The coordinator knows no such group.
    #[error("there is no shard group {0:?}; `muster shards` lists the groups")]
    NoSuchGroup(Name),
    /// The shard's number is not below the count.
    #[error("there is no shard {shard}: the group has {count}, numbered from 0")]
    NoSuchShard {
        /// The number that was given.
        shard: u32,
        /// The group's count.
        count: u32,
    },
    /// No such worker is connected to this member.
    #[error("no worker of this group has that session here: it was closed, or has not resumed yet")]
    NoSuchWorker,
    /// The worker does not own the shard.
    #[error("this worker does not own shard {0}: release only shards from its `acquired` lines")]
    NotOwner(u32),
    /// The token is not that of the worker's current ownership.
    #[error("the fencing token for shard {0} is stale: use the one from its last `acquired` line")]
    StaleToken(u32),
    /// The worker cannot resume.
    #[error(
        "this worker cannot resume: its lease has expired, or the secret is for another request; \
         stop all work and join again"
    )]
    CannotResume,
    /// This member is leaving.
    #[error("this member is leaving")]
    Stopped,
}

/// A limit on shards.
///
/// ```
/// assert!(muster_swim::ShardLimit::Groups.to_string().contains("64 shard groups"));
/// ```
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
pub enum ShardLimit {
    /// [`limits::GROUPS`].
    #[error("the cluster already has {max} shard groups: stop one first", max = limits::GROUPS)]
    Groups,
    /// [`limits::SHARDS`].
    #[error("all groups together may have {max} shards: use a smaller count", max = limits::SHARDS)]
    Shards,
    /// [`limits::WORKER_MEMBERS`].
    #[error("{max} members already have workers: use one of those", max = limits::WORKER_MEMBERS)]
    Members,
    /// [`limits::MEMBER_WORKERS`].
    #[error("this member already has {max} workers: stop one first", max = limits::MEMBER_WORKERS)]
    Workers,
}
