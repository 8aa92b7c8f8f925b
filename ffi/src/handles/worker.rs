//! A worker of a shard group, and its shards.

use std::collections::VecDeque;
use std::sync::Mutex;
use std::time::Duration;

use muster_client::shapes::{ShardLine, ShardToken};
use muster_client::{Error, OwnedShard, WantedShards, WorkerEvent};

use super::{Local, Reason, locked};
use crate::client::{Client, Response};
use crate::failure::Failure;
use crate::options::{Builder, Given, OptionId};
use crate::text::Text;
use crate::waiting::until_taken;

/// How many notices are kept for a program that may never read them.
const NOTICES: usize = 64;

/// A worker of a shard group.
#[derive(Debug)]
pub struct Worker {
    pub(crate) worker: Local<muster_client::Worker>,
    notices: Mutex<VecDeque<Response>>,
}

/// A shard, which is released when this is dropped.
#[derive(Debug)]
pub struct Shard {
    pub(crate) owned: Local<OwnedShard>,
    reason: Reason,
}

/// A shard that was acquired, or must stop.
#[derive(Debug)]
pub struct ShardChange {
    pub(crate) of: ShardToken,
    acquired: Mutex<Option<Shard>>,
}

impl Worker {
    pub(crate) fn join(
        client: &Client,
        group: &str,
        count: u32,
        mut options: Given,
    ) -> Result<Worker, Failure> {
        let wanted = WantedShards::new(group, count)
            .maybe(options.text(OptionId::Worker), WantedShards::as_worker)
            .maybe(options.time(OptionId::GraceMs), WantedShards::with_grace)
            .maybe(
                options.time(OptionId::ReleaseTimeoutMs),
                WantedShards::with_release_timeout,
            )
            .maybe(
                options.time(OptionId::ProgressTimeoutMs),
                WantedShards::with_progress_timeout,
            );
        Ok(Worker {
            worker: Local::new("worker", options.into_client(client)?.worker(&wanted)?),
            notices: Mutex::default(),
        })
    }

    /// Waits for the first change from which `select` returns something.
    pub(crate) fn wait<T>(
        &self,
        timeout_ms: i64,
        select: fn(ShardChange) -> Option<T>,
    ) -> Result<T, Failure> {
        until_taken(self.worker.get()?, timeout_ms, |worker| {
            while let Some(event) = worker.wait_observed(Duration::ZERO, |it| self.note(it))? {
                if let Some(selected) = select(ShardChange::new(event)?) {
                    return Ok(Some(selected));
                }
            }
            Ok(None)
        })
    }

    pub(crate) fn take_notice(&self) -> Result<Response, Failure> {
        self.worker.get()?;
        locked(&self.notices).pop_front().ok_or_else(Failure::again)
    }

    fn note(&self, update: Result<&ShardLine, &Error>) {
        let mut notices = locked(&self.notices);
        if notices.len() == NOTICES {
            notices.pop_front();
        }
        notices.push_back(match update {
            Ok(line) => Response::of_line(serde_json::to_vec(line).unwrap_or_default()),
            Err(error) => Response::of_text(error.to_string()),
        });
    }
}

impl ShardChange {
    fn new(event: WorkerEvent) -> Result<ShardChange, Failure> {
        let (of, acquired) = match event {
            WorkerEvent::Acquired(owned) => {
                let of = token_of(&owned);
                let (owned, reason) = (Local::new("shard", owned), Reason::default());
                (of, Some(Shard { owned, reason }))
            }
            WorkerEvent::Stop(of) => (of, None),
            WorkerEvent::Left => return Err(Failure::ended()),
        };
        let acquired = Mutex::new(acquired);
        Ok(ShardChange { of, acquired })
    }

    pub(crate) fn take(&self) -> Option<Shard> {
        self.acquired.try_lock().ok()?.take()
    }
}

impl Shard {
    pub(crate) fn id(&self) -> ShardToken {
        token_of(&self.owned.handle)
    }

    pub(crate) fn reason(&self) -> Option<&Text> {
        self.reason.lend(self.owned.handle.reason())
    }
}

pub(super) fn token_of(owned: &OwnedShard) -> ShardToken {
    let (shard, token) = (owned.number(), owned.token());
    ShardToken { shard, token }
}
