//! Runs one configuration of voters on random links and disks, with delays, reordering, loss and
//! asymmetry. An optimised build does thousands of runs per second.
//!
//! `tests/simulation/swarm --consensus` runs any number of seeds. `MUSTER_SIM_SEED=7` selects one
//! seed, and `7..900` a range.

use std::env;

use super::*;
use crate::base::Rng;

/// The random behaviour of a run's links and disks.
pub(super) struct Faults {
    rng: Rng,
    /// One entry per link, with a row for each sender.
    links: Vec<Link>,
    /// The maximum duration of a save, by voter.
    disks: Vec<Duration>,
}

#[derive(Clone, Copy)]
struct Link {
    /// The usual maximum latency. One message in `rarely` takes up to `late` instead.
    usual: Duration,
    late: Duration,
    rarely: usize,
    /// The loss rate, in percent.
    loss: usize,
}

const MOST_VOTERS: u64 = 5;

impl Faults {
    fn new(rng: &mut Rng) -> Faults {
        let usual = [1, 20, 100][rng.below(3)];
        let late = [20, 1_000, 3_000][rng.below(3)];
        let (rarely, loss) = ([5, 30, 200][rng.below(3)], [0, 2, 20][rng.below(3)]);
        let mut links = Vec::new();
        for _ in 0..MOST_VOTERS * MOST_VOTERS {
            // One link in five is worse, in one direction only.
            let worse = if rng.below(5) == 0 { 5 } else { 1 };
            links.push(Link {
                usual: ms(usual * worse),
                late: ms(late),
                rarely: rarely / usize::try_from(worse).unwrap_or(1),
                loss: loss * usize::try_from(worse).unwrap_or(1),
            });
        }
        let slow = [0, 5, 300][rng.below(3)];
        let disks = (0..MOST_VOTERS).map(|_| ms([0, slow][rng.below(2)]));
        Faults {
            disks: disks.collect(),
            rng: Rng::new(rng.below(usize::MAX) as u64),
            links,
        }
    }

    fn link(&self, from: u64, to: u64) -> Link {
        self.links[place(from) * place(MOST_VOTERS + 1) + place(to)]
    }

    pub(super) fn is_lost(&mut self, from: u64, to: u64) -> bool {
        self.rng.below(100) < self.link(from, to).loss
    }

    pub(super) fn travel(&mut self, from: u64, to: u64) -> Duration {
        let link = self.link(from, to);
        let is_late = self.rng.below(link.rarely.max(1)) == 0;
        self.rng.up_to(if is_late { link.late } else { link.usual }) + ms(1)
    }

    pub(super) fn save(&mut self, number: u64) -> Duration {
        let longest = self.disks[place(number)];
        self.rng.up_to(longest)
    }
}

/// Restarts and partitions voters at random while the leader keeps proposing. Then the faults end,
/// and the voters must commit again.
fn run(seed: u64) {
    let mut rng = Rng::new(seed);
    let count = [2, 3, 3, 5][rng.below(4)];
    let mut cluster = Cluster::new(count);
    cluster.faults = Some(Faults::new(&mut rng));
    let mut epoch = 0;
    let restarts = [0, 4, 12][rng.below(3)];
    let mut news = Rng::new(seed);
    for _ in 0..40 {
        cluster.run_for(rng.up_to(ms(400)));
        if rng.below(20) < restarts {
            let number = 1 + rng.below(place(count + 1)) as u64;
            let gone = Instance(cluster.node(number).instance);
            cluster.restart(number);
            for other in cluster.numbers().filter(|other| *other != number) {
                // Some voters learn from their kernel that the old process has exited.
                if news.below(2) == 0 {
                    cluster.notify_exit(other, (number, gone));
                }
            }
        }
        if rng.below(10) == 0 {
            let (one, other) = (1 + rng.below(2) as u64, count);
            cluster.apart.clear();
            cluster
                .apart
                .extend([(one, other), (other, one)].iter().take(1 + rng.below(2)));
        }
        epoch += 1;
        cluster.try_propose(cut(epoch));
    }
    cluster.faults = None;
    cluster.apart.clear();
    cluster.packets.clear();
    cluster.save_all();
    cluster.until(ms(30_000), |cluster| {
        cluster
            .leader()
            .is_some_and(|leader| cluster.is_idle_leader(leader))
    });
    let leader = cluster.elect();
    let all: Vec<u64> = cluster.numbers().collect();
    cluster.commit(leader, cut(epoch + 1), &all);
}

impl Cluster {
    fn try_propose(&mut self, cut: Cut) {
        let leader = self.numbers().find(|number| self.leads(*number));
        if let Some(leader) = leader {
            let now = self.clock(leader);
            // This fails if another proposal is in flight.
            let _ = self.consensus(leader).propose(cut, now);
            self.drain(leader);
        }
    }

    fn save_all(&mut self) {
        for number in self.numbers() {
            for entry in &mut self.node(number).saving {
                entry.0 = Time::ZERO;
            }
            self.save_what_is_due(number);
        }
    }

    /// Whether this voter leads and has no proposal in flight.
    fn is_idle_leader(&self, number: u64) -> bool {
        let consensus = self.nodes[place(number)].consensus.as_ref();
        self.leads(number) && consensus.is_some_and(Consensus::is_idle)
    }
}

/// These seeds cover: a promise to the leader's previous instance, which is not a forgery; three
/// voters that could outbid each other forever; and an outbid leader that must raise its ballot
/// while another voter has just restarted.
#[test]
fn regression_seeds_pass() {
    for seed in [35_257, 39_972, 433_952, 637_882, 686_999, 748_418, 905_420] {
        run(seed);
    }
}

#[test]
#[allow(
    clippy::disallowed_methods,
    reason = "a test may be told which seeds to run"
)]
fn the_agreed_order_survives_random_delays() {
    let seeds = env::var("MUSTER_SIM_SEED").unwrap_or_else(|_| "0..300".to_owned());
    let (first, end) = seeds.split_once("..").unwrap_or((&seeds, ""));
    let first: u64 = first.parse().expect("a seed is a number");
    let end = end.parse().unwrap_or(first + 1);
    for seed in first..end {
        let outcome = std::panic::catch_unwind(|| run(seed));
        if let Err(panic) = outcome {
            eprintln!("seed {seed} of the consensus");
            std::panic::resume_unwind(panic);
        }
    }
}
