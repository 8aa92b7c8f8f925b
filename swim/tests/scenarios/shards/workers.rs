//! Simulated workers, which record what they believe.
//!
//! Each behaves as badly as is allowed: it works on its shards until the last moment of its lease,
//! even if its agent is gone. It resumes when the agent restarts.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use muster_swim::sim::{Cluster, Condition, Pid};
use muster_swim::{
    Failure, FailureKind, NewWorker, Time, Token, WaitReason, WorkerId, WorkerSecret, WorkerUpdate,
};

use crate::locks::checker::{Histories, Note, Table};
use crate::support::ms;

#[derive(Default)]
pub(crate) struct Workers {
    pub(crate) all: Vec<Worker>,
    histories: Histories,
    /// The number of acquisitions so far.
    pub(crate) acquired: u64,
    pub(crate) resumed: usize,
}

pub(crate) struct Worker {
    pub(crate) pid: Pid,
    pub(crate) id: WorkerId,
    pub(crate) new: NewWorker,
    pub(crate) owned: BTreeMap<u32, Ownership>,
    /// How long it takes to stop working on a revoked shard.
    pub(crate) slowness: Duration,
    /// The shards whose work fails on it, a moment after the start.
    pub(crate) broken: BTreeSet<u32>,
    pub(crate) failures: usize,
    /// Whether it is suspended, and reads nothing.
    pub(crate) is_paused: bool,
    pub(crate) waiting: Option<WaitReason>,
    /// Its last notification, if it has had one.
    pub(crate) last: Option<WorkerUpdate>,
    pub(crate) until: Time,
    pub(crate) is_leaving: bool,
    /// It has stopped all work, and closes its request as soon as its agent runs.
    pub(crate) is_stopped: bool,
    is_closed: bool,
    secret: Option<WorkerSecret>,
    unread: Vec<(Time, u64, WorkerUpdate)>,
    /// The releases that its agent has not received yet.
    released: Vec<(u32, Token)>,
}

pub(crate) struct Ownership {
    pub(crate) token: Token,
    number: u64,
    since: Time,
    /// The history that granted it. Members that lost all their storage form a new cluster, whose
    /// shards are unrelated.
    family: u64,
    /// When the work on it stops, if it is revoked.
    pub(crate) stops: Option<Time>,
}

fn runs(cluster: &Cluster, pid: Pid) -> bool {
    *cluster.condition(pid) == Condition::Running
}

impl Worker {
    /// Stops the work on a shard, and records for how long it has believed that it owns it.
    fn stop(&mut self, shard: u32, end: Note, histories: &mut Histories, now: Time) {
        let Some(owned) = self.owned.remove(&shard) else {
            return;
        };
        let name = format!("{}/{shard} of {:x}", self.new.group, owned.family);
        let (token, until) = (owned.token.0, self.until.as_nanos());
        let held = Note::Held { token, until };
        histories.note(owned.since.as_nanos(), owned.number, &name, held);
        histories.note(now.as_nanos(), owned.number, &name, end);
        self.released.push((shard, owned.token));
    }

    fn stop_all(&mut self, end: &Note, histories: &mut Histories, now: Time) {
        for shard in self.owned.keys().copied().collect::<Vec<_>>() {
            self.stop(shard, end.clone(), histories, now);
        }
        self.is_stopped = true;
    }

    /// Resumes if its agent has been restarted under the same name and address.
    fn resume(&mut self, cluster: &mut Cluster) -> bool {
        let place = |pid| (&cluster.launched(pid).name, cluster.launched(pid).addr);
        let is_next = |pid: &Pid| runs(cluster, *pid) && place(*pid) == place(self.pid);
        let (Some(pid), Some(secret)) = (cluster.processes().find(is_next), &self.secret) else {
            return false;
        };
        let owned = self.owned.iter().map(|(shard, of)| (*shard, of.token));
        let owned: Vec<(u32, Token)> = owned.collect();
        let resumed = cluster.resume_worker(pid, self.new.clone(), (secret, self.until), &owned);
        if resumed.is_ok() {
            self.pid = pid;
            self.released.clear();
        }
        resumed.is_ok()
    }
}

impl Workers {
    /// Starts a worker, and returns its number.
    pub(crate) fn start(&mut self, cluster: &mut Cluster, pid: Pid, new: NewWorker) -> usize {
        // The ids differ from those of earlier workers in the same cluster.
        let first = self.all.first().map(|first| first.id.0);
        let id =
            WorkerId(first.unwrap_or(1 << 63 | cluster.now().as_nanos()) + self.all.len() as u64);
        let refusal = cluster.join_group(pid, new.clone(), id.0).err();
        self.all.push(Worker {
            pid,
            id,
            new,
            owned: BTreeMap::new(),
            slowness: Duration::ZERO,
            broken: BTreeSet::new(),
            failures: 0,
            is_paused: false,
            waiting: None,
            until: Time::ZERO,
            is_leaving: false,
            is_stopped: refusal.is_some(),
            is_closed: refusal.is_some(),
            last: refusal.map(WorkerUpdate::Refused),
            secret: None,
            unread: Vec::new(),
            released: Vec::new(),
        });
        self.all.len() - 1
    }

    pub(crate) fn kill(&mut self, cluster: &mut Cluster, number: usize) {
        self.all[number].stop_all(&Note::Over, &mut self.histories, cluster.now());
        self.advance(number, cluster);
    }

    /// The numbers of the workers that have not stopped.
    pub(crate) fn live(&self) -> Vec<usize> {
        let numbers = 0..self.all.len();
        numbers.filter(|at| !self.all[*at].is_stopped).collect()
    }

    /// Lets each worker read its notifications, and act on them.
    pub(crate) fn step(&mut self, cluster: &mut Cluster) {
        for pid in cluster.processes().collect::<Vec<_>>() {
            for (at, lineage, id, update) in cluster.take_worker_updates(pid) {
                let number = self
                    .all
                    .first()
                    .and_then(|first| id.0.checked_sub(first.id.0));
                let worker = number.and_then(|number| self.all.get_mut(number as usize));
                if let Some(worker) = worker.filter(|worker| worker.pid == pid) {
                    let family = lineage.map_or(0, |of| of.family);
                    worker.unread.push((at, family, update));
                }
            }
        }
        for number in 0..self.all.len() {
            self.advance(number, cluster);
        }
    }

    fn advance(&mut self, number: usize, cluster: &mut Cluster) {
        let (worker, now) = (&mut self.all[number], cluster.now());
        if worker.is_closed || worker.is_paused && !worker.is_stopped {
            return;
        }
        let unread = std::mem::take(&mut worker.unread);
        let has_read = !unread.is_empty();
        for (since, family, update) in unread {
            match update {
                _ if worker.is_stopped => {}
                WorkerUpdate::Waiting(reason) => worker.waiting = Some(reason),
                WorkerUpdate::Held {
                    acquired,
                    until,
                    secret,
                    ..
                } => {
                    worker.until = cluster.world_time(worker.pid, until);
                    worker.secret = secret.or(worker.secret.take());
                    for (shard, token) in acquired {
                        self.acquired += 1;
                        let (number, stops) = (self.acquired, None);
                        let owned = Ownership {
                            token,
                            number,
                            since,
                            family,
                            stops,
                        };
                        let before = worker.owned.insert(shard, owned);
                        assert!(before.is_none(), "shard {shard} was acquired twice");
                        worker.waiting = None;
                    }
                }
                WorkerUpdate::Revoked { shards, .. } => {
                    for (shard, token) in shards {
                        let owned = worker.owned.get_mut(&shard);
                        if let Some(owned) = owned.filter(|owned| owned.token == token) {
                            owned.stops.get_or_insert(now + worker.slowness);
                        }
                    }
                }
                WorkerUpdate::Lost(_) | WorkerUpdate::Refused(_) | WorkerUpdate::Left => {
                    worker.last = Some(update);
                    worker.stop_all(&Note::Over, &mut self.histories, now);
                }
            }
        }
        let is_due = |(_, of): &(&u32, &Ownership)| of.stops.is_some_and(|at| at <= now);
        let due = worker.owned.iter().filter(is_due).map(|(shard, _)| *shard);
        for shard in due.collect::<Vec<_>>() {
            worker.stop(shard, Note::Over, &mut self.histories, now);
        }
        let (pid, id) = (worker.pid, worker.id);
        if runs(cluster, pid) && worker.is_stopped {
            worker.is_closed = true;
            cluster.close_worker(pid, id);
        } else if runs(cluster, pid) {
            if worker.is_leaving {
                cluster.leave_group(pid, id).expect("it is connected");
            }
            let has_failed = |(shard, of): &(&u32, &Ownership)| {
                worker.broken.contains(shard) && of.since + ms(50) <= now
            };
            let failure = Failure::new(FailureKind::Error, "no database");
            let failed = worker.owned.iter().filter(has_failed);
            let failed: Vec<_> = failed
                .map(|(shard, of)| (*shard, of.token, failure.clone()))
                .collect();
            for (shard, ..) in &failed {
                worker.stop(*shard, Note::Over, &mut self.histories, now);
                worker.failures += 1;
            }
            if !failed.is_empty() {
                cluster.fail_shards(pid, id, failed).expect("it owned them");
            }
            if !worker.released.is_empty() {
                let released = std::mem::take(&mut worker.released);
                let accepted = cluster.release_shards(pid, id, &released);
                accepted.expect("it owned them");
            }
            if has_read {
                cluster.note_worker_read(pid, id);
            }
        } else if *cluster.condition(pid) != Condition::Paused {
            if worker.is_stopped || worker.secret.is_none() || worker.until <= now {
                worker.stop_all(&Note::Alone, &mut self.histories, now);
                worker.is_closed = true;
            } else {
                self.resumed += usize::from(worker.resume(cluster));
            }
        }
    }

    /// Advances the time in steps, after each of which the workers act.
    pub(crate) fn run(&mut self, cluster: &mut Cluster, time: Duration, step: Duration) {
        let end = cluster.now() + time;
        while cluster.now() < end {
            cluster.run_for(step);
            self.step(cluster);
        }
    }

    /// The table of a group as its live workers see it. Those that are not eligible count only if
    /// they own shards.
    pub(crate) fn table(&self, group: &str) -> Table {
        let mut table = Table::default();
        for (number, worker) in (0..).zip(&self.all) {
            if worker.is_stopped || worker.new.group.as_str() != group {
                continue;
            }
            table.count = worker.new.count;
            let is_eligible = !worker.is_leaving
                && !matches!(
                    worker.waiting,
                    Some(WaitReason::Drained | WaitReason::NameInUse | WaitReason::CrashLoop)
                );
            if is_eligible || !worker.owned.is_empty() {
                let owned = worker.owned.iter().map(|(shard, of)| (*shard, of.token.0));
                table.workers.insert(number, owned.collect());
            }
        }
        table
    }

    /// Runs until a group is evenly owned, and returns how long that took.
    pub(crate) fn settle(
        &mut self,
        cluster: &mut Cluster,
        group: &str,
        limit: Duration,
    ) -> Duration {
        let (start, step) = (cluster.now(), (limit / 500).max(ms(1)));
        loop {
            self.run(cluster, step, step);
            let (faults, took) = (self.table(group).faults(), cluster.now() - start);
            let mut owned = self.all.iter().flat_map(|worker| worker.owned.values());
            if faults.is_empty() && owned.all(|owned| owned.stops.is_none()) {
                return took;
            }
            assert!(took < limit, "expected within {limit:?}: no {faults:?}");
        }
    }

    /// Stops all workers, and checks that no shard ever had two owners or a smaller token.
    pub(crate) fn finish(&mut self, cluster: &mut Cluster) {
        for number in 0..self.all.len() {
            self.kill(cluster, number);
        }
        assert_eq!(self.histories.faults(), [] as [String; 0]);
    }
}
