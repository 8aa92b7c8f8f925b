//! The results of a run.

use std::collections::BTreeMap;
use std::time::Duration;

use crate::sim::checks::Violation;

/// The results of one run. Unless noted, times are relative to the start of the measured phase.
///
/// A member is *healthy* unless a step affects it now or did so in the last minute. A *death* is a
/// `member-dead` event, or a `member-unreachable` event if verdicts are disabled. Events are
/// counted at each member that emits them.
#[derive(Clone, Debug, PartialEq)]
pub struct Outcome {
    /// The seed that replays this run.
    pub seed: u64,
    /// A hash of everything that happened.
    pub trace_hash: u64,
    /// The time from the start of the second member until all members knew each other, or `None` if
    /// that took too long.
    pub settled_after: Option<Duration>,
    /// The length of the measured phase.
    pub measured: Duration,
    /// One entry for each fault of each member, in order.
    pub fates: Vec<Fate>,
    /// False positives: deaths of healthy members, excluding those reported across a partition.
    pub false_deaths: u64,
    /// The false positives that were reported by healthy members.
    pub false_deaths_at_healthy: u64,
    /// Deaths of members that were faulty but alive.
    pub deaths_of_hurt: u64,
    /// `member-unreachable` events about healthy members, if verdicts are enabled.
    pub false_hints: u64,
    /// Membership changes of a faulty member that healthy members saw after they had reported its
    /// death twice.
    pub changes_after_second_death: u64,
    /// `member-suspect` events about healthy members.
    pub false_suspicions: u64,
    /// A histogram of the cluster sizes that members saw, sampled once a second.
    pub sizes: BTreeMap<usize, u64>,
    /// The minimum, median and maximum cluster size that members saw at the end.
    pub sizes_at_end: [usize; 3],
    /// The median and maximum number of membership changes that a member saw.
    pub changes: (u32, u32),
    /// The total number of datagrams and stream messages sent.
    pub messages: u64,
    /// The traffic per member.
    pub traffic: TrafficRates,
    /// The mean and the worst local health score at the end.
    pub health: (f64, u8),
    /// The time until all running members agreed in the recovery phase. `None` if they did not
    /// agree in time, or if the phase was skipped.
    pub agreed_after: Option<Duration>,
    /// Whether the quorum was lost at the end. No member can be removed then, so the members only
    /// have to agree on the same view.
    pub without_quorum: bool,
    /// The cluster size that each member saw over time, if requested.
    pub series: Option<Series>,
    /// The violated properties.
    pub violations: Vec<Violation>,
}

impl Outcome {
    /// An empty outcome.
    pub(super) fn of_seed(seed: u64) -> Outcome {
        Outcome {
            seed,
            trace_hash: 0,
            settled_after: None,
            measured: Duration::ZERO,
            fates: Vec::new(),
            false_deaths: 0,
            false_deaths_at_healthy: 0,
            deaths_of_hurt: 0,
            false_hints: 0,
            changes_after_second_death: 0,
            false_suspicions: 0,
            sizes: BTreeMap::new(),
            sizes_at_end: [0; 3],
            changes: (0, 0),
            messages: 0,
            traffic: TrafficRates::default(),
            health: (0.0, 0),
            agreed_after: None,
            without_quorum: false,
            series: None,
            violations: Vec::new(),
        }
    }
}

/// One fault of one member, and how quickly it was detected.
#[derive(Clone, Debug, PartialEq)]
pub struct Fate {
    /// The member's name.
    pub name: String,
    /// The kind of fault, from [`Fault::as_str`](super::Fault::as_str).
    pub fault: &'static str,
    /// When the fault began.
    pub onset: Duration,
    /// The time from `onset` until the first healthy member reported the death.
    pub first: Option<Duration>,
    /// The time from `onset` until all healthy members had reported it. `None` if some had not by
    /// the member's next fault or the end of the measured phase.
    pub everywhere: Option<Duration>,
    /// The most times that any one healthy member reported this member dead.
    pub deaths: u32,
}

/// Traffic per member and second, including headers and encryption overhead.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct TrafficRates {
    /// The mean number of datagrams and stream segments sent.
    pub packets_sent: f64,
    /// The mean number of bytes sent.
    pub bytes_sent: f64,
    /// The mean number of bytes received.
    pub bytes_received: f64,
    /// The most bytes that any member sent in any second.
    pub bytes_sent_max: u64,
    /// The most bytes that any member received in any second.
    pub bytes_received_max: u64,
    /// The total bytes sent by all members, for each second.
    pub each_second: Vec<u64>,
}

/// Samples of the cluster size that each member sees.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Series {
    /// The time between samples.
    pub step: Duration,
    /// Each member's name and samples. A sample is `None` while the member is down.
    pub present: Vec<(String, Vec<Option<u32>>)>,
}
