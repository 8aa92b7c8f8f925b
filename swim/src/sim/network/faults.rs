//! The properties of a network path, and their validation.

use std::ops::Range;
use std::time::Duration;

use crate::sim::dice::Dice;

/// The latency, loss and limits of a network path. A disabled fault consumes no randomness and no
/// time.
#[derive(Clone, Debug, PartialEq)]
pub struct Faults {
    /// The one-way delay, drawn for every packet. A wide range reorders packets.
    pub latency: Latency,
    /// The probability (0 to 1) that a packet is lost. A lost segment of a stream arrives late.
    pub loss: f64,
    /// An additional loss probability (0 to 1) for datagrams only, as behind a firewall.
    pub datagram_loss: f64,
    /// Bursts of loss, in addition to `loss`.
    pub burst: Option<Burst>,
    /// The probability (0 to 1) that a datagram arrives twice.
    pub duplicate: f64,
    /// The probability (0 to 1) that a datagram is delayed, so that later ones overtake it.
    pub reorder: f64,
    /// The maximum delay of a reordered datagram.
    pub reorder_by: Duration,
    /// The capacity of each host's uplink.
    pub bandwidth: Option<Bandwidth>,
    /// The maximum packet size in bytes, including the IPv4 and UDP headers (28 bytes). Larger
    /// datagrams are dropped silently, and streams are segmented to fit.
    pub mtu: Option<usize>,
}

/// A distribution of delays.
#[derive(Clone, Debug, PartialEq)]
pub enum Latency {
    /// Uniform over a range. An empty range always gives its start.
    Uniform(Range<Duration>),
    /// Given by measured quantiles, which allows a long tail.
    Quantiles(Quantiles),
}

/// A distribution that is uniform between each pair of adjacent quantiles.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Quantiles {
    /// The minimum.
    pub min: Duration,
    /// The 50th percentile.
    pub median: Duration,
    /// The 90th percentile.
    pub p90: Duration,
    /// The 99th percentile.
    pub p99: Duration,
    /// The maximum.
    pub max: Duration,
}

/// Bursts of loss (the Gilbert-Elliott model), independent for each link and direction. The lengths
/// of bursts and of the gaps between them are exponentially distributed.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Burst {
    /// Probability (0 to 1) that a packet is lost during a burst.
    pub loss: f64,
    /// Mean length of a burst.
    pub lasts: Duration,
    /// Mean time from the start of one burst to the start of the next.
    pub every: Duration,
}

/// The capacity of a host's uplink.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Bandwidth {
    /// Bytes per second, including headers.
    pub bytes_per_s: u64,
    /// The size of the send queue. A datagram that does not fit is dropped, and a segment of a
    /// stream is delayed.
    pub queue_bytes: u64,
}

/// A field of [`Faults`] is out of range.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{field} is {given}, but must be {allowed}")]
pub struct FaultError {
    /// The field, such as `burst.loss`.
    pub field: &'static str,
    /// Its value.
    pub given: String,
    /// The allowed values.
    pub allowed: String,
}

impl Default for Faults {
    fn default() -> Faults {
        Faults {
            latency: Latency::default(),
            loss: 0.0,
            datagram_loss: 0.0,
            burst: None,
            duplicate: 0.0,
            reorder: 0.0,
            reorder_by: Duration::from_millis(20),
            bandwidth: None,
            mtu: None,
        }
    }
}

impl Default for Latency {
    /// The latency within one data centre: 200 µs to 1 ms.
    fn default() -> Latency {
        Latency::Uniform(Duration::from_micros(200)..Duration::from_millis(1))
    }
}

impl From<Range<Duration>> for Latency {
    fn from(range: Range<Duration>) -> Latency {
        Latency::Uniform(range)
    }
}

impl Latency {
    /// Draws one delay.
    pub(in crate::sim) fn draw(&self, dice: &mut Dice) -> Duration {
        match self {
            Latency::Uniform(range) => dice.duration(range),
            Latency::Quantiles(quantiles) => quantiles.at(dice.number(0..PARTS as usize) as u64),
        }
    }
}

/// The resolution of a draw from quantiles.
const PARTS: u64 = 1_000_000;

impl Quantiles {
    /// The inverse distribution function at `part / PARTS`, interpolated linearly with integer
    /// arithmetic.
    fn at(&self, part: u64) -> Duration {
        let steps = [
            (0, self.min),
            (PARTS / 100 * 50, self.median),
            (PARTS / 100 * 90, self.p90),
            (PARTS / 100 * 99, self.p99),
            (PARTS, self.max),
        ];
        for pair in steps.windows(2) {
            let ((low, from), (high, to)) = (pair[0], pair[1]);
            if part < high {
                let width = to.saturating_sub(from).as_nanos();
                let into = width * u128::from(part - low) / u128::from(high - low);
                return from + Duration::from_nanos(u64::try_from(into).unwrap_or(u64::MAX));
            }
        }
        self.max
    }
}

/// The longest delay of a healthy network.
const HEALTHY_DELAY_MAX: Duration = Duration::from_millis(300);

/// The upper limit for `latency` and `reorder_by`.
const DELAY_MAX: Duration = Duration::from_secs(60);

/// The upper limit for the mean time between the starts of two bursts.
const BURST_EVERY_MAX: Duration = Duration::from_secs(24 * 3600);

/// From the smallest MTU that IPv4 allows (RFC 791) to the largest IPv4 packet.
const MTU: Range<u64> = 68..65_536;

/// From one kilobyte to 100 gigabytes a second.
const BYTES_PER_S: Range<u64> = 1000..100_000_000_001;

/// From one full packet to one gibibyte.
const QUEUE_BYTES: Range<u64> = 1500..(1 << 30) + 1;

impl Faults {
    /// A copy without loss, duplication and reordering.
    #[must_use]
    pub fn without_loss(&self) -> Faults {
        Faults {
            loss: 0.0,
            datagram_loss: 0.0,
            burst: None,
            duplicate: 0.0,
            reorder: 0.0,
            ..self.clone()
        }
    }

    /// Whether nearly all packets arrive within [`HEALTHY_DELAY_MAX`].
    pub(super) fn are_healthy(&self) -> bool {
        let slowest = match &self.latency {
            Latency::Uniform(range) => range.end,
            Latency::Quantiles(quantiles) => quantiles.p99,
        };
        let held_back = self.reorder > 0.01 && self.reorder_by > HEALTHY_DELAY_MAX;
        let lossless = self.datagram_loss == 0.0 && self.burst.is_none() && self.mtu.is_none();
        self.loss <= 0.05
            && lossless
            && self.bandwidth.is_none()
            && slowest <= HEALTHY_DELAY_MAX
            && !held_back
    }

    /// Returns an error for every value that is out of range, in field order.
    pub fn check(&self) -> Vec<FaultError> {
        let mut found = Findings::default();
        match &self.latency {
            Latency::Uniform(range) => {
                found.duration("latency.min", range.start, Duration::ZERO, DELAY_MAX);
                found.duration("latency.max", range.end, range.start, DELAY_MAX);
            }
            Latency::Quantiles(quantiles) => quantiles.check(&mut found),
        }
        found.probability("loss", self.loss);
        found.probability("datagram_loss", self.datagram_loss);
        if let Some(burst) = &self.burst {
            burst.check(&mut found);
        }
        found.probability("duplicate", self.duplicate);
        found.probability("reorder", self.reorder);
        found.duration("reorder_by", self.reorder_by, Duration::ZERO, DELAY_MAX);
        if let Some(bandwidth) = &self.bandwidth {
            found.number("bandwidth.bytes_per_s", bandwidth.bytes_per_s, BYTES_PER_S);
            found.number("bandwidth.queue_bytes", bandwidth.queue_bytes, QUEUE_BYTES);
        }
        if let Some(mtu) = self.mtu {
            found.number("mtu", mtu as u64, MTU);
        }
        found.0
    }
}

impl Quantiles {
    fn check(&self, found: &mut Findings) {
        found.duration("latency.min", self.min, Duration::ZERO, DELAY_MAX);
        found.duration("latency.median", self.median, self.min, DELAY_MAX);
        found.duration("latency.p90", self.p90, self.median, DELAY_MAX);
        found.duration("latency.p99", self.p99, self.p90, DELAY_MAX);
        found.duration("latency.max", self.max, self.p99, DELAY_MAX);
    }
}

impl Burst {
    fn check(&self, found: &mut Findings) {
        let millisecond = Duration::from_millis(1);
        found.probability("burst.loss", self.loss);
        found.duration("burst.lasts", self.lasts, millisecond, BURST_EVERY_MAX / 2);
        let least = (self.lasts + millisecond).min(BURST_EVERY_MAX);
        found.duration("burst.every", self.every, least, BURST_EVERY_MAX);
    }
}

/// The errors found so far.
#[derive(Default)]
struct Findings(Vec<FaultError>);

impl Findings {
    fn probability(&mut self, field: &'static str, value: f64) {
        // This also rejects NaN.
        if !(0.0..=1.0).contains(&value) {
            self.push(field, value.to_string(), "0 to 1".to_owned());
        }
    }

    fn duration(&mut self, field: &'static str, value: Duration, low: Duration, high: Duration) {
        if value < low || value > high {
            self.push(field, format!("{value:?}"), format!("{low:?} to {high:?}"));
        }
    }

    fn number(&mut self, field: &'static str, value: u64, range: Range<u64>) {
        if !range.contains(&value) {
            let allowed = format!("{} to {}", range.start, range.end - 1);
            self.push(field, value.to_string(), allowed);
        }
    }

    fn push(&mut self, field: &'static str, given: String, allowed: String) {
        self.0.push(FaultError {
            field,
            given,
            allowed,
        });
    }
}
