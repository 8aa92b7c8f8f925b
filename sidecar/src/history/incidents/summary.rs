//! Describes an incident in one line.

use std::collections::BTreeSet;

use muster_client::shapes::SummaryPart;

use super::episodes::Episode;
use super::{Draft, Timed};
use crate::history::Millis;

/// The most members that are named.
const NAMES: usize = 4;

#[derive(Default)]
struct Line(Vec<SummaryPart>);

impl Line {
    fn text(&mut self, text: impl AsRef<str>) -> &mut Line {
        match self.0.last_mut() {
            Some(last) if last.link.is_none() => last.text.push_str(text.as_ref()),
            _ if text.as_ref().is_empty() => {}
            _ => self.part(text.as_ref(), None),
        }
        self
    }

    fn name(&mut self, link: &'static str, name: Option<&str>) -> &mut Line {
        self.part(name.unwrap_or_default(), Some(link));
        self
    }

    fn part(&mut self, text: &str, link: Option<&'static str>) {
        let mut part = SummaryPart::default();
        (part.text, part.link) = (text.to_owned(), link.map(Into::into));
        self.0.push(part);
    }

    /// `a, b, c, d and 7 more`.
    fn members(&mut self, names: &BTreeSet<&str>) -> &mut Line {
        for (at, name) in names.iter().take(NAMES).enumerate() {
            let is_last = at + 1 == names.len();
            let separator = if is_last { " and " } else { ", " };
            self.text(if at > 0 { separator } else { "" });
            self.name("member", Some(name));
        }
        match names.len().saturating_sub(NAMES) {
            0 => self,
            rest => self.text(format!(" and {rest} more")),
        }
    }

    /// `a and b in zone z`.
    fn subject(&mut self, draft: &Draft<'_>) -> &mut Line {
        let zones: BTreeSet<_> = draft.own.iter().map(|of| of.zone.as_deref()).collect();
        self.members(&draft.members());
        match (zones.len(), zones.first()) {
            (1, Some(Some(zone))) => self.text(format!(" in zone {zone}")),
            _ => self,
        }
    }

    fn app(&mut self, record: &Timed) -> &mut Line {
        match record.service.as_deref() {
            Some(service) => self.text("service ").name("service", Some(service)),
            None => self
                .text("app ")
                .text(record.app.as_deref().unwrap_or_default()),
        }
    }

    fn lock(&mut self, record: &Timed) -> &mut Line {
        self.text("lock ").name("lock", record.lock.as_deref())
    }

    fn shards(&mut self, draft: &Draft<'_>) -> &mut Line {
        let shards: BTreeSet<_> = draft.own.iter().flat_map(|of| &of.shards).collect();
        match (shards.len(), shards.first()) {
            (1, Some(shard)) => self.text(format!("shard {shard} of ")),
            (count, _) => self.text(format!("{count} shards of ")),
        };
        self.name("group", draft.first().group.as_deref())
    }

    fn note(&mut self, record: &Timed) -> &mut Line {
        self.text(
            record
                .note
                .as_ref()
                .map_or(String::new(), |of| format!(": {of}")),
        )
    }

    fn takeover(&mut self, draft: &Draft<'_>) -> &mut Line {
        let to = draft.members();
        match (draft.from.is_empty(), draft.from.is_disjoint(&to)) {
            (true, _) => self.text(" acquired by ").members(&to),
            (_, true) => (self.text(" moved from ").members(&draft.from).text(" to ")).members(&to),
            (_, false) => self.text(" moved between ").members(&(&draft.from | &to)),
        }
    }
}

fn duration(millis: Millis) -> String {
    let seconds = millis / 1000;
    match seconds {
        0 => format!("{millis} ms"),
        1..10 => format!("{seconds}.{} s", millis % 1000 / 100),
        10..120 => format!("{seconds} s"),
        120..7200 => format!("{} min", seconds / 60),
        7200..172_800 => format!("{} h", seconds / 3600),
        _ => format!("{} days", seconds / 86_400),
    }
}

pub(super) fn describe(draft: &Draft<'_>) -> Vec<SummaryPart> {
    let mut line = Line::default();
    match draft.episodes.is_empty() {
        true => describe_records(&mut line, draft),
        false => describe_episodes(&mut line, draft),
    }
    line.0
}

fn describe_episodes(line: &mut Line, draft: &Draft<'_>) {
    let episodes = &draft.episodes;
    if draft.what == "outage" {
        let longest = episodes.iter().filter_map(Episode::silence).max();
        let length = duration(longest.unwrap_or_default());
        (line.subject(draft)).text(format!(
            " had an outage that was tolerated, of about {length}"
        ));
        return;
    }
    line.subject(draft).text(match draft.what {
        "dead" => death(episodes),
        "removed" => " removed by an operator".to_owned(),
        "restarted" => " restarted without leaving".to_owned(),
        "left" => " left".to_owned(),
        "degraded" => " reachable from only some members".to_owned(),
        "recovered" => " suspected".to_owned(),
        state if draft.end.is_none() => format!(" {state}, no verdict yet"),
        state => format!(" {state}, outcome unknown"),
    });
    let lengths: Vec<Millis> = episodes.iter().filter_map(Episode::length).collect();
    if let Some(longest) = lengths.iter().max() {
        let some = (lengths.len() < episodes.len()).then(|| format!("{} ", lengths.len()));
        let (some, longest) = (some.unwrap_or_default(), duration(*longest));
        line.text(format!(", {some}back after {longest}"));
    }
}

/// ` declared dead after 1.9 s (host cut off)`.
fn death(episodes: &[Episode<'_>]) -> String {
    let time_to_verdict = |episode: &Episode<'_>| {
        let verdict = episode.verdict.unwrap_or(episode.first);
        // The coordinator can receive the first report before this agent suspects anything.
        let decided = verdict.evidence.as_ref().map_or(0, |case| case.took_ms);
        (verdict.at - episode.first.at).max(decided.into())
    };
    let silence = |episode: &Episode<'_>| {
        let silences = episode.records().filter_map(|of| of.silence.clone());
        silences.last()
    };
    let silences: BTreeSet<_> = episodes.iter().filter_map(silence).collect();
    let how = match (silences.len(), silences.first().map(|word| &**word)) {
        (1, Some("cut-off")) => " (host cut off)",
        (1, Some("refused")) => " (agent crashed)",
        (1, Some("stalled")) => " (agent stalled)",
        (1, Some("replaced")) => " (agent replaced)",
        _ => "",
    };
    match episodes.iter().map(time_to_verdict).max() {
        Some(0) | None => format!(" declared dead{how}"),
        Some(time) => format!(" declared dead after {}{how}", duration(time)),
    }
}

fn describe_records(line: &mut Line, draft: &Draft<'_>) {
    let (first, last, members) = (draft.first(), draft.last(), draft.members());
    let count = draft
        .own
        .iter()
        .map(|of| of.count())
        .fold(0, u64::saturating_add);
    let often = format!(" {count} times in {}", duration(last.at - first.began()));
    let after = |words: &str, kind: &str| {
        let mut later = draft.related.iter().filter(|of| of.at >= last.at);
        let found = later.find(|record| record.kind == kind);
        let time = found.map(|record| duration(record.at - last.at));
        time.map_or(String::new(), |time| format!(", {words} after {time}"))
    };
    match draft.what {
        "joined" => line.subject(draft).text(" joined"),
        "tags" => line.text("tags changed on ").members(&members),
        "agent-started" => line
            .text("this agent, ")
            .members(&members)
            .text(", started"),
        "coordinator" => line.members(&members).text(" became the coordinator"),
        "quorum-lost" => (line.text("quorum lost, as seen by ").members(&members))
            .text(after("regained", "quorum-regained")),
        "self-removed" => (line
            .text("this agent, ")
            .members(&members)
            .text(", was removed"))
        .text(after("back", "self-readmitted")),
        "app-up" => line.app(first).text(" started on ").members(&members),
        "app-down" => (line
            .app(first)
            .text(ending(last))
            .text(" on ")
            .members(&members))
        .text(after("back", "app-up")),
        "crash-loop" => (line.app(first).text(" crashed").text(often).text(" on "))
            .members(&members)
            .text(format!("; the last time it{}", ending(last))),
        "app-health" => {
            let health = match first.note.as_deref() {
                Some(note @ ("starting" | "draining")) => note,
                _ => first.health.as_deref().unwrap_or_default(),
            };
            line.app(first)
                .text(format!(" is {health} on "))
                .members(&members);
            match draft.is_failure() {
                true => line.note(first).text(after("recovered", "app-health")),
                false => line,
            }
        }
        "lock-held" if count > 1 => (line.lock(first).text(" was acquired").text(often))
            .text(", last by ")
            .name("member", Some(&last.member)),
        "lock-held" => line.lock(first).takeover(draft),
        "lock-free" => line
            .lock(first)
            .text(" no longer held by ")
            .members(&members),
        "lock-failed" => (line.text("the holder of ").lock(first).text(failure(last)))
            .text(" on ")
            .members(&members)
            .note(last),
        "shard-owned" => line.shards(draft).takeover(draft),
        "shard-free" => line
            .shards(draft)
            .text(" no longer owned by ")
            .members(&members),
        _ => (line.text("the work on ").shards(draft).text(failure(last)))
            .text(if count > 1 { &often } else { "" })
            .text(" on ")
            .members(&members)
            .note(last),
    };
}

fn ending(record: &Timed) -> String {
    match (record.cause.as_deref(), record.status, &record.signal) {
        (_, Some(status), _) => format!(" exited with status {status}"),
        (_, _, Some(signal)) => format!(" was ended by {signal}"),
        (Some("detached"), ..) => " detached".to_owned(),
        (Some("lost"), ..) => " vanished without an exit status".to_owned(),
        _ => " ended".to_owned(),
    }
}

fn failure(record: &Timed) -> &'static str {
    match record.cause.as_deref() {
        Some("stalled") => " stalled",
        Some("check-failed") => " failed its check",
        _ => " failed",
    }
}
