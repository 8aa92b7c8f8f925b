//! The results from which the table, the JSON document and the SVG report are generated.

use muster_swim::ProtocolSettings;
use muster_swim::sim::scenario::{Outcome, Scenario, Summary};

use crate::settings::{self, Preset};

/// The runs of one scenario, with one set of settings or with two that are compared.
#[derive(Clone, Copy, Debug)]
pub(super) struct Results<'a> {
    /// The scenario. Its `config` is ignored, because each column has its own.
    pub(super) scenario: &'a Scenario,
    /// The seeds in the order of the runs, the same for every column.
    pub(super) seeds: &'a [u64],
    /// One column, or two with `--compare`.
    pub(super) columns: &'a [Column<'a>],
}

/// The results for one set of settings.
#[derive(Clone, Copy, Debug)]
pub(super) struct Column<'a> {
    /// The heading, such as `default` or the name of a settings file.
    pub(super) name: &'a str,
    pub(super) config: &'a ProtocolSettings,
    /// The statistics over all runs.
    pub(super) summary: &'a Summary,
    /// The individual runs, in the order of the seeds.
    pub(super) outcomes: &'a [Outcome],
}

impl Results<'_> {
    /// For example `lossy: 100 members, 1m, seeds 1 to 10`.
    pub(super) fn title(&self) -> String {
        let (name, members) = (&self.scenario.name, self.scenario.members);
        let duration = humantime::format_duration(self.scenario.duration);
        let members = plural(members, "member");
        format!("{name}: {members}, {duration}, {}", seeds(self.seeds))
    }
}

/// `seed 7`, `seeds 1 to 10`, or their number if they are not consecutive.
fn seeds(seeds: &[u64]) -> String {
    match seeds {
        [] => "no seed".to_owned(),
        [one] => format!("seed {one}"),
        [first, .., last]
            if seeds
                .windows(2)
                .all(|pair| pair[0].checked_add(1) == Some(pair[1])) =>
        {
            format!("seeds {first} to {last}")
        }
        [_, ..] => plural(seeds.len(), "seed"),
    }
}

/// `1 member`, `5 members`.
pub(super) fn plural(count: usize, noun: &str) -> String {
    let ending = if count == 1 { "" } else { "s" };
    format!("{count} {noun}{ending}")
}

/// Describes settings as the closest preset and the differences from it: `preset lan with period
/// 2s, rings 2`.
pub(super) fn described(config: &ProtocolSettings) -> String {
    let nearest = presets()
        .into_iter()
        .map(|(name, preset)| (differences(config, &preset), name))
        .min_by_key(|(differing, _)| differing.len());
    let (differing, name) = nearest.expect("there are presets");
    if differing.is_empty() {
        format!("preset {name}")
    } else {
        format!("preset {name} with {}", differing.join(", "))
    }
}

/// The agent's presets, then those of the papers.
fn presets() -> Vec<(&'static str, ProtocolSettings)> {
    let all = Preset::all(true);
    all.map(|preset| (preset.as_str(), preset.config().into()))
        .collect()
}

/// The settings that differ from `preset`, each with its value.
fn differences(config: &ProtocolSettings, preset: &ProtocolSettings) -> Vec<String> {
    let (ours, theirs) = (settings::of_protocol(config), settings::of_protocol(preset));
    let mut differing: Vec<String> = ours
        .iter()
        .zip(&theirs)
        .filter(|(ours, theirs)| ours != theirs)
        .map(|((name, value), _)| format!("{name} {value}"))
        .collect();
    if config.parts != preset.parts {
        differing.push("other protocol components".to_owned());
    }
    differing
}

#[cfg(test)]
pub(in crate::cli::commands::simulate) mod tests;
