//! A cluster in which every member runs a job under a lock and a worker of a shard group, and the
//! check that a fault has had no lasting effect.

use std::collections::BTreeMap;
use std::time::Duration;

use muster_swim::sim::{Cluster, Condition, Launch, Pid};
use muster_swim::{LockId, LockUpdate, Name, NewLock, ProtocolSettings, Time, WorkerUpdate};

use crate::support::*;
use crate::verdicts::{agree, coordinator};

pub(super) struct Jobs {
    pub(super) cluster: Cluster,
    pub(super) pids: Vec<Pid>,
    /// When the job and the worker on each member must begin to stop, in simulation time.
    stops_at: BTreeMap<(Pid, &'static str), Time>,
    /// The least time that any of them has had left.
    pub(super) margin: Duration,
    /// When each lock request was granted.
    pub(super) granted: BTreeMap<(Pid, LockId), Time>,
    pub(super) effects: Vec<String>,
    since: Time,
}

pub(super) fn lock_of(pid: Pid) -> NewLock {
    NewLock {
        name: Name::new(&format!("job-{}", pid.0)).expect("a valid name"),
        app: None,
        value: String::new(),
        timeout: None,
    }
}

impl Jobs {
    pub(super) fn new(seed: u64, count: usize, settings: &ProtocolSettings) -> Jobs {
        let mut cluster = Cluster::new(seed, options());
        cluster.set_tolerance(settings.clone());
        let launch = |at| Launch::numbered(at).config(settings.config.clone());
        let pids = agree(&mut cluster, count, launch);
        cluster.run_for(settings.lock_lease());
        Jobs::on(cluster, pids)
    }

    pub(super) fn on(mut cluster: Cluster, pids: Vec<Pid>) -> Jobs {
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
            margin: Duration::MAX,
            granted: BTreeMap::new(),
            effects: Vec::new(),
        };
        jobs.run(secs(3));
        assert_eq!(jobs.stops_at.len(), 2 * jobs.pids.len(), "all jobs run");
        jobs.effects.clear();
        jobs
    }

    pub(super) fn coordinator(&self) -> Pid {
        coordinator(&self.cluster).expect("there is a coordinator")
    }

    pub(super) fn others(&self, pid: Pid) -> Vec<Pid> {
        self.pids
            .iter()
            .copied()
            .filter(|other| *other != pid)
            .collect()
    }

    pub(super) fn run(&mut self, duration: Duration) {
        let end = self.cluster.now() + duration;
        while self.cluster.now() < end {
            self.cluster
                .run_for(ms(5).min(end.since(self.cluster.now())));
            let now = self.cluster.now();
            self.stops_at.retain(|(pid, what), at| {
                self.margin = self.margin.min(at.since(now));
                if *at <= now {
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

    pub(super) fn outage(&mut self, pids: &[Pid], lasts: Duration, is_frozen: bool) {
        let set = if is_frozen {
            Cluster::set_frozen
        } else {
            Cluster::set_silent
        };
        set(&mut self.cluster, pids, true);
        self.run(lasts);
        set(&mut self.cluster, pids, false);
    }

    fn read(&mut self, pid: Pid) {
        for (at, _, news) in self.cluster.take_lock_news(pid) {
            if let LockUpdate::Held {
                lock, until, lease, ..
            } = news
            {
                self.cluster.note_lock_read(pid, lock);
                self.granted.entry((pid, lock)).or_insert(at);
                self.renew((pid, "job"), until, lease);
            } else if !matches!(news, LockUpdate::Waits { .. }) {
                self.effects.push(format!("{at:?}: {news:?} on {pid:?}"));
            }
        }
        for (at, _, worker, update) in self.cluster.take_worker_updates(pid) {
            self.cluster.note_worker_read(pid, worker);
            if let WorkerUpdate::Held { until, lease, .. } = update {
                self.renew((pid, "worker"), until, lease);
            }
            if !matches!(&update, WorkerUpdate::Held { acquired, .. } if acquired.is_empty()) {
                self.effects.push(format!("{at:?}: {update:?} on {pid:?}"));
            }
        }
    }

    fn renew(&mut self, (pid, what): (Pid, &'static str), until: Time, lease: Duration) {
        let grace = self.cluster.node(pid).settings().grace_within(lease);
        let stop = Time::ZERO + until.since(Time::ZERO + grace);
        self.stops_at
            .insert((pid, what), self.cluster.world_time(pid, stop));
    }

    /// Fails on any verdict, new instance, lost lock, moved shard or terminated job, and unless all
    /// members see each other as alive again.
    pub(super) fn assert_no_lasting_effect(&mut self, what: &str) {
        self.run(secs(20));
        for kind in ["member-dead", "member-left", "member-up", "self-removed"] {
            let events = all_events(&self.cluster, kind, self.since);
            self.effects
                .extend(events.into_iter().map(|(_, event)| event));
        }
        self.effects.truncate(5);
        assert!(self.effects.is_empty(), "{what}: {:#?}", self.effects);
        assert!(
            self.cluster.is_unanimous() && self.cluster.agrees(),
            "{what}"
        );
        self.cluster.check();
    }
}
