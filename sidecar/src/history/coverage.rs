//! The periods in which an agent was not running.

use serde::{Deserialize, Serialize};

use super::Millis;

/// The most gaps that are listed. Older ones are merged.
const GAPS: usize = 64;

/// Sorted periods without records. The first begins at 0, and ends where knowledge begins.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Coverage(Vec<(Millis, Millis)>);

impl Coverage {
    pub(super) fn new(since: Millis, gaps: impl Iterator<Item = (Millis, Millis)>) -> Coverage {
        let mut all: Vec<_> = gaps
            .filter(|(from, to)| from < to)
            .chain([(0, since)])
            .collect();
        all.sort_unstable();
        let excess = all.len().saturating_sub(GAPS);
        let mut merged: Vec<(Millis, Millis)> = Vec::new();
        for (at, (from, to)) in all.into_iter().enumerate() {
            match merged.last_mut() {
                Some(last) if from <= last.1 || (2..=excess + 1).contains(&at) => {
                    last.1 = last.1.max(to);
                }
                _ => merged.push((from, to)),
            }
        }
        Coverage(merged)
    }

    pub(crate) fn since(&self) -> Millis {
        self.0.first().map_or(0, |(_, to)| *to)
    }

    /// The gaps after [`Coverage::since`].
    pub(crate) fn gaps(&self) -> &[(Millis, Millis)] {
        self.0.get(1..).unwrap_or_default()
    }

    /// Whether a time is in a gap, or at most `margin` away from one.
    pub(super) fn lacks(&self, time: Millis, margin: Millis) -> bool {
        let is_near = |(from, to): &(Millis, Millis)| {
            (from.saturating_sub(margin)..=to.saturating_add(margin)).contains(&time)
        };
        self.0.iter().take(GAPS).any(is_near)
    }

    /// With further periods in which the agent has seen nothing.
    pub(crate) fn without(&self, periods: impl Iterator<Item = (Millis, Millis)>) -> Coverage {
        Coverage::new(0, self.0.iter().copied().chain(periods))
    }

    /// What two agents know together.
    pub(crate) fn with(&self, other: &Coverage) -> Coverage {
        let both = self.0.iter().flat_map(|own| {
            let others = other.0.iter().take(GAPS);
            others.map(|other| (own.0.max(other.0), own.1.min(other.1)))
        });
        Coverage::new(0, both.filter(|(from, to)| from < to))
    }
}
