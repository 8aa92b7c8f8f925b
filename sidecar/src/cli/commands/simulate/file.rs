//! Parses a scenario file. All errors are collected, each with its line and column.

mod steps;
#[cfg(test)]
mod tests;
mod values;

use std::collections::BTreeMap;
use std::path::Path;
use std::time::Duration;

use muster_swim::sim::scenario::{BuiltIn, Settle, Start, builtin};
use muster_swim::sim::{Bandwidth, Burst, Faults, Latency, Quantiles};
use toml::de::DeValue;

use self::steps::DraftStep;
pub(super) use self::values::short;
use self::values::{Fields, Reader};
use crate::settings::{self, Document, Layer, Place, Problem, Scope};

/// The contents of a scenario file. Missing values come from the built-in that it extends, or from
/// the defaults.
#[derive(Debug, Default)]
pub(super) struct Draft {
    pub(super) extends: Option<&'static BuiltIn>,
    pub(super) about: Option<String>,
    pub(super) members: Option<usize>,
    pub(super) duration: Option<Duration>,
    pub(super) end_when_agreed: Option<bool>,
    /// `Some(None)` disables the check.
    pub(super) agree_within: Option<Option<Duration>>,
    pub(super) settings: Layer,
    start: StartDraft,
    network: NetworkDraft,
    pub(super) steps: Vec<DraftStep>,
    /// The location of each value, keyed by the field names that [`Scenario::check`] uses.
    ///
    /// [`Scenario::check`]: muster_swim::sim::scenario::Scenario::check
    pub(super) origins: Origins,
}

/// The origins of values, keyed by field, such as `steps[2].whom`.
pub(super) type Origins = BTreeMap<String, Origin>;

/// The location and source text of a value.
#[derive(Clone, Debug)]
pub(super) struct Origin {
    pub(super) place: Place,
    /// The value as written in the file.
    pub(super) shown: String,
    /// Whether an error was already reported for it, so that later checks skip it.
    pub(super) refused: bool,
}

#[derive(Debug, Default)]
struct StartDraft {
    head_start: Option<Duration>,
    spacing: Option<Duration>,
    /// `Some(None)` disables settling.
    settle: Option<Option<SettleDraft>>,
}

#[derive(Debug, Default)]
struct SettleDraft {
    within: Option<Duration>,
    quiet: Option<Duration>,
}

/// The keys given in `[network]`.
#[derive(Clone, Debug, Default)]
struct NetworkDraft {
    latency: Option<Latency>,
    loss: Option<f64>,
    datagram_loss: Option<f64>,
    burst: Option<Burst>,
    duplicate: Option<f64>,
    reorder: Option<f64>,
    reorder_by: Option<Duration>,
    bandwidth: Option<Bandwidth>,
    mtu: Option<usize>,
}

/// Reads a scenario file, and appends its errors to `problems`.
pub(super) fn read(path: &Path, problems: &mut Vec<Problem>) -> Draft {
    match settings::read_text(path) {
        Ok(text) => parse(path, &text, problems),
        Err(error) => {
            let (path, error) = (path.display().to_string(), error.to_string());
            problems.push(Problem::NoFile { path, error });
            Draft::default()
        }
    }
}

/// Parses the text of a scenario file, and appends its errors to `problems`.
pub(super) fn parse(path: &Path, text: &str, problems: &mut Vec<Problem>) -> Draft {
    let (document, table) = Document::parse(path, text, problems);
    let mut reader = Reader::new(&document, problems);
    let mut draft = Draft::default();
    let mut fields = Fields::new(&table);
    draft.top_level(&mut reader, &mut fields);
    reader.reject_unknown_keys(&fields);
    draft.origins = reader.origins;
    draft
}

impl Draft {
    /// An unmodified built-in scenario.
    pub(super) fn of(built_in: &'static BuiltIn) -> Draft {
        Draft {
            extends: Some(built_in),
            ..Draft::default()
        }
    }

    fn top_level(&mut self, reader: &mut Reader<'_>, fields: &mut Fields<'_>) {
        let words: Vec<&str> = builtin::ALL.iter().map(|one| one.name).collect();
        let extends = reader.word(fields, "extends", &words);
        self.extends = extends.and_then(|index| builtin::ALL.get(index));
        self.about = reader.text(fields, "about");
        self.members = reader.count(fields, "members", "an integer of at least 1");
        self.duration = reader.duration(fields, "duration");
        self.end_when_agreed = reader.boolean(fields, "end_when_agreed");
        let expected = "a duration such as \"2m\", or false to disable the check";
        self.agree_within = reader.get(fields, "agree_within", expected, |value| {
            let is_off = value.as_bool() == Some(false);
            let within = values::duration(value);
            (is_off || within.is_some()).then_some(within)
        });
        if let Some(mut table) = reader.table(fields, "start", "a table") {
            self.start = start(reader, &mut table);
        }
        if let Some(mut table) = reader.table(fields, "network", "a table") {
            self.network = network(reader, &mut table);
        }
        if let Some(table) = reader.table(fields, "settings", "a table") {
            let (document, problems) = reader.parts();
            let table = table.table();
            self.settings = settings::from_table(document, table, Scope::Protocol, problems);
        }
        let steps = reader.tables(fields, "step", "steps");
        self.steps = steps
            .into_iter()
            .map(|table| steps::step(reader, table))
            .collect();
    }

    /// Applies the file's `[start]` table to `base`.
    pub(super) fn start_from(&self, base: Start) -> Start {
        let usual = Start::default().settle;
        let before = base.settle.clone().or(usual).unwrap_or(Settle {
            within: Duration::ZERO,
            quiet: Duration::ZERO,
        });
        let settle = match &self.start.settle {
            None => base.settle,
            Some(None) => None,
            Some(Some(draft)) => Some(Settle {
                within: draft.within.unwrap_or(before.within),
                quiet: draft.quiet.unwrap_or(before.quiet),
            }),
        };
        Start {
            head_start: self.start.head_start.unwrap_or(base.head_start),
            spacing: self.start.spacing.unwrap_or(base.spacing),
            settle,
        }
    }

    /// Applies the file's `[network]` table to `base`.
    pub(super) fn network_from(&self, base: Faults) -> Faults {
        self.network.clone().onto(base)
    }
}

impl NetworkDraft {
    fn onto(self, base: Faults) -> Faults {
        Faults {
            latency: self.latency.unwrap_or(base.latency),
            loss: self.loss.unwrap_or(base.loss),
            datagram_loss: self.datagram_loss.unwrap_or(base.datagram_loss),
            burst: self.burst.or(base.burst),
            duplicate: self.duplicate.unwrap_or(base.duplicate),
            reorder: self.reorder.unwrap_or(base.reorder),
            reorder_by: self.reorder_by.unwrap_or(base.reorder_by),
            bandwidth: self.bandwidth.or(base.bandwidth),
            mtu: self.mtu.or(base.mtu),
        }
    }
}

fn start(reader: &mut Reader<'_>, fields: &mut Fields<'_>) -> StartDraft {
    let head_start = reader.duration(fields, "head_start");
    let spacing = reader.duration(fields, "spacing");
    let expected = "a table with within and quiet, or false";
    let given = fields.value("settle").map(|value| value.get_ref());
    let settle = if given.and_then(DeValue::as_bool) == Some(false) {
        reader.boolean(fields, "settle").map(|_| None)
    } else {
        let table = reader.table(fields, "settle", expected);
        table.map(|mut table| Some(settle(reader, &mut table)))
    };
    reader.reject_unknown_keys(fields);
    StartDraft {
        head_start,
        spacing,
        settle,
    }
}

fn settle(reader: &mut Reader<'_>, fields: &mut Fields<'_>) -> SettleDraft {
    let draft = SettleDraft {
        within: reader.duration(fields, "within"),
        quiet: reader.duration(fields, "quiet"),
    };
    reader.reject_unknown_keys(fields);
    draft
}

/// Reads `[network]`, or the `network` table of a step.
fn network(reader: &mut Reader<'_>, fields: &mut Fields<'_>) -> NetworkDraft {
    let draft = NetworkDraft {
        latency: latency(reader, fields),
        loss: reader.probability(fields, "loss"),
        datagram_loss: reader.probability(fields, "datagram_loss"),
        burst: reader
            .table(fields, "burst", "a table with loss, lasts and every")
            .and_then(|mut table| burst(reader, &mut table)),
        duplicate: reader.probability(fields, "duplicate"),
        reorder: reader.probability(fields, "reorder"),
        reorder_by: reader.duration(fields, "reorder_by"),
        bandwidth: reader
            .table(
                fields,
                "bandwidth",
                "a table with bytes_per_s and queue_bytes",
            )
            .and_then(|mut table| bandwidth(reader, &mut table)),
        mtu: reader.count(fields, "mtu", "68 to 65535 bytes"),
    };
    reader.reject_unknown_keys(fields);
    draft
}

fn latency(reader: &mut Reader<'_>, fields: &mut Fields<'_>) -> Option<Latency> {
    const EXPECTED: &str = "\"5ms\", \"1ms to 20ms\", a table with min and max, or a table with \
        min, median, p90, p99 and max";
    let given = fields.value("latency").map(|value| value.get_ref());
    if given.is_some_and(DeValue::is_str) {
        return reader.get(fields, "latency", EXPECTED, |value| {
            uniform(value.as_str()?)
        });
    }
    let mut table = reader.table(fields, "latency", EXPECTED)?;
    let words = ["min", "median", "p90", "p99", "max"];
    let given = words.map(|key| {
        let value = reader.duration(&mut table, key);
        table.has(key).then_some(value)
    });
    reader.reject_unknown_keys(&table);
    match given {
        [Some(min), None, None, None, Some(max)] => Some(Latency::Uniform(min?..max?)),
        [Some(min), Some(median), Some(p90), Some(p99), Some(max)] => {
            Some(Latency::Quantiles(Quantiles {
                min: min?,
                median: median?,
                p90: p90?,
                p99: p99?,
                max: max?,
            }))
        }
        _ => {
            let text = format!("latency is incomplete: it must be {EXPECTED}");
            reader.refuse(fields, "latency", text);
            None
        }
    }
}

/// Parses `5ms` or `1ms to 20ms`.
fn uniform(text: &str) -> Option<Latency> {
    let (min, max) = text.split_once(" to ").unwrap_or((text, text));
    let [min, max] = [min, max].map(|text| humantime::parse_duration(text.trim()).ok());
    Some(Latency::Uniform(min?..max?))
}

fn burst(reader: &mut Reader<'_>, fields: &mut Fields<'_>) -> Option<Burst> {
    let loss = reader.probability(fields, "loss");
    let lasts = reader.duration(fields, "lasts");
    let every = reader.duration(fields, "every");
    reader.reject_unknown_keys(fields);
    for (key, example) in [
        ("loss", "\"80%\""),
        ("lasts", "\"1s\""),
        ("every", "\"10s\""),
    ] {
        reader.require(fields, "burst", key, example);
    }
    Some(Burst {
        loss: loss?,
        lasts: lasts?,
        every: every?,
    })
}

fn bandwidth(reader: &mut Reader<'_>, fields: &mut Fields<'_>) -> Option<Bandwidth> {
    let bytes_per_s = reader.count(fields, "bytes_per_s", "1000 to 100000000000 bytes");
    let queue_bytes = reader.count(fields, "queue_bytes", "1500 to 1073741824 bytes");
    reader.reject_unknown_keys(fields);
    for (key, example) in [("bytes_per_s", "12_500_000"), ("queue_bytes", "65_536")] {
        reader.require(fields, "bandwidth", key, example);
    }
    Some(Bandwidth {
        bytes_per_s: bytes_per_s?,
        queue_bytes: queue_bytes?,
    })
}
