//! The incidents of cron jobs. A run that exits with an error is a failure of its lock's holder,
//! which `spells` finds.

use std::collections::BTreeMap;

use super::types::Type;
use super::{Draft, Timed};
use crate::history::record::{is_blocked_run, is_of_run, is_passed_over};
use crate::history::store::PER_SOURCE;
use crate::history::{Kind, Millis, Run};

/// A run this close to a candidate that was passed over is of the same job.
const SAME_JOB: Millis = 30_000;

pub(super) fn find(records: &[Timed]) -> Vec<Draft<'_>> {
    let mut locks: BTreeMap<_, Vec<&Timed>> = BTreeMap::new();
    for record in records.iter().filter(|record| is_of_run(record)) {
        locks.entry(&record.lock).or_default().push(record);
    }
    locks.values().flat_map(|own| of_lock(own)).collect()
}

fn of_lock<'a>(records: &[&'a Timed]) -> Vec<Draft<'a>> {
    let mut runs: BTreeMap<_, Vec<&Timed>> = BTreeMap::new();
    let mut blocked: BTreeMap<_, Vec<&Timed>> = BTreeMap::new();
    for record in records.iter().filter(|of| !has_run_elsewhere(of, records)) {
        match is_blocked_run(record) {
            true => blocked.entry(record.token).or_default().push(record),
            false => runs
                .entry((record.token, record.id))
                .or_default()
                .push(record),
        }
    }
    let runs = runs.values().filter_map(|own| of_run(own));
    runs.chain(blocked.into_values().map(of_blocked)).collect()
}

/// All runs that one holder has blocked are one incident.
fn of_blocked(own: Vec<&Timed>) -> Draft<'_> {
    Draft {
        end: own.last().map(|last| last.at),
        own,
        ..Draft::new(Type::RunMissed)
    }
}

fn has_run_elsewhere(record: &Timed, all: &[&Timed]) -> bool {
    let starts = || all.iter().filter(|of| of.kind == Kind::Run(Run::Started));
    let is_forgotten = || starts().filter(|of| of.at > record.at).count() >= PER_SOURCE;
    is_passed_over(record)
        && (starts().any(|of| of.at.abs_diff(record.at) <= SAME_JOB) || is_forgotten())
}

fn of_run<'a>(records: &[&'a Timed]) -> Option<Draft<'a>> {
    // A late report of the holder replaces the coordinator's `run-interrupted`.
    let precedence = [
        (Kind::Run(Run::Exited), Type::Run),
        (Kind::Run(Run::Missed), Type::RunMissed),
        (Kind::Run(Run::Interrupted), Type::RunInterrupted),
        (Kind::Run(Run::Started), Type::Run),
    ];
    let (outcome, what) = precedence
        .into_iter()
        .find_map(|(kind, what)| Some((*records.iter().find(|of| of.kind == kind)?, what)))?;
    let others = records.iter().filter(|of| of.kind != outcome.kind);
    (!outcome.is_failure).then(|| Draft {
        own: vec![outcome],
        related: others.copied().collect(),
        end: Some(outcome.at),
        ..Draft::new(what)
    })
}
