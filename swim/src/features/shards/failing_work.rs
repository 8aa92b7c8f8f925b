//! Shards whose work fails, and the workers that are to blame (design: Shards).
//!
//! A failure alone does not show whether the shard or its worker is at fault. So a shard that keeps
//! failing is *displaced*: it goes from worker to worker, outside of the balance. Only when it has
//! worked on another worker are those on which it failed put on *probation*.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

use super::group::{Group, Identity, Serial, Slot};
use crate::base::Time;
use crate::features::leases::{Failure, FailureKind};

/// A shard moves on after this many errors on one worker.
const TRIES: u32 = 3;

/// The number of workers whose failures are remembered per shard.
const WORKERS: usize = 16;

/// The shortest and the longest time for which work must run to count as working.
const PROOF: (Duration, Duration) = (Duration::from_secs(10), Duration::from_secs(600));

/// The first and the longest pause of a shard that has failed on more than one worker.
const PAUSE: (Duration, Duration) = (Duration::from_secs(1), Duration::from_secs(16));

/// The first and the longest time for which a worker on probation gets no more shards.
const HOLD: (Duration, Duration) = (Duration::from_secs(10), Duration::from_secs(300));

/// The failures of one shard since it last worked.
#[derive(Clone, Debug)]
pub(super) struct Trouble {
    pub(super) count: u32,
    /// The last failure, its worker and its time.
    pub(super) last: (Failure, Arc<Identity>, Time),
    /// The worker on which it failed first, whose load it stays part of.
    pub(super) home: Serial,
    /// It has no owner until then.
    pub(super) retry_at: Time,
    since: Time,
    /// The worker with the latest failure is last.
    strikes: VecDeque<Strikes>,
    /// How often it has used up its tries on a worker.
    moves: u32,
    /// The longest run that ended in a failure. The first may have worked for days, so it counts
    /// only while there is no other.
    longest_run: Duration,
    /// Whether it was revoked since its last failure. It must then not go back to that worker,
    /// which would have to give up a shard again.
    pub(super) is_revoked: bool,
}

#[derive(Clone, Copy, Debug)]
struct Strikes {
    worker: Serial,
    count: u32,
    last: Time,
}

/// The state of a worker whose shards failed on it, and then worked elsewhere.
#[derive(Clone, Copy, Debug)]
pub(super) struct Probation {
    /// It gets no more shards until then, and after that one on trial.
    pub(super) until: Time,
    since: Time,
    /// How long a shard must work on it to end the probation.
    proof: Duration,
    rounds: u32,
}

fn doubled((first, longest): (Duration, Duration), times: u32) -> Duration {
    longest.min(first * (1 << times.min(16)))
}

impl Trouble {
    /// Adds a failure that ended a run of this length.
    pub(super) fn record(
        trouble: &mut Option<Box<Trouble>>,
        (worker, identity): (Serial, Arc<Identity>),
        (failure, run): (Failure, Duration),
        now: Time,
    ) {
        let (kind, last) = (failure.kind, (failure, identity, now));
        let trouble = trouble.get_or_insert_with(|| {
            Box::new(Trouble {
                count: 0,
                last: last.clone(),
                home: worker,
                retry_at: now,
                since: now,
                strikes: VecDeque::new(),
                moves: 0,
                longest_run: run,
                is_revoked: false,
            })
        });
        (trouble.last, trouble.count) = (last, trouble.count.saturating_add(1));
        trouble.is_revoked = false;
        trouble.longest_run = match trouble.count {
            0..=2 => run,
            _ => trouble.longest_run.max(run),
        };
        // A check or a deadline has already given the work several chances.
        let count = match (trouble.strikes_of(worker) + 1, kind) {
            (count, FailureKind::Error) => count,
            (count, FailureKind::CheckFailed | FailureKind::Stalled) => {
                count.next_multiple_of(TRIES)
            }
        };
        let strikes = &mut trouble.strikes;
        strikes.retain(|of| of.worker != worker);
        strikes.drain(..strikes.len().saturating_sub(WORKERS - 1));
        strikes.push_back(Strikes {
            worker,
            count,
            last: now,
        });
        if count.is_multiple_of(TRIES) {
            let pause = trouble.moves.checked_sub(1).map(|n| doubled(PAUSE, n));
            trouble.retry_at = now + pause.unwrap_or_default();
            trouble.moves += 1;
        }
    }

    pub(super) fn is_displaced(&self) -> bool {
        self.moves > 0
    }

    /// The worker that has tries left.
    pub(super) fn stays_with(&self) -> Option<Serial> {
        let last = self.strikes.back()?;
        (!last.count.is_multiple_of(TRIES) && !self.is_revoked).then_some(last.worker)
    }

    /// How often it has used up its tries on this worker.
    pub(super) fn rounds_on(&self, worker: Serial) -> u32 {
        self.strikes_of(worker) / TRIES
    }

    fn strikes_of(&self, worker: Serial) -> u32 {
        let found = self.strikes.iter().find(|of| of.worker == worker);
        found.map_or(0, |of| of.count)
    }

    /// How long it must run to count as working. A worker's own back-off doubles a run's length.
    fn proof(&self) -> Duration {
        self.longest_run.saturating_mul(3).clamp(PROOF.0, PROOF.1)
    }
}

impl Slot {
    /// When its trouble ends, unless it fails again.
    fn proven_at(&self) -> Option<Time> {
        let proof = self.trouble.as_ref()?.proof();
        self.holder.owner().map(|_| self.since + proof)
    }
}

impl Probation {
    /// Whether this shard is the worker's trial, with an outcome that is still open.
    pub(super) fn is_trial(&self, slot: &Slot) -> bool {
        match slot.trouble.as_ref().filter(|of| of.is_displaced()) {
            Some(trouble) => trouble.since >= self.since && trouble.moves == 1,
            None => slot.since > self.since,
        }
    }
}

impl Group {
    /// Ends the trouble of the shards that work, and begins or ends the probation of workers.
    pub(super) fn review_failures(&mut self, now: Time) {
        for shard in 0..self.slots.len() {
            let slot = &mut self.slots[shard];
            let is_proven = slot.proven_at().is_some_and(|at| at <= now);
            let trouble = slot.trouble.take_if(|_| is_proven);
            let Some((trouble, (owner, _))) = trouble.zip(slot.holder.owner()) else {
                continue;
            };
            // If it has failed here too, the cause was common to the workers, and has gone.
            if trouble.strikes_of(owner) == 0 {
                for strikes in trouble.strikes.iter().filter(|of| of.count >= TRIES) {
                    self.blame(strikes, trouble.proof(), now);
                }
            }
        }
        let workers = self.sessions.keys().copied();
        let passed = workers.filter(|of| self.passes_at(*of).is_some_and(|at| at <= now));
        for worker in passed.collect::<Vec<_>>() {
            self.session_mut(worker).probation = None;
        }
    }

    fn blame(&mut self, strikes: &Strikes, proof: Duration, now: Time) {
        let Some(session) = self.sessions.get(&strikes.worker) else {
            return;
        };
        let mut starts = session
            .shards
            .iter()
            .map(|of| self.slots[*of as usize].since);
        let has_recovered = starts.any(|at| at > strikes.last && now.since(at) >= proof / 2);
        if has_recovered || session.probation.is_some_and(|of| now < of.until) {
            return;
        }
        let rounds = session.probation.map_or(0, |of| of.rounds + 1);
        self.session_mut(strikes.worker).probation = Some(Probation {
            until: now + doubled(HOLD, rounds),
            since: now,
            proof,
            rounds,
        });
    }

    /// When a worker's probation ends, unless its trial fails.
    fn passes_at(&self, worker: Serial) -> Option<Time> {
        let session = &self.sessions[&worker];
        let probation = session.probation?;
        let slots = session.shards.iter().map(|of| &self.slots[*of as usize]);
        let trials = slots.filter(|slot| slot.trouble.is_none() && probation.is_trial(slot));
        trials.map(|slot| slot.since + probation.proof).min()
    }

    /// The times at which a review may change something, or a pause ends.
    pub(super) fn review_times(&self) -> impl Iterator<Item = Time> {
        let slots = self.slots.iter();
        let slots = slots.filter_map(|slot| Some((slot, slot.trouble.as_ref()?)));
        let shards = slots.map(|(slot, trouble)| slot.proven_at().unwrap_or(trouble.retry_at));
        let workers = self.sessions.iter().flat_map(|(serial, session)| {
            let held = session.probation.map(|probation| probation.until);
            held.into_iter().chain(self.passes_at(*serial))
        });
        shards.chain(workers)
    }
}
