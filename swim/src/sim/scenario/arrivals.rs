//! Computes when members start, to validate that a step's members exist when it runs.

use std::time::Duration;

use super::{Fault, Scenario, Step, Whom};
use crate::base::limits;

/// The start times of members, relative to the start of the measured phase.
#[derive(Debug)]
pub(super) struct Arrivals {
    /// The number of members that start before the measured phase.
    before: usize,
    /// The start times of the other members, sorted. Names are assigned in this order.
    starts: Vec<Duration>,
}

impl Arrivals {
    /// Computes the start times. Tolerates steps that are out of range.
    pub(super) fn of(scenario: &Scenario) -> Arrivals {
        let others = scenario.members.saturating_sub(1).min(limits::MEMBERS);
        let start = &scenario.start;
        let mut starts: Vec<Duration> = Vec::new();
        let before = if start.settle.is_some() {
            scenario.members
        } else {
            let nth = |other: usize| start.head_start + start.spacing.saturating_mul(other as u32);
            starts.extend((0..others).map(nth));
            1
        };
        for step in &scenario.steps {
            let (Fault::Join, Whom::Some(count)) = (&step.what, &step.whom) else {
                continue;
            };
            let count = u32::try_from(*count).unwrap_or(u32::MAX);
            let each = step.spans(scenario.duration).flat_map(|(from, _)| {
                let spacing = step.spacing;
                let nth = move |place| from.saturating_add(spacing.saturating_mul(place));
                // Stop at the first start after the end, because `count` may be in the billions.
                (0..count).map(nth).take_while(|at| *at < scenario.duration)
            });
            let room = limits::MEMBERS.saturating_sub(starts.len());
            starts.extend(each.take(room));
        }
        starts.sort_unstable();
        Arrivals { before, starts }
    }

    /// The total number of members.
    pub(super) fn all(&self) -> usize {
        self.before + self.starts.len()
    }

    /// The number of members that have started before `at`.
    pub(super) fn at(&self, at: Duration) -> usize {
        self.before + self.starts.partition_point(|start| *start < at)
    }

    /// When a member starts, or `None` if that is not during the measured phase.
    pub(super) fn start_of(&self, number: usize) -> Option<Duration> {
        self.starts.get(number.checked_sub(self.before)?).copied()
    }
}

/// The most occurrences of a step that validation examines.
const OCCURRENCES: u32 = 10_000;

impl Step {
    /// How many times the step begins in a measured phase of this length.
    pub(super) fn occurrences(&self, duration: Duration) -> u128 {
        let Some(every) = self.every.filter(|every| !every.is_zero()) else {
            return 1;
        };
        let room = duration.saturating_sub(self.at).as_nanos();
        let fitting = room.div_ceil(every.as_nanos()).max(1);
        self.times
            .map_or(fitting, |times| fitting.min(u128::from(times)))
    }

    /// The start and end of each occurrence.
    pub(super) fn spans(&self, duration: Duration) -> impl Iterator<Item = (Duration, Duration)> {
        let times = self.occurrences(duration).min(u128::from(OCCURRENCES)) as u32;
        let every = self.every.unwrap_or(Duration::ZERO);
        (0..times).map(move |time| {
            let from = self.at.saturating_add(every.saturating_mul(time));
            let until = self
                .lasts
                .map_or(duration, |lasts| from.saturating_add(lasts));
            (from, until)
        })
    }
}
