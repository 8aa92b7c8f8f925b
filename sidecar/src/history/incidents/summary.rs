//! Describes an incident in one line.

use std::collections::BTreeSet;

use muster_client::shapes::SummaryPart;

use super::episodes::Episode;
use super::spells::{Outcome, Spell};
use super::{Draft, Timed};
use crate::history::{Sentence, duration};

impl Sentence {
    /// `a and b in zone z`.
    fn subject(&mut self, draft: &Draft<'_>) -> &mut Sentence {
        let zones: BTreeSet<_> = draft.own.iter().map(|of| of.zone.as_deref()).collect();
        self.members(&draft.members());
        match (zones.len(), zones.first()) {
            (1, Some(Some(zone))) => self.text(format!(" in zone {zone}")),
            _ => self,
        }
    }

    fn shards(&mut self, draft: &Draft<'_>) -> &mut Sentence {
        let shards: BTreeSet<_> = draft.own.iter().flat_map(|of| &of.shards).collect();
        match (shards.len(), shards.first()) {
            (1, Some(shard)) => self.text(format!("shard {shard} of ")),
            (count, _) => self.text(format!("{count} shards of ")),
        };
        self.name("group", draft.first().group.as_deref())
    }

    fn takeover(&mut self, draft: &Draft<'_>) -> &mut Sentence {
        let to = draft.members();
        match (draft.from.is_empty(), draft.from.is_disjoint(&to)) {
            (true, _) => self.text(" acquired by ").members(&to),
            (_, true) => (self.text(" moved from ").members(&draft.from).text(" to ")).members(&to),
            (_, false) => self.text(" moved between ").members(&(&draft.from | &to)),
        }
    }

    /// ` by alice on db1`.
    fn requester(&mut self, record: &Timed) -> &mut Sentence {
        match &record.user {
            Some(user) => self.text(format!(" by {user} on ")),
            None => self.text(" at the request of "),
        };
        self.name("member", Some(&record.member))
    }

    fn run(&mut self, record: &Timed) -> &mut Sentence {
        self.text("the job of ").lock(record);
        match &*record.kind {
            "run-started" => self.text(" started"),
            "run-interrupted" => self.text(" was interrupted"),
            "run-missed" => self.text(" was not started"),
            _ => self.ending(record),
        };
        self.text(" on ")
            .name("member", Some(&record.member))
            .note(record)
    }

    /// Why a lease has ended.
    fn loss(&mut self, record: &Timed) -> &mut Sentence {
        self.text(match record.cause.as_deref() {
            Some("not-read") => ": the program did not read its renewals",
            Some("closed") => ": the worker ended without leaving",
            Some("release-timeout") => ": the worker did not release in time",
            _ => ": the lease was not renewed",
        })
    }

    /// How the failures of one or several members have ended. `recovery` is the word for serving.
    fn outcome(&mut self, spells: &[Spell<'_>], recovery: &str) -> &mut Sentence {
        let words = |outcome| match outcome {
            Outcome::Serves => Some(recovery),
            Outcome::Replaced => Some("replaced"),
            Outcome::Stopped => Some("stopped"),
            Outcome::Dismissed => Some("dismissed"),
            Outcome::Lasts | Outcome::Over => None,
        };
        for outcome in [
            Outcome::Serves,
            Outcome::Replaced,
            Outcome::Stopped,
            Outcome::Dismissed,
        ] {
            let own: Vec<_> = spells
                .iter()
                .filter(|spell| spell.outcome == outcome)
                .collect();
            if let Some((longest, words)) = own
                .iter()
                .filter_map(|of| of.length())
                .max()
                .zip(words(outcome))
            {
                let some = (own.len() < spells.len()).then(|| format!("{} ", own.len()));
                self.text(format!(", {}{words}", some.unwrap_or_default()));
                // A failure that was reported only after its end has no length.
                if longest > 0 {
                    self.text(format!(" after {}", duration(longest)));
                }
            }
        }
        let lasting = spells
            .iter()
            .filter(|spell| spell.outcome == Outcome::Lasts);
        let lasting: BTreeSet<&str> = lasting.map(|spell| &*spell.failures[0].member).collect();
        match lasting.len() {
            0 => self,
            count if count == spells.len() => self.text(", not recovered"),
            _ => self.text(", not recovered on ").members(&lasting),
        }
    }
}

pub(super) fn describe(draft: &Draft<'_>) -> Vec<SummaryPart> {
    let mut line = Sentence::default();
    if !draft.episodes.is_empty() {
        describe_episodes(&mut line, draft);
    } else if !draft.spells.is_empty() {
        describe_spells(&mut line, draft);
    } else {
        describe_records(&mut line, draft);
    }
    line.0
}

fn describe_episodes(line: &mut Sentence, draft: &Draft<'_>) {
    let episodes = &draft.episodes;
    if draft.what == "outage" {
        let longest = episodes.iter().filter_map(Episode::silence).max();
        let length = duration(longest.unwrap_or_default());
        let tolerated = if draft.has_cost {
            ""
        } else {
            " that was tolerated,"
        };
        line.subject(draft)
            .text(format!(" had an outage{tolerated} of about {length}"));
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
    let mut ending = |word: &str, lengths: Vec<_>| {
        if let Some(longest) = lengths.iter().max() {
            let some = (lengths.len() < episodes.len()).then(|| format!("{} ", lengths.len()));
            let (some, longest) = (some.unwrap_or_default(), duration(*longest));
            line.text(format!(", {some}{word} after {longest}"));
        }
    };
    ending(
        "back",
        episodes.iter().filter_map(Episode::length).collect(),
    );
    if draft.what == "dead" {
        let removals = episodes.iter().filter_map(Episode::time_to_removal);
        ending("removed", removals.collect());
    }
}

/// ` declared dead after 2.4 s (host cut off)`. The time is that of the silence.
fn death(episodes: &[Episode<'_>]) -> String {
    let time_to_verdict = |episode: &Episode<'_>| {
        let verdict = episode.verdict.unwrap_or(episode.first);
        // The coordinator can receive the first report before this agent suspects anything.
        let decided = verdict.evidence.as_ref().map_or(0, |case| case.took_ms);
        let noticed = verdict
            .at
            .saturating_sub(episode.first.at)
            .max(decided.into());
        match episode.how() {
            Some("cut-off" | "stalled") => (noticed + verdict.unnoticed_ms.unwrap_or_default())
                .max(verdict.tolerance_ms.unwrap_or_default()),
            _ => noticed,
        }
    };
    let how = match episodes[0].how() {
        Some("cut-off") => " (host cut off)",
        Some("refused") => " (agent crashed)",
        Some("stalled") => " (agent stalled)",
        Some("replaced") => " (agent replaced)",
        _ => "",
    };
    match episodes.iter().map(time_to_verdict).max() {
        Some(0) | None => format!(" declared dead{how}"),
        Some(time) => format!(" declared dead after {}{how}", duration(time)),
    }
}

/// ` 12 times in 30 s`.
fn often(draft: &Draft<'_>) -> (u64, String) {
    let count = draft
        .own
        .iter()
        .map(|of| of.count())
        .fold(0, u64::saturating_add);
    let time = draft.last().at.saturating_sub(draft.first().began());
    (count, format!(" {count} times in {}", duration(time)))
}

fn describe_spells(line: &mut Sentence, draft: &Draft<'_>) {
    let (first, last, members, spells) =
        (draft.first(), draft.last(), draft.members(), &draft.spells);
    // The first records of an app can precede the definition of its service.
    let app = draft
        .records()
        .find(|of| of.service.is_some())
        .unwrap_or(first);
    match draft.what {
        "crash-loop" if first.lock.is_some() => {
            (line.text("the holder of ").lock(first).text(" failed"))
                .text(often(draft).1)
                .text(" on ")
                .members(&members)
                .text("; the last time it")
                .failure(last)
                .note(last)
        }
        "crash-loop" => (line
            .app(app)
            .text(" crashed")
            .text(often(draft).1)
            .text(" on "))
        .members(&members)
        .text("; the last time it")
        .ending(last),
        "lock-failed" if first.kind == "run-exited" => line.run(first),
        "lock-failed" => (line
            .text("the holder of ")
            .lock(first)
            .failure(first)
            .text(" on "))
        .members(&members)
        .note(first)
        .outcome(spells, "held again"),
        "lock-lost" => (line
            .lock(first)
            .text(" was lost on ")
            .members(&members)
            .loss(first))
        .outcome(spells, "held again"),
        "app-down" => {
            (line.app(app).ending(first).text(" on ").members(&members)).outcome(spells, "back")
        }
        _ => {
            let is_start = first.cause.as_deref() == Some("starting");
            let how = if is_start {
                " did not become ready on "
            } else {
                " failed on "
            };
            line.app(app).text(how).members(&members).note(first);
            if let Some(end) = draft
                .records()
                .find(|of| of.kind == "app-down" && is_own_end(of))
                .filter(|_| spells.len() == 1)
            {
                line.text("; then it").ending(end);
            }
            line.outcome(spells, "recovered")
        }
    };
}

/// Whether the app itself has ended, and not only its agent.
fn is_own_end(record: &Timed) -> bool {
    matches!(
        record.cause.as_deref(),
        Some("exited" | "signalled" | "detached" | "lost")
    )
}

fn describe_records(line: &mut Sentence, draft: &Draft<'_>) {
    let (first, last, members) = (draft.first(), draft.last(), draft.members());
    let (count, often) = often(draft);
    let after = |words: &str| {
        let time = draft
            .end
            .filter(|_| !draft.related.is_empty())
            .map(|end| duration(end.saturating_sub(first.began())));
        time.map_or(String::new(), |time| format!(", {words} after {time}"))
    };
    let resolution = || match draft.related.last().and_then(|end| end.cause.as_deref()) {
        Some("recovered") => after("recovered"),
        Some("dismissed") => after("dismissed"),
        _ => after("no longer in use"),
    };
    let shards = match first.count.unwrap_or_default() {
        1 => "1 shard of ".to_owned(),
        count => format!("{count} shards of "),
    };
    match draft.what {
        "joined" => line.subject(draft).text(" joined"),
        "tags" => line.text("tags changed on ").members(&members),
        "agent-started" => line
            .text("this agent, ")
            .members(&members)
            .text(", started"),
        "restarted" => line.subject(draft).text(" restarted without leaving"),
        "coordinator" => line.members(&members).text(" became the coordinator"),
        "quorum-lost" => {
            (line.text("quorum lost, as seen by ").members(&members)).text(after("regained"))
        }
        "self-removed" => (line
            .text("this agent, ")
            .members(&members)
            .text(", was removed"))
        .text(after("back")),
        "app-up" => line.app(first).text(" started on ").members(&members),
        "app-down" => line.app(first).ending(last).text(" on ").members(&members),
        "app-health" => {
            let health = match (first.cause.as_deref(), first.note.as_deref()) {
                (Some(word @ "starting"), _) | (_, Some(word @ ("starting" | "draining"))) => word,
                (_, Some(note)) if crate::history::is_standby_note(note) => "without its lock",
                _ if first.is_excused => "starting or stopping",
                _ => first.health.as_deref().unwrap_or_default(),
            };
            line.app(first)
                .text(format!(" is {health} on "))
                .members(&members)
        }
        "service-down" => line
            .app(first)
            .text(" had no healthy endpoint")
            .text(resolution()),
        "lock-vacant" => line
            .lock(first)
            .text(" had waiters and no holder")
            .text(resolution()),
        "shards-unowned" => line
            .text(shards)
            .name("group", first.group.as_deref())
            .text(" had no owner")
            .text(resolution()),
        "shards-failing" => line
            .text(shards)
            .name("group", first.group.as_deref())
            .text(" kept failing")
            .text(resolution()),
        "run" | "run-interrupted" | "run-missed" => line.run(first),
        "lock-paused" => (line.lock(first).text(" was paused for "))
            .text(duration(first.pause_ms.unwrap_or_default()))
            .requester(first),
        "lock-resumed" => line.lock(first).text(" was resumed").requester(first),
        "lock-moved" => (line.lock(first).text(" was moved to "))
            .name("member", first.to.as_deref())
            .requester(first),
        "lock-revoked" => line.lock(first).text(" was revoked").requester(first),
        "lock-held" if count > 1 => (line.lock(first).text(" was acquired").text(often))
            .text(", last by ")
            .name("member", Some(&last.member)),
        "lock-held" => line.lock(first).takeover(draft),
        "lock-free" => line
            .lock(first)
            .text(" no longer held by ")
            .members(&members),
        "shard-owned" => line.shards(draft).takeover(draft),
        "shard-free" => line
            .shards(draft)
            .text(" no longer owned by ")
            .members(&members),
        "shard-lost" => line
            .shards(draft)
            .text(" lost on ")
            .members(&members)
            .loss(first),
        _ => (line.text("the work on ").shards(draft).failure(last))
            .text(if count > 1 { &often } else { "" })
            .text(" on ")
            .members(&members)
            .note(last),
    };
}
