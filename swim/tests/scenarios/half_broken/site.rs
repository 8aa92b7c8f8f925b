//! A cluster in which every host runs an endpoint, a worker and a candidate for one lock.

use std::collections::BTreeMap;
use std::time::Duration;

use muster_swim::sim::{Cluster, Launch, Pid};
use muster_swim::{LockId, LockUpdate, Name, NewLock, Time};

use crate::services::{GRACE, checked, listed, serve};
use crate::shards::worker;
use crate::shards::workers::Workers;
use crate::support::*;
use crate::verdicts::{agreed_with, coordinator};

const STEP: Duration = ms(50);

pub(super) struct Site {
    pub(super) cluster: Cluster,
    /// The coordinator of the start is first.
    pub(super) pids: Vec<Pid>,
    pub(super) workers: Workers,
    requests: BTreeMap<Pid, LockId>,
    pub(super) leader: Option<Pid>,
    /// The hosts on which the lock or a shard has ended, and when.
    pub(super) stops: Vec<(Time, Pid)>,
    /// Each host's lists of the service, with the times of their changes.
    pub(super) lists: BTreeMap<Pid, Vec<(Time, String)>>,
    /// When each job last ran, and the longest time for which any did not.
    last_run: BTreeMap<Option<u32>, Time>,
    pub(super) longest_pause: Duration,
    owners: BTreeMap<u32, Pid>,
}

pub(super) fn lock_name() -> Name {
    Name::new("leader").expect("a valid name")
}

impl Site {
    /// The host at the position `leader` holds the lock.
    pub(super) fn new(seed: u64, count: usize, leader: usize) -> Site {
        Site::of(agreed_with(seed, count, Launch::numbered), leader)
    }

    pub(super) fn of((cluster, mut pids): (Cluster, Vec<Pid>), leader: usize) -> Site {
        pids.sort_by_key(|pid| coordinator(&cluster) != Some(*pid));
        let mut site = Site {
            cluster,
            pids: pids.clone(),
            workers: Workers::default(),
            requests: BTreeMap::new(),
            leader: None,
            stops: Vec::new(),
            lists: BTreeMap::new(),
            last_run: BTreeMap::new(),
            longest_pause: Duration::ZERO,
            owners: BTreeMap::new(),
        };
        site.request_lock(pids[leader]);
        for pid in &pids {
            site.cluster.open_catalog(*pid, GRACE);
            serve(&mut site.cluster, *pid, "web", &checked("web", 80));
        }
        site.run(secs(5));
        for pid in pids.iter().filter(|pid| **pid != pids[leader]) {
            site.request_lock(*pid);
        }
        site.run(secs(5));
        assert_eq!(site.leader, Some(pids[leader]));
        assert!(pids.iter().all(|pid| site.owns_shard(*pid)));
        site.stops.clear();
        site.lists.clear();
        site.longest_pause = Duration::ZERO;
        site
    }

    pub(super) fn owns_shard(&self, pid: Pid) -> bool {
        self.owners.values().any(|owner| *owner == pid)
    }

    pub(super) fn runs_all_jobs(&self) -> bool {
        self.leader.is_some() && self.owners.len() == self.pids.len()
    }

    pub(super) fn name(&self, pid: Pid) -> &str {
        self.cluster.launched(pid).name.as_str()
    }

    pub(super) fn is_listed(&self, at: Pid, host: Pid) -> bool {
        let list = listed(&self.cluster, at);
        list.split(' ').any(|name| name == self.name(host))
    }

    pub(super) fn has_complete_lists(&self) -> bool {
        let is_complete = |at: &Pid| self.pids.iter().all(|host| self.is_listed(*at, *host));
        self.pids.iter().all(is_complete)
    }

    pub(super) fn run(&mut self, time: Duration) {
        let end = self.cluster.now() + time;
        while self.cluster.now() < end {
            self.workers.run(&mut self.cluster, STEP, STEP);
            for pid in self.pids.clone() {
                self.tend_candidate(pid);
                self.tend_worker(pid);
                let (list, seen) = (
                    listed(&self.cluster, pid),
                    self.lists.entry(pid).or_default(),
                );
                if seen.last().is_none_or(|(_, last)| *last != list) {
                    seen.push((self.cluster.now(), list));
                }
            }
            self.observe_jobs();
        }
    }

    fn request_lock(&mut self, pid: Pid) {
        let new = NewLock {
            name: lock_name(),
            app: None,
            value: String::new(),
            timeout: None,
        };
        let request = self.cluster.lock(pid, new).expect("a valid request");
        self.requests.insert(pid, request);
    }

    fn tend_candidate(&mut self, pid: Pid) {
        let Some(request) = self.requests.get(&pid).copied() else {
            return;
        };
        let mut is_over = self.cluster.node(pid).locks().is_moving(request);
        for update in self.cluster.take_news_of_lock(pid, request) {
            is_over |= matches!(update, LockUpdate::Lost { .. });
            if matches!(update, LockUpdate::Held { .. }) {
                self.leader = Some(pid);
                self.cluster.note_lock_read(pid, request);
            }
        }
        if is_over {
            self.leader.take_if(|leader| *leader == pid);
            self.stops.push((self.cluster.now(), pid));
            self.cluster.unlock(pid, request);
            self.request_lock(pid);
        }
    }

    fn tend_worker(&mut self, pid: Pid) {
        if !self
            .workers
            .all
            .iter()
            .any(|it| it.pid == pid && !it.is_stopped)
        {
            let new = worker("jobs", self.pids.len() as u32);
            self.workers.start(&mut self.cluster, pid, new);
        }
    }

    fn observe_jobs(&mut self) {
        let (now, all) = (self.cluster.now(), self.workers.all.iter());
        let owners = all.flat_map(|it| it.owned.keys().map(|shard| (*shard, it.pid)));
        for (shard, owner) in std::mem::replace(&mut self.owners, owners.collect()) {
            if self.owners.get(&shard) != Some(&owner) {
                self.stops.push((now, owner));
            }
        }
        let shards = self.owners.keys().map(|shard| Some(*shard));
        for job in shards.chain(self.leader.map(|_| None)) {
            self.last_run.insert(job, now);
        }
        let pauses = self.last_run.values().map(|at| now.since(*at));
        self.longest_pause = pauses.fold(self.longest_pause, Duration::max);
    }
}
