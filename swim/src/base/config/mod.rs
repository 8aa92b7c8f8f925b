//! Protocol settings.

use std::time::Duration;

use crate::base::limits;

mod lease_timing;
mod papers;
mod timing;
mod tolerance;

pub(crate) use lease_timing::{
    LockTiming, is_short_lease, longest_under, nominal_lease, shortest_lease,
};
pub(crate) use timing::{TIMING_SETTINGS, Timing};
pub use tolerance::ProtocolSettings;

/// The protocol settings.
///
/// Start from a preset such as [`Config::lan`] and change individual fields. [`Config::check`]
/// reports values that are out of range.
///
/// ```
/// use std::time::Duration;
///
/// use muster_swim::Config;
///
/// let mut config = Config::lan();
/// config.period = Duration::from_millis(500);
/// assert!(config.check().is_empty());
/// config.period = Duration::ZERO;
/// assert_eq!(config.check()[0].setting, "period");
/// ```
#[derive(Clone, Debug, PartialEq)]
pub struct Config {
    /// A member pings each of its ring successors and one random member once per period. 100 ms to
    /// 60 s. A shorter period detects failures sooner and costs more packets.
    pub period: Duration,
    /// The number of pseudo-random rings, 0 to 8. Each ring gives every member two buddies. With 0,
    /// there are only random probes (SWIM section 3.1).
    pub rings: usize,
    /// The minimum time to wait for an ack, however fast the member usually answers. 1 ms to 10 s.
    pub probe_timeout_min: Duration,
    /// The maximum time to wait for an ack, also used while the round-trip time is unknown. A
    /// member that is known to be slower gets up to the outage tolerance. Up to 30 s.
    pub probe_timeout_max: Duration,
    /// The number of relays to ask when an ack does not arrive. 0 to 16 (SWIM section 3.1).
    pub indirect_probes: usize,
    /// The duration of a fully confirmed suspicion in a cluster of up to 10 members. In a larger
    /// cluster it is multiplied by log10(members). 0 to 5 min (Lifeguard section IV-B). With 0, a
    /// failed probe round makes the member unreachable immediately (SWIM section 3).
    pub suspicion: Duration,
    /// An unconfirmed suspicion lasts this many times as long as a confirmed one. 1 to 20
    /// (Lifeguard's beta).
    pub suspicion_max_factor: u32,
    /// The number of independent confirmations that reduce a suspicion to its minimum duration. 0
    /// to 16 (Lifeguard's K).
    pub confirmations: u32,
    /// The time between two pushes of new updates. The first push is immediate. 1 ms to 10 s.
    pub gossip_interval: Duration,
    /// The number of random members that receive a push, in addition to the ring successors. 0 to
    /// 16.
    pub gossip_fanout: usize,
    /// Each update is sent this many times log2(members). 1 to 16 (lambda in SWIM section 4.1).
    pub gossip_multiplier: u32,
    /// The time between two attempts to contact lost members or seeds. 1 s to 1 h.
    pub reconnect_interval: Duration,
    /// How long a leaving member waits for its buddies to acknowledge its leave message. 100 ms to
    /// 60 s.
    pub leave_timeout: Duration,
    /// How long an unreachable member is remembered and contacted. 1 min to 1 year.
    pub forget_after: Duration,
    /// A new cluster forms when this many members have found each other, as with Consul's
    /// `bootstrap-expect`. 1 to 1000. With 1, a member without seeds forms a cluster alone.
    pub expect: usize,
    /// The number of voters: 1, 3, 5 or 7, or 0 to choose it from the size of the cluster.
    pub voters: usize,
    /// The maximum duration of the coordinator's lease, during which a voter that granted it
    /// supports no other coordinator. Leases are shorter while messages are fast and punctual. 250
    /// ms to 60 s. A value below 500 ms selects *short leases*: the coordinator's lease shrinks to
    /// 250 ms instead of 800 ms, and the leases of locks and shards to 1 s.
    pub lease: Duration,
    /// How long a process may be unresponsive, while its host still answers, before it is declared
    /// dead. 100 ms to 10 min.
    pub stall_timeout: Duration,
    /// How long a removed member must be reachable before it is readmitted for the first time.
    /// Later readmissions take 6, 24 and 60 times as long. 100 ms to 10 min.
    pub readmission: Duration,
    /// The cluster version does not rise above this while the member is there. 1 to
    /// [`limits::PROTOCOL`]; a value below [`limits::OLDEST_PROTOCOL`] counts as that one.
    pub protocol: usize,
    /// Parts of the protocol that can be disabled for comparison with other protocols.
    pub parts: Mechanisms,
}

/// Switches for each feature that distinguishes Muster's failure detection and gossip from SWIM's.
///
/// Agents always use the defaults. The simulator changes them to run the protocols of the papers
/// ([`Config::swim`], [`Config::lifeguard`]).
///
/// ```
/// use muster_swim::Config;
///
/// let mut config = Config::lan();
/// config.parts.links = false;
/// assert!(config.check().is_empty());
/// ```
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Mechanisms {
    /// Suspicions are reported to a coordinator, whose verdicts remove members. If disabled,
    /// members have only their own hints.
    pub verdicts: bool,
    /// Local health lengthens this node's timeouts, and relays send nacks (Lifeguard section IV-A).
    pub local_health: bool,
    /// Local health also lengthens the period, as in Lifeguard. Off by default, because buddies
    /// expect regular pings.
    pub stretch_period: bool,
    /// Which messages notify a member that it is suspected.
    pub tell_suspects: NotifySuspects,
    /// A stream probe runs in parallel with the indirect probes.
    pub stream_probe: bool,
    /// Buddies keep links: idle streams whose closing triggers an immediate probe.
    pub links: bool,
    /// ICMP "port unreachable" errors count as evidence.
    pub refusals: bool,
    /// If set, the member table is compared with a random member's at this interval (memberlist's
    /// push-pull), instead of whenever a ping or ack carries a different digest.
    pub push_pull: Option<Duration>,
    /// If set, the fixed number of times that an update is sent. Overrides
    /// [`Config::gossip_multiplier`].
    pub sends: Option<u32>,
    /// The first push of an update is immediate, instead of waiting for the next
    /// [`Config::gossip_interval`].
    pub eager: bool,
    /// How many times an update is pushed. After that, it is only piggybacked on pings and acks.
    pub pushes: u32,
}

/// Which messages notify their receiver that it is suspected, ahead of any other update.
///
/// ```
/// use muster_swim::{Config, NotifySuspects};
///
/// assert_eq!(Config::swim().parts.tell_suspects, NotifySuspects::Nothing);
/// assert_eq!(Config::lifeguard().parts.tell_suspects, NotifySuspects::Pings);
/// assert_eq!(Config::lan().parts.tell_suspects, NotifySuspects::Everything);
/// ```
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum NotifySuspects {
    /// None: the suspect learns of the suspicion through gossip (SWIM section 4.2).
    Nothing,
    /// Pings (the buddy system of Lifeguard section IV-C).
    Pings,
    /// Pings, acks, and an extra ping after a failed probe round.
    Everything,
}

impl Default for Mechanisms {
    fn default() -> Mechanisms {
        Mechanisms {
            verdicts: true,
            local_health: true,
            stretch_period: false,
            tell_suspects: NotifySuspects::Everything,
            stream_probe: true,
            links: true,
            refusals: true,
            push_pull: None,
            sends: None,
            eager: true,
            pushes: 1,
        }
    }
}

/// A setting is out of range. No node was created.
///
/// ```
/// use muster_swim::Config;
///
/// let mut config = Config::lan();
/// config.period = std::time::Duration::ZERO;
/// assert!(config.check()[0].to_string().starts_with("period is 0"));
/// ```
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{setting} is {given}, but must be {allowed}")]
pub struct ConfigError {
    /// The name of the field.
    pub setting: &'static str,
    /// The value that was given.
    pub given: String,
    /// The allowed values.
    pub allowed: String,
}

impl Default for Config {
    fn default() -> Config {
        Config::lan()
    }
}

impl Config {
    /// The preset for hosts in one data centre.
    pub fn lan() -> Config {
        Config {
            period: Duration::from_millis(4400),
            rings: 3,
            probe_timeout_min: Duration::from_millis(50),
            probe_timeout_max: Duration::from_millis(500),
            indirect_probes: 3,
            suspicion: Duration::from_secs(2),
            suspicion_max_factor: 4,
            confirmations: 3,
            gossip_interval: Duration::from_millis(50),
            gossip_fanout: 1,
            gossip_multiplier: 3,
            reconnect_interval: Duration::from_secs(30),
            leave_timeout: Duration::from_secs(5),
            forget_after: Duration::from_secs(14 * 24 * 3600),
            expect: 1,
            voters: 0,
            lease: Duration::from_millis(2400),
            stall_timeout: Duration::from_secs(6),
            readmission: Duration::from_secs(5),
            protocol: limits::PROTOCOL.into(),
            parts: Mechanisms::default(),
        }
    }

    /// The preset for distant hosts, with longer timeouts for their longer round trips.
    ///
    /// ```
    /// use muster_swim::Config;
    ///
    /// assert!(Config::wan().suspicion > Config::lan().suspicion);
    /// assert!(Config::local().suspicion < Config::lan().suspicion);
    /// ```
    pub fn wan() -> Config {
        Config {
            period: Duration::from_secs(10),
            probe_timeout_min: Duration::from_millis(250),
            probe_timeout_max: Duration::from_secs(3),
            suspicion: Duration::from_secs(10),
            gossip_interval: Duration::from_millis(200),
            lease: Duration::from_secs(8),
            stall_timeout: Duration::from_secs(15),
            ..Config::lan()
        }
    }

    /// The preset for processes on one host; see the example of [`Config::wan`].
    pub fn local() -> Config {
        Config {
            period: Duration::from_secs(1),
            probe_timeout_min: Duration::from_millis(20),
            probe_timeout_max: Duration::from_millis(200),
            suspicion: Duration::from_millis(500),
            gossip_interval: Duration::from_millis(10),
            reconnect_interval: Duration::from_secs(10),
            ..Config::lan()
        }
    }

    /// The preset for a quiet local network. It detects a failed host in about a quarter of a
    /// second, for nine times the idle traffic of [`Config::lan`]. A network outage of more than
    /// 100 ms can remove a member.
    ///
    /// ```
    /// use muster_swim::Config;
    ///
    /// assert!(Config::fast().period < Config::lan().period);
    /// assert_eq!(Config::fast().stall_timeout, Config::lan().stall_timeout);
    /// ```
    pub fn fast() -> Config {
        Config {
            period: Duration::from_millis(500),
            probe_timeout_min: Duration::from_millis(15),
            probe_timeout_max: Duration::from_millis(200),
            gossip_interval: Duration::from_millis(10),
            reconnect_interval: Duration::from_secs(10),
            lease: Duration::from_millis(450),
            ..Config::lan()
        }
    }

    /// Returns an error for each setting that is out of range.
    pub fn check(&self) -> Vec<ConfigError> {
        let mut errors = Vec::new();
        let mut range =
            |setting, value, low, high| errors.extend(check_range(setting, value, low, high));
        let (ms, s) = (Duration::from_millis, Duration::from_secs);
        range("period", self.period, ms(100), s(60));
        range("probe_timeout_min", self.probe_timeout_min, ms(1), s(10));
        range(
            "probe_timeout_max",
            self.probe_timeout_max,
            self.probe_timeout_min,
            s(30),
        );
        // Only the protocols of the papers may run without rings or suspicion.
        let has_default_parts = self.parts == Mechanisms::default();
        let suspicion_min = if has_default_parts { ms(50) } else { ms(0) };
        range("suspicion", self.suspicion, suspicion_min, s(300));
        range("gossip_interval", self.gossip_interval, ms(1), s(10));
        range("reconnect_interval", self.reconnect_interval, s(1), s(3600));
        range("leave_timeout", self.leave_timeout, ms(100), s(60));
        range("forget_after", self.forget_after, s(60), s(366 * 24 * 3600));
        range("lease", self.lease, ms(250), s(60));
        range("stall_timeout", self.stall_timeout, ms(100), s(600));
        range("readmission", self.readmission, ms(100), s(600));
        let mut count = |setting, value: usize, low: usize, high: usize| {
            if value < low || value > high {
                errors.push(ConfigError {
                    setting,
                    given: value.to_string(),
                    allowed: format!("{low} to {high}"),
                });
            }
        };
        count(
            "rings",
            self.rings,
            usize::from(has_default_parts),
            limits::RINGS,
        );
        count("indirect_probes", self.indirect_probes, 0, 16);
        count(
            "suspicion_max_factor",
            self.suspicion_max_factor as usize,
            1,
            20,
        );
        count("confirmations", self.confirmations as usize, 0, 16);
        count("gossip_fanout", self.gossip_fanout, 0, 16);
        count("gossip_multiplier", self.gossip_multiplier as usize, 1, 16);
        count("expect", self.expect, 1, 1000);
        count("protocol", self.protocol, 1, limits::PROTOCOL.into());
        if !matches!(self.voters, 0 | 1 | 3 | 5 | 7) {
            errors.push(ConfigError {
                setting: "voters",
                given: self.voters.to_string(),
                allowed: "0 (automatic), 1, 3, 5 or 7".to_owned(),
            });
        }
        errors
    }
}

fn check_range(
    setting: &'static str,
    value: Duration,
    low: Duration,
    high: Duration,
) -> Option<ConfigError> {
    (value < low || value > high).then(|| ConfigError {
        setting,
        given: format!("{value:?}"),
        allowed: format!("{low:?} to {high:?}"),
    })
}
