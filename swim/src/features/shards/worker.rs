//! The state of a local worker: its lease, and the shards that it has been given.

use std::collections::BTreeMap;
use std::time::Duration;

use blake2::{Blake2s256, Digest};

use super::message::{DETAILS, Failed, MAX_AGE_SECONDS, Owned, Report, Spec, Version};
use super::{NewWorker, ShardError, WaitReason, WorkerId};
use crate::base::{Time, Token};
use crate::features::leases::{Failure, millis};
use crate::members::Name;

#[derive(Debug)]
pub(super) struct Worker {
    pub(super) spec: Spec,
    pub(super) release_timeout: Duration,
    pub(super) is_resumable: bool,
    /// The last assignment that it has received.
    pub(super) version: Version,
    pub(super) shards: BTreeMap<u32, Hold>,
    /// The token with which it last released each shard, so that a release can be repeated.
    released: BTreeMap<u32, Token>,
    /// Why it has released shards that the coordinator still lists as its own.
    pub(super) failures: BTreeMap<u32, (Token, Failure)>,
    /// When its lease expires, if it has one.
    pub(super) until: Option<Time>,
    /// The length of the lease that the program was last sent.
    pub(super) length: Duration,
    pub(super) link: Link,
    pub(super) stage: Stage,
    /// Whether the program has read the latest renewal.
    pub(super) is_read: bool,
    /// The history in which its lease was granted. Set until a coordinator accepts the resumption.
    pub(super) resumes_in: Option<u64>,
    /// What the program was last sent about why it waits.
    pub(super) waiting: Option<WaitReason>,
    /// The version in the last secret that the program was sent.
    pub(super) secret_version: Option<Version>,
}

/// What the coordinator knows about a worker.
#[derive(Clone, Copy, Debug)]
pub(super) struct Link {
    /// Some coordinator may have a session for it.
    pub(super) is_sent: bool,
    /// The current coordinator has answered a report.
    pub(super) is_known: bool,
    /// It must report, because it or its assignment has changed.
    pub(super) is_stale: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Stage {
    Working,
    Leaving,
    /// It has had its last notification. The coordinator frees its shards only when the program
    /// closes its request, because the program may not have read that yet.
    Over(super::ShardCause),
}

#[derive(Clone, Copy, Debug)]
pub(super) struct Hold {
    pub(super) token: Token,
    since: Time,
    /// When it must have been released, if it is revoked.
    deadline: Option<Time>,
}

impl Hold {
    pub(super) fn new(token: Token, now: Time) -> Hold {
        Hold {
            token,
            since: now,
            deadline: None,
        }
    }
}

impl Worker {
    pub(super) fn new(new: NewWorker, id: WorkerId) -> Worker {
        let generated = || {
            // The name is public and the id is secret, so the hash must not be invertible.
            let hash = Blake2s256::digest(id.0.to_le_bytes());
            let digits: String = hash[..6].iter().map(|byte| format!("{byte:02x}")).collect();
            Name::new(&digits).expect("hex digits are a valid name")
        };
        Worker {
            spec: Spec {
                group: new.group,
                count: new.count,
                is_named: new.name.is_some(),
                name: new.name.unwrap_or_else(generated),
                grace_ms: millis(new.grace),
            },
            release_timeout: new.release_timeout,
            is_resumable: new.is_resumable,
            version: Token(0),
            shards: BTreeMap::new(),
            released: BTreeMap::new(),
            failures: BTreeMap::new(),
            until: None,
            length: Duration::ZERO,
            link: Link {
                is_sent: false,
                is_known: false,
                is_stale: true,
            },
            stage: Stage::Working,
            is_read: true,
            resumes_in: None,
            waiting: None,
            secret_version: None,
        }
    }

    pub(super) fn is_over(&self) -> bool {
        matches!(self.stage, Stage::Over(_))
    }

    /// Whether its lease may be extended. A program that does not read counts as dead.
    pub(super) fn is_alive(&self) -> bool {
        self.is_read && !self.is_over()
    }

    /// Whether it keeps its shards while this member restarts.
    pub(super) fn is_kept(&self) -> bool {
        self.is_resumable && self.until.is_some() && !self.is_over()
    }

    pub(super) fn owns(&self, shard: u32, token: Token, now: Time) -> bool {
        let is_valid = !self.is_over() && self.until.is_some_and(|until| now < until);
        is_valid && self.shards.get(&shard).is_some_and(|of| of.token == token)
    }

    pub(super) fn report(&self, id: WorkerId, is_drained: bool, now: Time) -> Report {
        let owned = |(shard, hold): (&u32, &Hold)| Owned {
            shard: *shard,
            token: hold.token,
            is_revoked: hold.deadline.is_some(),
            age_seconds: now.since(hold.since).as_secs().min(MAX_AGE_SECONDS.into()) as u32,
        };
        Report {
            id,
            spec: self.spec.clone(),
            version: self.version,
            is_leaving: self.stage == Stage::Leaving,
            is_drained,
            left_ms: self.until.map_or(0, |until| millis(until.since(now))),
            shards: self.shards.iter().map(owned).collect(),
        }
    }

    pub(super) fn failed(&self, id: WorkerId) -> Option<Failed> {
        let shards = self.failures.iter().enumerate();
        let shards = shards.map(|(at, (shard, (token, failure)))| {
            let detail = if at < DETAILS { &*failure.detail } else { "" };
            (*shard, *token, Failure::new(failure.kind, detail))
        });
        let shards: Vec<_> = shards.collect();
        (!shards.is_empty()).then_some(Failed { id, shards })
    }

    /// Takes the new shards of an assignment, and returns them.
    pub(super) fn acquire(&mut self, assigned: &[Owned], now: Time) -> Vec<(u32, Token)> {
        let (mut acquired, mut failures) = (Vec::new(), std::mem::take(&mut self.failures));
        for owned in assigned {
            let failure = failures.remove_entry(&owned.shard);
            self.failures
                .extend(failure.filter(|(_, (token, _))| *token == owned.token));
            // It may have released a shard since it reported, and must not get it back.
            let is_new = owned.token > self.version;
            if is_new && !owned.is_revoked && self.stage == Stage::Working {
                self.shards.insert(owned.shard, Hold::new(owned.token, now));
                acquired.push((owned.shard, owned.token));
            } else if !self.shards.contains_key(&owned.shard) {
                self.link.is_stale = true;
            }
        }
        acquired
    }

    /// Gives these shards a deadline, and returns those that had none.
    pub(super) fn revoke(&mut self, shards: Vec<u32>, deadline: Time) -> Vec<(u32, Token)> {
        let revoke = |shard: u32| {
            let hold = self.shards.get_mut(&shard);
            let hold = hold.filter(|hold| hold.deadline.is_none())?;
            hold.deadline = Some(deadline);
            Some((shard, hold.token))
        };
        shards.into_iter().filter_map(revoke).collect()
    }

    /// The earliest deadline of a revoked shard.
    pub(super) fn deadline(&self) -> Option<Time> {
        self.shards.values().filter_map(|hold| hold.deadline).min()
    }

    /// Gives up these shards, or none if one of them is wrong.
    pub(super) fn release(&mut self, shards: &[(u32, Token)]) -> Result<(), ShardError> {
        for (shard, token) in shards {
            let owned = self.shards.get(shard).map(|hold| hold.token);
            if owned != Some(*token) && self.released.get(shard) != Some(token) {
                return Err(match owned {
                    Some(_) => ShardError::StaleToken(*shard),
                    None => ShardError::NotOwner(*shard),
                });
            }
        }
        for (shard, token) in shards {
            if self.shards.get(shard).is_some_and(|of| of.token == *token) {
                self.shards.remove(shard);
                self.released.insert(*shard, *token);
                self.link.is_stale = true;
            }
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_assignment_that_crossed_a_release_does_not_return_the_shard() {
        let group = Name::new("orders").expect("a name");
        let mut worker = Worker::new(NewWorker::new(group, 1), WorkerId(1));
        let granted = |token| Owned {
            shard: 0,
            token: Token(token),
            is_revoked: false,
            age_seconds: 0,
        };
        assert_eq!(worker.acquire(&[granted(7)], Time::ZERO), [(0, Token(7))]);
        worker.version = Token(7);
        worker.release(&[(0, Token(7))]).expect("it owns the shard");
        assert_eq!(worker.acquire(&[granted(7)], Time::ZERO), []);
        assert_eq!(worker.acquire(&[granted(8)], Time::ZERO), [(0, Token(8))]);
    }
}
