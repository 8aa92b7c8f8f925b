//! The records in memory, as lines of JSON, within limits of size and age.

mod exchange;

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;
use std::time::Duration;

use super::fixed_hash::hash;
use super::kinds::Topic;
use super::line::{Line, folded, shifted, to_line};
use super::record::{self, Audience, CLASSES, Class};
use super::troubles::{REPEAT, Troubles};
use super::{Coverage, Kind, Millis, Record, parse_time};

pub(crate) use self::exchange::Page;

/// The most records of one source. Older ones are only counted.
pub(super) const PER_SOURCE: usize = 64;

/// Routine records may use the whole size, but are dropped first until they have 1 part of these.
const ROUTINE_SHARE: usize = 4;

/// What the indexes and the allocator need for a record, besides its line.
const OVERHEAD: usize = 160;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Limits {
    pub(crate) bytes: usize,
    pub(crate) age: Duration,
}

impl Limits {
    pub(crate) const DEFAULT: Limits = Limits {
        bytes: 1 << 20,
        age: Duration::from_secs(30 * 86_400),
    };
}

#[derive(Debug)]
pub(crate) struct Store {
    limits: Limits,
    /// For each class, its records by time.
    classes: [VecDeque<Entry>; CLASSES],
    bytes: [usize; CLASSES],
    /// The identity and the version of each record, with its time.
    known: BTreeSet<(u64, Millis)>,
    per_source: BTreeMap<u64, usize>,
    /// The members whose last verdict is a death, with its instance and time.
    dead: BTreeMap<String, (Option<u64>, Millis)>,
    /// For each start of this agent, the period before it.
    downtimes: BTreeMap<Millis, Millis>,
    /// The time up to which decisions have been dropped.
    horizon: Millis,
    last_number: u64,
    /// The number of the last record that this agent must report to the voters.
    last_report: u64,
    pub(crate) troubles: Troubles,
}

#[derive(Debug)]
struct Entry {
    time: Millis,
    /// Its position in the order of insertion.
    number: u64,
    identity: u64,
    version: Option<u64>,
    source: u64,
    audience: Audience,
    origin: Origin,
    is_reported: bool,
    /// The ID of the condition that it opens. It is kept for as long as that is open.
    opens: Option<u64>,
    /// For a record of a member's state, the hash of its name.
    member: Option<u64>,
    line: Line,
}

#[derive(Clone, Copy, Debug)]
struct Origin {
    is_own: bool,
    /// Whether its time moves with this host's clock, if that is corrected soon.
    follows_clock: bool,
}

impl Store {
    pub(crate) fn new(limits: Limits) -> Store {
        Store {
            limits,
            classes: Default::default(),
            bytes: [0; CLASSES],
            known: BTreeSet::new(),
            per_source: BTreeMap::new(),
            dead: BTreeMap::new(),
            downtimes: BTreeMap::new(),
            horizon: 0,
            last_number: 0,
            last_report: 0,
            troubles: Troubles::default(),
        }
    }

    /// Adds one of this agent's records, and returns its line unless it was known.
    pub(crate) fn add(&mut self, record: &Record) -> Option<Line> {
        let line = to_line(record);
        let origin = Origin {
            is_own: true,
            follows_clock: true,
        };
        self.insert(record, &line, origin).then_some(line)
    }

    /// Adds a line of the file. False if it is not a record.
    pub(super) fn restore(&mut self, line: &str) -> bool {
        let record: Option<Record> = serde_json::from_str(line).ok();
        // The voters may not have received it before the restart.
        let origin = Origin {
            is_own: true,
            follows_clock: false,
        };
        record
            .map(|of| self.insert(&of, &line.into(), origin))
            .is_some()
    }

    /// Moves the records that follow the clock, because that has been set.
    pub(crate) fn shift(&mut self, by: i64) {
        let earlier = std::mem::replace(self, Store::new(self.limits));
        let mut entries: Vec<Entry> = earlier.classes.into_iter().flatten().collect();
        entries.sort_unstable_by_key(|entry| entry.number);
        for entry in entries {
            let line = match entry.origin.follows_clock {
                true => shifted(&entry.line, by).unwrap_or(entry.line),
                false => entry.line,
            };
            if let Ok(record) = serde_json::from_str(&line) {
                // Other agents know the numbers.
                self.last_number = entry.number - 1;
                self.insert(&record, &line, entry.origin);
            }
        }
        (self.last_number, self.horizon) = (earlier.last_number, earlier.horizon.max(self.horizon));
    }

    /// Makes the times of all records final.
    pub(crate) fn settle(&mut self) {
        for entry in self.classes.iter_mut().flatten() {
            entry.origin.follows_clock = false;
        }
    }

    fn insert(&mut self, record: &Record, line: &Line, origin: Origin) -> bool {
        let (identity, is_unique) = record::identity(record);
        let mut same = self.known.range((identity, 0)..=(identity, Millis::MAX));
        let time = parse_time(&record.time).filter(|_| !is_unique || same.next().is_none());
        let Some(time) = time else {
            return false;
        };
        let class = self.classify(record, time) as usize;
        let source = hash((record::source(record), class));
        self.last_number += 1;
        let (version, is_reported) = (record::version(record), record::is_reported(record));
        self.known.extend(
            [Some(identity), version]
                .into_iter()
                .flatten()
                .map(|key| (key, time)),
        );
        if is_reported && origin.is_own {
            self.last_report = self.last_number;
        }
        self.bytes[class] += line.len() + OVERHEAD;
        let entry = Entry {
            time,
            number: self.last_number,
            identity,
            version,
            origin,
            is_reported,
            member: (record.kind.topic() == Topic::Member).then(|| hash(&record.member)),
            opens: record.id.filter(|_| record::is_condition(record)),
            source,
            audience: record::audience(record),
            line: Arc::clone(line),
        };
        let entries = &mut self.classes[class];
        entries.insert(entries.partition_point(|of| of.time <= time), entry);
        let count = self.per_source.entry(source).or_default();
        *count += 1;
        if *count > PER_SOURCE && class != Class::Decisions as usize {
            self.fold_oldest(class, source);
        }
        while self.size() > self.limits.bytes && self.make_room() {}
        true
    }

    /// Drops one record, and returns false if all must stay.
    fn make_room(&mut self) -> bool {
        let routine = Class::Routine as usize;
        let mut classes: Vec<usize> = (0..CLASSES).collect();
        classes.sort_by_key(|class| {
            let is_excess =
                *class == routine && self.bytes[routine] > self.limits.bytes / ROUTINE_SHARE;
            std::cmp::Reverse((is_excess, *class != routine, self.bytes[*class]))
        });
        let oldest = classes
            .into_iter()
            .find_map(|class| Some((class, self.oldest(class)?)));
        oldest
            .and_then(|(class, at)| self.remove(class, at))
            .is_some()
    }

    /// The position of a class's oldest record that may be dropped.
    fn oldest(&self, class: usize) -> Option<usize> {
        let mut entries = self.classes[class].iter();
        entries.position(|entry| !entry.opens.is_some_and(|id| self.troubles.is_open(id)))
    }

    /// A return is kept for as long as the death before it.
    fn classify(&mut self, record: &Record, time: Millis) -> Class {
        let is_trouble = self.troubles.note(record, time);
        if record.kind == Kind::MemberDead {
            let death = (record.instance, time);
            let last = self.dead.entry(record.member.clone()).or_insert(death);
            *last = death.max(*last);
        } else if record.kind == Kind::MemberUp
            && (self.dead.get(&record.member)).is_some_and(|of| of.0 < record.instance)
        {
            self.dead.remove(&record.member);
            return Class::Decisions;
        } else if matches!(record.kind, Kind::AgentStarted | Kind::ClockSet) {
            let since = record.since.as_deref().and_then(parse_time);
            self.downtimes.insert(time, since.unwrap_or_default());
        }
        match record::class(record) {
            class if is_trouble || class == Class::Decisions => class,
            Class::Decisions | Class::Members | Class::Apps | Class::Leases | Class::Routine => {
                Class::Routine
            }
        }
    }

    /// Drops a source's oldest record, and counts it in the next one.
    fn fold_oldest(&mut self, class: usize, source: u64) {
        let position = |store: &Store| {
            let mut entries = store.classes[class].iter();
            entries.position(|entry| entry.source == source)
        };
        let Some(oldest) = position(self).and_then(|at| self.remove(class, at)) else {
            return;
        };
        let next = position(self).map(|at| &mut self.classes[class][at]);
        let Some(next) = next.filter(|next| next.time - oldest.time <= REPEAT) else {
            return;
        };
        if let Some(line) = folded(&oldest.line, &next.line) {
            self.bytes[class] -= next.line.len();
            next.line = line;
            self.bytes[class] += next.line.len();
        }
    }

    fn remove(&mut self, class: usize, at: usize) -> Option<Entry> {
        let entry = self.classes[class].remove(at)?;
        self.bytes[class] -= entry.line.len() + OVERHEAD;
        for key in [Some(entry.identity), entry.version].into_iter().flatten() {
            self.known.remove(&(key, entry.time));
        }
        if let Some(count) = self.per_source.remove(&entry.source).filter(|of| *of > 1) {
            self.per_source.insert(entry.source, count - 1);
        }
        if class == Class::Decisions as usize {
            self.horizon = self.horizon.max(entry.time);
            self.downtimes.remove(&entry.time);
            if let Some(record) = entry.record()
                && self.dead.get(&record.member) == Some(&(record.instance, entry.time))
            {
                self.dead.remove(&record.member);
            }
        }
        Some(entry)
    }

    /// Drops the records that are too old, and returns whether there were any.
    pub(crate) fn expire(&mut self, now: Millis) -> bool {
        let (oldest, before) = (self.oldest_time(now), self.size());
        for class in 0..CLASSES {
            while let Some(at) = self
                .oldest(class)
                .filter(|at| self.classes[class][*at].time < oldest)
            {
                self.remove(class, at);
            }
        }
        self.horizon = self.horizon.max(oldest);
        self.size() < before
    }

    /// Only the time in which this agent has run makes a record older, so no clock can expire it.
    fn oldest_time(&self, now: Millis) -> Millis {
        let mut left = Millis::try_from(self.limits.age.as_millis()).unwrap_or(Millis::MAX);
        let mut until = now;
        for (start, stop) in self.downtimes.range(..=now).rev() {
            let ran = until.saturating_sub(*start);
            if ran >= left {
                break;
            }
            (left, until) = (left - ran, until.min(*stop).min(*start));
        }
        until.saturating_sub(left)
    }

    pub(super) fn size(&self) -> usize {
        self.bytes.iter().sum()
    }

    pub(super) fn limits(&self) -> Limits {
        self.limits
    }

    pub(crate) fn last_time(&self) -> Option<Millis> {
        let newest = self.classes.iter().filter_map(VecDeque::back);
        newest.map(|entry| entry.time).max()
    }

    pub(crate) fn last_start(&self) -> Option<Millis> {
        self.downtimes.last_key_value().map(|(start, _)| *start)
    }

    /// When this agent was running and has kept the decisions.
    pub(crate) fn coverage(&self) -> Coverage {
        // Without the record of the first start, the horizon of earlier runs is unknown.
        let is_whole = self.downtimes.values().any(|since| *since == 0);
        let first = self.classes[Class::Decisions as usize].front();
        let first = first.filter(|_| !is_whole);
        let since = self.horizon.max(first.map_or(0, |entry| entry.time));
        let gaps = self.downtimes.iter().map(|(to, from)| (*from, *to));
        Coverage::new(since, gaps)
    }

    /// The periods in which the agent `me` had no quorum, including a pause that cost it the
    /// quorum, and the moments at which it learned of its removal.
    pub(crate) fn isolations(&self, me: &str) -> Vec<(Millis, Millis)> {
        let (mut periods, mut lost) = (Vec::new(), None);
        for entry in &self.classes[Class::Decisions as usize] {
            let Some(record) = entry.record().filter(|record| record.member == me) else {
                continue;
            };
            if record.kind == Kind::QuorumLost {
                let pause = record.since.as_deref().and_then(parse_time);
                lost.get_or_insert(pause.unwrap_or(entry.time));
            } else if record.kind == Kind::SelfRemoved {
                periods.push((entry.time, entry.time));
            } else if matches!(record.kind, Kind::QuorumRegained | Kind::AgentStarted) {
                periods.extend(lost.take().map(|from| (from, entry.time)));
            }
        }
        periods
    }

    pub(crate) fn time_of_death(&self, member: &str, instance: u64) -> Option<Millis> {
        let (of, time) = self.dead.get(member)?;
        (*of == Some(instance)).then_some(*time)
    }

    /// The dead instances whose members have not returned, and were not removed.
    pub(crate) fn open_deaths(&self) -> impl Iterator<Item = (&str, u64)> {
        let all = (self.dead.iter()).filter_map(|(name, (of, _))| Some((name.as_str(), (*of)?)));
        all.filter(|(_, instance)| !self.troubles.is_resolved(*instance))
    }

    /// All lines, oldest first.
    pub(crate) fn lines(&self) -> Vec<Line> {
        let mut all: Vec<&Entry> = self.classes.iter().flatten().collect();
        all.sort_unstable_by_key(|entry| (entry.time, entry.number));
        all.iter().map(|entry| Arc::clone(&entry.line)).collect()
    }

    /// Whether the last run has not recorded its end.
    pub(crate) fn has_crashed(&self) -> bool {
        let mut decisions = Vec::from_iter(&self.classes[Class::Decisions as usize]);
        decisions.sort_unstable_by_key(|entry| entry.number);
        let mut kinds = decisions.iter().filter_map(|of| Some(of.record()?.kind));
        kinds.rfind(|kind| matches!(kind, Kind::AgentStarted | Kind::AgentStopped))
            == Some(Kind::AgentStarted)
    }

    /// The records of a member's states, newest first.
    pub(crate) fn records_of_member(&self, name: &str) -> impl Iterator<Item = Record> {
        let (all, member) = (self.classes.iter().flatten(), Some(hash(name)));
        let mut own: Vec<&Entry> = all.filter(|entry| entry.member == member).collect();
        own.sort_unstable_by_key(|entry| (entry.time, entry.number));
        own.into_iter().rev().filter_map(Entry::record)
    }
}

impl Entry {
    fn record(&self) -> Option<Record> {
        serde_json::from_str(&self.line).ok()
    }
}
