//! The merged event log of all agents. Each event appears once, with the time at which each agent
//! saw it.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::time::{Duration, SystemTime};

use super::super::watch::details;
use crate::cli::output::table::{Cell, Tone};
use crate::cli::output::tone_of;
use crate::shapes::Event;

/// The maximum number of entries that are kept.
const MAX_ENTRIES: usize = 1000;

/// Equal events from different agents within this time are merged into one entry.
const MERGE_WINDOW: Duration = Duration::from_secs(30);

/// An event is attributed to a change of the member's process only within this time.
const CAUSE_WINDOW: Duration = Duration::from_secs(60);

/// A change of an agent's process, whether `muster dev` or another program caused it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum ProcessChange {
    Started,
    Ended,
    /// It was suspended by a signal.
    Paused,
    Resumed,
}

impl ProcessChange {
    fn label(self) -> &'static str {
        match self {
            ProcessChange::Started => "after its start",
            ProcessChange::Ended => "after its exit",
            ProcessChange::Paused => "after the pause",
            ProcessChange::Resumed => "after it resumed",
        }
    }

    /// Whether this change can cause events of type `kind`.
    fn explains(self, kind: &str) -> bool {
        match self {
            ProcessChange::Started | ProcessChange::Resumed => {
                matches!(kind, "member-reachable" | "member-up" | "self-readmitted")
            }
            ProcessChange::Ended => matches!(
                kind,
                "member-suspect" | "member-unreachable" | "member-dead" | "member-left"
            ),
            ProcessChange::Paused => matches!(
                kind,
                "member-suspect" | "member-unreachable" | "member-degraded" | "member-dead"
            ),
        }
    }
}

/// The log of events and notes, oldest first.
#[derive(Debug)]
pub(super) struct EventLog {
    start: SystemTime,
    entries: VecDeque<Entry>,
    changes: BTreeMap<String, (ProcessChange, SystemTime)>,
    news: Vec<Vec<Cell>>,
}

#[derive(Debug)]
enum Entry {
    Note {
        at: SystemTime,
        text: String,
        tone: Tone,
    },
    MergedEvent(MergedEvent),
}

/// One event, as seen by one or more agents.
#[derive(Debug)]
struct MergedEvent {
    kind: String,
    member: String,
    instance: u64,
    /// A suffix such as ` view 7` for an agreed event, and empty for a hint.
    agreed: String,
    details: String,
    cause: Option<(ProcessChange, SystemTime)>,
    observations: Vec<(String, SystemTime)>,
    seen_by_all: bool,
}

impl EventLog {
    /// Creates an empty log whose times are relative to `start`.
    pub(super) fn new(start: SystemTime) -> EventLog {
        EventLog {
            start,
            entries: VecDeque::new(),
            changes: BTreeMap::new(),
            news: Vec::new(),
        }
    }

    /// Adds a message from `muster dev` itself.
    pub(super) fn note(&mut self, at: SystemTime, text: impl Into<String>, tone: Tone) {
        self.push(Entry::Note {
            at,
            text: text.into(),
            tone,
        });
    }

    /// Records a change of an agent's process. The events that it causes are timed from it.
    pub(super) fn record_change(&mut self, member: &str, change: ProcessChange, at: SystemTime) {
        self.changes.insert(member.to_owned(), (change, at));
    }

    /// Adds an event that `observer` saw. `awake` names the running agents, which should all see
    /// it.
    pub(super) fn record_event(&mut self, observer: &str, event: &Event, awake: &BTreeSet<String>) {
        let at = humantime::parse_rfc3339(&event.time).unwrap_or_else(|_| SystemTime::now());
        let observation = (observer.to_owned(), at);
        let known = self
            .entries
            .iter()
            .rposition(|entry| entry.is(observer, event, at));
        let position = match known {
            Some(position) => position,
            None => {
                let cause = self.cause(observer, event, at);
                self.push(Entry::MergedEvent(MergedEvent::new(
                    event,
                    cause,
                    observation.clone(),
                )));
                self.entries.len() - 1
            }
        };
        let Some(Entry::MergedEvent(merged)) = self.entries.get_mut(position) else {
            return;
        };
        if known.is_some() {
            merged.observations.push(observation);
        }
        if let Some(line) = merged.completed(awake) {
            let time = self.time(at);
            self.news.push([vec![time], line].concat());
        }
    }

    /// The last `count` entries, with all observations so far.
    pub(super) fn last(&self, count: usize) -> impl Iterator<Item = Vec<Cell>> + '_ {
        let skipped = self.entries.len().saturating_sub(count);
        self.entries
            .iter()
            .skip(skipped)
            .map(|entry| self.line(entry))
    }

    /// Takes the lines added since the last call, for output that cannot be redrawn.
    pub(super) fn news(&mut self) -> Vec<Vec<Cell>> {
        std::mem::take(&mut self.news)
    }

    /// The process change that caused the event, if any. There is none if the observer itself
    /// started or resumed after that change, because its delay would then be meaningless.
    fn cause(
        &self,
        observer: &str,
        event: &Event,
        at: SystemTime,
    ) -> Option<(ProcessChange, SystemTime)> {
        let (change, since) = self.changes.get(&event.member.name).copied()?;
        let observed = self
            .changes
            .get(observer)
            .is_none_or(|(_, awake)| *awake <= since);
        let recent = at.duration_since(since).unwrap_or_default() < CAUSE_WINDOW;
        (change.explains(&event.kind) && observed && recent).then_some((change, since))
    }

    fn push(&mut self, entry: Entry) {
        let line = self.line(&entry);
        self.news.push(line);
        if self.news.len() > MAX_ENTRIES {
            self.news.remove(0);
        }
        if self.entries.len() == MAX_ENTRIES {
            self.entries.pop_front();
        }
        self.entries.push_back(entry);
    }

    fn line(&self, entry: &Entry) -> Vec<Cell> {
        match entry {
            Entry::Note { at, text, tone } => vec![self.time(*at), Cell::new(text, *tone)],
            Entry::MergedEvent(merged) => {
                let first = merged
                    .observations
                    .first()
                    .map_or(self.start, |(_, at)| *at);
                [vec![self.time(first)], merged.line()].concat()
            }
        }
    }

    /// Seconds since the start, right-aligned.
    fn time(&self, at: SystemTime) -> Cell {
        let since = at.duration_since(self.start).unwrap_or_default();
        Cell::new(
            format!("{:>4}.{:03}  ", since.as_secs(), since.subsec_millis()),
            Tone::Faint,
        )
    }
}

impl Entry {
    /// Whether this entry is the same event, and `observer` has not reported it yet.
    fn is(&self, observer: &str, event: &Event, at: SystemTime) -> bool {
        let Entry::MergedEvent(merged) = self else {
            return false;
        };
        let (member, instance) = subject(event);
        let same = merged.kind == event.kind
            && merged.member == member
            && merged.instance == instance
            && merged.agreed == agreed(event);
        let near = |(other, then): &(String, SystemTime)| {
            other != observer && time_between(*then, at) < MERGE_WINDOW
        };
        same && merged.observations.iter().all(near)
    }
}

impl MergedEvent {
    fn new(
        event: &Event,
        cause: Option<(ProcessChange, SystemTime)>,
        observation: (String, SystemTime),
    ) -> MergedEvent {
        let (member, instance) = subject(event);
        MergedEvent {
            kind: event.kind.to_string(),
            member: member.to_owned(),
            instance,
            agreed: agreed(event),
            details: details(&event.details),
            cause,
            observations: vec![observation],
            seen_by_all: false,
        }
    }

    /// For example `member-unreachable n3  after its exit: n1 52, n2 53 ms  cause=timeout`.
    fn line(&self) -> Vec<Cell> {
        let mut line = self.what();
        line.push(Cell::plain(format!("  {}", self.seen())));
        line.push(Cell::new(format!(" {}", self.details), Tone::Faint));
        line
    }

    fn what(&self) -> Vec<Cell> {
        let tone = tone_of(self.kind.trim_start_matches("member-"));
        vec![
            Cell::new(format!("{:<19} ", self.kind), tone),
            Cell::new(&self.member, Tone::Strong),
            Cell::plain(&self.agreed),
        ]
    }

    /// Lists the observers with their delays, relative to the cause or else to the first observer.
    fn seen(&self) -> String {
        let mut observations: Vec<&(String, SystemTime)> = self.observations.iter().collect();
        observations.sort_by_key(|(_, at)| *at);
        let millis =
            |at: SystemTime, since| at.duration_since(since).unwrap_or_default().as_millis();
        let Some((change, since)) = self.cause else {
            let first = observations
                .first()
                .map_or(SystemTime::UNIX_EPOCH, |(_, at)| *at);
            let shown = observations
                .iter()
                .map(|(observer, at)| match millis(*at, first) {
                    0 => observer.clone(),
                    late => format!("{observer} +{late} ms"),
                });
            return format!("seen by {}", shown.collect::<Vec<_>>().join(", "));
        };
        let shown = observations
            .iter()
            .map(|(observer, at)| format!("{observer} {}", millis(*at, since)));
        format!(
            "{}: {} ms",
            change.label(),
            shown.collect::<Vec<_>>().join(", ")
        )
    }

    /// Returns a summary line, once, when the last running agent has seen the event.
    fn completed(&mut self, awake: &BTreeSet<String>) -> Option<Vec<Cell>> {
        let seen = |name: &&String| {
            self.observations
                .iter()
                .any(|(observer, _)| observer == *name)
        };
        let missing = awake
            .iter()
            .filter(|name| **name != self.member)
            .find(|name| !seen(name));
        if missing.is_some() || self.seen_by_all || self.observations.len() < 2 {
            return None;
        }
        self.seen_by_all = true;
        let mut line = self.what();
        let count = self.observations.len();
        line.push(Cell::plain(format!(
            "  seen by all {count}; {}",
            self.seen()
        )));
        Some(line)
    }
}

/// The member and instance that the event is about. Each agent reports quorum events about itself,
/// so these get an empty subject in order to be merged.
fn subject(event: &Event) -> (&str, u64) {
    match event.kind.starts_with("quorum-") {
        true => ("", 0),
        false => (&event.member.name, event.member.instance),
    }
}

/// The view or epoch of an agreed event, and an empty string for a hint.
fn agreed(event: &Event) -> String {
    match &*event.kind {
        "member-up" | "member-dead" | "member-left" | "member-degraded" if event.view > 0 => {
            format!(" view {}", event.view)
        }
        "coordinator-changed" => format!(" epoch {}", event.epoch),
        _ => String::new(),
    }
}

fn time_between(one: SystemTime, other: SystemTime) -> Duration {
    one.duration_since(other)
        .unwrap_or_else(|error| error.duration())
}

#[cfg(test)]
mod tests;
