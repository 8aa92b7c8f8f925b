//! The round-trip time to one member, estimated as in TCP (RFC 6298 section 2).
//!
//! Samples are seconds apart, so an average alone would follow a step only after a minute. The
//! timeouts therefore also cover the latest sample, and the average restarts after a step.

use std::time::Duration;

use crate::base::{ProtocolSettings, Time};

/// A step changes the round trip by a factor of two, and by at least this much. It takes two
/// samples to show a rise, and one that is much lower to show a recovery.
const STEP_US: u32 = 50_000;

const LONGEST_US: u32 = u32::MAX / 8;

/// An estimate that is older than this many periods may be from before a step.
const CURRENT_PERIODS: u32 = 3;

/// Round-trip times in microseconds; zero before the first sample.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct RoundTrip {
    smoothed_us: u32,
    variation_us: u32,
    latest_us: u32,
    /// When the latest answer arrived, in whole seconds.
    measured_s: u32,
}

impl RoundTrip {
    /// Adds a measurement.
    pub(crate) fn sample(&mut self, measured: Duration, now: Time) {
        let before = self.latest_us;
        self.back_off(measured, now);
        let us = self.latest_us;
        let is_step = |low: u32, high: u32| high > low + low.max(STEP_US);
        if self.smoothed_us == 0 {
            (self.smoothed_us, self.variation_us) = (us, us / 2);
        } else if is_step(self.smoothed_us, us.min(before))
            || is_step(us * 2 + STEP_US, self.smoothed_us)
        {
            (self.smoothed_us, self.variation_us) = (us, us / 8);
        } else {
            // RFC 6298 (2.3): beta = 1/4, alpha = 1/8.
            let off = self.smoothed_us.abs_diff(us);
            self.variation_us = (3 * self.variation_us + off) / 4;
            self.smoothed_us = ((7 * self.smoothed_us + us) / 8).max(1);
        }
    }

    /// Lengthens the timeouts until the next sample, for an answer that a pause may have delayed.
    pub(crate) fn back_off(&mut self, measured: Duration, now: Time) {
        let us = u32::try_from(measured.as_micros()).unwrap_or(LONGEST_US);
        self.latest_us = us.clamp(1, LONGEST_US);
        self.measured_s = u32::try_from(now.since(Time::ZERO).as_secs()).unwrap_or(u32::MAX);
    }

    pub(crate) fn check_invariants(&self) {
        assert!(self.smoothed_us <= LONGEST_US && self.variation_us <= LONGEST_US);
        assert!(self.smoothed_us > 0 || self.variation_us == 0, "it varies");
    }

    /// The average, once there is one.
    pub(crate) fn estimate(&self) -> Option<Duration> {
        (self.smoothed_us > 0).then(|| micros(self.smoothed_us))
    }

    /// The value for users: the average, unless answers are too late to be part of it.
    pub(crate) fn reported(&self) -> Option<Duration> {
        let is_late = self.latest_us > (self.smoothed_us + 4 * self.variation_us).max(STEP_US);
        is_late.then(|| micros(self.latest_us)).or(self.estimate())
    }

    /// The time to expect for the next answer, or zero if there has been none.
    pub(crate) fn expected(&self) -> Duration {
        micros(self.smoothed_us.max(self.latest_us))
    }

    /// Whether an answer has arrived recently.
    pub(crate) fn is_current(&self, config: &ProtocolSettings, now: Time) -> bool {
        let measured = Time::ZERO + Duration::from_secs(u64::from(self.measured_s) + 1);
        self.latest_us > 0
            && now.since(measured) < config.period * CURRENT_PERIODS + self.expected()
    }

    /// How long to wait for an ack: SRTT + 4 RTTVAR within the configured bounds, or as long as the
    /// member is known to need.
    pub(crate) fn timeout(&self, config: &ProtocolSettings) -> Duration {
        let usual = match self.smoothed_us {
            0 => config.probe_timeout_max,
            us => micros(us + 4 * self.variation_us),
        };
        let usual = usual.clamp(config.probe_timeout_min, config.probe_timeout_max);
        usual.max(self.needed().min(config.longest_probe()))
    }

    /// The timeout of the indirect stage. It covers the round trips to a relay and from there to
    /// the target, and on a slow link the acks of a few direct pings.
    pub(crate) fn probe_timeout(&self, config: &ProtocolSettings) -> Duration {
        let relayed = (self.timeout(config) + config.probe_timeout_min) * 2;
        let repeated = self.needed() + config.probe_timeout_min * 3;
        let relayed = relayed.min(config.probe_timeout_max);
        match self.needed() > config.probe_timeout_min {
            true => relayed.max(repeated.min(config.longest_probe())),
            false => relayed,
        }
    }

    fn needed(&self) -> Duration {
        self.expected() / 4 * 5
    }
}

fn micros(us: u32) -> Duration {
    Duration::from_micros(us.into())
}
