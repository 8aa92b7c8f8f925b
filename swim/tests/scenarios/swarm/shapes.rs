//! The shape of a cluster: who may vote, who has a disk, where the jobs run, the seeds and the
//! zones.

use muster_swim::Tags;
use muster_swim::sim::{Dice, Keeping, Launch};

#[derive(Clone, Copy, Debug)]
pub(super) enum Seeds {
    AllServers,
    FirstServer,
    /// Each host knows only the one before it, and the first knows the second.
    Chain,
}

#[derive(Clone, Debug)]
pub(super) struct Shape {
    /// The hosts that may vote. They have the first numbers.
    pub(super) servers: usize,
    pub(super) workers: usize,
    pub(super) has_jobs_on_servers: bool,
    /// The server without a disk, which is a new voter after each start.
    pub(super) diskless: Option<usize>,
    pub(super) have_workers_disks: bool,
    pub(super) seeds: Seeds,
    pub(super) zones: &'static [&'static str],
}

impl Shape {
    pub(super) fn draw(seed: u64) -> Shape {
        let mut dice = Dice::of_topic(seed, "shape");
        let (servers, workers) = (
            *dice.pick(&[3, 3, 3, 4, 5, 5, 5, 6, 7]),
            *dice.pick(&[0, 1, 2, 5]),
        );
        let zones: [&[&str]; 5] = [
            &[],
            &[],
            &["a", "b"],
            &["a", "b", "c"],
            &["a", "b", "c", "a", "a"],
        ];
        Shape {
            servers,
            workers,
            has_jobs_on_servers: dice.chance(0.3) || workers == 0,
            diskless: Some(dice.number(1..5 * servers)).filter(|at| *at < servers),
            seeds: *dice.pick(&[Seeds::AllServers, Seeds::FirstServer, Seeds::Chain]),
            zones: zones[dice.number(0..zones.len())],
            have_workers_disks: dice.chance(0.7),
        }
    }

    pub(super) fn hosts(&self) -> usize {
        self.servers + self.workers
    }

    pub(super) fn is_worker(&self, at: usize) -> bool {
        (self.servers..self.hosts()).contains(&at)
    }

    pub(super) fn has_three_zones(&self) -> bool {
        self.zones.len() >= 3
    }

    /// A worker must also start with [`muster_swim::sim::Cluster::set_non_voting`].
    pub(super) fn launch(&self, at: usize) -> Launch {
        let mut launch = Launch::numbered(at);
        if self.is_worker(at) && !self.have_workers_disks {
            launch.keeping = Keeping::Nothing;
        } else if self.diskless == Some(at) {
            launch.keeping = Keeping::Process;
        }
        let zone = self.zones.iter().cycle().nth(at);
        launch.tags = Tags::new(zone.map(|zone| ("zone", zone))).expect("a valid tag");
        let seeds = match self.seeds {
            // It remembers nobody after a restart, and any one seed may be down then.
            _ if launch.keeping == Keeping::Nothing => 0..self.servers,
            Seeds::AllServers => 0..self.servers,
            Seeds::FirstServer => 0..1,
            Seeds::Chain => at.abs_diff(1)..at.abs_diff(1) + 1,
        };
        seeds
            .map(|at| Launch::numbered(at).addr)
            .fold(launch, Launch::seed)
    }
}
