//! Aggregated results of many runs.

use std::time::Duration;

use super::outcome::{Outcome, Series, TrafficRates};
use crate::sim::checks::Violation;

/// The most violations that a [`Summary`] keeps. All of them are counted.
const VIOLATIONS_KEPT: usize = 100;

/// A distribution of durations.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Spread {
    sorted: Vec<Duration>,
}

impl Spread {
    /// Collects the durations.
    pub fn of(durations: impl IntoIterator<Item = Duration>) -> Spread {
        let mut sorted: Vec<Duration> = durations.into_iter().collect();
        sorted.sort();
        Spread { sorted }
    }

    /// The number of durations.
    pub fn count(&self) -> usize {
        self.sorted.len()
    }

    /// The quantile for `part` (0 to 1), by the nearest-rank method.
    pub fn quantile(&self, part: f64) -> Option<Duration> {
        let rank = (part * self.sorted.len() as f64).ceil() as usize;
        self.sorted
            .get(rank.clamp(1, self.sorted.len().max(1)) - 1)
            .copied()
    }

    /// The median.
    pub fn median(&self) -> Option<Duration> {
        self.quantile(0.5)
    }

    /// The maximum.
    pub fn worst(&self) -> Option<Duration> {
        self.sorted.last().copied()
    }

    /// All durations, shortest first.
    pub fn sorted(&self) -> &[Duration] {
        &self.sorted
    }
}

/// The aggregated [`Outcome`]s of many runs of one scenario.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Summary {
    /// The number of runs.
    pub runs: usize,
    /// The number of runs in which the members converged at startup.
    pub settled: usize,
    /// The times that they took to converge.
    pub settling: Spread,
    /// The total number of member faults.
    pub hurt: usize,
    /// The times from a fault until the first member detected it.
    pub first: Spread,
    /// The times from a fault until all members had detected it.
    pub everywhere: Spread,
    /// The total of [`Outcome::false_deaths`].
    pub false_deaths: u64,
    /// The total of [`Outcome::false_deaths_at_healthy`].
    pub false_deaths_at_healthy: u64,
    /// The total of [`Outcome::deaths_of_hurt`].
    pub deaths_of_hurt: u64,
    /// The total of [`Outcome::false_suspicions`].
    pub false_suspicions: u64,
    /// The total of [`Outcome::false_hints`].
    pub false_hints: u64,
    /// The most times that one healthy member reported the same faulty member dead.
    pub deaths_worst: u32,
    /// The most distinct cluster sizes seen in any run.
    pub sizes: usize,
    /// The membership changes that a member saw: the median of the medians, and the maximum.
    pub changes: (u32, u32),
    /// The mean number of messages per run.
    pub messages: f64,
    /// The means of the means and the maxima of the maxima. `each_second` is from the first run.
    pub traffic: TrafficRates,
    /// The local health scores: the mean of the means, and the worst.
    pub health: (f64, u8),
    /// The times until all members agreed after the faults ended.
    pub agreed_after: Spread,
    /// The number of runs in which the members did not agree in the end.
    pub disagreeing: usize,
    /// The number of runs that ended without a quorum.
    pub without_quorum: usize,
    /// The first series that any run recorded.
    pub series: Option<Series>,
    /// The first hundred violations, each with the seed of its run.
    pub violations: Vec<(u64, Violation)>,
    /// The total number of violations.
    pub violated: usize,
}

impl Summary {
    /// Aggregates these outcomes, in the given order.
    pub fn of(outcomes: &[Outcome]) -> Summary {
        let fates = || outcomes.iter().flat_map(|outcome| &outcome.fates);
        let sum = |number: fn(&Outcome) -> u64| outcomes.iter().map(number).sum::<u64>();
        let violations = || {
            outcomes.iter().flat_map(|outcome| {
                let seed = outcome.seed;
                outcome.violations.iter().map(move |found| (seed, found))
            })
        };
        Summary {
            runs: outcomes.len(),
            settled: outcomes.iter().flat_map(|o| o.settled_after).count(),
            settling: Spread::of(outcomes.iter().flat_map(|o| o.settled_after)),
            hurt: fates().count(),
            first: Spread::of(fates().flat_map(|fate| fate.first)),
            everywhere: Spread::of(fates().flat_map(|fate| fate.everywhere)),
            false_deaths: sum(|o| o.false_deaths),
            false_deaths_at_healthy: sum(|o| o.false_deaths_at_healthy),
            deaths_of_hurt: sum(|o| o.deaths_of_hurt),
            false_suspicions: sum(|o| o.false_suspicions),
            false_hints: sum(|o| o.false_hints),
            deaths_worst: fates().map(|fate| fate.deaths).max().unwrap_or(0),
            sizes: outcomes.iter().map(|o| o.sizes.len()).max().unwrap_or(0),
            changes: (
                median(outcomes.iter().map(|o| o.changes.0)),
                outcomes.iter().map(|o| o.changes.1).max().unwrap_or(0),
            ),
            messages: mean(outcomes, |o| o.messages as f64),
            traffic: traffic(outcomes),
            health: (
                mean(outcomes, |o| o.health.0),
                outcomes.iter().map(|o| o.health.1).max().unwrap_or(0),
            ),
            agreed_after: Spread::of(outcomes.iter().flat_map(|o| o.agreed_after)),
            disagreeing: outcomes.iter().filter(|o| o.agreed_after.is_none()).count(),
            without_quorum: outcomes.iter().filter(|o| o.without_quorum).count(),
            series: outcomes.iter().find_map(|o| o.series.clone()),
            violations: violations()
                .take(VIOLATIONS_KEPT)
                .map(|(seed, found)| (seed, found.clone()))
                .collect(),
            violated: violations().count(),
        }
    }
}

fn traffic(outcomes: &[Outcome]) -> TrafficRates {
    let worst = |number: fn(&TrafficRates) -> u64| {
        let numbers = outcomes.iter().map(|outcome| number(&outcome.traffic));
        numbers.max().unwrap_or(0)
    };
    TrafficRates {
        packets_sent: mean(outcomes, |o| o.traffic.packets_sent),
        bytes_sent: mean(outcomes, |o| o.traffic.bytes_sent),
        bytes_received: mean(outcomes, |o| o.traffic.bytes_received),
        bytes_sent_max: worst(|traffic| traffic.bytes_sent_max),
        bytes_received_max: worst(|traffic| traffic.bytes_received_max),
        each_second: outcomes
            .first()
            .map(|outcome| outcome.traffic.each_second.clone())
            .unwrap_or_default(),
    }
}

/// The mean over the runs, or 0 if there are none.
fn mean(outcomes: &[Outcome], number: fn(&Outcome) -> f64) -> f64 {
    outcomes.iter().map(number).sum::<f64>() / outcomes.len().max(1) as f64
}

/// The lower median, or 0 if there are no numbers.
fn median(numbers: impl Iterator<Item = u32>) -> u32 {
    let mut sorted: Vec<u32> = numbers.collect();
    sorted.sort_unstable();
    let middle = sorted.len().saturating_sub(1) / 2;
    sorted.get(middle).copied().unwrap_or(0)
}

#[cfg(test)]
mod tests;
