//! Scenarios: a cluster, a schedule of faults, and the measured results.
//!
//! A [`Scenario`] is plain data. [`Run::new`] starts one run of it from a seed, and [`Summary`]
//! aggregates the [`Outcome`]s of many runs.

mod additions;
mod arrivals;
pub mod builtin;
mod check;
mod cuts;
mod faults;
mod jobs;
mod measure;
mod out_of_service;
mod outcome;
mod partition;
mod run;
mod summary;
#[cfg(test)]
mod tests;
mod traffic;

use std::time::Duration;

use strum::IntoStaticStr;

pub use builtin::BuiltIn;
pub use jobs::JobFate;
pub use out_of_service::ServiceOutcome;
pub use outcome::{Fate, Outcome, Series, TrafficRates};
pub use run::{Run, RunOptions};
pub use summary::{Spread, Summary};

use super::cluster::ClockJump;
use super::network::Faults;
use crate::base::Config;

/// A description of what to simulate.
///
/// A run has three phases. In the *start* phase, the members join. In the *measured* phase, the
/// steps run and the [`Outcome`] is measured. In the *recovery* phase, all faults have ended and
/// the members must agree again.
#[derive(Clone, Debug, PartialEq)]
pub struct Scenario {
    /// The name shown in reports.
    pub name: String,
    /// A one-line description.
    pub about: String,
    /// The initial number of members, named `n0`, `n1` and so on. All join through `n0`.
    pub members: usize,
    /// The settings of every agent.
    pub config: Config,
    /// The initial properties of every link.
    pub network: Faults,
    /// How the members start.
    pub start: Start,
    /// The length of the measured phase.
    pub duration: Duration,
    /// Whether to end the measured phase as soon as all steps are finished and all members agree.
    pub end_when_agreed: bool,
    /// The time allowed for the members to agree in the recovery phase. `None` skips that phase.
    pub agree_within: Option<Duration>,
    /// The steps of the measured phase, in any order.
    pub steps: Vec<Step>,
}

/// How the members start.
#[derive(Clone, Debug, PartialEq)]
pub struct Start {
    /// The time between the start of the seed and the start of the next member.
    pub head_start: Duration,
    /// The time between the starts of the other members. With zero, they start together.
    pub spacing: Duration,
    /// What to wait for before the measured phase. With `None`, the phase begins when the first
    /// member starts.
    pub settle: Option<Settle>,
}

/// The wait between the last member's start and the measured phase.
#[derive(Clone, Debug, PartialEq)]
pub struct Settle {
    /// The longest time to wait for all members to agree.
    pub within: Duration,
    /// The idle time after that.
    pub quiet: Duration,
}

/// A scheduled fault or other action.
#[derive(Clone, Debug, PartialEq)]
pub struct Step {
    /// When the step begins, relative to the start of the measured phase.
    pub at: Duration,
    /// The affected members.
    pub whom: Whom,
    /// The action.
    pub what: Fault,
    /// The duration of the fault, or `None` for until the end. A crashed member restarts after it.
    pub lasts: Option<Duration>,
    /// The time between the starts of two repetitions, or `None` to run once.
    pub every: Option<Duration>,
    /// The maximum number of occurrences, or `None` to repeat until the end.
    pub times: Option<u32>,
    /// Whether to choose the members again for each repetition.
    pub redraw: bool,
    /// The time between one affected member and the next. With zero, all are affected at once.
    pub spacing: Duration,
}

/// The members that a step affects.
#[derive(Clone, Debug, PartialEq)]
pub enum Whom {
    /// All members.
    All,
    /// The members with these names.
    Named(Vec<String>),
    /// This many members, chosen at random. Never `n0`, through which the others join.
    Some(usize),
    /// This fraction (0 to 1) of the members, rounded up and chosen at random. Never `n0`.
    Share(f64),
}

/// What a step does to each affected member.
#[derive(Clone, Debug, PartialEq, IntoStaticStr)]
#[strum(serialize_all = "kebab-case")]
pub enum Fault {
    /// The process is killed.
    Crash,
    /// The host is powered off.
    CrashHost,
    /// The process is suspended, as by SIGSTOP.
    Pause,
    /// Messages are held back before they are sent and after they are received, while timers run.
    Block,
    /// Like `Block`, but the prober also waits until its ping is sent, as in memberlist.
    BlockProber,
    /// CPU starvation: wakeups and inputs are delayed by a random time up to this limit.
    Starve(Duration),
    /// Packets to and from the host are lost. A probability of 1 is a cut.
    Loss {
        /// The loss probability for incoming packets.
        incoming: f64,
        /// The loss probability for outgoing packets.
        outgoing: f64,
    },
    /// No traffic passes between these members and all the others.
    Partition,
    /// No traffic passes from these members to the given ones, but the reverse direction works.
    Cut(Whom),
    /// No traffic passes between these members and the given ones, but all others can reach both.
    PartialPartition(Whom),
    /// A middlebox drops its connection state, so all established streams are reset.
    ResetStreams,
    /// Clocks run fast by this many parts per million, or slow if it is negative. At most 1%.
    ClockRate(i32),
    /// The host's wall clock jumps. The next process that starts there derives its instance number
    /// from that clock.
    ClockJump(ClockJump),
    /// The member leaves gracefully and exits.
    Leave,
    /// The process is killed and restarted immediately.
    Restart,
    /// New members join. `whom` is their number, and their names continue the sequence.
    Join,
    /// All links take these properties. `whom` is ignored, except after
    /// [`Run::confine_network_steps`].
    Network(Faults),
}

impl Scenario {
    /// A scenario without steps: the members join and then stay idle.
    pub fn quiet(members: usize, config: Config) -> Scenario {
        Scenario {
            name: "quiet".to_owned(),
            about: "no faults: the cost of an idle cluster".to_owned(),
            members,
            config,
            network: Faults::default(),
            start: Start::default(),
            duration: Duration::from_secs(60),
            end_when_agreed: false,
            agree_within: Some(Duration::from_secs(120)),
            steps: Vec::new(),
        }
    }

    /// Adds a step.
    #[must_use]
    pub fn step(mut self, step: Step) -> Scenario {
        self.steps.push(step);
        self
    }
}

impl Default for Start {
    /// The seed starts, and all others start together 1 s later. They have up to two minutes to
    /// agree, followed by 15 s of idle time (Lifeguard, section V).
    fn default() -> Start {
        Start {
            head_start: Duration::from_secs(1),
            spacing: Duration::ZERO,
            settle: Some(Settle {
                within: Duration::from_secs(120),
                quiet: Duration::from_secs(15),
            }),
        }
    }
}

impl Step {
    /// A step that runs once and lasts until the end.
    pub fn once(at: Duration, whom: Whom, what: Fault) -> Step {
        Step {
            at,
            whom,
            what,
            lasts: None,
            every: None,
            times: None,
            redraw: false,
            spacing: Duration::ZERO,
        }
    }

    /// Sets the duration of the fault.
    #[must_use]
    pub fn lasting(mut self, lasts: Duration) -> Step {
        self.lasts = Some(lasts);
        self
    }

    /// Makes the step repeat.
    #[must_use]
    pub fn repeated(mut self, every: Duration, times: Option<u32>) -> Step {
        self.every = Some(every);
        self.times = times;
        self
    }
}

impl Fault {
    /// Whether the action is instantaneous, and so cannot have a duration.
    pub(super) fn is_instantaneous(&self) -> bool {
        matches!(
            self,
            Fault::Restart | Fault::Join | Fault::ResetStreams | Fault::ClockJump(_)
        )
    }

    /// Whether the fault affects all its members together, and so cannot have a spacing.
    pub(super) fn affects_all_together(&self) -> bool {
        self.others().is_some() || matches!(self, Fault::Partition | Fault::Network(_))
    }

    /// The other side of a cut or a partial partition.
    pub(super) fn others(&self) -> Option<&Whom> {
        match self {
            Fault::Cut(others) | Fault::PartialPartition(others) => Some(others),
            Fault::Crash
            | Fault::CrashHost
            | Fault::Pause
            | Fault::Block
            | Fault::BlockProber
            | Fault::Starve(_)
            | Fault::Loss { .. }
            | Fault::Partition
            | Fault::ResetStreams
            | Fault::ClockRate(_)
            | Fault::ClockJump(_)
            | Fault::Leave
            | Fault::Restart
            | Fault::Join
            | Fault::Network(_) => None,
        }
    }

    /// Whether an affected member still counts as healthy. The protocol tolerates these clock
    /// errors (design: One decider), and streams can break on a healthy host.
    pub(super) fn is_harmless(&self) -> bool {
        matches!(
            self,
            Fault::ResetStreams | Fault::ClockRate(_) | Fault::ClockJump(_)
        )
    }

    /// The name used in scenario files and reports.
    pub fn as_str(&self) -> &'static str {
        self.into()
    }
}

/// The reason why a scenario is invalid. Nothing was run.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{field} is {given}, {allowed}")]
pub struct ScenarioError {
    /// The invalid field, such as `members` or `steps[2].whom`.
    pub field: String,
    /// Its value.
    pub given: String,
    /// What is wrong or what is allowed, including the nearest valid value if there is one.
    pub allowed: String,
}
