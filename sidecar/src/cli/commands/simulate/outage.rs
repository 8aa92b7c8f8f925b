//! Outages and slow links in a scenario, and what they cost.

use std::time::Duration;

use muster_swim::sim::scenario::{Fault, JobFate, Scenario, ScenarioError, Step, Whom};

use super::results::Column;
use crate::settings::human;

/// A host exchanges no packets.
pub(super) const OUTAGE: Fault = Fault::Loss {
    incoming: 1.0,
    outgoing: 1.0,
};

/// When the outage of `--outage` begins, and how long the run continues after it.
const ONSET: Duration = Duration::from_secs(5);
const AFTERMATH: Duration = Duration::from_secs(30);

/// Adds an outage of one member.
pub(super) fn add(scenario: &mut Scenario, lasts: Duration) {
    let whom = if scenario.members > 1 {
        Whom::Some(1)
    } else {
        Whom::All
    };
    scenario
        .steps
        .push(Step::once(ONSET, whom, OUTAGE).lasting(lasts));
    scenario.duration = scenario
        .duration
        .max(lasts.saturating_add(ONSET + AFTERMATH));
}

/// Checks `whom` in the `slow` steps. To [`Scenario::check`], they are `network` steps, which have
/// none.
pub(super) fn check_slow_steps(scenario: &Scenario) -> Vec<ScenarioError> {
    let (mut as_outages, known) = (scenario.clone(), scenario.check());
    for step in &mut as_outages.steps {
        if matches!(step.what, Fault::Network(_)) {
            step.what = OUTAGE;
        }
    }
    let mut errors = as_outages.check();
    errors.retain(|error| error.field.contains("whom") && !known.contains(error));
    errors
}

/// Whether the scenario has outages, or changes a latency.
pub(super) fn has_costs(scenario: &Scenario) -> bool {
    let usual = &scenario.network.latency;
    let is_slow = |step: &Step| matches!(&step.what, Fault::Network(to) if to.latency != *usual);
    has_outages(scenario) || scenario.steps.iter().any(is_slow)
}

fn has_outages(scenario: &Scenario) -> bool {
    scenario
        .steps
        .iter()
        .any(|step| step.what == OUTAGE && step.lasts.is_some())
}

/// The lines that follow the table.
pub(super) fn costs(scenario: &Scenario, column: &Column<'_>, jobs: &[JobFate]) -> Vec<String> {
    let (name, tolerance) = (column.name, human(column.config.outage_tolerance));
    let faults = if has_outages(scenario) {
        "outages"
    } else {
        "slow links"
    };
    let mut lines = vec![
        String::new(),
        format!("Cost of the {faults} ({name}; outage_tolerance {tolerance})"),
    ];
    if has_outages(scenario) {
        lines.push(format!("  {}", verdicts(column)));
        lines.push("  its services are unlisted from its detection until it is back".to_owned());
    }
    lines.extend(
        [true, false]
            .into_iter()
            .filter_map(|is_affected| leases(jobs, is_affected)),
    );
    let waiting = jobs.iter().filter(|job| !job.has_run).count();
    if waiting > 0 {
        lines.push(format!(
            "  {waiting} of {} jobs never got their lock",
            jobs.len()
        ));
    }
    lines
}

fn verdicts(column: &Column<'_>) -> String {
    let fates = column.outcomes.iter().flat_map(|outcome| &outcome.fates);
    let fates = fates.filter(|fate| fate.fault == OUTAGE.as_str());
    let dead = fates.clone().filter(|fate| fate.first.is_some()).count();
    format!(
        "a member was declared dead in {dead} of {} outages",
        fates.count()
    )
}

/// What became of the jobs on the hosts that the steps have selected, or on the others.
fn leases(jobs: &[JobFate], is_affected: bool) -> Option<String> {
    let jobs = jobs
        .iter()
        .filter(|job| job.has_run && job.is_affected == is_affected);
    let (all, terminated) = (
        jobs.clone().count(),
        jobs.filter(|job| job.was_terminated).count(),
    );
    let host = if is_affected {
        "an affected host"
    } else {
        "any other host"
    };
    let effect = match terminated {
        0 => "keeps",
        _ if terminated < all => "may lose",
        _ => "loses",
    };
    (all > 0)
        .then(|| format!("  {host} {effect} its locks: {terminated} of {all} jobs were terminated"))
}
