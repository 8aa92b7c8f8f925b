//! The records in memory, as lines of JSON, within limits of size and age.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;
use std::time::Duration;

use super::record::{self, Audience, CLASSES, Class, parse_time};
use super::{Coverage, Millis, Record};

/// A record as JSON. It is kept as it was written, so the fields of later releases are not lost.
pub(crate) type Line = Arc<str>;

/// The most records of one source. Older ones are only counted.
pub(super) const PER_SOURCE: usize = 64;

/// Records of one source count as repeats of each other if they are at most this far apart.
pub(super) const REPEAT: Millis = 120_000;

/// How much two agents' times of the same event may differ.
const SKEW: Millis = 10_000;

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
    /// The identity and the time of each record.
    known: BTreeSet<(u64, Millis)>,
    per_source: BTreeMap<u64, usize>,
    /// The members whose last verdict is a death, with its instance and time.
    dead: BTreeMap<String, (Option<u64>, Millis)>,
    /// For each start of this agent, the period before it.
    downtimes: BTreeMap<Millis, Millis>,
    /// The time up to which decisions have been dropped.
    horizon: Millis,
    last_number: u64,
}

#[derive(Debug)]
struct Entry {
    time: Millis,
    /// Its position in the order of insertion.
    number: u64,
    identity: u64,
    source: u64,
    audience: Audience,
    line: Line,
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
        }
    }

    /// Adds one of this agent's records, and returns its line unless it was known.
    pub(crate) fn add(&mut self, record: &Record) -> Option<Line> {
        let line = to_line(record);
        self.insert(record, &line).then_some(line)
    }

    /// Adds a line of the file. False if it is not a record.
    pub(super) fn restore(&mut self, line: &str) -> bool {
        let record = serde_json::from_str(line).ok();
        record.map(|of| self.insert(&of, &line.into())).is_some()
    }

    /// Adds the lines of another agent, and returns those that were new.
    pub(crate) fn import(&mut self, lines: &[&str]) -> Vec<Line> {
        let parse = |line: &&str| Some((serde_json::from_str(line).ok()?, Line::from(*line)));
        let is_new = |(record, _): &(Record, Line)| {
            let (time, (identity, _)) = (parse_time(&record.time), record::identity(record));
            let time = time.unwrap_or_default();
            let near = (identity, time.saturating_sub(SKEW))..=(identity, time + SKEW);
            record::audience(record) != Audience::Nobody
                && self.known.range(near).next().is_none()
                && !self.is_already_counted(record, time)
        };
        // Similar records of one agent are different events, so they are all checked first.
        let new: Vec<_> = lines.iter().filter_map(parse).filter(is_new).collect();
        let inserted = new.into_iter().filter(|(of, line)| self.insert(of, line));
        inserted.map(|(_, line)| line).collect()
    }

    fn is_already_counted(&self, record: &Record, time: Millis) -> bool {
        let source = record::source(record);
        let mut entries = self.classes[record::class(record) as usize].iter();
        self.per_source.get(&source) == Some(&PER_SOURCE)
            && (entries.find(|entry| entry.source == source)).is_some_and(|of| time <= of.time)
    }

    fn insert(&mut self, record: &Record, line: &Line) -> bool {
        let (identity, is_unique) = record::identity(record);
        let mut same = self.known.range((identity, 0)..=(identity, Millis::MAX));
        let time = parse_time(&record.time).filter(|_| !is_unique || same.next().is_none());
        let Some(time) = time else {
            return false;
        };
        let class = self.classify(record, time) as usize;
        let source = record::source(record);
        self.last_number += 1;
        self.known.insert((identity, time));
        self.bytes[class] += line.len() + OVERHEAD;
        let entry = Entry {
            time,
            number: self.last_number,
            identity,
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
        while self.size() > self.limits.bytes {
            let largest = (0..CLASSES).max_by_key(|class| self.bytes[*class]);
            self.remove(largest.unwrap_or_default(), 0);
        }
        true
    }

    /// A return is kept for as long as the death before it.
    fn classify(&mut self, record: &Record, time: Millis) -> Class {
        match &*record.kind {
            "member-dead" => {
                let death = (record.instance, time);
                let last = self.dead.entry(record.member.clone()).or_insert(death);
                *last = death.max(*last);
            }
            "member-up"
                if self
                    .dead
                    .get(&record.member)
                    .is_some_and(|of| of.0 < record.instance) =>
            {
                self.dead.remove(&record.member);
                return Class::Decisions;
            }
            "agent-started" => {
                let since = record.since.as_deref().and_then(parse_time);
                self.downtimes.insert(time, since.unwrap_or_default());
            }
            _ => {}
        }
        record::class(record)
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
        let parse = |entry: &Entry| serde_json::from_str::<Record>(&entry.line);
        if let (Ok(dropped), Ok(mut kept)) = (parse(&oldest), parse(next)) {
            let repeats = [dropped.repeats, kept.repeats].into_iter().flatten();
            kept.repeats = Some(repeats.fold(1, u64::saturating_add));
            kept.since = dropped.since.or(Some(dropped.time));
            self.bytes[class] -= next.line.len();
            next.line = to_line(&kept);
            self.bytes[class] += next.line.len();
        }
    }

    fn remove(&mut self, class: usize, at: usize) -> Option<Entry> {
        let entry = self.classes[class].remove(at)?;
        self.bytes[class] -= entry.line.len() + OVERHEAD;
        self.known.remove(&(entry.identity, entry.time));
        if let Some(count) = self.per_source.remove(&entry.source).filter(|of| *of > 1) {
            self.per_source.insert(entry.source, count - 1);
        }
        if class == Class::Decisions as usize {
            self.horizon = self.horizon.max(entry.time);
            self.downtimes.remove(&entry.time);
            if let Ok(record) = serde_json::from_str::<Record>(&entry.line)
                && self.dead.get(&record.member) == Some(&(record.instance, entry.time))
            {
                self.dead.remove(&record.member);
            }
        }
        Some(entry)
    }

    /// Drops the records that are too old, and returns whether there were any.
    pub(crate) fn expire(&mut self, now: Millis) -> bool {
        let age = Millis::try_from(self.limits.age.as_millis()).unwrap_or(Millis::MAX);
        let (oldest, before) = (now.saturating_sub(age), self.size());
        for class in 0..CLASSES {
            while (self.classes[class].front()).is_some_and(|entry| entry.time < oldest) {
                self.remove(class, 0);
            }
        }
        self.horizon = self.horizon.max(oldest);
        self.size() < before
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

    pub(crate) fn time_of_death(&self, member: &str, instance: u64) -> Option<Millis> {
        let (of, time) = self.dead.get(member)?;
        (*of == Some(instance)).then_some(*time)
    }

    /// All lines, oldest first.
    pub(crate) fn lines(&self) -> Vec<Line> {
        let mut all: Vec<&Entry> = self.classes.iter().flatten().collect();
        all.sort_unstable_by_key(|entry| (entry.time, entry.number));
        all.iter().map(|entry| Arc::clone(&entry.line)).collect()
    }

    /// The lines for the agent `name` with this coverage that were added after number `after`,
    /// within `room` bytes. Also returns the number to continue from, and whether there are more.
    pub(crate) fn export(
        &self,
        (name, coverage): (&str, &Coverage),
        after: u64,
        room: usize,
    ) -> (Vec<&str>, u64, bool) {
        // A member does not see its own outages.
        let own = format!("\"member\":{}", serde_json::Value::from(name));
        let is_own = |line: &str| line.contains("\"type\":\"member-") && line.contains(&own);
        let is_wanted = |entry: &&Entry| match entry.audience {
            _ if entry.number <= after || entry.line.len() >= room => false,
            Audience::Nobody => false,
            Audience::Absent => coverage.lacks(entry.time, SKEW) || is_own(&entry.line),
            Audience::All => true,
        };
        let mut wanted: Vec<&Entry> = self.classes.iter().flatten().filter(is_wanted).collect();
        wanted.sort_unstable_by_key(|entry| entry.number);
        let (mut lines, mut used) = (Vec::new(), 0);
        for entry in wanted {
            used += entry.line.len() + 1;
            if used > room {
                return (lines, entry.number - 1, true);
            }
            lines.push(&*entry.line);
        }
        (lines, self.last_number, false)
    }
}

fn to_line(record: &Record) -> Line {
    let line = serde_json::to_string(record).expect("a record has only text as keys");
    line.into()
}
