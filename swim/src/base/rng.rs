//! The node's pseudo-random number generator, which the caller seeds.

use std::time::Duration;

use rand::{RngExt, SeedableRng};
use rand_xoshiro::Xoshiro256PlusPlus;

/// The seed of a node's random numbers. All of the node's secrets are derived from it, so outside
/// tests and simulations it must come from the operating system.
///
/// ```
/// use muster_swim::Seed;
///
/// // For tests: the same number gives the same run.
/// assert_eq!(Seed::from(1).0, Seed::from(1).0);
/// ```
#[derive(Clone)]
pub struct Seed(pub [u8; 32]);

impl Seed {
    pub(crate) fn number(&self) -> u64 {
        let mut bytes = [0; 8];
        bytes.copy_from_slice(&self.0[..8]);
        u64::from_le_bytes(bytes)
    }
}

/// A predictable seed, for tests and simulations only.
impl From<u64> for Seed {
    fn from(number: u64) -> Seed {
        let mut bytes = [0; 32];
        bytes[..8].copy_from_slice(&number.to_le_bytes());
        Seed(bytes)
    }
}

/// A portable generator: the same seed gives the same numbers on every machine.
#[derive(Clone, Debug)]
pub(crate) struct Rng(Xoshiro256PlusPlus);

impl Rng {
    pub(crate) fn new(seed: u64) -> Rng {
        Rng(Xoshiro256PlusPlus::seed_from_u64(seed))
    }

    /// A number below `end`, which must not be zero.
    pub(crate) fn below(&mut self, end: usize) -> usize {
        debug_assert!(end > 0, "the range must not be empty");
        self.0.random_range(0..end as u64) as usize
    }

    /// A duration in `0..end`.
    pub(crate) fn up_to(&mut self, end: Duration) -> Duration {
        let nanos = u64::try_from(end.as_nanos()).unwrap_or(u64::MAX).max(1);
        Duration::from_nanos(self.0.random_range(0..nanos))
    }

    /// `middle` with up to 10% of jitter either way, which keeps members from synchronizing.
    pub(crate) fn around(&mut self, middle: Duration) -> Duration {
        middle * 9 / 10 + self.up_to(middle / 5)
    }
}
