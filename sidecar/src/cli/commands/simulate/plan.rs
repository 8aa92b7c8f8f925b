//! Builds and validates the scenario from the built-in, the file and the flags.

use std::path::{Path, PathBuf};

use muster_swim::sim::Faults;
use muster_swim::sim::scenario::{BuiltIn, Scenario, ScenarioError, builtin};
use muster_swim::{Config, ProtocolSettings};

use super::args::SimulateArgs;
use super::file::{self, Draft, short};
use super::memory::{Fitting, Size, fitting, free_bytes};
use crate::settings::{
    self, Layer, Place, Problem, merge_protocol, protocol_of_file, protocol_of_flags, tidy_range,
};

/// The default number of members.
const DEFAULT_MEMBERS: usize = 50;

/// A validated simulation.
#[derive(Debug)]
pub(super) struct Plan {
    /// The scenario, with the settings of the first column.
    pub(super) scenario: Scenario,
    pub(super) settings: ProtocolSettings,
    /// The name of the first column.
    pub(super) name: String,
    /// For `--compare`: the second column's name, and the same scenario with its settings.
    pub(super) compared: Option<(String, Scenario, ProtocolSettings)>,
}

/// An error in the scenario or the settings. Nothing was run.
#[derive(Debug, thiserror::Error)]
pub(crate) enum PlanError {
    /// No built-in scenario has this name.
    #[error(
        "unknown scenario {word:?}{}; `muster simulate` lists the built-in ones, and the path of \
         a scenario file must contain a / or end in .toml",
        suggestion(.nearest)
    )]
    NoSuchScenario {
        word: String,
        nearest: Option<&'static str>,
    },
    /// All errors, in order.
    #[error("invalid scenario or settings:{}", listed(.0))]
    Refused(Vec<Problem>),
}

/// Where the scenario comes from.
enum Source {
    BuiltIn(&'static BuiltIn),
    File(PathBuf),
}

impl Source {
    fn of(word: &str) -> Result<Source, PlanError> {
        if word.contains('/') || word.ends_with(".toml") {
            return Ok(Source::File(word.into()));
        }
        let names = builtin::ALL.iter().map(|one| one.name);
        BuiltIn::named(word)
            .map(Source::BuiltIn)
            .ok_or_else(|| PlanError::NoSuchScenario {
                word: word.to_owned(),
                nearest: settings::nearest(word, names, '-'),
            })
    }
}

impl Plan {
    /// The name, the scenario and the settings of each column.
    pub(super) fn columns(&self) -> impl Iterator<Item = (&str, &Scenario, &ProtocolSettings)> {
        let compared = self.compared.iter();
        let compared = compared.map(|(name, scenario, settings)| (&**name, scenario, settings));
        std::iter::once((&*self.name, &self.scenario, &self.settings)).chain(compared)
    }

    /// Builds the plan for the scenario `word`, and validates it.
    pub(super) fn new(word: &str, args: &SimulateArgs) -> Result<Plan, PlanError> {
        let source = Source::of(word)?;
        let mut problems = Vec::new();
        let draft = match &source {
            Source::BuiltIn(built_in) => Draft::of(built_in),
            Source::File(path) => file::read(path, &mut problems),
        };
        let builder = PlanBuilder {
            name: match &source {
                Source::BuiltIn(built_in) => built_in.name.to_owned(),
                Source::File(path) => stem(path),
            },
            draft,
            args,
        };
        let plan = builder.plan(&mut problems);
        // Sort by file, then by position in the file.
        problems.sort_by_cached_key(|problem| {
            let file = problem.file().map(Path::to_owned);
            (file.is_none(), file, problem.position())
        });
        if problems.is_empty() {
            Ok(plan)
        } else {
            Err(PlanError::Refused(problems))
        }
    }
}

struct PlanBuilder<'a> {
    name: String,
    draft: Draft,
    args: &'a SimulateArgs,
}

impl PlanBuilder<'_> {
    fn plan(&self, problems: &mut Vec<Problem>) -> Plan {
        let own = &self.draft.settings;
        let flags = protocol_of_flags(&self.args.settings);
        let config = self.args.config.as_deref();
        let config = config.map_or_else(Layer::default, |path| protocol_of_file(path, problems));
        let settings = merge_protocol(&[own, &config, &flags], problems);
        let mut scenario = self.scenario(&settings);
        let compared = self.args.compare.as_deref().map(|path| {
            let other = protocol_of_file(path, problems);
            // Do not repeat the errors in the settings that both columns share.
            let mut found = Vec::new();
            let config = merge_protocol(&[own, &other], &mut found);
            let is_new = |problem: &Problem| !problems.contains(problem);
            found.retain(is_new);
            problems.append(&mut found);
            let other = self.scenario(&config);
            // Both columns run for the same time: the longer of the two.
            scenario.duration = scenario.duration.max(other.duration);
            scenario.agree_within = scenario.agree_within.max(other.agree_within);
            let other = Scenario {
                config: config.config.clone(),
                ..scenario.clone()
            };
            (self.name_of(path), other, config)
        });
        self.check(&scenario, problems);
        if let Some((name, other, _)) = &compared {
            let known = scenario.check();
            let errors = other.check().into_iter();
            let only_there = errors.filter(|error| !known.contains(error));
            // Its settings were validated when they were merged.
            let only_there = only_there.filter(|error| !error.field.starts_with("settings."));
            problems.extend(only_there.map(|error| Problem::Other {
                place: Place::Flag("--compare".to_owned()),
                text: format!("with {name}: {error}"),
            }));
        }
        Plan {
            scenario,
            settings,
            name: self.column_name(),
            compared,
        }
    }

    fn column_name(&self) -> String {
        let flags = !self.args.settings.is_empty();
        match &self.args.config {
            Some(path) if flags => format!("{}, flags", self.name_of(path)),
            Some(path) => self.name_of(path),
            None if flags => "flags".to_owned(),
            None if !self.draft.settings.is_empty() => self.name.clone(),
            None => "default".to_owned(),
        }
    }

    /// The column name for a settings file: its file name, or its path if both files have the same
    /// name.
    fn name_of(&self, path: &Path) -> String {
        let names =
            [&self.args.config, &self.args.compare].map(|path| path.as_deref().map(name_of));
        if names[0] == names[1] {
            path.display().to_string()
        } else {
            name_of(path)
        }
    }

    fn members(&self) -> usize {
        let usual = self
            .draft
            .extends
            .map_or(DEFAULT_MEMBERS, |base| base.members);
        self.args.members.or(self.draft.members).unwrap_or(usual)
    }

    fn scenario(&self, config: &Config) -> Scenario {
        let members = self.members();
        let network = self.draft.network_from(Faults::default());
        let mut scenario = match self.draft.extends {
            Some(base) => base.scenario(members, config, &network),
            None => Scenario {
                about: String::new(),
                network: network.clone(),
                agree_within: Some(builtin::time_to_agree(members, config)),
                ..Scenario::quiet(members, config.clone())
            },
        };
        scenario.name.clone_from(&self.name);
        if self.args.formed {
            scenario.name.push_str(" (formed)");
        }
        if let Some(about) = &self.draft.about {
            scenario.about.clone_from(about);
        }
        if let Some(lasts) = self.args.outage {
            super::outage::add(&mut scenario, lasts);
        }
        let duration = self.args.duration.or(self.draft.duration);
        scenario.duration = duration.unwrap_or(scenario.duration);
        let agree_within = self.draft.agree_within;
        scenario.agree_within = agree_within.unwrap_or(scenario.agree_within);
        let early = self.draft.end_when_agreed;
        scenario.end_when_agreed = early.unwrap_or(scenario.end_when_agreed);
        scenario.start = self.draft.start_from(scenario.start);
        let steps = self.draft.steps.iter().map(|step| step.step(&network));
        scenario.steps.extend(steps);
        scenario
    }

    fn check(&self, scenario: &Scenario, problems: &mut Vec<Problem>) {
        if let Some(base) = self.draft.extends
            && scenario.members < base.least
        {
            let (place, _) = self.origin("members");
            let (members, name, least) = (scenario.members, base.name, base.least);
            let text = format!("members is {members}, but {name} needs at least {least}");
            problems.push(Problem::Other { place, text });
            return;
        }
        let errors = [scenario.check(), super::outage::check_slow_steps(scenario)].concat();
        let before = scenario.steps.len() - self.draft.steps.len();
        problems.extend(
            errors
                .iter()
                .filter_map(|error| self.to_problem(error, before)),
        );
        let may_be_formed = scenario.start.settle.is_some();
        if self.args.formed && !may_be_formed {
            problems.push(Problem::Other {
                place: Place::Flag("--formed".to_owned()),
                text: format!(
                    "{} measures how members join, so it cannot start formed",
                    self.name
                ),
            });
        }
        let fits = |formed| fitting(Size::of(scenario, formed));
        if problems.is_empty()
            && let most = scenario.members_in_the_end()
            && let Some(mut text) = too_many(
                most,
                most > scenario.members,
                fits(self.args.formed),
                free_bytes(),
            )
        {
            if may_be_formed && fits(true).threads > 0 {
                text.push_str("; they would fit with --formed");
            }
            let (place, _) = self.origin("members");
            problems.push(Problem::Other { place, text });
        }
    }

    /// Converts an error into a message with its location. The first `before` steps come from the
    /// built-in. Returns `None` if the error was already reported.
    fn to_problem(&self, error: &ScenarioError, before: usize) -> Option<Problem> {
        if error.field.starts_with("settings.") {
            return None;
        }
        let (mut field, mut name) = (error.field.clone(), short(&error.field).to_owned());
        if let Some((number, rest)) = step_of(&error.field) {
            match number.checked_sub(before) {
                Some(number) => field = format!("steps[{number}]{rest}"),
                None => {
                    let rest = rest.trim_start_matches('.');
                    (field, name) = (String::new(), format!("{rest} of step {}", number + 1));
                }
            }
            if !self.is_own(&field, rest) {
                return None;
            }
        }
        if self.is_refused(&field) {
            return None;
        }
        let (place, shown) = self.origin(&field);
        let given = shown.unwrap_or_else(|| tidy_range(&error.given));
        let allowed = tidy_range(&error.allowed);
        let text = format!("{name} is {given}, {allowed}");
        Some(Problem::Other { place, text })
    }

    /// Whether the field was set in the step itself. A `network` step inherits its other values
    /// from `[network]`, where their errors are reported.
    fn is_own(&self, field: &str, rest: &str) -> bool {
        let Some(key) = rest.strip_prefix(".network.") else {
            return true;
        };
        let more = key.find('.').map_or(0, |dot| key.len() - dot);
        let whole = &field[..field.len().saturating_sub(more)];
        self.draft.origins.contains_key(whole)
    }

    /// Whether the field, or one that contains it, was already rejected by the parser.
    fn is_refused(&self, field: &str) -> bool {
        let origins = &self.draft.origins;
        enclosing(field).any(|field| origins.get(field).is_some_and(|origin| origin.refused))
    }

    /// The location of a field or of the nearest one that contains it. The source text is returned
    /// only for an exact match.
    fn origin(&self, field: &str) -> (Place, Option<String>) {
        let is_flag = match field {
            "members" => self.args.members.is_some(),
            "duration" => self.args.duration.is_some(),
            _ => false,
        };
        if is_flag {
            return (Place::Flag(format!("--{field}")), None);
        }
        let known = |name: &str| self.draft.origins.get(name);
        match enclosing(field).find_map(|name| Some((name, known(name)?))) {
            Some((name, origin)) => {
                let shown = (name == field).then(|| origin.shown.clone());
                (origin.place.clone(), shown)
            }
            None => (Place::BuiltIn(self.name.clone()), None),
        }
    }
}

/// The error message if not even one run fits into memory. `free` is in bytes.
fn too_many(
    members: usize,
    some_join: bool,
    fitting: Fitting,
    free: Option<u64>,
) -> Option<String> {
    let joining = if some_join {
        " including those that join"
    } else {
        ""
    };
    let free = free.map(|bytes| format!(" ({:.1} GiB)", bytes as f64 / f64::from(1 << 30)));
    (fitting.threads == 0).then(|| {
        format!(
            "members is {members}{joining}, but at most {} fit into free memory{}",
            fitting.largest,
            free.unwrap_or_default()
        )
    })
}

/// Splits off a step's index: `steps[2].whom` gives `(2, ".whom")`.
fn step_of(field: &str) -> Option<(usize, &str)> {
    let (number, rest) = field.strip_prefix("steps[")?.split_once(']')?;
    Some((number.parse().ok()?, rest))
}

/// A field and all fields that contain it: `a.b[1]`, `a.b`, `a`.
fn enclosing(field: &str) -> impl Iterator<Item = &str> {
    std::iter::successors(Some(field), |field| {
        let end = field.rfind(['.', '['])?;
        Some(&field[..end])
    })
}

/// The file name without its extension: `our-network` for `/home/me/our-network.toml`.
fn stem(path: &Path) -> String {
    let stem = path.file_stem().unwrap_or(path.as_os_str());
    stem.to_string_lossy().into_owned()
}

fn name_of(path: &Path) -> String {
    let name = path.file_name().unwrap_or(path.as_os_str());
    name.to_string_lossy().into_owned()
}

fn suggestion(nearest: &Option<&'static str>) -> String {
    let hint = nearest.map(|name| format!(" (did you mean {name:?}?)"));
    hint.unwrap_or_default()
}

fn listed(problems: &[Problem]) -> String {
    problems
        .iter()
        .map(|problem| format!("\n  {problem}"))
        .collect()
}

#[cfg(test)]
mod tests;
