//! The settings on which a cluster agrees (design: Agreed timing).

use std::time::Duration;

use serde::{Deserialize, Serialize};

use super::{LockTiming, ProtocolSettings};

/// The names of the settings, in the order of [`Timing::values`].
pub(crate) const TIMING_SETTINGS: [&str; 3] = ["outage_tolerance", "termination_grace", "lease"];

/// No value is higher than this.
const HIGHEST: Duration = Duration::from_secs(300);

/// The values in whole milliseconds.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(from = "[u64; 3]", into = "[u64; 3]")]
pub(crate) struct Timing {
    pub(crate) values: [Duration; 3],
}

impl Timing {
    pub(crate) fn from_millis(millis: [u64; 3]) -> Timing {
        Timing {
            values: millis.map(|ms| Duration::from_millis(ms).min(HIGHEST)),
        }
    }

    pub(crate) fn millis(self) -> [u64; 3] {
        self.values.map(|value| value.as_millis() as u64)
    }

    /// The higher one of each value.
    pub(crate) fn highest(self, other: Timing) -> Timing {
        Timing {
            values: std::array::from_fn(|at| self.values[at].max(other.values[at])),
        }
    }

    /// The longest lease of a lock that is granted with these values.
    pub(crate) fn longest_lease(self) -> Duration {
        LockTiming::from(self).longest()
    }
}

impl From<[u64; 3]> for Timing {
    fn from(millis: [u64; 3]) -> Timing {
        Timing::from_millis(millis)
    }
}

impl From<Timing> for [u64; 3] {
    fn from(timing: Timing) -> [u64; 3] {
        timing.millis()
    }
}

impl ProtocolSettings {
    /// The values that are in effect.
    pub(crate) fn timing(&self) -> Timing {
        let lease = self.lease.max(self.agreed_lease);
        let values = [self.outage_tolerance, self.termination_grace, lease];
        Timing::from_millis(Timing { values }.millis())
    }

    /// The values that were set on this member.
    pub(crate) fn own_timing(&self) -> Timing {
        self.own_timing.unwrap_or_else(|| self.timing())
    }

    /// These settings, raised to the values of the cluster.
    pub(crate) fn raised_to(&self, agreed: Timing) -> ProtocolSettings {
        let [tolerance, grace, lease] = agreed.values;
        let mut raised = match tolerance > self.outage_tolerance {
            true => self.clone().with_outage_tolerance(tolerance),
            false => self.clone(),
        };
        raised.termination_grace = self.termination_grace.max(grace);
        (raised.agreed_lease, raised.own_timing) = (lease, Some(self.timing()));
        raised
    }
}
