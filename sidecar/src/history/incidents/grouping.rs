//! Decides which records form one incident, and which incident led to which.

use std::collections::{BTreeMap, BTreeSet};

use super::episodes::{self, Episode};
use super::{Draft, Timed};
use crate::history::Millis;

use crate::history::store::REPEAT;

/// Similar records form one incident if they are at most this far apart.
const PAUSE: Millis = 5000;

/// The same for the acquisitions of a lock.
const BUSY_LOCK: Millis = 1000;

/// Such an incident of several members lasts at most this long.
const LONGEST: Millis = 60_000;

/// How long after a failure or a release a takeover belongs to it.
const TAKEOVER: Millis = 60_000;

/// How long before this agent's first record of a failure a takeover can be its effect.
const HEAD_START: Millis = 1000;

/// So many failures of an app on one member are a crash loop.
const CRASH_LOOP: u64 = 3;

/// The type of an incident, its subject, and what else its records have in common.
type Key<'a> = (&'static str, Option<&'a str>, [Option<&'a str>; 3], bool);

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
}

pub(super) fn group<'a>(records: &'a [Timed], down: &BTreeSet<String>) -> Vec<Draft<'a>> {
    let (episodes, others) = episodes::find(records, down);
    let mut grouping = Grouping::default();
    episodes.into_iter().for_each(|of| grouping.add_episode(of));
    let mut others = others.into_iter().peekable();
    for record in records {
        if record.kind == "member-up" {
            grouping.on_admission(record);
        }
        if others
            .next_if(|other| std::ptr::eq(*other, record))
            .is_some()
        {
            grouping.add(record);
        }
    }
    grouping.finish()
}

fn subject(record: &Timed) -> Option<&str> {
    let names = [&record.lock, &record.group, &record.app];
    names.into_iter().find_map(Option::as_deref)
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
                own: Vec::new(),
                related: Vec::new(),
                episodes: Vec::new(),
                end: None,
                from: BTreeSet::new(),
                cause: None,
            });
            self.all.len() - 1
        });
        self.latest.insert(key, at);
        self.all[at].own.push(record);
        self.all[at].end = Some(record.at);
        at
    }

    fn add_episode(&mut self, episode: Episode<'a>) {
        let key = (episode.outcome(), None, [None; 3], false);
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

    fn add(&mut self, record: &'a Timed) {
        let is_failure = record.is_failure;
        let key = |what| (what, subject(record), [None; 3], is_failure);
        match &*record.kind {
            "member-up" => drop(self.place(key("joined"), record, Some(PAUSE))),
            "member-updated" => drop(self.place(key("tags"), record, Some(PAUSE))),
            "quorum-lost" => self.open(key("quorum-lost"), record),
            "self-removed" => self.open(key("self-removed"), record),
            "quorum-regained" => self.close(key("quorum-lost"), record),
            "self-readmitted" => self.close(key("self-removed"), record),
            "agent-started" => {
                // A quorum that is still lost is reported again.
                self.close(key("quorum-lost"), record);
                self.close(key("self-removed"), record);
                self.place(key("agent-started"), record, None);
            }
            "app-down" if is_failure => drop(self.place(key("app-down"), record, Some(REPEAT))),
            "app-health" if is_failure => drop(self.place(key("app-health"), record, Some(PAUSE))),
            "app-up" => self.add_app("app-up", record),
            "app-down" => self.add_app("app-down", record),
            "app-health" => self.add_app("app-health", record),
            "shard-failed" => drop(self.place(key("shard-failed"), record, Some(REPEAT))),
            "lock-free" if is_failure => self.release(key("lock-failed"), record, None),
            "lock-free" => self.release(key("lock-free"), record, None),
            "shard-free" => self.release(key("shard-free"), record, Some(PAUSE)),
            "coordinator-changed" => self.acquire(key("coordinator"), record, None),
            "lock-held" => self.acquire(key("lock-held"), record, Some(BUSY_LOCK)),
            "shard-owned" => self.acquire(key("shard-owned"), record, Some(PAUSE)),
            _ => {}
        }
    }

    /// An agent that restarts while it has no quorum never reports its return, but is admitted.
    fn on_admission(&mut self, record: &Timed) {
        let loss = self.latest.get(&("quorum-lost", None, [None; 3], false));
        if let Some(loss) = loss.map(|at| &mut self.all[*at])
            && loss.first().member == record.member
        {
            loss.end.get_or_insert(record.at);
        }
    }

    fn open(&mut self, key: Key<'a>, record: &'a Timed) {
        if (self.latest.get(&key)).is_none_or(|at| self.all[*at].end.is_some()) {
            let at = self.place(key, record, None);
            self.all[at].end = None;
        }
    }

    fn close(&mut self, key: Key<'a>, record: &'a Timed) {
        if let Some(draft) = self.latest.get(&key).map(|at| &mut self.all[*at])
            && draft.end.is_none()
        {
            draft.end = Some(record.at);
            draft
                .related
                .extend((record.kind != "agent-started").then_some(record));
        }
    }

    /// A routine change of an app. After a failure, it is part of the recovery from that.
    fn add_app(&mut self, what: &'static str, record: &'a Timed) {
        let failed = ["app-down", "app-health"].into_iter().filter_map(|what| {
            let at = *self.latest.get(&(what, subject(record), [None; 3], true))?;
            let mut own = self.all[at].own.iter().rev();
            let failure = own.find(|failure| failure.member == record.member)?;
            let is_restart = what == "app-down" && record.at <= failure.at + REPEAT;
            let is_recovery = what == record.kind && self.all[at].related.len() < own.len() + 1;
            (record.kind != "app-down" && (is_restart || is_recovery)).then_some(at)
        });
        if let Some(at) = failed.max() {
            self.all[at].related.push(record);
            self.all[at].end = Some(record.at);
            return;
        }
        let variant = [&record.health, &record.cause, &record.signal].map(Option::as_deref);
        self.place((what, subject(record), variant, false), record, Some(PAUSE));
    }

    fn release(&mut self, key: Key<'a>, record: &'a Timed, pause: Option<Millis>) {
        let at = self.place(key, record, pause);
        let leases = leases(record);
        if key.0 != "lock-failed" {
            *self.unclaimed.entry(at).or_default() += leases.len();
        }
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
        let mut earlier = previous.iter().map(|(_, at)| *at);
        let failure = earlier.find(|at| self.all[*at].what == "lock-failed");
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

    fn finish(mut self) -> Vec<Draft<'a>> {
        for at in 0..self.all.len() {
            let draft = &self.all[at];
            let crashes = |member: &str| {
                let own = draft.own.iter().filter(|record| record.member == member);
                own.map(|record| record.count())
                    .fold(0, u64::saturating_add)
            };
            let is_crash = draft.what == "app-down" && draft.is_failure();
            if is_crash
                && draft
                    .members()
                    .into_iter()
                    .any(|of| crashes(of) >= CRASH_LOOP)
            {
                self.all[at].what = "crash-loop";
            }
        }
        self.link_takeovers();
        self.link_suspicions();
        // A release that was only the first half of a move is no incident. It is nobody's cause.
        let is_kept = |at: usize| self.unclaimed.get(&at) != Some(&0);
        let positions: Vec<usize> = (0..self.all.len())
            .scan(0, |next, at| {
                Some(std::mem::replace(next, *next + usize::from(is_kept(at))))
            })
            .collect();
        let kept = self
            .all
            .into_iter()
            .enumerate()
            .filter(|(at, _)| is_kept(*at));
        let renumber = |(_, draft): (usize, Draft<'a>)| Draft {
            cause: draft.cause.map(|at| positions[at]),
            ..draft
        };
        kept.map(renumber).collect()
    }

    /// Makes the loss of a lease an effect of its holder's failure or departure.
    fn link_takeovers(&mut self) {
        let mut absences: BTreeMap<&str, Vec<(Millis, Millis, usize)>> = BTreeMap::new();
        for (at, draft) in self.all.iter().enumerate() {
            for episode in draft.episodes.iter().filter(|_| draft.what != "recovered") {
                let last = episode.verdict.unwrap_or(episode.first).at;
                let until = (episode.end.filter(|_| episode.is_back))
                    .map_or(Millis::MAX, |end| end + PAUSE);
                let period = (episode.first.at, until.min(last + TAKEOVER), at);
                absences
                    .entry(&episode.first.member)
                    .or_default()
                    .push(period);
            }
        }
        for draft in self.all.iter_mut().filter(|draft| draft.cause.is_none()) {
            let losers = match draft.what.ends_with("-free") {
                true => draft.members(),
                false => draft.from.clone(),
            };
            let (first, last) = (draft.first().at, draft.last().at);
            let absent = losers.iter().filter_map(|of| absences.get(of)).flatten();
            let causes = absent.filter(|(from, to, _)| *from <= last + HEAD_START && first <= *to);
            draft.cause = causes.max().map(|(.., at)| *at);
        }
    }

    /// Makes the suspicions that overlap a loss of the quorum and led to no verdict, and the leases
    /// that ran out meanwhile, part of it.
    fn link_suspicions(&mut self) {
        let losses = self.all.iter().enumerate();
        let losses = losses.filter(|(_, draft)| draft.what == "quorum-lost");
        let losses: Vec<_> = losses.map(|(at, of)| (at, of.first().at, of.end)).collect();
        for draft in &mut self.all {
            let overlaps = |(_, start, end): &&(usize, Millis, Option<Millis>)| {
                end.is_none_or(|end| draft.first().at <= end)
                    && draft.end.is_none_or(|end| end >= *start)
            };
            if matches!(
                draft.what,
                "suspect" | "unreachable" | "recovered" | "restarted"
            ) {
                draft.cause = losses.iter().find(overlaps).map(|(at, ..)| *at);
            }
            let has_moved = !draft.from.is_empty() && draft.what != "coordinator";
            if draft.cause.is_none() && (has_moved || draft.what.ends_with("-free")) {
                let follows = |(_, start, end): &&(usize, Millis, Option<Millis>)| {
                    (*start..=end.map_or(Millis::MAX, |end| end + PAUSE))
                        .contains(&draft.first().at)
                };
                draft.cause = losses.iter().find(follows).map(|(at, ..)| *at);
            }
        }
    }
}
