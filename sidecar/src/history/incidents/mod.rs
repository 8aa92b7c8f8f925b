//! Finds the incidents in the records: conditions with a start, an end and a cause.

mod causes;
mod deploys;
mod episodes;
mod grouping;
mod isolation;
mod runs;
mod spells;
mod summary;
mod types;

use std::cell::Cell;
use std::collections::BTreeSet;

use muster_client::shapes::{Incident, MemberPeriod};

use super::record::is_condition;
use super::{Kind, Line, Millis, Record, format_time, parse_time};
use episodes::Episode;
use spells::Spell;
use types::{Absence, Area, Type};

/// Selects incidents. All of its conditions must hold.
#[derive(Clone, Debug, Default)]
pub(crate) struct Query {
    pub(crate) from: Option<Millis>,
    pub(crate) to: Option<Millis>,
    pub(crate) member: Option<String>,
    pub(crate) service: Option<String>,
    pub(crate) lock: Option<String>,
    pub(crate) group: Option<String>,
    /// Whether to include changes in which nothing went wrong.
    pub(crate) has_routine: bool,
    pub(crate) limit: usize,
}

/// A record with its time.
#[derive(Debug)]
struct Timed {
    /// Its position among the lines.
    position: usize,
    at: Millis,
    /// Whether an app, a lock's holder or the work on a shard has failed.
    is_failure: bool,
    /// Whether it is a failed check of an ordinary start or stop.
    is_excused: bool,
    /// Whether it belongs to an episode or a spell.
    is_taken: Cell<bool>,
    record: Record,
    line: Line,
}

impl std::ops::Deref for Timed {
    type Target = Record;

    fn deref(&self) -> &Record {
        &self.record
    }
}

impl Timed {
    /// The number of events that it stands for.
    fn count(&self) -> u64 {
        self.repeats.unwrap_or_default().saturating_add(1)
    }

    /// The time of the first of those, or of the pause that has hidden a lost quorum.
    fn began(&self) -> Millis {
        let is_late = self.repeats.is_some() || self.kind == Kind::QuorumLost;
        let since = self.since.as_deref().filter(|_| is_late);
        since.and_then(parse_time).unwrap_or(self.at).min(self.at)
    }
}

/// An incident before it is rendered.
#[derive(Debug)]
struct Draft<'a> {
    what: Type,
    /// The records that it consists of. There is at least one.
    own: Vec<&'a Timed>,
    /// Further records that belong to it, such as those of a return.
    related: Vec<&'a Timed>,
    episodes: Vec<Episode<'a>>,
    spells: Vec<Spell<'a>>,
    /// `None` while it lasts.
    end: Option<Millis>,
    /// The members that had the role, the lock or the shards before.
    from: BTreeSet<&'a str>,
    /// The position of the incident that led to it.
    cause: Option<usize>,
    /// Whether a lease was lost because of it.
    has_cost: bool,
    /// Whether it has become a part of another incident.
    is_merged: bool,
}

impl<'a> Draft<'a> {
    fn new(what: Type) -> Draft<'a> {
        Draft {
            what,
            own: Vec::new(),
            related: Vec::new(),
            episodes: Vec::new(),
            spells: Vec::new(),
            end: None,
            from: BTreeSet::new(),
            cause: None,
            has_cost: false,
            is_merged: false,
        }
    }

    fn first(&self) -> &'a Timed {
        self.own[0]
    }

    fn last(&self) -> &'a Timed {
        self.own[self.own.len() - 1]
    }

    fn id(&self) -> String {
        let (identity, _) = super::record::identity(self.first());
        format!("{}-{:08x}", self.first().began(), identity >> 32)
    }

    fn area(&self) -> Area {
        match self.what {
            Type::Absence(Absence::Left)
            | Type::Joined
            | Type::AgentStarted
            | Type::Operation(_) => Area::Members,
            Type::Coordinator => Area::Coordinator,
            Type::RunMissed if self.first().group.is_some() => Area::Shards,
            Type::CrashLoop if self.first().lock.is_some() => Area::Locks,
            Type::Tags | Type::AppUp | Type::AppDown | Type::AppHealth | Type::CrashLoop => {
                Area::Apps
            }
            Type::Condition(_) if self.first().service.is_some() => Area::Apps,
            Type::Condition(_) if self.first().lock.is_some() => Area::Locks,
            Type::LockHeld
            | Type::LockFree
            | Type::LockFailed
            | Type::LockLost
            | Type::Run
            | Type::RunInterrupted
            | Type::RunMissed
            | Type::Action(_) => Area::Locks,
            Type::ShardOwned
            | Type::ShardFree
            | Type::ShardFailed
            | Type::ShardLost
            | Type::Condition(_) => Area::Shards,
            Type::Absence(_) | Type::QuorumLost | Type::SelfRemoved => Area::Failures,
        }
    }

    fn is_failure(&self) -> bool {
        (self.area() == Area::Failures && !self.is_belief())
            || self.first().is_failure
            || matches!(self.what, Type::RunInterrupted | Type::RunMissed)
            || is_condition(self.first())
    }

    /// Whether it is a suspicion that the voters have not confirmed.
    fn is_belief(&self) -> bool {
        matches!(
            self.what,
            Type::Absence(Absence::Suspect | Absence::Unreachable | Absence::Recovered)
        ) && self.episodes.iter().all(|of| of.agreed_at().is_none())
    }

    /// The highest packet loss that its members have published.
    fn loss_percent(&self) -> Option<u8> {
        let records = self.episodes.iter().flat_map(Episode::records);
        records.filter_map(|record| record.loss_percent).max()
    }

    fn members(&self) -> BTreeSet<&'a str> {
        self.own.iter().map(|record| &*record.member).collect()
    }

    fn records(&self) -> impl Iterator<Item = &'a Timed> {
        let of_episodes = self.episodes.iter().flat_map(|of| &of.later);
        let of_spells = self.spells.iter().flat_map(|of| &of.later);
        (self
            .own
            .iter()
            .chain(&self.related)
            .chain(of_episodes)
            .chain(of_spells))
        .copied()
    }

    fn matches(&self, query: &Query) -> bool {
        let has = |wanted: &Option<String>, field: fn(&Record) -> Option<&String>| {
            wanted.is_none() || self.records().any(|of| field(of) == wanted.as_ref())
        };
        let was_on = |member: &str| {
            self.from.contains(member) || self.own.iter().any(|of| of.member == member)
        };
        query.to.is_none_or(|to| self.first().began() <= to)
            && (self.end.zip(query.from)).is_none_or(|(end, from)| end >= from)
            && query.member.as_deref().is_none_or(was_on)
            && (has(&query.service, |of| of.service.as_ref())
                || has(&query.service, |of| of.app.as_ref()))
            && has(&query.lock, |of| of.lock.as_ref())
            && has(&query.group, |of| of.group.as_ref())
    }

    fn render(&self, all: &[Draft<'_>]) -> Incident {
        let mut incident = Incident::default();
        (incident.id, incident.cause) = (self.id(), self.cause.map(|at| all[at].id()));
        (incident.what, incident.kind) = (self.what.as_str().into(), self.area().as_str().into());
        incident.failure = self.is_failure();
        incident.start = format_time(self.first().began());
        incident.end = self.end.map(format_time);
        incident.parts = summary::describe(self);
        incident.summary = incident.parts.iter().map(|part| &*part.text).collect();
        incident.members = self.members().into_iter().map(str::to_owned).collect();
        if self.what == Type::Absence(Absence::Outage) {
            incident.outage_ms = self.episodes.iter().filter_map(Episode::silence).max();
            incident.tolerance_ms = self.records().find_map(|record| record.tolerance_ms);
        }
        incident.periods = self.episodes.iter().flat_map(periods).collect();
        let mut records: Vec<&Timed> = self.records().collect();
        records.sort_by_key(|record| record.at);
        let shown = |of: &Timed| serde_json::from_str(&of.line).ok();
        incident.records = records.into_iter().filter_map(shown).collect();
        incident
    }
}

fn periods(episode: &Episode<'_>) -> Vec<MemberPeriod> {
    let ends = episode.phases.iter().skip(1).map(|(_, at)| Some(*at));
    let phases = episode.phases.iter().zip(ends.chain([episode.end]));
    let periods = phases.map(|((state, from), to)| {
        let mut period = MemberPeriod::default();
        (period.member, period.zone) = (episode.first.member.clone(), episode.first.zone.clone());
        period.state = state.as_str().into();
        (period.from, period.to) = (format_time(*from), to.map(format_time));
        period
    });
    periods.collect()
}

/// Returns the selected incidents with their causes and effects, newest first, and whether the
/// limit has cut some off. `lines` are sorted by time, and `down` has the members that are not
/// alive now.
pub(crate) fn find_incidents(
    lines: &[Line],
    (down, has_quorum): (&BTreeSet<String>, bool),
    query: &Query,
    now: Millis,
) -> (Vec<Incident>, bool) {
    let parse = |(position, line): (usize, &Line)| {
        let record: Record = serde_json::from_str(line).ok()?;
        let at = parse_time(&record.time)?;
        Some(Timed {
            position,
            at,
            is_failure: false,
            is_excused: false,
            is_taken: Cell::new(false),
            record,
            line: line.clone(),
        })
    };
    let mut records = Vec::with_capacity(lines.len());
    records.extend(lines.iter().enumerate().filter_map(parse));
    deploys::mark_failures(&mut records, now);
    let mut all = grouping::group(&records, down);
    let misleading = isolation::attribute(&mut all, &records, has_quorum);
    if !misleading.is_empty() {
        drop(all);
        records.retain(|record| !misleading.contains(&record.position));
        records.iter().for_each(|record| record.is_taken.set(false));
        all = grouping::group(&records, down);
        isolation::attribute(&mut all, &records, has_quorum);
    }
    causes::link(&mut all);
    let is_selected = |draft: &Draft<'_>| {
        let is_effect = draft.cause.is_some_and(|at| all[at].is_failure());
        !draft.is_merged
            && (query.has_routine || draft.is_failure() || is_effect)
            && draft.matches(query)
    };
    let selected: Vec<bool> = all.iter().map(is_selected).collect();
    let mut shown = BTreeSet::new();
    for (at, draft) in all.iter().enumerate() {
        if selected[at] || !draft.is_merged && draft.cause.is_some_and(|cause| selected[cause]) {
            shown.extend([at].into_iter().chain(draft.cause));
        }
    }
    let mut shown: Vec<&Draft<'_>> = shown.into_iter().map(|at| &all[at]).collect();
    shown.sort_by_key(|draft| draft.first().began());
    let newest = shown.iter().rev().take(query.limit);
    let incidents = newest.map(|draft| draft.render(&all)).collect();
    (incidents, shown.len() > query.limit)
}
