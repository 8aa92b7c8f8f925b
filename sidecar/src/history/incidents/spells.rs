//! Follows each app and each lock through the records, and finds the periods in which it had
//! failed.

use std::collections::{BTreeMap, BTreeSet};

use super::Timed;
use crate::history::record::{is_action_or_run, is_of_run, is_serving};
use crate::history::troubles::{CRASH_LOOP, REPEAT};
use crate::history::{Cause, Kind, Millis};

/// How long after a failure or a release the next holder of a lock ends it.
pub(super) const TAKEOVER: Millis = 60_000;

/// Within this time, the order in which an agent has learned of two leaders proves nothing.
const TOGETHER: Millis = 2000;

/// A period from a failure until the app serves again, or the lock is held again.
#[derive(Debug)]
pub(super) struct Spell<'a> {
    pub(super) failures: Vec<&'a Timed>,
    /// Its other records.
    pub(super) later: Vec<&'a Timed>,
    /// `None` while it lasts.
    pub(super) end: Option<Millis>,
    pub(super) outcome: Outcome,
    pub(super) is_loop: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Outcome {
    Lasts,
    Serves,
    /// A new endpoint of its service serves.
    Replaced,
    /// Its member was removed.
    Stopped,
    Dismissed,
    /// It has ended, and nothing says that it should run again.
    Over,
}

impl<'a> Spell<'a> {
    fn new(failure: &'a Timed) -> Spell<'a> {
        Spell {
            failures: vec![failure],
            later: Vec::new(),
            end: None,
            outcome: Outcome::Lasts,
            is_loop: false,
        }
    }

    pub(super) fn length(&self) -> Option<Millis> {
        Some(self.end?.saturating_sub(self.failures[0].began()))
    }

    fn close(&mut self, outcome: Outcome, at: Millis) {
        if self.end.is_none() {
            (self.outcome, self.end) = (outcome, Some(at.max(self.failures[0].at)));
        }
    }

    fn records(&self) -> impl Iterator<Item = &'a Timed> {
        self.failures.iter().chain(&self.later).copied()
    }

    fn service(&self) -> Option<&'a str> {
        self.records()
            .find_map(|record| record.record.service.as_deref())
    }

    /// When an app without a service has ended. It may be a job that is not meant to return.
    fn exit(&self) -> Option<Millis> {
        let last = self.records().max_by_key(|record| record.at)?;
        (last.kind == Kind::AppDown && self.service().is_none()).then_some(last.at)
    }

    fn crashes(&self) -> impl Iterator<Item = &'a Timed> {
        let failures = self.failures.iter().copied();
        failures.filter(|record| !matches!(record.kind, Kind::AppHealth | Kind::LockLost))
    }
}

/// Returns the spells in the order of their start, and marks their records as taken.
pub(super) fn find(records: &[Timed]) -> Vec<Spell<'_>> {
    let all = of_apps(records).into_iter().chain(of_locks(records));
    let mut spells: Vec<Spell<'_>> = all.flat_map(merge_loops).collect();
    for record in spells.iter().flat_map(Spell::records) {
        record.is_taken.set(true);
    }
    spells.sort_by_key(|spell| spell.failures[0].at);
    spells
}

/// The spells of each app on each member.
fn of_apps(records: &[Timed]) -> Vec<Vec<Spell<'_>>> {
    let mut done: BTreeMap<(&str, &str), Vec<Spell<'_>>> = BTreeMap::new();
    let mut open: BTreeMap<(&str, &str), Spell<'_>> = BTreeMap::new();
    // The apps that are older than some failure, and so replace nothing.
    let mut known = BTreeSet::new();
    // For each service under a lock, the app that serves it, and since when. An agent that returns
    // from an outage learns of the last few leaders together, in any order.
    let mut leaders: BTreeMap<&str, BTreeMap<(&str, &str), Millis>> = BTreeMap::new();
    for record in records {
        let mut ended = Vec::new();
        let of_service = |spell: &&Spell<'_>| {
            spell.service().is_some() && spell.service() == record.service.as_deref()
        };
        let key = record
            .app
            .as_deref()
            .filter(|_| matches!(record.kind, Kind::AppUp | Kind::AppDown | Kind::AppHealth))
            .map(|app| (&*record.member, app));
        if let Some(key) = key {
            if let Some(exit) = open
                .get(&key)
                .and_then(Spell::exit)
                .filter(|at| record.at > at + REPEAT)
                && let Some(mut spell) = open.remove(&key)
            {
                spell.close(Outcome::Over, exit);
                done.entry(key).or_default().push(spell);
            }
            match open.get_mut(&key) {
                Some(spell) if record.is_failure => spell.failures.push(record),
                Some(spell) => {
                    spell.later.push(record);
                    ended.extend(is_serving(record).then_some((key, Outcome::Serves)));
                }
                None if record.is_failure => drop(open.insert(key, Spell::new(record))),
                None if is_serving(record)
                    && (!known.contains(&key) || record.under_lock.is_some()) =>
                {
                    let is_leader = record.under_lock.is_some();
                    let is_gone = |spell: &Spell<'_>| {
                        is_leader || spell.records().any(|of| of.kind == Kind::AppDown)
                    };
                    let replaced = (open.iter()).filter(|(_, of)| of_service(of) && is_gone(of));
                    let replaced = replaced.take(if is_leader { usize::MAX } else { 1 });
                    ended.extend(replaced.map(|(key, _)| (*key, Outcome::Replaced)));
                }
                None => {}
            }
            // A paused or isolated agent reports the end of a leader after its replacement.
            if let Some(service) = record.under_lock.as_ref().and(record.service.as_deref()) {
                let serving = leaders.entry(service).or_default();
                if is_serving(record) {
                    serving.retain(|_, since| record.at <= *since + TOGETHER);
                    serving.insert(key, record.at);
                } else {
                    serving.remove(&key);
                    ended.extend((!serving.is_empty()).then_some((key, Outcome::Replaced)));
                }
            }
            known.extend((is_serving(record) || record.is_failure).then_some(key));
        } else if record.kind == Kind::Resolved && record.cause == Some(Cause::Dismissed) {
            let dismissed = open.iter().filter(|(_, spell)| of_service(spell));
            ended.extend(dismissed.map(|(key, _)| (*key, Outcome::Dismissed)));
        } else if record
            .evidence
            .as_ref()
            .is_some_and(|case| case.reason == "operator")
        {
            let removed = open.keys().filter(|(member, _)| *member == record.member);
            ended.extend(removed.map(|key| (*key, Outcome::Stopped)));
        }
        for (key, outcome) in ended {
            if let Some(mut spell) = open.remove(&key) {
                spell.close(outcome, record.at);
                done.entry(key).or_default().push(spell);
            }
        }
    }
    for (key, mut spell) in open {
        if let Some(exit) = spell.exit() {
            spell.close(Outcome::Over, exit);
        }
        done.entry(key).or_default().push(spell);
    }
    done.into_values().collect()
}

/// The spells of each lock. Tokens give the order, because the records come from several members.
fn of_locks(records: &[Timed]) -> Vec<Vec<Spell<'_>>> {
    let mut tenures: BTreeMap<&str, BTreeMap<u64, Vec<&Timed>>> = BTreeMap::new();
    for record in records.iter().filter(|of| !is_action_or_run(of)) {
        if let Some((lock, token)) = record.lock.as_deref().zip(record.token) {
            tenures
                .entry(lock)
                .or_default()
                .entry(token)
                .or_default()
                .push(record);
        }
    }
    tenures.values().map(spells_of_lock).collect()
}

fn spells_of_lock<'a>(tenures: &BTreeMap<u64, Vec<&'a Timed>>) -> Vec<Spell<'a>> {
    let mut spells = Vec::new();
    for (token, own) in tenures {
        // The holder's own report has more details than the outcome of its run.
        let failures = own.iter().filter(|record| record.is_failure);
        // But that outcome says more than the loss of the lease after it.
        let has_failed_run = failures.clone().any(|record| is_of_run(record));
        let Some(failure) = failures.min_by_key(|record| {
            (
                has_failed_run && record.kind == Kind::LockLost,
                is_of_run(record),
            )
        }) else {
            continue;
        };
        let mut spell = Spell::new(failure);
        let others = own
            .iter()
            .filter(|of| !std::ptr::eq(**of, *failure) && of.kind != Kind::LockHeld);
        spell.later.extend(others);
        let last = spell
            .records()
            .map(|record| record.at)
            .max()
            .unwrap_or(failure.at);
        let next = tenures.range(token..).nth(1).map(|(_, next)| next[0].at);
        match next.filter(|at| *at <= last + TAKEOVER) {
            Some(at) => spell.close(Outcome::Serves, at),
            None => spell.close(Outcome::Over, last),
        }
        spells.push(spell);
    }
    spells
}

/// Makes one spell of each series of repeated crashes.
fn merge_loops(spells: Vec<Spell<'_>>) -> Vec<Spell<'_>> {
    let mut series: Vec<Vec<Spell<'_>>> = Vec::new();
    for spell in spells {
        let last = series.last().and_then(|of| of.last()?.crashes().last());
        let repeats = last
            .zip(spell.crashes().next())
            .is_some_and(|(last, next)| next.began() <= last.at + REPEAT);
        match series.last_mut().filter(|_| repeats) {
            Some(series) => series.push(spell),
            None => series.push(vec![spell]),
        }
    }
    series.into_iter().flat_map(merge_if_loop).collect()
}

fn merge_if_loop(mut series: Vec<Spell<'_>>) -> Vec<Spell<'_>> {
    let crashes: Vec<&Timed> = series.iter().flat_map(Spell::crashes).collect();
    let count = crashes
        .iter()
        .map(|record| record.count())
        .fold(0, u64::saturating_add);
    let is_crash = |record: &&Timed| crashes.iter().any(|crash| std::ptr::eq(*crash, *record));
    let later: Vec<&Timed> = series
        .iter()
        .flat_map(Spell::records)
        .filter(|of| !is_crash(of))
        .collect();
    match series.pop_if(|_| count >= CRASH_LOOP) {
        Some(last) => vec![Spell {
            failures: crashes,
            later,
            is_loop: true,
            ..last
        }],
        None => series,
    }
}
