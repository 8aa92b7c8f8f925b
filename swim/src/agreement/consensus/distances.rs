//! How long the other voters take to grant the leader's lease requests, or to save.

use std::time::Duration;

use smallvec::SmallVec;

use super::VoterNumber;
use crate::base::{Time, limits};

/// A voter that has granted nothing for this long before the latest grant is absent.
const PRESENT: Duration = Duration::from_secs(3);

#[derive(Clone, Debug, Default)]
pub(super) struct Distances {
    /// When each voter's latest grant arrived, and how long it took.
    latest: [Option<(Time, Duration)>; limits::VOTERS],
}

impl Distances {
    pub(super) fn record(&mut self, voter: u64, took: Duration, now: Time) {
        for latest in &mut self.latest {
            latest.take_if(|(at, _)| now.since(*at) > PRESENT);
        }
        self.latest[VoterNumber(voter).place()] = Some((now, took));
    }

    /// The time within which this many voters answer, or all that are present if those are fewer.
    pub(super) fn to_nearest(&self, count: usize) -> Duration {
        let times = self.latest.iter().flatten().map(|(_, took)| *took);
        let mut times: SmallVec<[Duration; limits::VOTERS]> = times.collect();
        times.sort_unstable();
        times.into_iter().take(count).max().unwrap_or_default()
    }
}
