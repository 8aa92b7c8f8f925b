//! The records that one agent's store gives to another's.

use std::ops::RangeInclusive;

use super::{Entry, Line, Origin, PER_SOURCE, Store};
use crate::history::fixed_hash::hash;
use crate::history::line::shifted;
use crate::history::record::{self, Audience, CLASSES};
use crate::history::{Coverage, Millis, Record, parse_time};

/// How much two agents' times of the same event may differ.
const SKEW: Millis = 10_000;

/// The same if both have the member's incarnation, which tells most events apart.
const SHORT_SKEW: Millis = 1500;

/// A smaller difference between two clocks may be the time that a message took.
const SAME_CLOCK: u64 = 3000;

/// An agent that was cut off or paused learns of an event this much too late.
const LATE: RangeInclusive<Millis> = 1000..=3_600_000;

/// Lines for another agent.
#[derive(Debug, Default)]
pub(crate) struct Page<'a> {
    pub(crate) lines: Vec<&'a str>,
    /// How many of them, at the end, have times that follow the sender's present clock.
    pub(crate) recent: usize,
    /// The number to continue from.
    pub(crate) until: u64,
    pub(crate) has_more: bool,
}

impl Store {
    /// Adds the lines of another agent, whose clock is `behind` this one's. `returns` are the times
    /// at which this agent's isolations ended. Returns the lines that were new, and whether any has
    /// replaced a record.
    pub(crate) fn import(
        &mut self,
        page: &Page<'_>,
        behind: i64,
        returns: &[Millis],
    ) -> (Vec<Line>, bool) {
        let settled = page.lines.len().saturating_sub(page.recent);
        let parse = |(at, line): (usize, &&str)| {
            let follows_clock = at >= settled;
            let line: Line = match follows_clock && behind.unsigned_abs() > SAME_CLOCK {
                true => shifted(line, behind)?,
                false => (*line).into(),
            };
            let record: Record = serde_json::from_str(&line).ok()?;
            let time = parse_time(&record.time)?;
            (record::audience(&record) != Audience::Nobody).then_some((
                record,
                time,
                line,
                follows_clock,
            ))
        };
        let all: Vec<_> = page.lines.iter().enumerate().filter_map(parse).collect();
        let mut has_replaced = false;
        for (record, time, ..) in &all {
            has_replaced |= self.remove_late_copy(record, *time, returns);
        }
        // Similar records of one agent are different events, so they are all checked first.
        let new: Vec<_> = all
            .into_iter()
            .filter(|(record, time, ..)| !self.has(record, *time))
            .collect();
        let mut inserted = Vec::new();
        for (record, _, line, follows_clock) in new {
            if self.insert(
                &record,
                &line,
                Origin {
                    is_own: false,
                    follows_clock,
                },
            ) {
                inserted.push(line);
            }
        }
        (inserted, has_replaced)
    }

    fn has(&self, record: &Record, time: Millis) -> bool {
        let ((identity, _), version) = (record::identity(record), record::version(record));
        let skew = version.map_or(SKEW, |_| SHORT_SKEW);
        let near = (identity, time.saturating_sub(skew))..=(identity, time + skew);
        self.known.range(near).next().is_some()
            || version.is_some_and(|version| self.times_of(version).next().is_some())
            || self.is_already_counted(record, time)
    }

    fn times_of(&self, key: u64) -> impl Iterator<Item = Millis> {
        self.known
            .range((key, 0)..=(key, Millis::MAX))
            .map(|(_, time)| *time)
    }

    fn remove_late_copy(&mut self, record: &Record, time: Millis, returns: &[Millis]) -> bool {
        let version =
            record::version(record).filter(|_| record.by.is_none() && record.id.is_none());
        let own = version.and_then(|version| self.times_of(version).next());
        let is_late = |own: Millis| {
            // A smaller delay may come from the clocks, unless this agent was just catching up.
            let was_missed = |end: &Millis| time < *end && own.abs_diff(*end) < *LATE.start();
            LATE.contains(&own.saturating_sub(time)) || time < own && returns.iter().any(was_missed)
        };
        if !own.is_some_and(is_late) {
            return false;
        }
        let is_it = |entry: &Entry| entry.version == version;
        let place = |class: usize| Some((class, self.classes[class].iter().position(is_it)?));
        (0..CLASSES)
            .find_map(place)
            .and_then(|(class, at)| self.remove(class, at))
            .is_some()
    }

    fn is_already_counted(&self, record: &Record, time: Millis) -> bool {
        (0..CLASSES).any(|class| {
            let source = hash((record::source(record), class));
            let mut entries = self.classes[class].iter();
            self.per_source.get(&source) == Some(&PER_SOURCE)
                && (entries.find(|entry| entry.source == source)).is_some_and(|of| time <= of.time)
        })
    }

    /// The lines for the agent `name` with this coverage that were added after number `after`,
    /// within `room` bytes.
    pub(crate) fn export(
        &self,
        (name, coverage): (&str, &Coverage),
        after: u64,
        room: usize,
    ) -> Page<'_> {
        // A member does not see its own outages.
        let own = Some(hash(name));
        self.page(after, room, |entry| match entry.audience {
            Audience::Nobody => false,
            Audience::Absent => coverage.lacks(entry.time, SKEW) || entry.member == own,
            Audience::All => true,
        })
    }

    /// The lines that only this agent may have.
    pub(crate) fn reports(&self, after: u64, room: usize) -> Page<'_> {
        self.page(after, room, |entry| {
            entry.is_reported && entry.origin.is_own
        })
    }

    pub(crate) fn last_report(&self) -> u64 {
        self.last_report
    }

    fn page(&self, after: u64, room: usize, is_wanted: impl Fn(&Entry) -> bool) -> Page<'_> {
        let is_new =
            |entry: &&Entry| entry.number > after && entry.line.len() < room && is_wanted(entry);
        let mut wanted: Vec<&Entry> = self.classes.iter().flatten().filter(is_new).collect();
        wanted.sort_unstable_by_key(|entry| entry.number);
        let mut used = 0;
        let fitting = wanted.iter().take_while(|entry| {
            used += entry.line.len() + 1;
            used <= room
        });
        let next = wanted
            .split_off(fitting.count())
            .first()
            .map(|entry| entry.number);
        wanted.sort_by_key(|entry| entry.origin.follows_clock);
        Page {
            recent: wanted
                .iter()
                .filter(|entry| entry.origin.follows_clock)
                .count(),
            lines: wanted.iter().map(|entry| &*entry.line).collect(),
            until: next.map_or(self.last_number, |next| next - 1),
            has_more: next.is_some(),
        }
    }
}
