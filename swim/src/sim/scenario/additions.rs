//! What a run does only on request: jobs under locks, and slow links of single members.

use std::time::Duration;

use super::jobs::{JobFate, Jobs};
use super::{Fault, Run, Whom};
use crate::sim::{Faults, Latency, Pid};

/// The first members that run a job, and the most that do for each step.
const JOBS: usize = 50;

impl Run {
    /// Runs a job under a lock on the first 50 members, and on up to 50 that each step selects.
    /// Call it before the first [`Run::advance`]. The jobs add to the traffic.
    pub fn add_jobs(&mut self) {
        self.jobs = Some(Jobs::default());
    }

    /// What has become of the jobs so far.
    pub fn jobs(&self) -> Vec<JobFate> {
        self.jobs.iter().flat_map(Jobs::fates).collect()
    }

    /// Makes each [`Fault::Network`] step that does not select all members a slow link: it only
    /// raises the latency between the selected members and the others to its own minimum.
    pub fn confine_network_steps(&mut self) {
        self.confines_network_steps = true;
    }

    pub(super) fn start_jobs(&mut self) {
        if self.jobs.is_none() {
            return;
        }
        let mut members: Vec<usize> = (0..self.members.len().min(JOBS)).collect();
        for (number, step) in self.scenario.steps.clone().iter().enumerate() {
            if self.members.len() > JOBS && step.what != Fault::Join {
                let drawn = self.drawn[number].take();
                let sides = drawn.unwrap_or_else(|| self.sides(&step.whom, step.what.others()));
                members.extend(sides.these.iter().take(JOBS));
                self.drawn[number] = Some(sides);
            }
        }
        if let Some(jobs) = &mut self.jobs {
            for member in members {
                jobs.start(member, self.members[member], &mut self.cluster);
            }
        }
    }

    /// Gives the network of a step these properties.
    pub(super) fn set_network(&mut self, step: usize, faults: &Faults) {
        let Some(sides) = self.drawn[step].as_ref().filter(|_| self.is_confined(step)) else {
            return self.cluster.network().faults().clone_from(faults);
        };
        let pids: Vec<Pid> = sides.these.iter().map(|at| self.members[*at]).collect();
        let delay = least_latency(faults).saturating_sub(least_latency(&self.scenario.network));
        self.cluster.delay(&pids, delay, delay);
    }

    pub(super) fn is_confined(&self, step: usize) -> bool {
        self.confines_network_steps && self.scenario.steps[step].whom != Whom::All
    }
}

fn least_latency(faults: &Faults) -> Duration {
    match &faults.latency {
        Latency::Uniform(range) => range.start,
        Latency::Quantiles(quantiles) => quantiles.min,
    }
}
