//! The outage tolerance, and the settings that follow from it (design: Outages).

use std::ops::{Deref, DerefMut};
use std::time::Duration;

use super::{Config, ConfigError, Timing};
use crate::base::LockTiming;
use crate::base::config::is_short_lease;

/// The outage tolerance of [`Config::lan`], [`Config::fast`] and [`Config::wan`].
const DEFAULT: Duration = Duration::from_secs(2);
const FAST: Duration = Duration::from_millis(100);
const WAN: Duration = Duration::from_secs(10);

/// The voters of a running cluster try each absent seed every second, and the resolution of its
/// link-layer address can take another second.
const FOUNDING_WAIT: Duration = Duration::from_secs(4);

/// No packet is expected to take longer than this, whatever the tolerance.
const SLOWEST_ANSWER: Duration = Duration::from_secs(24);

/// All protocol settings: a [`Config`], and how long an outage may be.
///
/// ```
/// use std::time::Duration;
///
/// use muster_swim::{Config, ProtocolSettings};
///
/// let default = ProtocolSettings::from(Config::lan());
/// assert_eq!(default.outage_tolerance, Duration::from_secs(2));
/// let patient = default.clone().with_outage_tolerance(Duration::from_secs(10));
/// assert_eq!(patient.stall_timeout, Duration::from_secs(10));
/// assert_eq!(patient.termination_grace, default.termination_grace);
/// ```
#[derive(Clone, Debug, PartialEq)]
#[non_exhaustive]
pub struct ProtocolSettings {
    /// The settings of failure detection, gossip and consensus.
    pub config: Config,
    /// The longest silence of a host that has no lasting effect. A member that is silent is
    /// unreachable at first, and is declared dead only after this time. 0 to 5 min.
    pub outage_tolerance: Duration,
    /// How long before its lease expires the holder of a lock or shard begins to stop. 250 ms to 5
    /// min.
    pub termination_grace: Duration,
    /// Whether this member never returns under its name. Its death then retires it, so that the
    /// others neither probe it nor wait for it.
    pub ephemeral: bool,
    /// In the settings that are in effect: the cluster's `lease`, from which those of locks follow,
    /// and what was set on this member.
    pub(super) agreed_lease: Duration,
    pub(super) own_timing: Option<Timing>,
    /// The protocol version of this release. Only a simulation plays another one.
    pub(crate) release: u8,
    /// How long a running cluster has to reach a member that would form another.
    pub(crate) founding_wait: Duration,
}

impl Default for ProtocolSettings {
    fn default() -> ProtocolSettings {
        Config::default().into()
    }
}

impl From<Config> for ProtocolSettings {
    /// Takes the outage tolerance of the preset that the `config` resembles.
    fn from(config: Config) -> ProtocolSettings {
        let wan = Config::wan();
        let is_wan = config.lease >= wan.lease && config.probe_timeout_min >= wan.probe_timeout_min;
        let tolerance = match (is_short_lease(config.lease), is_wan) {
            (true, _) => FAST,
            (false, true) => WAN,
            (false, false) => DEFAULT,
        };
        ProtocolSettings {
            outage_tolerance: tolerance,
            termination_grace: LockTiming::default_grace(config.lease),
            ephemeral: false,
            config,
            agreed_lease: Duration::ZERO,
            own_timing: None,
            release: crate::base::limits::PROTOCOL,
            founding_wait: FOUNDING_WAIT,
        }
    }
}

impl ProtocolSettings {
    /// Sets the outage tolerance, and raises the timeouts that would undercut it.
    #[must_use]
    pub fn with_outage_tolerance(mut self, tolerance: Duration) -> ProtocolSettings {
        self.outage_tolerance = tolerance;
        self.config.stall_timeout = self.config.stall_timeout.max(tolerance);
        self.config.suspicion = self.config.suspicion.max(tolerance);
        self
    }

    /// The lease of a lock or shard on a calm network.
    ///
    /// ```
    /// use muster_swim::{Config, ProtocolSettings};
    ///
    /// let settings = ProtocolSettings::from(Config::lan());
    /// let lease = settings.lock_lease();
    /// assert!(lease > settings.outage_tolerance + settings.termination_grace);
    /// assert_eq!(settings.grace_within(lease), settings.termination_grace);
    /// ```
    pub fn lock_lease(&self) -> Duration {
        LockTiming::of(self).usual()
    }

    /// How long before the end of a lease of this length its holder must begin to stop. That is
    /// less than [`termination_grace`](Self::termination_grace) if a voter of an earlier
    /// release limits the lease. See the example of [`ProtocolSettings::lock_lease`].
    pub fn grace_within(&self, lease: Duration) -> Duration {
        LockTiming::of(self).grace_within(lease)
    }

    /// The longest that a probe waits for a member that is known to be slow.
    pub(crate) fn longest_probe(&self) -> Duration {
        match self.parts.verdicts {
            true => self.probe_timeout_max.max(self.outage_tolerance),
            false => self.probe_timeout_max,
        }
    }

    /// The longest round trip with which a member takes part as usual, and a small margin. A
    /// timeout that cannot rely on a measurement allows for it.
    pub(crate) fn slowest_answer(&self) -> Duration {
        (self.outage_tolerance / 5 * 4).min(SLOWEST_ANSWER)
    }

    /// Returns an error for each setting that is out of range.
    pub fn check(&self) -> Vec<ConfigError> {
        let (least_grace, most) = (Duration::from_millis(250), Duration::from_secs(300));
        let ranges = [
            ("outage_tolerance", self.outage_tolerance, Duration::ZERO),
            ("termination_grace", self.termination_grace, least_grace),
        ];
        let own = ranges.into_iter();
        let own = own.filter_map(|(name, value, low)| super::check_range(name, value, low, most));
        self.config.check().into_iter().chain(own).collect()
    }
}

impl Deref for ProtocolSettings {
    type Target = Config;

    fn deref(&self) -> &Config {
        &self.config
    }
}

impl DerefMut for ProtocolSettings {
    fn deref_mut(&mut self) -> &mut Config {
        &mut self.config
    }
}
