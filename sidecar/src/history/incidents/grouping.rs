//! Decides which records form one incident.

use std::collections::{BTreeMap, BTreeSet};

use super::episodes::{self, Episode};
use super::spells::{self, Spell, TAKEOVER};
use super::{Draft, Timed, runs};
use crate::history::record::{ACTIONS, CONDITIONS, subject_of_condition};
use crate::history::{Millis, REPEAT};

/// Similar records form one incident if they are at most this far apart.
pub(super) const PAUSE: Millis = 5000;

/// The same for the acquisitions of a lock.
const BUSY_LOCK: Millis = 1000;

/// The same for the shards that a worker has lost.
const ONE_EXPIRY: Millis = 500;

/// Such an incident of several members lasts at most this long.
const LONGEST: Millis = 60_000;

/// The type of an incident, its subject, and what else its records have in common.
type Key<'a> = (
    &'static str,
    Option<&'a str>,
    [Option<&'a str>; 3],
    Option<u8>,
);

/// The coordinator's role, a lock, or a shard of a group.
type Lease<'a> = (Option<&'a str>, Option<u32>);

#[derive(Default)]
struct Grouping<'a> {
    all: Vec<Draft<'a>>,
    latest: BTreeMap<Key<'a>, usize>,
    /// The last record about each lease, and its incident.
    leases: BTreeMap<Lease<'a>, (&'a Timed, usize)>,
    /// For each incident of releases, how many of its leases have no next holder.
    unclaimed: BTreeMap<usize, usize>,
    /// The incident of each holder of a lock that has failed, by the lock and the token.
    failed: BTreeMap<(&'a str, u64), usize>,
    /// The same for lost shards, by the group and the token.
    lost: BTreeMap<(Option<&'a str>, u64), usize>,
    /// The end of each condition, by its ID.
    resolved: BTreeMap<Option<u64>, &'a Timed>,
}

pub(super) fn group<'a>(records: &'a [Timed], down: &BTreeSet<String>) -> Vec<Draft<'a>> {
    let mut grouping = Grouping::default();
    episodes::find(records, down)
        .into_iter()
        .for_each(|of| grouping.add_episode(of));
    spells::find(records)
        .into_iter()
        .for_each(|of| grouping.add_spell(of));
    let ends = records.iter().filter(|record| record.kind == "resolved");
    grouping.resolved = ends.map(|record| (record.id, record)).collect();
    for record in records.iter().filter(|record| !record.is_taken.get()) {
        grouping.add(record);
    }
    for mut run in runs::find(records) {
        let holder = holder(run.first()).filter(|_| run.is_failure());
        run.cause = holder.and_then(|holder| grouping.failed.get(&holder).copied());
        grouping.all.push(run);
    }
    // A release that was only the first half of a move is no incident.
    for (at, count) in grouping.unclaimed {
        grouping.all[at].is_merged = count == 0;
    }
    grouping.all
}

fn subject(record: &Timed) -> Option<&str> {
    let names = [&record.lock, &record.group, &record.app];
    names.into_iter().find_map(Option::as_deref)
}

/// Shards have tokens too, which may equal those of locks.
fn holder(record: &Timed) -> Option<(&str, u64)> {
    record.lock.as_deref().zip(record.token)
}

fn leases(record: &Timed) -> Vec<Lease<'_>> {
    match record.shards.is_empty() {
        true => vec![(subject(record), None)],
        false => (record.shards.iter().map(|at| (subject(record), Some(*at)))).collect(),
    }
}

impl<'a> Grouping<'a> {
    /// Adds a record to the latest incident with this key if it continues that, or else to a new
    /// one.
    fn place(&mut self, key: Key<'a>, record: &'a Timed, pause: Option<Millis>) -> usize {
        let continues = |at: &usize| {
            let draft = &self.all[*at];
            let is_short = record.at.saturating_sub(draft.first().at) <= LONGEST;
            pause.is_some_and(|pause| record.began() <= draft.last().at + pause)
                && (pause != Some(PAUSE) || is_short)
        };
        let at = self.latest.get(&key).copied().filter(continues);
        let at = at.unwrap_or_else(|| {
            self.all.push(Draft {
                what: key.0,
                ..Draft::default()
            });
            self.all.len() - 1
        });
        self.latest.insert(key, at);
        self.all[at].own.push(record);
        self.all[at].end = Some(record.at);
        at
    }

    fn add_episode(&mut self, episode: Episode<'a>) {
        let key = (
            episode.outcome(),
            None,
            [
                episode.how().filter(|_| episode.outcome() == "dead"),
                episode.agreed_at().and(Some("")),
                None,
            ],
            None,
        );
        // Each outage of one member is an incident of its own.
        let has_member = |at: &usize| {
            let mut own = self.all[*at].own.iter();
            own.any(|record| record.member == episode.first.member)
        };
        let pause = (!self.latest.get(&key).is_some_and(has_member)).then_some(PAUSE);
        let at = self.place(key, episode.first, pause);
        let draft = &mut self.all[at];
        draft.episodes.push(episode);
        let mut ends = draft.episodes.iter().map(|episode| episode.end);
        draft.end = ends.try_fold(0, |latest: Millis, end| Some(latest.max(end?)));
    }

    /// The same failure of one app on several members at once is one incident.
    fn add_spell(&mut self, spell: Spell<'a>) {
        let first = spell.failures[0];
        let what = match &*first.record.kind {
            _ if spell.is_loop => "crash-loop",
            "app-down" => "app-down",
            "app-health" => "app-health",
            "lock-lost" => "lock-lost",
            _ => "lock-failed",
        };
        // A note has the form `CAUSE: DETAILS`.
        let note = first
            .record
            .note
            .as_deref()
            .and_then(|note| note.split(':').next());
        let key = (
            what,
            subject(first),
            [
                first.record.cause.as_deref(),
                first.record.signal.as_deref(),
                note.or(Some("")),
            ],
            first.status,
        );
        let has_member = |at: &usize| self.all[*at].members().contains(&*first.member);
        let is_alone =
            spell.is_loop || first.lock.is_some() || self.latest.get(&key).is_some_and(has_member);
        let at = self.place(key, first, (!is_alone).then_some(PAUSE));
        let draft = &mut self.all[at];
        match spell.is_loop {
            true => draft.own.extend(&spell.failures[1..]),
            false => draft.related.extend(&spell.failures[1..]),
        }
        let holders = spell.failures.iter().filter_map(|of| holder(of));
        self.failed.extend(holders.map(|holder| (holder, at)));
        draft.spells.push(spell);
        let mut ends = draft.spells.iter().map(|spell| spell.end);
        draft.end = ends.try_fold(0, |latest: Millis, end| Some(latest.max(end?)));
    }

    fn add(&mut self, record: &'a Timed) {
        let key = |what| (what, subject(record), [None; 3], None);
        let fields = |one: &'a Option<_>, two: Option<&'a str>| {
            [one.as_deref(), record.record.cause.as_deref(), two]
        };
        let of_app = |what| {
            (
                what,
                subject(record),
                fields(&record.record.health, record.record.signal.as_deref()),
                record.status,
            )
        };
        let of_work = |what| {
            (
                what,
                subject(record),
                fields(&None, record.record.note.as_deref()),
                None,
            )
        };
        match &*record.kind {
            "member-up" => drop(self.place(key("joined"), record, Some(PAUSE))),
            "member-updated" => drop(self.place(key("tags"), record, Some(PAUSE))),
            "agent-started" => drop(self.place(key("agent-started"), record, None)),
            "app-up" => drop(self.place(of_app("app-up"), record, Some(PAUSE))),
            "app-down" => drop(self.place(of_app("app-down"), record, Some(PAUSE))),
            "app-health" => drop(self.place(of_app("app-health"), record, Some(PAUSE))),
            "shard-failed" => drop(self.place(of_work("shard-failed"), record, Some(REPEAT))),
            "shard-lost" => self.add_lost_shards(record),
            "lock-free" => self.release(key("lock-free"), record, None),
            "shard-free" => self.release(key("shard-free"), record, Some(PAUSE)),
            "coordinator-changed" => self.acquire(key("coordinator"), record, None),
            "lock-held" => self.acquire(key("lock-held"), record, Some(BUSY_LOCK)),
            "shard-owned" => self.acquire(key("shard-owned"), record, Some(PAUSE)),
            kind => {
                if let Some(what) = CONDITIONS.into_iter().find(|what| *what == kind) {
                    self.add_condition(what, record);
                } else if let Some(what) = ACTIONS.into_iter().find(|what| *what == kind) {
                    self.place(key(what), record, None);
                }
            }
        }
    }

    /// The owner's agent and the coordinator may both have recorded it, the latter for each grant.
    fn add_lost_shards(&mut self, record: &'a Timed) {
        let how = [Some(&*record.member), record.record.cause.as_deref(), None];
        let key = ("shard-lost", subject(record), how, None);
        let grants = record.tokens.iter().map(|token| (subject(record), *token));
        let has_member = |at: &&usize| self.all[**at].first().member == record.member;
        let known = (grants.clone()).find_map(|of| self.lost.get(&of).filter(has_member));
        let at = match known.copied() {
            Some(at) => {
                self.all[at].own.push(record);
                at
            }
            None => self.place(key, record, Some(ONE_EXPIRY)),
        };
        self.lost.extend(grants.map(|grant| (grant, at)));
    }

    /// Two coordinators in a row may both open the same condition.
    fn add_condition(&mut self, what: &'static str, record: &'a Timed) {
        let key = (
            what,
            Some(subject_of_condition(&record.record)),
            [None; 3],
            None,
        );
        let overlaps = |at: &usize| self.all[*at].end.is_none_or(|end| record.at <= end);
        let at = match self.latest.get(&key).copied().filter(overlaps) {
            Some(at) => at,
            None => self.place(key, record, None),
        };
        let end = self.resolved.get(&record.id).copied();
        self.all[at].end = end.map(|end| end.at.max(record.at));
        self.all[at].related = Vec::from_iter(end);
    }

    fn release(&mut self, key: Key<'a>, record: &'a Timed, pause: Option<Millis>) {
        let at = self.place(key, record, pause);
        let leases = leases(record);
        *self.unclaimed.entry(at).or_default() += leases.len();
        let released = leases.into_iter().map(|lease| (lease, (record, at)));
        self.leases.extend(released);
    }

    fn acquire(&mut self, key: Key<'a>, record: &'a Timed, pause: Option<Millis>) {
        let leases = leases(record);
        let previous = |lease| self.leases.get(lease).copied();
        let is_recent = |(before, _): &(&Timed, usize)| {
            !before.kind.ends_with("-free") || record.at <= before.at + TAKEOVER
        };
        let previous: Vec<_> = leases
            .iter()
            .filter_map(previous)
            .filter(is_recent)
            .collect();
        let failure = (previous.iter()).find_map(|(before, _)| self.failed.get(&holder(before)?));
        let failure = failure
            .copied()
            .filter(|at| self.all[*at].end >= Some(record.at));
        let at = self.place(key, record, pause.filter(|_| failure.is_none()));
        self.all[at].cause = self.all[at].cause.or(failure);
        for (before, earlier) in previous {
            let draft = &mut self.all[at];
            draft
                .from
                .extend((before.member != record.member).then_some(&*before.member));
            if let Some(unclaimed) = self.unclaimed.get_mut(&earlier) {
                *unclaimed -= 1;
                if !draft
                    .related
                    .iter()
                    .rev()
                    .take(8)
                    .any(|of| std::ptr::eq(*of, before))
                {
                    draft.related.push(before);
                }
            }
        }
        let acquired = leases.into_iter().map(|lease| (lease, (record, at)));
        self.leases.extend(acquired);
    }
}
