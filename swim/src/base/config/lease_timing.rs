//! How long the leases of the coordinator, of locks and of shards are, for the given settings
//! (design: Outages).

use std::time::Duration;

use super::Timing;
use crate::base::{Config, ProtocolSettings};

/// The minimum lease, unless the `lease` setting is even shorter.
const SHORTEST_LEASE: Duration = Duration::from_millis(800);

/// A `lease` setting below this selects short leases (see [`Config::lease`]).
const SHORT_BELOW: Duration = Duration::from_millis(500);

/// The minimum of a short lease.
const SHORTEST_SHORT_LEASE: Duration = Duration::from_millis(250);

/// Whether this `lease` setting selects short leases.
pub(crate) fn is_short_lease(setting: Duration) -> bool {
    setting < SHORT_BELOW
}

/// The coordinator's lease on a calm network, for this `lease` setting.
pub(crate) fn shortest_lease(setting: Duration) -> Duration {
    match is_short_lease(setting) {
        true => SHORTEST_SHORT_LEASE,
        false => SHORTEST_LEASE.min(setting),
    }
}

/// The lease from which timeouts and upper bounds are derived. Short leases only speed up failover,
/// so they count as the default. That also keeps the bounds true while some voters still have it.
pub(crate) fn nominal_lease(setting: Duration) -> Duration {
    match is_short_lease(setting) {
        true => Config::lan().lease,
        false => setting,
    }
}

/// The minimum length of a lock lease.
const SHORTEST: Duration = Duration::from_secs(3);

/// With short leases: the minimum length of a lock lease, and its multiple of the coordinator's
/// lease.
const SHORTEST_SHORT: Duration = Duration::from_secs(1);
const SHORT_FACTOR: u32 = 3;

/// The longest round trip at which leases outlast an outage or a failover.
const DISTANT: Duration = Duration::from_millis(200);

/// The round trips among the voters from the last renewal before a failover to the first after it,
/// and those between the holder and the coordinator.
const VOTER_ROUND_TRIPS: u32 = 12;
const HOLDER_ROUND_TRIPS: u32 = 4;

/// This much of them fits into the usual time to recover.
const INCLUDED: Duration = Duration::from_millis(100);

/// The intervals that use up a lease while nothing is wrong, and the time to recover.
#[derive(Clone, Copy, Debug)]
struct Pace {
    /// Between a member's renewals of its leases.
    renewal: Duration,
    /// Between the coordinator's requests for its own lease, which limit those that it grants.
    request: Duration,
    /// From the end of an outage to the next renewal, with an election in between.
    recovery: Duration,
}

const PACE: Pace = Pace {
    renewal: Duration::from_millis(250),
    request: Duration::from_millis(200),
    recovery: Duration::from_millis(300),
};

const PACE_SHORT: Pace = Pace {
    renewal: Duration::from_millis(100),
    request: Duration::from_millis(125),
    recovery: Duration::from_millis(50),
};

/// The settings that determine the leases of locks and shards.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct LockTiming {
    /// The `lease` setting.
    setting: Duration,
    tolerance: Duration,
    grace: Duration,
}

impl From<Timing> for LockTiming {
    fn from(timing: Timing) -> LockTiming {
        let [tolerance, grace, setting] = timing.values;
        LockTiming {
            setting,
            tolerance,
            grace,
        }
    }
}

impl LockTiming {
    pub(crate) fn of(settings: &ProtocolSettings) -> LockTiming {
        settings.timing().into()
    }

    /// The termination grace for this `lease` setting: a third of the lease that outlasts a
    /// failover, as in the releases that had no outage tolerance.
    pub(crate) fn default_grace(setting: Duration) -> Duration {
        let lease = over_failover(setting, shortest_lease(setting));
        whole_millis(lease / 3)
    }

    /// The interval at which a member renews its leases.
    pub(crate) fn renewal(self) -> Duration {
        self.pace().renewal
    }

    /// The longest interval between the coordinator's lease requests while it grants leases.
    pub(crate) fn request_interval(self) -> Duration {
        self.pace().request
    }

    /// The length of lock leases while the coordinator's lease has this length. A candidate may
    /// block the election for that long, and for a third more.
    pub(crate) fn length_for(self, lease: Duration) -> Duration {
        let lease = lease.min(self.longest_nearby());
        let tolerant = self.over_outage(self.tolerance.max(lease / 3 * 4));
        let more_grace = self
            .grace
            .saturating_sub(LockTiming::default_grace(self.setting));
        (over_failover(self.setting, lease) + whole_millis(more_grace / 49 * 50))
            .max(tolerant.min(self.longest_nearby()))
    }

    /// The length of lock leases on a calm network.
    pub(crate) fn usual(self) -> Duration {
        self.length_for(shortest_lease(self.setting))
    }

    /// How long renewals may be missing before the holder of a usual lease must begin to stop.
    pub(crate) fn tolerated_silence(self) -> Duration {
        self.usual()
            .saturating_sub(self.over_outage(Duration::ZERO))
    }

    /// The maximum length of a lock lease.
    pub(crate) fn longest(self) -> Duration {
        let distant = self.usual() + LockTiming::for_distance(DISTANT, DISTANT);
        self.longest_nearby().max(distant)
    }

    /// The maximum that a sole voter grants.
    pub(crate) fn longest_alone(self) -> Duration {
        self.length_for(Duration::ZERO) + LockTiming::for_distance(Duration::ZERO, DISTANT)
    }

    /// What a lease gets in addition for these round trips among the voters, and to its holder.
    pub(crate) fn for_distance(voters: Duration, holder: Duration) -> Duration {
        let recovery =
            voters.min(DISTANT) * VOTER_ROUND_TRIPS + holder.min(DISTANT) * HOLDER_ROUND_TRIPS;
        whole_millis(
            recovery
                .min(DISTANT * VOTER_ROUND_TRIPS)
                .saturating_sub(INCLUDED),
        )
    }

    /// The maximum without that addition.
    pub(crate) fn longest_nearby(self) -> Duration {
        let tolerant = self.over_outage(self.tolerance);
        longest_by_lease(self.setting).max(tolerant)
    }

    /// The longest lease of the coordinator, within which it grants lock leases.
    pub(crate) fn longest_of_coordinator(self) -> Duration {
        nominal_lease(self.setting)
    }

    /// The holder's time to stop. It must leave enough of the lease for the renewals.
    pub(crate) fn grace_within(self, lease: Duration) -> Duration {
        let needed = self.over_outage(self.tolerance).saturating_sub(self.grace);
        let spare = (lease + self.pace().request).saturating_sub(needed);
        self.grace.min(spare.max(lease / 3))
    }

    /// The same if no voter limits the leases. They are then short only while the coordinator is
    /// losing its majority, which is when a grace that the operator has raised is needed.
    pub(crate) fn agreed_grace_within(self, lease: Duration) -> Duration {
        let kept = self
            .grace
            .min(lease.saturating_sub(PACE.renewal * 3 + lease / 50));
        match self.grace > LockTiming::default_grace(self.setting) {
            true => kept.max(self.grace_within(lease)),
            false => self.grace_within(lease),
        }
    }

    fn pace(self) -> Pace {
        match is_short_lease(self.setting) {
            true => PACE_SHORT,
            false => PACE,
        }
    }

    /// The lease whose holder need not begin to stop during an outage of this length. The holder
    /// discounts a fiftieth of it for the drift of clocks.
    fn over_outage(self, outage: Duration) -> Duration {
        let pace = self.pace();
        let needed = pace.request + pace.renewal + outage + pace.recovery + self.grace;
        whole_millis(needed / 49 * 50)
    }
}

/// The lease that outlasts a failover, for a `lease` setting and the coordinator's current lease.
/// An operator who raises the setting wants that much, however calm the network is now.
fn over_failover(setting: Duration, lease: Duration) -> Duration {
    let longest = longest_by_lease(setting);
    if is_short_lease(setting) {
        return (lease * SHORT_FACTOR).clamp(SHORTEST_SHORT, longest);
    }
    match longest > longest_by_lease(Config::lan().lease) {
        true => longest,
        false => lock_lease(lease).min(longest),
    }
}

fn longest_by_lease(setting: Duration) -> Duration {
    whole_millis(lock_lease(nominal_lease(setting)))
}

/// Members publish their bounds in milliseconds.
fn whole_millis(time: Duration) -> Duration {
    Duration::from_millis(time.as_millis() as u64)
}

/// Two thirds of this outlast a failover, which takes slightly more than the coordinator's lease,
/// plus the time since the last renewal. Voters of all releases compute the same value.
fn lock_lease(lease: Duration) -> Duration {
    let gap = lease / 10 * 11 + PACE.renewal + Duration::from_millis(50);
    (gap / 2 * 3).max(SHORTEST)
}

/// The maximum length of a lock lease that a voter granted under this earlier `lease` setting.
pub(crate) fn longest_under(setting: Duration) -> Duration {
    whole_millis(lock_lease(setting))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn ms(millis: u64) -> Duration {
        Duration::from_millis(millis)
    }

    /// The time from the last renewal before a fault until the holder begins to stop.
    fn allowance(timing: LockTiming, coordinators: Duration) -> Duration {
        let lease = timing.length_for(coordinators) - timing.request_interval();
        lease / 50 * 49 - timing.grace_within(lease) - timing.renewal()
    }

    #[test]
    fn a_holder_outlasts_a_failover_and_an_outage() {
        for config in [Config::lan(), Config::fast(), Config::wan()] {
            let preset = ProtocolSettings::from(config);
            for tolerance in [preset.outage_tolerance, ms(0), ms(10_000), ms(300_000)] {
                let timing = LockTiming::of(&preset.clone().with_outage_tolerance(tolerance));
                for lease in [shortest_lease(preset.lease), preset.lease] {
                    let allowance = allowance(timing, lease);
                    assert!(allowance > lease, "{timing:?} {allowance:?}");
                    assert!(allowance > tolerance, "{timing:?} {allowance:?}");
                    assert!(timing.length_for(lease) <= timing.longest());
                }
            }
        }
    }

    #[test]
    fn the_grace_does_not_grow_with_the_tolerance() {
        for seconds in [2, 10, 300] {
            let settings = ProtocolSettings::from(Config::lan());
            let settings = settings.with_outage_tolerance(Duration::from_secs(seconds));
            assert_eq!(settings.grace_within(settings.lock_lease()), ms(1_000));
        }
    }

    #[test]
    fn a_long_grace_gives_way_to_a_shorter_lease_of_the_coordinator() {
        let mut settings = ProtocolSettings::from(Config::lan());
        settings.termination_grace = ms(20_000);
        assert_eq!(settings.grace_within(settings.lock_lease()), ms(20_000));
        assert_eq!(settings.grace_within(ms(3_000)), ms(1_000));
    }

    #[test]
    fn the_default_leases_have_their_documented_lengths() {
        let timing = LockTiming::of(&Config::lan().into());
        assert_eq!(timing.longest_nearby(), ms(4_410));
        assert_eq!(LockTiming::of(&Config::fast().into()).usual(), ms(1_000));
    }
}
