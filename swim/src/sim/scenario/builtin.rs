//! Built-in scenarios, which answer an operator's most common questions.

use std::time::Duration;

use super::{Fault, Scenario, Start, Step, Whom};
use crate::base::Config;
use crate::sim::network::{Burst, Faults};

/// A scenario that adapts to any number of members and any settings.
#[derive(Debug)]
pub struct BuiltIn {
    /// The name used on the command line and in scenario files.
    pub name: &'static str,
    /// A one-line description for listings, without a full stop.
    pub about: &'static str,
    /// The default number of members.
    pub members: usize,
    /// The minimum number of members.
    pub least: usize,
    build: fn(&Parameters<'_>) -> Plan,
}

/// The parameters that a scenario adapts to.
struct Parameters<'a> {
    members: usize,
    config: &'a Config,
    network: &'a Faults,
}

/// How a scenario differs from [`Scenario::quiet`].
struct Plan {
    duration: Duration,
    steps: Vec<Step>,
}

/// All built-in scenarios, in listing order.
pub static ALL: [BuiltIn; 10] = [
    BuiltIn {
        name: "quiet",
        about: "No faults: the cost of an idle cluster",
        members: 50,
        least: 1,
        build: |_| Plan::of(SECOND * 60, []),
    },
    BuiltIn {
        name: "bootstrap",
        about: "All members join one seed at once, 10 s after it starts",
        members: 100,
        least: 2,
        build: |_| Plan::of(SECOND * 120, []),
    },
    BuiltIn {
        name: "crash",
        about: "Three processes are killed, 5 s apart",
        members: 50,
        least: 2,
        build: crash,
    },
    BuiltIn {
        name: "mass-crash",
        about: "A third of the hosts lose power at once",
        members: 60,
        least: 2,
        build: mass_crash,
    },
    BuiltIn {
        name: "partition",
        about: "The cluster is split in half for 60 s",
        members: 50,
        least: 2,
        build: partition,
    },
    BuiltIn {
        name: "flip-flop",
        about: "10% of the members receive nothing for 20 s of every 40 s",
        members: 50,
        least: 2,
        build: flip_flop,
    },
    BuiltIn {
        name: "lossy",
        about: "25% datagram loss for 60 s, then bursts of loss for 60 s",
        members: 50,
        least: 2,
        build: lossy,
    },
    BuiltIn {
        name: "slow-members",
        about: "10% are starved of CPU, and 10% pause for 2 s of every 2.5 s",
        members: 50,
        least: 2,
        build: slow_members,
    },
    BuiltIn {
        name: "rolling-restart",
        about: "Every member restarts once, in turn, within two minutes",
        members: 50,
        least: 2,
        build: rolling_restart,
    },
    BuiltIn {
        name: "churn",
        about: "Members join, leave, crash and restart for three minutes",
        members: 50,
        least: 2,
        build: churn,
    },
];

const SECOND: Duration = Duration::from_secs(1);

/// When the first fault begins.
const ONSET: Duration = Duration::from_secs(5);

impl BuiltIn {
    /// Finds a built-in scenario by name.
    pub fn named(name: &str) -> Option<&'static BuiltIn> {
        ALL.iter().find(|built_in| built_in.name == name)
    }

    /// Builds the scenario for this cluster size, these settings and this network.
    pub fn scenario(&self, members: usize, config: &Config, network: &Faults) -> Scenario {
        let Plan { duration, steps } = (self.build)(&Parameters {
            members,
            config,
            network,
        });
        let is_bootstrap = self.name == "bootstrap";
        let start = Start {
            head_start: SECOND * 10,
            spacing: Duration::ZERO,
            settle: None,
        };
        Scenario {
            name: self.name.to_owned(),
            about: self.about.to_owned(),
            start: if is_bootstrap {
                start
            } else {
                Start::default()
            },
            network: network.clone(),
            duration,
            end_when_agreed: is_bootstrap,
            agree_within: Some(time_to_agree(members, config)),
            steps,
            ..Scenario::quiet(members, config.clone())
        }
    }
}

impl Plan {
    fn of(duration: Duration, steps: impl IntoIterator<Item = Step>) -> Plan {
        Plan {
            duration,
            steps: steps.into_iter().collect(),
        }
    }
}

fn crash(parameters: &Parameters<'_>) -> Plan {
    let some = Whom::Some(parameters.members.saturating_sub(1).clamp(1, 3));
    let killed = Step {
        spacing: SECOND * 5,
        ..Step::once(ONSET, some, Fault::Crash)
    };
    Plan::of(SECOND * 15 + parameters.detection_time(), [killed])
}

fn mass_crash(parameters: &Parameters<'_>) -> Plan {
    let off = Step::once(ONSET, Whom::Share(1.0 / 3.0), Fault::CrashHost);
    Plan::of(ONSET + parameters.detection_time(), [off])
}

fn partition(parameters: &Parameters<'_>) -> Plan {
    let apart = Step::once(ONSET, Whom::Share(0.5), Fault::Partition).lasting(SECOND * 60);
    let healing = parameters.config.reconnect_interval.saturating_mul(2);
    let duration = healing.saturating_add(SECOND * 65 + parameters.detection_time());
    Plan::of(duration, [apart])
}

/// From Rapid (USENIX ATC 2018, section 7.2), which toggles iptables rules on the INPUT chain.
fn flip_flop(parameters: &Parameters<'_>) -> Plan {
    let deaf = Fault::Loss {
        incoming: 1.0,
        outgoing: 0.0,
    };
    let step = Step::once(ONSET, Whom::Share(0.1), deaf)
        .lasting(SECOND * 20)
        .repeated(SECOND * 40, Some(6));
    Plan::of(SECOND * 245 + parameters.detection_time(), [step])
}

fn lossy(parameters: &Parameters<'_>) -> Plan {
    let datagrams = Faults {
        datagram_loss: 0.25,
        ..parameters.network.clone()
    };
    let bursts = Faults {
        burst: Some(Burst {
            loss: 0.8,
            lasts: SECOND,
            every: SECOND * 10,
        }),
        ..parameters.network.clone()
    };
    let steps = [(ONSET, datagrams), (SECOND * 70, bursts)]
        .map(|(at, faults)| Step::once(at, Whom::All, Fault::Network(faults)).lasting(SECOND * 60));
    Plan::of(SECOND * 130 + parameters.detection_time(), steps)
}

fn slow_members(parameters: &Parameters<'_>) -> Plan {
    let tenth = || Whom::Share(0.1);
    let starved = Step::once(ONSET, tenth(), Fault::Starve(SECOND / 2)).lasting(SECOND * 60);
    let stopped = Step::once(ONSET, tenth(), Fault::Pause)
        .lasting(SECOND * 2)
        .repeated(SECOND * 5 / 2, Some(24));
    Plan::of(
        SECOND * 65 + parameters.detection_time(),
        [starved, stopped],
    )
}

/// The restarts take two minutes in total, so their rate grows with the number of members.
fn rolling_restart(parameters: &Parameters<'_>) -> Plan {
    let count = u32::try_from(parameters.members.max(1)).unwrap_or(u32::MAX);
    let restarts = Step {
        spacing: SECOND * 120 / count,
        ..Step::once(ONSET, Whom::All, Fault::Restart)
    };
    Plan::of(SECOND * 125 + parameters.detection_time(), [restarts])
}

fn churn(parameters: &Parameters<'_>) -> Plan {
    let some = || Whom::Some((parameters.members / 50).max(1));
    let each_time = |at: u32, what: Fault| Step {
        redraw: true,
        ..Step::once(SECOND * at, some(), what).repeated(SECOND * 20, Some(9))
    };
    let steps = [
        each_time(5, Fault::Join),
        each_time(10, Fault::Crash).lasting(SECOND * 10),
        each_time(15, Fault::Leave),
    ];
    Plan::of(SECOND * 180 + parameters.detection_time(), steps)
}

impl Parameters<'_> {
    fn detection_time(&self) -> Duration {
        detection_time(self.members, self.config)
    }
}

/// The time that members with these settings may need to agree after all faults have ended. It
/// allows for reconnecting to lost members and detecting dead ones, and is at least two minutes.
pub fn time_to_agree(members: usize, config: &Config) -> Duration {
    let contacts = config.reconnect_interval.saturating_mul(4);
    let all = contacts.saturating_add(detection_time(members, config));
    all.clamp(SECOND * 120, WAIT_MAX)
}

/// Enough time for all members to detect a silent host: the wait for its next probe, the direct and
/// indirect probe timeouts, and the longest suspicion.
fn detection_time(members: usize, config: &Config) -> Duration {
    // Suspicions grow with log10(members). The digit count is an upper bound that is the same on
    // every machine.
    let digits = members.max(10).to_string().len() as u32;
    let suspicion = config.suspicion;
    let suspicion = suspicion.saturating_mul(config.suspicion_max_factor.max(1));
    let rounds = config.period.saturating_mul(3);
    let all = rounds
        .saturating_add(config.probe_timeout_max.saturating_mul(2))
        .saturating_add(suspicion.saturating_mul(digits))
        .min(WAIT_MAX);
    // Whole seconds read better in a report.
    Duration::from_secs(all.as_secs()) + ONSET * 2
}

/// Longer than any valid settings require.
const WAIT_MAX: Duration = Duration::from_secs(365 * 24 * 3600);

#[cfg(test)]
mod tests;
