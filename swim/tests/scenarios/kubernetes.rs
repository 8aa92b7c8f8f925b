//! Pods that find each other through one DNS name, and are replaced or scaled as Kubernetes does
//! it.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::time::Duration;

use muster_swim::sim::{Cluster, Dice, Launch, Pid};
use muster_swim::{Awaited, LockId, LockUpdate, Name, NewLock, Quorum, Time};

use crate::support::*;
use crate::verdicts::quorum;

const SERVICE: &str = "muster:7946";
const STEP: Duration = ms(10);

/// The least time that the kubelet gives a sidecar between TERM and KILL.
const GRACE: Duration = secs(2);

/// A workload in which every pod wants the same lock. Each step checks that there is at most one
/// coordinator and one holder and that tokens increase, even across different clusters.
struct Pods {
    cluster: Cluster,
    seed: u64,
    /// The pods that exist, and that DNS lists.
    listed: Vec<Pid>,
    /// When the agents of terminating pods get TERM.
    terminating: BTreeMap<Pid, Time>,
    requests: BTreeMap<Pid, LockId>,
    /// The holder of the lock, its token, and the end of its lease.
    holder: Option<(Pid, u64, Time)>,
    created: usize,
}

impl Pods {
    fn new(seed: u64, replicas: usize) -> Pods {
        let mut pods = Pods {
            cluster: Cluster::new(seed, options()),
            seed,
            listed: Vec::new(),
            terminating: BTreeMap::new(),
            requests: BTreeMap::new(),
            holder: None,
            created: 0,
        };
        for _ in 0..replicas {
            pods.create();
        }
        pods.expect_to_work(secs(15));
        pods.run_for(secs(30));
        pods
    }

    fn create(&mut self) -> Pid {
        let mut launch = Launch::numbered(self.created).seed(SERVICE);
        launch.config.expect = 3;
        self.created += 1;
        let pid = self.cluster.launch(launch);
        self.list(pid)
    }

    /// Starts a pod again with its name and its volume.
    fn recreate(&mut self, pid: Pid) -> Pid {
        let pid = self.cluster.restart(pid);
        self.list(pid)
    }

    fn list(&mut self, pid: Pid) -> Pid {
        self.listed.push(pid);
        self.publish();
        pid
    }

    fn publish(&mut self) {
        let address = |pid: &Pid| self.cluster.launched(*pid).addr;
        let addresses: Vec<SocketAddr> = self.listed.iter().map(address).collect();
        self.cluster.set_name(SERVICE, &addresses);
    }

    /// Deletes a pod whose app takes this long to exit.
    fn delete(&mut self, pid: Pid, after: Duration) {
        self.terminating.insert(pid, self.cluster.now() + after);
    }

    /// The pod and its address disappear without warning.
    fn destroy(&mut self, pid: Pid) {
        self.cluster.crash_host(pid);
        self.requests.remove(&pid);
        self.terminating.remove(&pid);
        self.listed.retain(|listed| *listed != pid);
        self.publish();
    }

    fn step(&mut self) {
        self.cluster.run_for(STEP);
        let (now, up) = (self.cluster.now(), self.cluster.up());
        for (pid, term) in self.terminating.clone() {
            if !up.contains(&pid) || now >= term + GRACE {
                self.destroy(pid);
            } else if now >= term && now < term + STEP {
                self.release(pid);
                self.cluster.leave(pid);
            }
        }
        let up = self.cluster.up();
        let decides = |pid: &&Pid| self.cluster.node(**pid).decides(self.cluster.clock(**pid));
        assert!(up.iter().filter(decides).count() <= 1, "seed {}", self.seed);
        for pid in up {
            if self.terminating.get(&pid).is_none_or(|term| now < *term) {
                self.run_app(pid);
            }
        }
    }

    fn run_app(&mut self, pid: Pid) {
        for (at, _, news) in self.cluster.take_lock_news(pid) {
            match news {
                LockUpdate::Held {
                    lock, token, until, ..
                } if self.requests.get(&pid) == Some(&lock) => {
                    let next = (pid, token.0, self.cluster.world_time(pid, until));
                    if let Some(last) = self.holder.replace(next) {
                        let is_renewal = (last.0, last.1) == (pid, token.0);
                        let is_next = last.1 < token.0 && last.2 <= at;
                        assert!(
                            is_renewal || is_next,
                            "seed {}: {last:?}, {next:?}",
                            self.seed
                        );
                    }
                    self.cluster.note_lock_read(pid, lock);
                }
                LockUpdate::Lost { .. } | LockUpdate::Refused { .. } => self.release(pid),
                LockUpdate::Held { .. } | LockUpdate::Waits { .. } | LockUpdate::Changed(_) => {}
            }
        }
        if !self.requests.contains_key(&pid) {
            let lock = NewLock {
                name: Name::new("leader").expect("a name"),
                app: None,
                value: String::new(),
                timeout: None,
            };
            let request = self.cluster.lock(pid, lock).ok();
            self.requests.extend(request.map(|request| (pid, request)));
        }
    }

    fn release(&mut self, pid: Pid) {
        if let Some(request) = self.requests.remove(&pid) {
            self.cluster.unlock(pid, request);
        }
        if let Some((_, _, until)) = self.holder.as_mut().filter(|holder| holder.0 == pid) {
            *until = self.cluster.now().min(*until);
        }
    }

    fn run_for(&mut self, duration: Duration) {
        let end = self.cluster.now() + duration;
        while self.cluster.now() < end {
            self.step();
        }
    }

    fn finish_terminating(&mut self) {
        while !self.terminating.is_empty() {
            self.step();
        }
    }

    fn works(&self) -> bool {
        let is_held = |(pid, _, until): (Pid, u64, Time)| {
            self.listed.contains(&pid) && until > self.cluster.now()
        };
        self.holder.is_some_and(is_held) && self.all_report(&self.listed, Quorum::Held)
    }

    fn all_report(&self, pids: &[Pid], state: Quorum) -> bool {
        pids.iter().all(|pid| quorum(&self.cluster, *pid) == state)
    }

    /// Within the limit, and from then on, all pods are one cluster and one of them holds the lock.
    fn expect_to_work(&mut self, limit: Duration) {
        self.finish_terminating();
        self.run_for(limit);
        let agreement = |pid: &Pid| self.cluster.node(*pid).agreement(self.cluster.clock(*pid));
        let all: Vec<_> = self.listed.iter().map(agreement).collect();
        let is_one = all
            .iter()
            .all(|of| of.conflict.is_none() && of.lineage == all[0].lineage);
        assert!(self.works() && is_one, "seed {}: {all:#?}", self.seed);
        self.cluster.check();
    }

    /// Deletes all pods. Their apps exit, and as many new pods start, at random times up to
    /// `spread`.
    fn delete_all(&mut self, spread: usize) {
        let mut dice = Dice::of_topic(self.seed, "deletion");
        let (old, mut starts) = (self.listed.clone(), Vec::new());
        let exit = dice.number(0..spread);
        for pid in old {
            let jitter = dice.number(0..[50, 500, spread][self.seed as usize % 3]);
            self.delete(pid, STEP + ms((exit + jitter) as u64));
            starts.push(self.cluster.now() + ms(dice.number(0..spread) as u64));
        }
        starts.sort();
        for start in starts {
            self.run_for(start.since(self.cluster.now().min(start)));
            self.create();
        }
    }

    /// Destroys two of three pods, and replaces them. The replacements cannot be admitted.
    fn lose_quorum(&mut self) {
        for _ in 0..2 {
            self.destroy(self.listed[0]);
        }
        self.create();
        self.create();
        self.run_for(secs(30));
        assert!(
            self.all_report(&self.listed, Quorum::Lost),
            "seed {}",
            self.seed
        );
    }
}

#[test]
fn stale_addresses_do_not_delay_a_join() {
    for seed in seeds(0..10) {
        let (mut cluster, pids) = crate::verdicts::agreed(seed, 3);
        let mut addresses: Vec<_> = (100..130).map(|at| Launch::numbered(at).addr).collect();
        let stale = addresses.iter().map(SocketAddr::ip).collect();
        cluster.network().partition(&[stale]);
        addresses.push(cluster.launched(pids[0]).addr);
        cluster.set_name(SERVICE, &addresses);
        let new = cluster.launch(Launch::numbered(3).seed(SERVICE));
        must(
            &mut cluster,
            secs(1),
            "it learns of the cluster",
            |cluster| cluster.node(new).mark().is_some(),
        );
        cluster.run_for(secs(15));
        assert_eq!(cluster.node(new).seeds()[0].last_error, None);
        cluster.check();
    }
}

#[test]
fn pods_find_each_other_soon_after_dns_catches_up() {
    for seed in seeds(0..10) {
        let mut pods = Pods::new(seed, 3);
        let old = pods.listed.clone();
        let stale: Vec<SocketAddr> = old
            .iter()
            .map(|pid| pods.cluster.launched(*pid).addr)
            .collect();
        for pid in old {
            pods.destroy(pid);
            pods.create();
        }
        pods.cluster.set_name(SERVICE, &stale);
        pods.run_for(secs(25 + seed));
        pods.publish();
        pods.expect_to_work(secs(5));
    }
}

/// There are enough new pods to form a cluster, and they may reach each other first.
#[test]
fn new_pods_form_no_second_cluster_while_the_old_one_runs() {
    for seed in seeds(0..20) {
        let mut pods = Pods::new(seed, 3);
        for _ in 0..8 {
            pods.create();
        }
        pods.expect_to_work(secs(10));
    }
}

#[test]
fn deleting_all_pods_gives_a_working_cluster() {
    for seed in seeds(0..90) {
        let mut pods = Pods::new(seed, [3, 3, 4, 5, 8][seed as usize % 5]);
        pods.delete_all(3_000);
        pods.expect_to_work(secs(40));
    }
}

#[test]
fn new_pods_do_not_inherit_the_dead_voters_of_terminating_ones() {
    for seed in seeds(0..30) {
        let mut pods = Pods::new(seed, 3);
        pods.lose_quorum();
        pods.delete_all(10_000);
        pods.expect_to_work(secs(40));
    }
}

#[test]
fn a_rollout_replaces_a_cluster_without_quorum() {
    for seed in seeds(0..10) {
        let mut pods = Pods::new(seed, 3);
        pods.lose_quorum();
        for old in pods.listed.clone() {
            let new = pods.create();
            pods.run_for(secs(3));
            // A restart of the sidecar must not bind it to the old cluster.
            pods.destroy(new);
            pods.recreate(new);
            pods.delete(old, STEP);
            pods.finish_terminating();
        }
        pods.expect_to_work(secs(40));
    }
}

/// Kubernetes lists the pods of an unreachable node until it knows that they have stopped.
#[test]
fn new_pods_wait_for_voters_that_dns_still_lists() {
    for seed in seeds(0..10) {
        let mut pods = Pods::new(seed, 3);
        let old = pods.listed.clone();
        pods.cluster.partition(&old[..2]);
        let new: Vec<Pid> = (0..3).map(|_| pods.create()).collect();
        pods.run_for(secs(20));
        pods.delete(old[2], STEP);
        pods.run_for(secs(120));
        assert!(pods.all_report(&old[..2], Quorum::Held), "seed {seed}");
        assert!(pods.all_report(&new, Quorum::Lost), "seed {seed}");
        pods.destroy(old[0]);
        pods.destroy(old[1]);
        pods.expect_to_work(secs(20));
    }
}

/// DNS may be wrong, so a member of a cluster stays bound to it, also across a restart.
#[test]
fn admitted_members_never_form_another_cluster() {
    for seed in seeds(0..5) {
        let mut pods = Pods::new(seed, 8);
        let at = pods.listed[0];
        let voters = pods
            .cluster
            .node(at)
            .agreement(pods.cluster.clock(at))
            .voters;
        for pid in pods.listed.clone() {
            let votes = voters.contains(&pods.cluster.launched(pid).name);
            pods.destroy(pid);
            if !votes {
                pods.recreate(pid);
            }
        }
        pods.run_for(secs(120));
        assert!(pods.listed.len() >= 3 && pods.all_report(&pods.listed, Quorum::Lost));
    }
}

/// `podManagementPolicy: OrderedReady` stops one pod at a time, from the highest ordinal down.
#[test]
fn a_stateful_set_that_is_scaled_from_8_to_0_to_3_in_order_works() {
    for seed in seeds(0..20) {
        let mut pods = Pods::new(seed, 8);
        let ordinals = pods.listed.clone();
        for pid in ordinals.iter().rev() {
            pods.delete(*pid, ms(10 + seed * 50));
            pods.finish_terminating();
        }
        for range in [0..3, 3..8] {
            for pid in &ordinals[range] {
                pods.recreate(*pid);
                pods.run_for(secs(2));
            }
            pods.expect_to_work(secs(20));
        }
    }
}

/// With `podManagementPolicy: Parallel` any pod may stop last. Only it knows the last decisions.
#[test]
fn low_ordinals_wait_for_high_ones_that_stopped_later() {
    for seed in seeds(0..5) {
        let mut pods = Pods::new(seed, 8);
        let ordinals = pods.listed.clone();
        for (at, pid) in ordinals.iter().enumerate() {
            pods.delete(*pid, secs(1 + 2 * at as u64));
        }
        pods.finish_terminating();
        let low: Vec<Pid> = ordinals[..3]
            .iter()
            .map(|pid| pods.recreate(*pid))
            .collect();
        pods.run_for(secs(120));
        assert!(pods.all_report(&low, Quorum::Lost), "seed {seed}");
        let awaited = pods.cluster.node(low[0]).awaits(pods.cluster.clock(low[0]));
        assert!(matches!(awaited, Some(Awaited::Voters(_))), "{awaited:?}");
        for pid in &ordinals[3..] {
            pods.recreate(*pid);
        }
        pods.expect_to_work(secs(40));
    }
}
