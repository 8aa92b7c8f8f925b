//! Queries about shards, and their results. The order of variants and fields is the wire format.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use super::{ShardCause, WaitReason};
use crate::base::SHARD_PREFIX;
use crate::base::Token;
use crate::features::calls::Target;
use crate::features::leases::{Failure, FailureKind};
use crate::members::Name;

/// Identifies a query; see the example of [`Node::query_shards`](crate::Node::query_shards).
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct ShardTicket(pub u64);

/// A question for the coordinator; see the example of
/// [`Node::query_shards`](crate::Node::query_shards).
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum ShardQuery {
    /// The totals of all groups.
    Groups,
    /// All workers and shards of a group.
    Table(Name),
    /// One shard with its owner and history.
    Shard(Name, u32),
    /// The same for the shard of a key, given the key's CRC-32.
    Key(Name, u32),
}

/// How much a query asks for; see the example of [`Node::query_shards`](crate::Node::query_shards).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ShardDetail {
    /// The workers and their shards.
    Owners,
    /// Also which shards are failing, which takes further round trips.
    Failures,
}

/// The result of a query; see the example of [`Node::query_shards`](crate::Node::query_shards).
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum ShardAnswer {
    /// The groups, sorted by name.
    Groups(Vec<GroupTotals>),
    /// A group, or a part of it.
    Table(GroupTable),
}

/// The totals of a group; see the example of [`Node::query_shards`](crate::Node::query_shards).
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct GroupTotals {
    /// The group's name.
    pub name: Name,
    /// The number of shards.
    pub count: u32,
    /// The number of workers, including those that wait.
    pub workers: u32,
    /// The shards that stay with their owner.
    pub owned: u32,
    /// The shards that are revoked, and not yet released.
    pub moving: u32,
    /// The shards that wait for a worker to return.
    pub reserved: u32,
    /// The other shards.
    pub unowned: u32,
    /// The shards in any of these states whose work has failed, and not yet worked again. Only
    /// [`ShardDetail::Failures`](crate::ShardDetail::Failures) asks for it.
    #[serde(skip)]
    pub failing: u32,
}

/// The workers and shards of a group; see the example of
/// [`Node::query_shards`](crate::Node::query_shards).
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct GroupTable {
    /// The group's name.
    pub name: Name,
    /// The number of shards.
    pub count: u32,
    /// The shards, in order.
    pub shards: Vec<ShardInfo>,
    /// The workers, sorted by name.
    pub workers: Vec<WorkerInfo>,
    /// How far back the coordinator's records go, in milliseconds.
    pub known_ms: u64,
    /// Those of the shards whose work has failed, and not yet worked again. Only
    /// [`ShardDetail::Failures`](crate::ShardDetail::Failures) asks for them.
    #[serde(skip)]
    pub failing: Vec<FailingShard>,
}

/// A shard whose work has failed; see the example of
/// [`Node::query_shards`](crate::Node::query_shards).
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct FailingShard {
    /// Its number.
    pub shard: u32,
    /// The number of failures in a row, on any worker.
    pub failures: u32,
    /// The last of them.
    pub failure: Failure,
    /// The worker on which that was.
    pub worker: Name,
    /// That worker's member.
    pub member: Name,
    /// How many milliseconds ago that was.
    pub age_ms: u64,
}

/// A worker in a [`GroupTable`]; see the example of
/// [`Node::query_shards`](crate::Node::query_shards).
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct WorkerInfo {
    /// Its given or generated name.
    pub name: Name,
    /// The member on which it runs.
    pub member: Name,
    /// Why it is not eligible for shards, if it is not.
    pub waiting: Option<WaitReason>,
    /// The number of shards that it owns, including those that it is releasing.
    pub shards: u32,
}

/// A shard in a [`GroupTable`]; see the example of
/// [`Node::query_shards`](crate::Node::query_shards).
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct ShardInfo {
    /// Its number.
    pub shard: u32,
    /// Who has it.
    pub state: ShardState,
    /// How long it has had this owner, or none, in milliseconds.
    pub age_ms: u64,
    /// Earlier owners, most recent first. Included only if one shard was requested.
    pub past: Vec<PastOwner>,
}

/// Who has a shard; see the example of [`Node::query_shards`](crate::Node::query_shards).
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum ShardState {
    /// It stays with this owner.
    Owned(ShardOwner),
    /// This owner has been asked to release it.
    Moving(ShardOwner),
    /// It waits for the next worker of this name.
    Reserved(Name),
    /// Nobody.
    Free,
    /// An earlier coordinator may have granted it, and no owner has reported yet.
    Unknown,
}

/// The owner of a shard; see the example of [`Node::query_shards`](crate::Node::query_shards).
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[non_exhaustive]
pub struct ShardOwner {
    /// The worker's name.
    pub worker: Name,
    /// The member on which it runs.
    pub member: Name,
    /// Its fencing token for the shard.
    pub token: Token,
}

/// An earlier owner of a shard; see the example of
/// [`Node::query_shards`](crate::Node::query_shards).
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct PastOwner {
    /// The worker.
    pub owner: ShardOwner,
    /// How long it owned the shard, in milliseconds.
    pub held_ms: u64,
    /// How many milliseconds ago it stopped owning it.
    pub ended_ms: u64,
    /// Why it stopped owning it.
    pub cause: ShardCause,
}

/// A worker has acquired or lost shards; see
/// [`ShardRequest::Watch`](crate::ShardRequest::Watch).
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct ShardChange {
    /// The group.
    pub group: Name,
    /// The new owner, or the last one if the shards are free.
    pub owner: ShardOwner,
    /// The numbers of the shards.
    pub shards: Vec<u32>,
    /// Whether they are now owned.
    pub is_owned: bool,
}

/// A member's figures about shards; see the example of
/// [`ShardView`](crate::ShardView).
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct ShardStats {
    /// The number of local workers.
    pub workers: usize,
    /// The number of shards that they own.
    pub owned: usize,
    /// How many shards they have acquired.
    pub acquired: u64,
    /// How many times a worker has lost all its shards.
    pub workers_lost: u64,
    /// How many failures the workers have reported, by group and kind.
    pub failures: BTreeMap<(Name, FailureKind), u64>,
    /// On the coordinator, the totals of all groups.
    pub groups: Vec<GroupTotals>,
    /// On the coordinator, the groups whose last worker has stopped gracefully or is drained.
    pub stopped_groups: Vec<Name>,
}

impl ShardState {
    /// The current owner, even if it is releasing the shard.
    pub fn owner(&self) -> Option<&ShardOwner> {
        match self {
            ShardState::Owned(owner) | ShardState::Moving(owner) => Some(owner),
            ShardState::Reserved(_) | ShardState::Free | ShardState::Unknown => None,
        }
    }
}

impl GroupTable {
    /// The target of a call that begins only at this shard's present owner, and only at a consumer
    /// that is [bound](crate::Binding) to it. `None` if it has no owner.
    pub fn target(&self, shard: &ShardInfo) -> Option<Target> {
        let owner = shard.state.owner()?;
        let lock = format!("{SHARD_PREFIX}{}.{}", self.name, shard.shard);
        Some(Target::Holder {
            member: owner.member.clone(),
            lock: Name::new(&lock).ok()?,
            token: owner.token,
        })
    }
}

/// The group and shard that [`GroupTable::target`] has put into a lock name.
pub(super) fn addressed(lock: &Name) -> Option<(&str, u32)> {
    let (group, shard) = lock.as_str().strip_prefix(SHARD_PREFIX)?.rsplit_once('.')?;
    Some((group, shard.parse().ok()?))
}
