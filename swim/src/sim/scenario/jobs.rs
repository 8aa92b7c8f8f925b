//! Jobs under locks, which show what the faults of a scenario cost.

use std::collections::{BTreeMap, BTreeSet};

use crate::base::Time;
use crate::features::locks::{LockId, LockUpdate, NewLock};
use crate::sim::{Cluster, Condition, Pid};

/// What became of the job on one member. See [`Run::add_jobs`](super::Run::add_jobs).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct JobFate {
    /// Whether a step has selected its member.
    pub is_affected: bool,
    /// Whether it got its lock.
    pub has_run: bool,
    /// Whether it had to stop, because its lease was not renewed in time.
    pub was_terminated: bool,
}

#[derive(Debug)]
struct Job {
    pid: Pid,
    lock: LockId,
    /// When its termination grace begins, once it holds the lock.
    stops_at: Option<Time>,
    was_terminated: bool,
}

#[derive(Debug, Default)]
pub(super) struct Jobs {
    by_member: BTreeMap<usize, Job>,
    pub(super) affected: BTreeSet<usize>,
}

impl Jobs {
    pub(super) fn start(&mut self, member: usize, pid: Pid, cluster: &mut Cluster) {
        if self.by_member.contains_key(&member) || *cluster.condition(pid) != Condition::Running {
            return;
        }
        let name = cluster.launched(pid).name.clone();
        let lock = NewLock {
            name,
            app: None,
            value: String::new(),
            timeout: None,
        };
        if let Ok(lock) = cluster.lock(pid, lock) {
            let job = Job {
                pid,
                lock,
                stops_at: None,
                was_terminated: false,
            };
            self.by_member.insert(member, job);
        }
    }

    /// Reads the renewals, as `muster lock` does.
    pub(super) fn read(&mut self, cluster: &mut Cluster) {
        for job in self
            .by_member
            .values_mut()
            .filter(|job| !job.was_terminated)
        {
            for (at, _, update) in cluster.take_lock_news(job.pid) {
                job.was_terminated |= job.stops_at.is_some_and(|stop| stop <= at);
                if let LockUpdate::Held { until, lease, .. } = update {
                    let grace = cluster.node(job.pid).grace_of(lease);
                    let stop = Time::ZERO + until.since(Time::ZERO + grace);
                    job.stops_at = Some(cluster.world_time(job.pid, stop));
                    cluster.note_lock_read(job.pid, job.lock);
                }
            }
            job.was_terminated |= job.stops_at.is_some_and(|stop| stop <= cluster.now());
        }
    }

    pub(super) fn fates(&self) -> impl Iterator<Item = JobFate> {
        self.by_member.iter().map(|(member, job)| JobFate {
            is_affected: self.affected.contains(member),
            has_run: job.stops_at.is_some(),
            was_terminated: job.was_terminated,
        })
    }
}
