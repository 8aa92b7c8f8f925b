//! Shard groups under random faults.

use muster_swim::Name;
use muster_swim::sim::{Cluster, Condition, Dice, Pid};

use super::regressions::REGRESSIONS;
use crate::shards::worker;
use crate::shards::workers::Workers;
use crate::support::*;

const GROUPS: [(&str, u32); 2] = [("few", 3), ("many", 20)];

/// Workers that start, leave, die, stall, fail and release at random.
pub(super) struct Churn {
    dice: Dice,
    workers: Workers,
}

/// The members that run.
fn hosts(cluster: &Cluster) -> Vec<Pid> {
    let is_host = |pid: &Pid| *cluster.condition(*pid) == Condition::Running;
    cluster.up().into_iter().filter(is_host).collect()
}

impl Churn {
    /// Half of the runs have workers. Regression seeds have none, so that they keep reproducing
    /// their original runs.
    pub(super) fn new(seed: u64) -> Option<Churn> {
        let mut dice = Dice::of_topic(seed, "shards");
        let kept = REGRESSIONS.iter().any(|(kept, _)| *kept == seed);
        let workers = Workers::default();
        (dice.chance(0.5) && !kept).then_some(Churn { dice, workers })
    }

    pub(super) fn step(&mut self, cluster: &mut Cluster) {
        let (dice, workers) = (&mut self.dice, &mut self.workers);
        let (hosts, live) = (hosts(cluster), workers.live());
        if live.len() < 8 && !hosts.is_empty() && dice.chance(0.3) {
            let (group, count) = *dice.pick(&GROUPS);
            let mut new = worker(group, count + u32::from(dice.chance(0.03)));
            new.is_resumable = dice.chance(0.8);
            new.release_timeout = *dice.pick(&[secs(1), secs(30)]);
            if dice.chance(0.5) {
                new.name = Name::new(&format!("w{}", dice.number(0..6))).ok();
                new.grace = *dice.pick(&[secs(0), secs(2)]);
            }
            let number = workers.start(cluster, *dice.pick(&hosts), new);
            workers.all[number].slowness = *dice.pick(&[ms(0), ms(0), ms(300), ms(1_500)]);
        }
        for number in live {
            let worker = &mut workers.all[number];
            worker.is_paused ^= dice.chance(if worker.is_paused { 0.03 } else { 0.002 });
            worker.is_leaving |= dice.chance(0.005);
            if dice.chance(0.004) {
                worker.broken = (0..dice.number(0..4) as u32).collect();
            }
            if let Some(owned) = worker
                .owned
                .values_mut()
                .next()
                .filter(|_| dice.chance(0.1))
            {
                owned.stops = Some(cluster.now());
            }
            if dice.chance(0.003) {
                workers.kill(cluster, number);
            }
        }
        workers.step(cluster);
    }

    /// Once the faults have ended, the surviving workers share their groups evenly. Then it stops
    /// them, and checks that no shard ever had two owners.
    pub(super) fn finish(mut self, cluster: &mut Cluster) {
        let workers = &mut self.workers;
        for worker in &mut workers.all {
            (worker.is_paused, worker.slowness) = (false, ms(0));
        }
        // After three failures, a worker may be on probation, and held back for minutes.
        for number in workers.live() {
            workers.all[number].broken.clear();
            if workers.all[number].failures >= 3 {
                workers.kill(cluster, number);
            }
        }
        workers.run(cluster, secs(45), ms(100));
        // Otherwise a later phase brings back the quorum, or resolves a conflict of histories.
        if cluster.is_unanimous() && cluster.has_quorum() {
            // An agent may still be waiting for its name, which another process has.
            for number in workers.live() {
                if !cluster.up().contains(&workers.all[number].pid) {
                    workers.kill(cluster, number);
                }
            }
            workers.run(cluster, secs(40), ms(100));
            for (group, _) in GROUPS {
                let table = workers.table(group);
                let live = workers.live().into_iter().map(|at| &workers.all[at]);
                let waiting: Vec<_> = live.map(|of| (of.pid, of.waiting)).collect();
                assert_eq!(table.faults(), [] as [String; 0], "{table:?} {waiting:?}");
            }
        }
        workers.finish(cluster);
    }
}

/// In the recovered cluster, each join and departure moves only the necessary shards.
pub(super) fn check_moves(cluster: &mut Cluster, seed: u64) {
    let (mut dice, hosts) = (Dice::of_topic(seed, "moves"), hosts(cluster));
    let (count, mut workers) = (dice.number(1..40) as u32, Workers::default());
    for _ in 0..8.min(8 * hosts.len()) {
        let (before, live) = (workers.table("last"), workers.live());
        if live.len() > 1 && dice.chance(0.4) {
            workers.all[*dice.pick(&live)].is_leaving = true;
        } else {
            workers.start(cluster, *dice.pick(&hosts), worker("last", count));
        }
        workers.run(cluster, secs(4), ms(100));
        let table = workers.table("last");
        let waiting = workers.all.iter().map(|of| (of.pid, of.waiting, &of.last));
        let waiting: Vec<_> = waiting.collect();
        assert_eq!(table.faults(), [] as [String; 0], "{waiting:?}");
        if !table.workers.is_empty() {
            assert_eq!(table.needless_moves(&before), [] as [String; 0]);
        }
    }
    workers.finish(cluster);
}
