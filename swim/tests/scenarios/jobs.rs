//! A cluster in which every member runs a job under a lock and a worker of a shard group, and the
//! check that a fault has had no lasting effect.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use muster_swim::sim::{Cluster, Condition, Launch, Pid};
use muster_swim::{LockId, LockUpdate, Name, NewLock, ProtocolSettings, Time, WorkerUpdate};

use crate::support::*;
use crate::verdicts::{agree, coordinator};

pub(crate) struct Jobs {
    pub(crate) cluster: Cluster,
    pub(crate) pids: Vec<Pid>,
    /// When each job, and the worker, on each member must begin to stop, in simulation time.
    stops_at: BTreeMap<(Pid, Option<LockId>), Time>,
    /// The members whose work the injected faults allow to stop.
    pub(crate) may_stop: BTreeSet<Pid>,
    /// Those for which they also allow a verdict.
    may_die: BTreeSet<Name>,
    /// The least time that any of them has had left.
    pub(crate) margin: Duration,
    /// When each lock request was granted.
    pub(crate) granted: BTreeMap<(Pid, LockId), Time>,
    pub(crate) effects: Vec<String>,
    since: Time,
}

pub(crate) fn lock_of(pid: Pid) -> NewLock {
    NewLock {
        name: Name::new(&format!("job-{}", pid.0)).expect("a valid name"),
        app: None,
        value: String::new(),
        timeout: None,
    }
}

impl Jobs {
    pub(crate) fn new(seed: u64, count: usize, settings: &ProtocolSettings) -> Jobs {
        let mut cluster = Cluster::new(seed, options());
        cluster.set_tolerance(settings.clone());
        let launch = |at| Launch::numbered(at).config(settings.config.clone());
        let pids = agree(&mut cluster, count, launch);
        cluster.run_for(settings.lock_lease());
        Jobs::on(cluster, pids)
    }

    pub(crate) fn on(mut cluster: Cluster, pids: Vec<Pid>) -> Jobs {
        for pid in &pids {
            cluster.lock(*pid, lock_of(*pid)).expect("a valid request");
            // The assignment takes several datagrams.
            let worker = crate::shards::worker(&format!("group-{}", pid.0), 100);
            cluster
                .join_group(*pid, worker, 1 << 63 | u64::from(pid.0))
                .expect("a valid request");
        }
        let mut jobs = Jobs {
            since: cluster.now(),
            cluster,
            pids,
            stops_at: BTreeMap::new(),
            may_stop: BTreeSet::new(),
            may_die: BTreeSet::new(),
            margin: Duration::MAX,
            granted: BTreeMap::new(),
            effects: Vec::new(),
        };
        jobs.run(secs(3));
        assert_eq!(jobs.stops_at.len(), 2 * jobs.pids.len(), "all jobs run");
        jobs.effects.clear();
        jobs
    }

    /// The one that decides, or else the one that most others follow while it raises its ballot.
    pub(crate) fn coordinator(&self) -> Pid {
        let cluster = &self.cluster;
        let is_followed = |pid: &Pid| {
            let followers = self.others(*pid).into_iter().filter(|other| {
                let named = cluster
                    .node(*other)
                    .agreement(cluster.clock(*other))
                    .coordinator;
                named.as_ref() == Some(&cluster.launched(*pid).name)
            });
            followers.count() >= self.pids.len() / 2
        };
        coordinator(cluster)
            .or_else(|| self.pids.iter().copied().find(is_followed))
            .expect("there is a coordinator")
    }

    pub(crate) fn others(&self, pid: Pid) -> Vec<Pid> {
        self.pids
            .iter()
            .copied()
            .filter(|other| *other != pid)
            .collect()
    }

    pub(crate) fn run(&mut self, duration: Duration) {
        let end = self.cluster.now() + duration;
        while self.cluster.now() < end {
            self.cluster
                .run_for(ms(5).min(end.since(self.cluster.now())));
            let now = self.cluster.now();
            self.stops_at.retain(|(pid, what), at| {
                self.margin = self.margin.min(at.since(now));
                if *at <= now && !self.may_stop.contains(pid) {
                    let what = what.map_or("worker", |_| "job");
                    self.effects
                        .push(format!("{now:?}: the {what} on {pid:?} stops"));
                }
                now < *at
            });
            for pid in self.pids.clone() {
                if *self.cluster.condition(pid) == Condition::Running {
                    self.read(pid);
                }
            }
        }
    }

    pub(crate) fn outage(&mut self, pids: &[Pid], lasts: Duration, is_frozen: bool) {
        let set = if is_frozen {
            Cluster::set_frozen
        } else {
            Cluster::set_silent
        };
        set(&mut self.cluster, pids, true);
        self.run(lasts);
        set(&mut self.cluster, pids, false);
    }

    /// Announces a fault that exceeds the tolerance.
    pub(crate) fn may_fail(&mut self, pid: Pid) {
        self.may_stop.insert(pid);
        self.may_die.insert(self.cluster.launched(pid).name.clone());
    }

    pub(crate) fn crash_host(&mut self, pid: Pid) {
        self.may_fail(pid);
        self.cluster.crash_host(pid);
    }

    fn read(&mut self, pid: Pid) {
        let must_run = !self.may_stop.contains(&pid);
        for (at, _, news) in self.cluster.take_lock_news(pid) {
            if let LockUpdate::Held {
                lock, until, lease, ..
            } = news
            {
                self.cluster.note_lock_read(pid, lock);
                self.granted.entry((pid, lock)).or_insert(at);
                self.renew((pid, Some(lock)), until, lease);
            } else if must_run && !matches!(news, LockUpdate::Waits { .. }) {
                self.effects.push(format!("{at:?}: {news:?} on {pid:?}"));
            }
        }
        for (at, _, worker, update) in self.cluster.take_worker_updates(pid) {
            self.cluster.note_worker_read(pid, worker);
            if let WorkerUpdate::Held { until, lease, .. } = update {
                self.renew((pid, None), until, lease);
            }
            if must_run
                && !matches!(&update, WorkerUpdate::Held { acquired, .. } if acquired.is_empty())
            {
                self.effects.push(format!("{at:?}: {update:?} on {pid:?}"));
            }
        }
    }

    fn renew(&mut self, (pid, what): (Pid, Option<LockId>), until: Time, lease: Duration) {
        let grace = self.cluster.node(pid).grace_of(lease);
        let stop = Time::ZERO + until.since(Time::ZERO + grace);
        self.stops_at
            .insert((pid, what), self.cluster.world_time(pid, stop));
    }

    /// Fails on any verdict, new instance, lost lock, moved shard or terminated job.
    pub(crate) fn assert_no_harm(&mut self, what: &str) {
        let kinds = ["member-dead", "member-left", "member-up", "self-removed"];
        for pid in self
            .pids
            .iter()
            .filter(|pid| self.cluster.up().contains(pid))
        {
            for event in self.cluster.events(*pid) {
                let (at, kind, of) = (event.time, event.kind.as_str(), &event.member.name);
                if at >= self.since && kinds.contains(&kind) && !self.may_die.contains(of) {
                    self.effects.push(format!("{at:?}: {kind} {of} on {pid:?}"));
                }
            }
        }
        self.effects.truncate(5);
        assert!(self.effects.is_empty(), "{what}: {:?}", self.effects);
    }

    /// Fails on any harm, and unless all members see each other as alive again.
    pub(crate) fn assert_no_lasting_effect(&mut self, what: &str) {
        self.run(secs(20));
        self.assert_no_harm(what);
        assert!(
            self.cluster.is_unanimous() && self.cluster.agrees(),
            "{what}"
        );
        self.cluster.check();
    }
}
