//! The arguments of `muster simulate`.

use std::path::{Path, PathBuf};
use std::time::Duration;

use clap::{Args, ValueHint};

use crate::cli::output::Format;
use crate::cli::output::messages::shell_quote;
use crate::settings::{ProtocolFlags, human};

const EXAMPLES: &str = "\
Runs a whole cluster on a virtual network and in virtual time, with the same code as a real agent.
It sends no network traffic. The same seed gives the same run on every machine.

Settings apply in this order of precedence: flags, --config, the [settings] of a scenario file, the
preset. MUSTER_* variables are ignored. The runs for --compare use that file instead of --config and
the flags.

Examples:
  muster simulate                        list the built-in scenarios
  muster simulate crash                  measure how fast a killed process is detected
  muster simulate --outage 3s            find out what an outage of one host costs
  muster simulate lossy --members 200 --config /etc/muster/muster.toml
  muster simulate crash --compare new.toml --svg report.svg
  muster simulate flip-flop --preset lifeguard
  muster simulate partition --replay 7   run only seed 7, and print a timeline
  muster simulate ./our-network.toml --seeds 100
  muster simulate crash --members 30000 --formed --seeds 1
  muster simulate e6                     repeat an experiment from a paper, and compare the results

The scenario file format is described in sidecar/examples/scenarios/README.md in the source tree.

Exit status: 0 if all properties held, 1 if one was violated (the output shows how to replay it) or
the simulation failed, 2 for a usage error or an invalid scenario or setting.";

/// Arguments of `muster simulate`.
#[derive(Debug, Default, Args)]
#[command(after_help = EXAMPLES)]
pub(crate) struct SimulateArgs {
    /// A built-in scenario or experiment, or the path of a scenario file, which must contain a `/`
    /// or end in .toml
    #[arg(value_hint = ValueHint::FilePath)]
    pub(super) scenario: Option<String>,

    /// Number of members [default: set by the scenario]
    #[arg(long, short = 'n', value_name = "N", value_parser = count)]
    pub(super) members: Option<usize>,

    /// Number of runs, starting at seed 1, or a range of seeds that excludes END [default: 10]
    #[arg(long, value_name = "COUNT|FIRST..END", value_parser = seeds)]
    pub(super) seeds: Option<Seeds>,

    /// Length of the measured phase [default: set by the scenario]
    #[arg(long, value_name = "DURATION", value_parser = duration)]
    pub(super) duration: Option<Duration>,

    /// Cut off one member for this long, and report what that costs. Without a scenario, nothing
    /// else happens
    #[arg(long, value_name = "DURATION", value_parser = duration)]
    pub(super) outage: Option<Duration>,

    /// Skip joining, and start with a formed cluster. Saves most of the time and memory with
    /// thousands of members
    #[arg(long)]
    pub(super) formed: bool,

    /// Run only this seed, and print a timeline
    #[arg(long, value_name = "SEED", value_parser = seed, conflicts_with_all = ["seeds", "compare"])]
    pub(super) replay: Option<u64>,

    /// Read the protocol settings from an agent's settings file
    #[arg(long, value_name = "FILE", value_hint = ValueHint::FilePath)]
    pub(super) config: Option<PathBuf>,

    /// Also run the same seeds with this settings file, and show the results side by side
    #[arg(long, value_name = "FILE", value_hint = ValueHint::FilePath)]
    pub(super) compare: Option<PathBuf>,

    /// Write a report with charts to this file
    #[arg(long, value_name = "FILE", value_hint = ValueHint::FilePath)]
    pub(super) svg: Option<PathBuf>,

    /// Output format
    #[arg(long, value_enum, default_value_t, value_name = "FORMAT")]
    pub(super) output: Format,

    /// Number of parallel runs [default: one per core, or fewer if memory is short]
    #[arg(long, short = 'j', value_name = "N", value_parser = count)]
    pub(super) jobs: Option<usize>,

    /// Experiments only: number of runs for each configuration [default: as in the paper]
    #[arg(long, value_name = "N", value_parser = repetitions)]
    pub(super) repetitions: Option<u32>,

    /// Experiments only: run only the rows whose label contains this text
    #[arg(long, value_name = "TEXT")]
    pub(super) row: Option<String>,

    /// Experiments only: run a few small configurations, as a smoke test
    #[arg(long)]
    pub(super) reduced: bool,

    #[command(flatten)]
    pub(super) settings: ProtocolFlags,
}

/// The seeds to run.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Seeds(pub(super) Vec<u64>);

impl Default for Seeds {
    fn default() -> Seeds {
        Seeds((1..=10).collect())
    }
}

/// The maximum number of runs in one command.
const MAX_RUNS: u64 = 100_000;

impl SimulateArgs {
    /// Whether any option was given that needs a scenario.
    pub(super) fn asks_for_runs(&self) -> bool {
        let SimulateArgs {
            scenario: _,
            members,
            seeds,
            duration,
            outage,
            formed,
            replay,
            config,
            compare,
            svg,
            output: _,
            jobs,
            repetitions: _,
            row: _,
            reduced: _,
            settings,
        } = self;
        let numbers = members.is_some() || jobs.is_some() || replay.is_some();
        let files = config.is_some() || compare.is_some() || svg.is_some();
        let others = seeds.is_some() || duration.or(*outage).is_some() || !settings.is_empty();
        numbers || files || *formed || others || self.only_for_experiments().is_some()
    }

    /// The first given option that applies only to experiments.
    pub(super) fn only_for_experiments(&self) -> Option<&'static str> {
        let given = [
            ("--repetitions", self.repetitions.is_some()),
            ("--row", self.row.is_some()),
            ("--reduced", self.reduced),
        ];
        given
            .into_iter()
            .find(|(_, given)| *given)
            .map(|(name, _)| name)
    }

    /// The first given option that does not apply to experiments, which define their own value.
    pub(super) fn not_for_experiments(&self) -> Option<&'static str> {
        let given = [
            ("--members", self.members.is_some()),
            ("--seeds", self.seeds.is_some()),
            ("--duration", self.duration.is_some()),
            ("--outage", self.outage.is_some()),
            ("--formed", self.formed),
            ("--replay", self.replay.is_some()),
            ("--config", self.config.is_some()),
            ("--compare", self.compare.is_some()),
            ("a protocol setting", !self.settings.is_empty()),
        ];
        given
            .into_iter()
            .find(|(_, given)| *given)
            .map(|(name, _)| name)
    }

    /// Returns the command that replays `seed`. `compare` is the settings file if the run was in
    /// the second column. Compared runs both take the longer of their two durations, so the actual
    /// `duration` has to be passed explicitly.
    pub(super) fn replay_command(
        &self,
        seed: u64,
        compare: Option<&Path>,
        duration: Duration,
    ) -> String {
        let mut words = vec!["muster".to_owned(), "simulate".to_owned()];
        words.extend(self.scenario.clone());
        let mut option = |name: &str, value: Option<String>| {
            words.extend(value.map(|value| format!("--{name}={value}")));
        };
        let path = |path: &Path| path.display().to_string();
        option("members", self.members.map(|members| members.to_string()));
        let longer = self.compare.is_some().then_some(duration);
        option("duration", self.duration.or(longer).map(human));
        option("outage", self.outage.map(human));
        option("config", compare.or(self.config.as_deref()).map(path));
        if compare.is_none() {
            words.extend(self.settings.arguments());
        }
        words.extend(self.formed.then(|| "--formed".to_owned()));
        words.push(format!("--replay={seed}"));
        let words: Vec<String> = words.iter().map(|word| shell_quote(word)).collect();
        words.join(" ")
    }
}

fn count(text: &str) -> Result<usize, String> {
    let number = text.parse().ok().filter(|number| *number > 0);
    number.ok_or_else(|| "expected an integer of at least 1".to_owned())
}

fn repetitions(text: &str) -> Result<u32, String> {
    let number = text
        .parse()
        .ok()
        .filter(|number| (1..=1000).contains(number));
    number.ok_or_else(|| "expected an integer from 1 to 1000".to_owned())
}

fn seed(text: &str) -> Result<u64, String> {
    let allowed = || format!("expected an integer from 0 to {}", u64::MAX);
    text.parse().map_err(|_| allowed())
}

fn duration(text: &str) -> Result<Duration, String> {
    let allowed = "expected a duration such as 90s or 1m30s";
    humantime::parse_duration(text).map_err(|_| allowed.to_owned())
}

fn seeds(text: &str) -> Result<Seeds, String> {
    let range = match text.split_once("..") {
        Some((first, end)) => first.parse().ok().zip(end.parse().ok()),
        None => text
            .parse()
            .ok()
            .and_then(|count: u64| Some((1, count.checked_add(1)?))),
    };
    let range = range.filter(|(first, end)| *first < *end && end - first <= MAX_RUNS);
    let range = range.ok_or_else(|| {
        format!(
            "expected a count from 1 to {MAX_RUNS}, or a range such as 1..101, which excludes its end"
        )
    });
    range.map(|(first, end)| Seeds((first..end).collect()))
}

#[cfg(test)]
mod tests;
