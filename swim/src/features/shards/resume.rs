//! Workers that keep their shards over a restart of their agent, as the holders of locks do.

use std::fmt;
use std::str::FromStr;

use serde::{Deserialize, Serialize};

use super::message::Version;
use super::worker::{Hold, Worker};
use super::{NewWorker, ShardError, Shards, Timer, WorkerId};
use crate::base::{Time, Token};
use crate::features::leases::{LeaseContext, format_secret, parse_secret};
use crate::members::Name;

/// What a worker presents to [resume](crate::WorkerStart::Resumed). Its text form is safe in a URL.
/// Unlike a token, it must not be shown to other programs.
///
/// ```
/// use muster_swim::WorkerSecret;
///
/// assert!("1767225600000001".parse::<WorkerSecret>().is_err(), "a token is not enough");
/// ```
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct WorkerSecret {
    id: WorkerId,
    /// The last assignment that the program has read.
    version: Version,
    family: u64,
    member: Name,
    group: Name,
    count: u32,
}

impl WorkerSecret {
    pub(super) fn of(id: WorkerId, worker: &Worker, cx: &LeaseContext<'_>) -> WorkerSecret {
        WorkerSecret {
            id,
            version: worker.version,
            family: cx.family.unwrap_or_default(),
            member: cx.me.name.clone(),
            group: worker.spec.group.clone(),
            count: worker.spec.count,
        }
    }
}

impl fmt::Display for WorkerSecret {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str(&format_secret(self))
    }
}

impl fmt::Debug for WorkerSecret {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "the secret of {:?}", self.version)
    }
}

impl FromStr for WorkerSecret {
    type Err = ShardError;

    fn from_str(text: &str) -> Result<WorkerSecret, ShardError> {
        parse_secret(text).ok_or(ShardError::CannotResume)
    }
}

impl Shards {
    /// A worker of an earlier process of this member wants to keep these shards.
    pub(crate) fn resume(
        &mut self,
        new: NewWorker,
        (secret, until): (&WorkerSecret, Time),
        shards: &[(u32, Token)],
        cx: &mut LeaseContext<'_>,
    ) -> Result<WorkerId, ShardError> {
        self.check_new(&new, secret.id, cx)?;
        let is_granted =
            |(shard, token): &(u32, Token)| *shard < new.count && *token <= secret.version;
        let is_valid = secret.member == cx.me.name
            && (&secret.group, secret.count) == (&new.group, new.count)
            && cx.now < until
            && shards.iter().all(is_granted);
        if !is_valid {
            return Err(ShardError::CannotResume);
        }
        let until = cx.resumed_until(until);
        let mut worker = Worker::new(new, secret.id);
        let hold = |(shard, token): &(u32, Token)| (*shard, Hold::new(*token, cx.now));
        worker.shards = shards.iter().map(hold).collect();
        (worker.version, worker.until) = (secret.version, Some(until));
        (worker.is_resumable, worker.resumes_in) = (true, Some(secret.family));
        worker.link.is_sent = true;
        self.local.workers.insert(secret.id, worker);
        self.timers.set(Timer::Lost(secret.id), until);
        self.send_reports(cx);
        Ok(secret.id)
    }
}
