//! Outages in a scenario, and what they cost.

use std::collections::BTreeSet;
use std::time::Duration;

use muster_swim::ProtocolSettings;
use muster_swim::sim::scenario::{Fault, Scenario, Step, Whom};

use super::results::{Column, Results};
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

/// The lines that follow the table, if the scenario has outages.
pub(super) fn costs(results: &Results<'_>) -> Vec<String> {
    let outages = results
        .scenario
        .steps
        .iter()
        .filter(|step| step.what == OUTAGE);
    let lengths: BTreeSet<Duration> = outages.filter_map(|step| step.lasts).collect();
    let mut lines = Vec::new();
    for column in results.columns.iter().filter(|_| !lengths.is_empty()) {
        let (name, tolerance) = (column.name, human(column.config.outage_tolerance));
        lines.push(String::new());
        lines.push(format!(
            "Cost of the outages ({name}; outage_tolerance {tolerance})"
        ));
        lines.push(format!("  {}", verdicts(column)));
        lines.push("  its services are unlisted from its detection until it is back".to_owned());
        lines.extend(
            lengths
                .iter()
                .map(|lasts| format!("  {}", leases(column.config, *lasts))),
        );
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

/// A scenario has no locks, so this follows from the settings.
fn leases(settings: &ProtocolSettings, lasts: Duration) -> String {
    let usable_lease = settings
        .lock_lease()
        .saturating_sub(settings.termination_grace);
    let effect = match (lasts < settings.outage_tolerance, lasts < usable_lease) {
        (true, _) => "keeps",
        (false, true) => "may lose",
        (false, false) => "loses",
    };
    format!(
        "in an outage of {}, a host {effect} its locks and shards",
        human(lasts)
    )
}
