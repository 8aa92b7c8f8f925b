//! Decides which records form one incident.

use std::collections::{BTreeMap, BTreeSet};

use super::episodes::{self, Episode};
use super::spells::{self, Spell, TAKEOVER};
use super::types::{Absence, Type};
use super::{Draft, Timed, runs};
use crate::history::record::subject_of_condition;
use crate::history::{Cause, Health, Kind, Millis, REPEAT, Silence};

/// Similar records form one incident if they are at most this far apart.
pub(super) const PAUSE: Millis = 5000;

/// The same for the acquisitions of a lock.
const BUSY_LOCK: Millis = 1000;

/// The same for the shards that a worker has lost.
const ONE_EXPIRY: Millis = 500;

/// Such an incident of several members lasts at most this long.
pub(super) const LONGEST: Millis = 60_000;

/// The type of an incident, its subject, and what else its records have in common.
type Key<'a> = (Type, Option<&'a str>, Likeness<'a>);

#[derive(Default, PartialEq, Eq, PartialOrd, Ord)]
struct Likeness<'a> {
    member: Option<&'a str>,
    cause: Option<&'a Cause>,
    health: Option<&'a Health>,
    status: Option<u8>,
    signal: Option<&'a str>,
    note: Option<&'a str>,
    silence: Option<Silence>,
    is_agreed: bool,
}

impl<'a> Likeness<'a> {
    fn of_ending(record: &'a Timed) -> Likeness<'a> {
        Likeness {
            cause: record.cause.as_ref(),
            status: record.status,
            signal: record.signal.as_deref(),
            ..Likeness::default()
        }
    }
}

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
    let ends = records
        .iter()
        .filter(|record| record.kind == Kind::Resolved);
    grouping.resolved = ends.map(|record| (record.id, record)).collect();
    for record in records.iter().filter(|record| !record.is_taken.get()) {
        grouping.add(record);
    }
    for loss in grouping
        .all
        .iter_mut()
        .filter(|of| of.what == Type::ShardLost)
    {
        end_shard_loss(loss, records);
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

/// A loss of shards ends when the last of them has its next owner.
fn end_shard_loss<'a>(loss: &mut Draft<'a>, records: &'a [Timed]) {
    let (first, last) = (loss.first(), loss.last().at);
    let mut unowned: BTreeSet<_> = loss.own.iter().flat_map(|of| &of.record.shards).collect();
    let lost = loss.own.iter().flat_map(|of| &of.tokens).max().copied();
    // Tokens give the order, because the records come from several members.
    let is_next =
        |of: &&Timed| of.kind == Kind::ShardOwned && of.group == first.group && of.token > lost;
    let later = records[records.partition_point(|of| of.at + PAUSE < first.at)..].iter();
    for grant in later
        .take_while(|of| of.at <= last + TAKEOVER)
        .filter(is_next)
    {
        for shard in &grant.shards {
            unowned.remove(shard);
        }
        if unowned.is_empty() {
            loss.end = Some(grant.at.max(first.at));
            loss.related.push(grant);
            return;
        }
    }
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
            self.all.push(Draft::new(key.0));
            self.all.len() - 1
        });
        self.latest.insert(key, at);
        self.all[at].own.push(record);
        self.all[at].end = Some(record.at);
        at
    }

    fn add_episode(&mut self, episode: Episode<'a>) {
        let likeness = Likeness {
            silence: episode.how().filter(|_| episode.outcome() == Absence::Dead),
            // A new instance proves a restart, whether or not the old one got a verdict.
            is_agreed: episode.agreed_at().is_some() || episode.outcome() == Absence::Restarted,
            ..Likeness::default()
        };
        let key = (Type::Absence(episode.outcome()), None, likeness);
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
        let what = match (spell.is_loop, &first.kind) {
            (true, _) => Type::CrashLoop,
            (_, Kind::AppDown) => Type::AppDown,
            (_, Kind::AppHealth) => Type::AppHealth,
            (_, Kind::LockLost) => Type::LockLost,
            _ => Type::LockFailed,
        };
        // A note has the form `CAUSE: DETAILS`.
        let note = first
            .record
            .note
            .as_deref()
            .and_then(|note| note.split(':').next());
        let likeness = Likeness {
            note: note.or(Some("")),
            ..Likeness::of_ending(first)
        };
        let key = (what, subject(first), likeness);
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
        let key = |what| (what, subject(record), Likeness::default());
        let of_app = |what| {
            let likeness = Likeness {
                health: record.health.as_ref(),
                ..Likeness::of_ending(record)
            };
            (what, subject(record), likeness)
        };
        let of_work = |what| {
            let likeness = Likeness {
                note: record.note.as_deref(),
                ..Likeness::of_ending(record)
            };
            (what, subject(record), likeness)
        };
        match record.kind {
            Kind::MemberUp => drop(self.place(key(Type::Joined), record, Some(PAUSE))),
            Kind::MemberUpdated => drop(self.place(key(Type::Tags), record, Some(PAUSE))),
            Kind::AgentStarted => drop(self.place(key(Type::AgentStarted), record, None)),
            Kind::AppUp => drop(self.place(of_app(Type::AppUp), record, Some(PAUSE))),
            Kind::AppDown => drop(self.place(of_app(Type::AppDown), record, Some(PAUSE))),
            Kind::AppHealth => drop(self.place(of_app(Type::AppHealth), record, Some(PAUSE))),
            Kind::ShardFailed => drop(self.place(of_work(Type::ShardFailed), record, Some(REPEAT))),
            Kind::ShardLost => self.add_lost_shards(record),
            Kind::LockFree => self.release(key(Type::LockFree), record, None),
            Kind::ShardFree => self.release(key(Type::ShardFree), record, Some(PAUSE)),
            Kind::CoordinatorChanged => self.acquire(key(Type::Coordinator), record, None),
            Kind::LockHeld => self.acquire(key(Type::LockHeld), record, Some(BUSY_LOCK)),
            Kind::ShardOwned => self.acquire(key(Type::ShardOwned), record, Some(PAUSE)),
            Kind::Condition(condition) => self.add_condition(Type::Condition(condition), record),
            Kind::Action(action) => drop(self.place(key(Type::Action(action)), record, None)),
            Kind::Operation(operation) => {
                self.place(key(Type::Operation(operation)), record, None);
            }
            // `episodes`, `spells`, `runs` and `isolation` find the incidents of these.
            Kind::MemberSuspect
            | Kind::MemberDegraded
            | Kind::MemberUnreachable
            | Kind::MemberReachable
            | Kind::MemberDead
            | Kind::MemberLeft
            | Kind::LockFailed
            | Kind::LockLost
            | Kind::QuorumLost
            | Kind::QuorumRegained
            | Kind::SelfRemoved
            | Kind::SelfReadmitted
            | Kind::AgentCrashed
            | Kind::Run(_) => {}
            // These begin no incident.
            Kind::MemberRetired
            | Kind::AgentStopped
            | Kind::ClockSet
            | Kind::Resolved
            | Kind::Other(_) => {}
        }
    }

    /// The owner's agent and the coordinator may both have recorded it, the latter for each grant.
    fn add_lost_shards(&mut self, record: &'a Timed) {
        let likeness = Likeness {
            member: Some(&record.member),
            ..Likeness::of_ending(record)
        };
        let key = (Type::ShardLost, subject(record), likeness);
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
    fn add_condition(&mut self, what: Type, record: &'a Timed) {
        let key = (
            what,
            Some(subject_of_condition(&record.record)),
            Likeness::default(),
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
            !matches!(before.kind, Kind::LockFree | Kind::ShardFree)
                || record.at <= before.at + TAKEOVER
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
