//! Parses the `[[step]]` tables of a scenario file.

use std::time::Duration;

use muster_swim::sim::scenario::{Fault, Step, Whom};
use muster_swim::sim::{ClockJump, Faults, Latency};
use toml::de::DeValue;

use super::values::{self, Fields, Reader, percentage, probability, whole};
use super::{NetworkDraft, network};
use crate::cli::commands::simulate::outage::OUTAGE;

/// The values of `what`, in the order of the documentation.
pub(super) const ACTIONS: [&str; 19] = [
    "crash",
    "crash-host",
    "restart",
    "leave",
    "join",
    "pause",
    "block",
    "block-prober",
    "starve",
    "loss",
    "outage",
    "slow",
    "partition",
    "cut",
    "partial-partition",
    "reset-streams",
    "clock-rate",
    "clock-jump",
    "network",
];

/// The valid forms of `whom`, for error messages.
const WHOM: &str = "\"all\", a list of names such as [\"n3\", \"n4\"], a number of members, or a \
    fraction such as \"10%\"";

/// A step as written in a file.
#[derive(Clone, Debug)]
pub(crate) struct DraftStep {
    step: Step,
    /// For a `network` step, its changes to the scenario's network.
    network: Option<NetworkDraft>,
}

impl DraftStep {
    /// Builds the step for a scenario whose network is `usual`.
    pub(crate) fn step(&self, usual: &Faults) -> Step {
        let mut step = self.step.clone();
        if let Some(network) = &self.network {
            step.what = Fault::Network(network.clone().onto(usual.clone()));
        } else if let Fault::Network(slow) = &mut step.what {
            *slow = Faults {
                latency: slow.latency.clone(),
                ..usual.clone()
            };
        }
        step
    }
}

/// Reads a step. An invalid value is replaced by a placeholder, so that the rest is still checked.
pub(super) fn step(reader: &mut Reader<'_>, mut fields: Fields<'_>) -> DraftStep {
    let fields = &mut fields;
    let zero = Duration::ZERO;
    let at = reader.duration(fields, "at").unwrap_or(zero);
    let word = reader.word(fields, "what", &ACTIONS);
    let word = word.and_then(|index| ACTIONS.get(index).copied());
    let whom = reader.get(fields, "whom", WHOM, whom);
    reader.note_items(fields, "whom");
    let lasts = reader.duration(fields, "lasts");
    let every = reader.duration(fields, "every");
    let times = reader.count(fields, "times", "an integer of at least 1");
    let redraw = reader.boolean(fields, "redraw").unwrap_or(false);
    let spacing = reader.duration(fields, "spacing").unwrap_or(zero);
    let parameters = Parameters::read(reader, fields);
    reader.note_items(fields, "others");
    reader.reject_unknown_keys(fields);
    reader.require(fields, "step", "at", "\"30s\"");
    reader.require(fields, "step", "what", "\"crash\"");
    let concerns_all = word == Some("network");
    if !concerns_all {
        reader.require(fields, "step", "whom", "\"10%\"");
    }
    let what = word.map_or(Fault::Crash, |word| parameters.fault(reader, fields, word));
    let network = parameters.network.filter(|_| concerns_all);
    DraftStep {
        step: Step {
            at,
            whom: whom.filter(|_| !concerns_all).unwrap_or(Whom::All),
            what,
            lasts,
            every,
            times,
            redraw,
            spacing,
        },
        network,
    }
}

fn whom(value: &DeValue<'_>) -> Option<Whom> {
    match value {
        DeValue::String(text) if text == "all" => Some(Whom::All),
        DeValue::String(text) => percentage(text).map(Whom::Share),
        DeValue::Integer(_) => usize::try_from(whole(value)?).ok().map(Whom::Some),
        // 1.0 is rejected because it is ambiguous: it could mean one member or all.
        DeValue::Float(_) => probability(value)
            .filter(|part| (0.0..1.0).contains(part))
            .map(Whom::Share),
        DeValue::Array(names) => {
            let names = names.iter().map(|name| name.get_ref().as_str());
            let names: Option<Vec<&str>> = names.collect();
            let names = names?.into_iter().map(str::to_owned).collect();
            Some(Whom::Named(names))
        }
        DeValue::Boolean(_) | DeValue::Datetime(_) | DeValue::Table(_) => None,
    }
}

/// The additional keys of some kinds of step.
struct Parameters {
    incoming: Option<f64>,
    outgoing: Option<f64>,
    late: Option<Duration>,
    round_trip: Option<Duration>,
    others: Option<Whom>,
    rate: Option<i32>,
    by: Option<ClockJump>,
    network: Option<NetworkDraft>,
}

/// Each additional key, and the values of `what` that accept it.
const PARAMETERS: [(&str, &[&str]); 8] = [
    ("round_trip", &["slow"]),
    ("incoming", &["loss"]),
    ("outgoing", &["loss"]),
    ("late", &["starve"]),
    ("others", &["cut", "partial-partition"]),
    ("rate", &["clock-rate"]),
    ("by", &["clock-jump"]),
    ("network", &["network"]),
];

/// The valid forms of `rate`, for error messages.
const RATE: &str = "\"-1%\" to \"+1%\", or a number from -0.01 to 0.01";

/// The valid forms of `round_trip`, for error messages.
const ROUND_TRIP: &str = "a duration from \"1ms\" to \"20s\"";

/// The valid forms of `by`, for error messages.
const JUMP: &str = "a duration such as \"1h\", or \"-1h\" to jump back";

impl Parameters {
    fn read(reader: &mut Reader<'_>, fields: &mut Fields<'_>) -> Parameters {
        let expected = "a table with keys of [network]";
        Parameters {
            incoming: reader.probability(fields, "incoming"),
            outgoing: reader.probability(fields, "outgoing"),
            late: reader.duration(fields, "late"),
            round_trip: reader.get(fields, "round_trip", ROUND_TRIP, round_trip),
            others: reader.get(fields, "others", WHOM, whom),
            rate: reader.get(fields, "rate", RATE, rate),
            by: reader.get(fields, "by", JUMP, jump),
            network: reader
                .table(fields, "network", expected)
                .map(|mut table| network(reader, &mut table)),
        }
    }

    fn fault(&self, reader: &mut Reader<'_>, fields: &Fields<'_>, word: &str) -> Fault {
        let elsewhere = |(_, owners): &&(&str, &[&str])| !owners.contains(&word);
        for (parameter, owners) in PARAMETERS.iter().filter(elsewhere) {
            let owners: Vec<String> = owners.iter().map(|owner| format!("{owner:?}")).collect();
            let owners = owners.join(" or ");
            let text = format!("{parameter} applies only to what = {owners}, not to {word:?}");
            reader.refuse(fields, parameter, text);
        }
        match word {
            "crash-host" => Fault::CrashHost,
            "pause" => Fault::Pause,
            "outage" => {
                reader.require(fields, "step", "lasts", "\"1500ms\"");
                OUTAGE
            }
            "slow" => {
                reader.require(fields, "step", "round_trip", "\"300ms\"");
                let one_way = self.round_trip.unwrap_or_default() / 2;
                Fault::Network(Faults {
                    latency: Latency::Uniform(one_way..one_way),
                    ..Faults::default()
                })
            }
            "block" => Fault::Block,
            "block-prober" => Fault::BlockProber,
            "partition" => Fault::Partition,
            "cut" | "partial-partition" => {
                reader.require(fields, "step", "others", "[\"n3\", \"n4\"]");
                let others = self.others.clone().unwrap_or(Whom::All);
                if word == "cut" {
                    Fault::Cut(others)
                } else {
                    Fault::PartialPartition(others)
                }
            }
            "reset-streams" => Fault::ResetStreams,
            "clock-rate" => {
                reader.require(fields, "step", "rate", "\"+1%\"");
                Fault::ClockRate(self.rate.unwrap_or(0))
            }
            "clock-jump" => {
                reader.require(fields, "step", "by", "\"-1h\"");
                let nowhere = ClockJump::Ahead(Duration::ZERO);
                Fault::ClockJump(self.by.unwrap_or(nowhere))
            }
            "leave" => Fault::Leave,
            "restart" => Fault::Restart,
            "join" => Fault::Join,
            "starve" => {
                reader.require(fields, "step", "late", "\"500ms\"");
                Fault::Starve(self.late.unwrap_or(Duration::ZERO))
            }
            "loss" => {
                if !fields.has("outgoing") {
                    reader.require(fields, "step", "incoming", "\"100%\"");
                }
                Fault::Loss {
                    incoming: self.incoming.unwrap_or(0.0),
                    outgoing: self.outgoing.unwrap_or(0.0),
                }
            }
            "network" => {
                reader.require(fields, "step", "network", "{ loss = \"10%\" }");
                Fault::Network(Faults::default())
            }
            _ => Fault::Crash,
        }
    }
}

fn round_trip(value: &DeValue<'_>) -> Option<Duration> {
    let allowed = Duration::from_millis(1)..=Duration::from_secs(20);
    values::duration_of(value.as_str()?).filter(|time| allowed.contains(time))
}

/// Parses `"+1%"` or `-0.01` into parts per million.
fn rate(value: &DeValue<'_>) -> Option<i32> {
    let millionths = (probability(value)? * 1e6).round();
    // This only prevents overflow. The real range is checked later.
    (millionths.abs() <= 1e9).then_some(millionths as i32)
}

/// Parses `"1h"`, `"+1h"` or `"-1h"`.
fn jump(value: &DeValue<'_>) -> Option<ClockJump> {
    let text = value.as_str()?;
    match text.strip_prefix('-') {
        Some(back) => values::duration_of(back).map(ClockJump::Back),
        None => values::duration_of(text.strip_prefix('+').unwrap_or(text)).map(ClockJump::Ahead),
    }
}
