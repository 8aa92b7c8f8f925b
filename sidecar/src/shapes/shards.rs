//! Converts shard groups, their tables, and the updates for workers.

use muster_client::shapes::{
    FailingShard, PastShard, Shard, ShardEvent, ShardGroup, ShardGroups, ShardLine, ShardTable,
    ShardToken, ShardWorker,
};
use muster_swim::{
    GroupTable, GroupTotals, Node, PastOwner, ShardCause, ShardChange, ShardError, ShardInfo,
    ShardState, Time, Token, WaitReason, WorkerId, WorkerInfo, WorkerUpdate,
};

use super::events::event_about;
use super::{Details, millis, time_ago};
use crate::clock::Clock;

/// The first line of a worker's response.
pub(crate) fn joined_line(id: WorkerId, name: &str) -> ShardLine {
    let mut line = ShardLine::default();
    line.state = "joined".into();
    line.session = Some(format!("{:016x}", id.0));
    line.worker = Some(name.to_owned());
    line
}

/// Parses the `session` of a [`joined_line`].
pub(crate) fn parse_session(text: &str) -> Option<WorkerId> {
    let is_valid = text.len() == 16 && text.bytes().all(|byte| byte.is_ascii_hexdigit());
    let id = u64::from_str_radix(text, 16).ok().filter(|_| is_valid);
    id.map(WorkerId)
}

/// Converts an update for a worker. `seconds` converts a time to the client's clock.
pub(crate) fn shard_line(update: &WorkerUpdate, seconds: impl Fn(Time) -> f64) -> ShardLine {
    let mut line = ShardLine::default();
    let (state, explanation) = match update {
        WorkerUpdate::Waiting(reason) => {
            let detail = wait_detail(*reason).to_owned();
            ("waiting", Some((reason.as_str(), detail)))
        }
        WorkerUpdate::Held {
            acquired,
            until,
            lease,
            secret,
        } => {
            line.shards = tokens(acquired);
            line.until = Some(seconds(*until));
            line.lease_ms = Some(millis(*lease));
            line.secret = secret.as_ref().map(ToString::to_string);
            match acquired.is_empty() {
                true => ("renewed", None),
                false => ("acquired", None),
            }
        }
        WorkerUpdate::Revoked { shards, deadline } => {
            line.shards = tokens(shards);
            line.deadline = Some(seconds(*deadline));
            ("revoke", None)
        }
        WorkerUpdate::Lost(cause) => {
            let detail = lost_detail(*cause).to_owned();
            ("lost", Some((cause.as_str(), detail)))
        }
        WorkerUpdate::Refused(error) => ("refused", Some((refusal(error), error.to_string()))),
        WorkerUpdate::Left => ("left", None),
    };
    line.state = state.into();
    if let Some((reason, detail)) = explanation {
        (line.reason, line.detail) = (Some(reason.into()), Some(detail));
    }
    line
}

fn tokens(shards: &[(u32, Token)]) -> Vec<ShardToken> {
    let convert = |&(shard, Token(token)): &(u32, Token)| ShardToken { shard, token };
    shards.iter().map(convert).collect()
}

fn wait_detail(reason: WaitReason) -> &'static str {
    match reason {
        WaitReason::NoCoordinator => "no coordinator responds; see `muster status`",
        WaitReason::Recovering => {
            "a new coordinator is waiting for all owners to report, or for their leases to expire"
        }
        WaitReason::NameInUse => "another worker with the same name is still running",
        WaitReason::CrashLoop => {
            "this worker is held back, because its shards failed on it, or earlier workers exited repeatedly soon after joining"
        }
        WaitReason::Drained => "this member is drained",
        WaitReason::Leaving => "this worker is leaving the group",
    }
}

/// The `detail` for a worker that has lost its shards.
pub(crate) fn lost_detail(cause: ShardCause) -> &'static str {
    match cause {
        ShardCause::NotRenewed => "no coordinator renewed the lease in time",
        ShardCause::Unread => {
            "the worker stopped reading its renewals, because it was suspended or busy"
        }
        ShardCause::ReleaseTimeout => {
            "the worker did not release a revoked shard within its release timeout"
        }
        ShardCause::Unknown => "the coordinator has no record of this worker as the owner",
        ShardCause::Leaving => "the member is leaving",
        ShardCause::Rebalanced
        | ShardCause::Released
        | ShardCause::Left
        | ShardCause::Drained
        | ShardCause::Closed => "the shards were released",
    }
}

/// The `reason` for a refused worker.
fn refusal(error: &ShardError) -> &'static str {
    match error {
        ShardError::OtherCount { .. } => "shard-count",
        ShardError::Full(_) => "full",
        ShardError::TooOld(_) => "earlier-release",
        ShardError::Stopped => "leaving",
        ShardError::NoCoordinator => "no-coordinator",
        ShardError::CannotResume | ShardError::StaleToken(_) => "stale-token",
        ShardError::InvalidCount(_)
        | ShardError::NameTooLong(_)
        | ShardError::InvalidGrace
        | ShardError::Unnamed
        | ShardError::InvalidReleaseTimeout
        | ShardError::NoSuchGroup(_)
        | ShardError::NoSuchShard { .. }
        | ShardError::NoSuchWorker
        | ShardError::NotOwner(_) => "invalid-request",
    }
}

/// Converts the totals of all groups.
pub(crate) fn shard_groups(totals: &[GroupTotals]) -> ShardGroups {
    let convert = |totals: &GroupTotals| {
        let mut group = ShardGroup::default();
        group.name = totals.name.to_string();
        (group.count, group.workers) = (totals.count, totals.workers);
        (group.owned, group.moving) = (totals.owned, totals.moving);
        (group.reserved, group.unowned) = (totals.reserved, totals.unowned);
        group.failing = totals.failing;
        group
    };
    let mut all = ShardGroups::default();
    all.groups = totals.iter().map(convert).collect();
    all
}

/// Converts the table of a group.
pub(crate) fn shard_table(info: &GroupTable, clock: &Clock) -> ShardTable {
    let ago = time_ago(clock);
    let mut table = ShardTable::default();
    (table.name, table.count) = (info.name.to_string(), info.count);
    table.workers = info.workers.iter().map(worker).collect();
    table.shards = info.shards.iter().map(|of| shard(of, &ago)).collect();
    table.failing = info.failing.iter().map(|of| failing(of, &ago)).collect();
    table.known_since = ago(info.known_ms);
    table
}

fn failing(info: &muster_swim::FailingShard, ago: &impl Fn(u64) -> String) -> FailingShard {
    let mut shard = FailingShard::default();
    (shard.shard, shard.failures) = (info.shard, info.failures);
    (shard.worker, shard.member) = (info.worker.to_string(), info.member.to_string());
    (shard.time, shard.failure) = (ago(info.age_ms), super::locks::failure(&info.failure));
    shard
}

fn worker(info: &WorkerInfo) -> ShardWorker {
    let mut worker = ShardWorker::default();
    (worker.name, worker.member) = (info.name.to_string(), info.member.to_string());
    worker.state = info.waiting.map_or("active", WaitReason::as_str).into();
    worker.shards = info.shards;
    worker
}

fn shard(info: &ShardInfo, ago: &impl Fn(u64) -> String) -> Shard {
    let (state, worker) = match &info.state {
        ShardState::Owned(owner) => ("owned", Some(&owner.worker)),
        ShardState::Moving(owner) => ("moving", Some(&owner.worker)),
        ShardState::Reserved(worker) => ("reserved", Some(worker)),
        ShardState::Free => ("free", None),
        ShardState::Unknown => ("unknown", None),
    };
    let mut shard = Shard::default();
    (shard.shard, shard.state) = (info.shard, state.into());
    shard.worker = worker.map(ToString::to_string);
    shard.member = info.state.owner().map(|owner| owner.member.to_string());
    shard.token = info.state.owner().map(|owner| owner.token.0);
    shard.since = ago(info.age_ms);
    shard.past = info.past.iter().map(|of| past_owner(of, ago)).collect();
    shard
}

fn past_owner(info: &PastOwner, ago: &impl Fn(u64) -> String) -> PastShard {
    let mut past = PastShard::default();
    past.worker = info.owner.worker.to_string();
    past.member = info.owner.member.to_string();
    past.token = info.owner.token.0;
    past.since = ago(info.ended_ms.saturating_add(info.held_ms));
    past.until = ago(info.ended_ms);
    past.reason = info.cause.as_str().into();
    past
}

/// Builds a `shard-owned` or `shard-free` event.
pub(crate) fn shard_event(change: ShardChange, node: &Node, clock: &Clock) -> ShardEvent {
    let kind = match change.is_owned {
        true => "shard-owned",
        false => "shard-free",
    };
    let details = Details {
        token: Some(change.owner.token.0),
        ..Details::default()
    };
    ShardEvent {
        event: event_about(kind, &change.owner.member, details, node, clock),
        group: change.group.to_string(),
        worker: change.owner.worker.to_string(),
        shards: change.shards,
    }
}
