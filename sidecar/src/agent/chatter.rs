//! Rate limiting for log lines about other members. When many members fail together, or one flaps,
//! every agent would log each change. The event stream has all events; the log gets a limited
//! number per minute, and a count of the rest.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::time::Duration;

use muster_swim::Time;

use crate::shapes::Event;

/// The sliding window to which the limits apply.
const SPAN: Duration = Duration::from_secs(60);

/// The limit for one event type and one member.
const OF_ONE: usize = 4;

/// The limit for one event type across all members.
const OF_ALL: usize = 40;

/// The times of the lines that were logged within the window.
#[derive(Debug, Default)]
struct Lines(VecDeque<Time>);

impl Lines {
    fn count(&mut self, now: Time) -> usize {
        let is_old = |at: &Time| now.since(*at) >= SPAN;
        while self.0.front().is_some_and(is_old) {
            self.0.pop_front();
        }
        self.0.len()
    }
}

/// Tracks what was logged, and what was suppressed since the last summary.
#[derive(Debug, Default)]
pub(super) struct Chatter {
    of_kind: BTreeMap<String, Lines>,
    of_each: BTreeMap<(String, String), Lines>,
    since: Option<Time>,
    left_out: BTreeMap<String, u64>,
    members: BTreeSet<String>,
}

impl Chatter {
    /// Whether to log this event. Counts it either way.
    pub(super) fn takes(&mut self, event: &Event, now: Time) -> bool {
        self.look(now);
        let is_of_others = event.kind.starts_with("member-");
        if !is_of_others {
            return true;
        }
        self.since.get_or_insert(now);
        let (name, kind) = (event.member.name.clone(), event.kind.to_string());
        let lines = self.of_kind.entry(kind.clone()).or_default();
        let told = self.of_each.entry((kind.clone(), name.clone()));
        let told = told.or_default();
        // A verdict happens once per instance, whereas hints can flap.
        let is_verdict = matches!(&*event.kind, "member-up" | "member-dead" | "member-left");
        if lines.count(now) < OF_ALL && (told.count(now) < OF_ONE || is_verdict) {
            lines.0.push_back(now);
            told.0.push_back(now);
            return true;
        }
        *self.left_out.entry(kind).or_default() += 1;
        self.members.insert(name);
        false
    }

    /// Logs a summary of the suppressed events, if the window has ended.
    pub(super) fn look(&mut self, now: Time) {
        if self.since.is_none_or(|since| now.since(since) < SPAN) {
            return;
        }
        self.since = None;
        self.of_each.retain(|_, lines| lines.count(now) > 0);
        let left_out = std::mem::take(&mut self.left_out);
        let members = std::mem::take(&mut self.members);
        if left_out.is_empty() {
            return;
        }
        let counts = left_out.iter();
        let counts: Vec<String> = counts
            .map(|(kind, count)| format!("{kind}: {count}"))
            .collect();
        tracing::info!(
            events = counts.join(", "),
            members = members.len(),
            advice = "use `muster watch` to see every event",
            "events-not-logged"
        );
    }
}

#[cfg(test)]
mod tests {
    use muster_swim::{DeadCause, Epoch, EventKind, State, View};
    use tracing::level_filters::LevelFilter;

    use super::*;
    use crate::agent::news::tests::member;
    use crate::clock::Clock;
    use crate::log::tests::{without_time, written};
    use crate::settings::LogFormat;

    fn event(kind: EventKind, name: &str) -> Event {
        let event = muster_swim::Event {
            time: Time::ZERO,
            member: member(name, 1, State::Alive, None),
            kind,
            view: View(1),
            epoch: Epoch(1),
        };
        crate::shapes::event(&event, &Clock::start())
    }

    fn death(name: &str) -> Event {
        let cause = DeadCause::Unknown;
        event(EventKind::Dead { cause }, name)
    }

    #[test]
    fn a_member_that_comes_and_goes_gets_some_lines_and_a_count() {
        let mut chatter = Chatter::default();
        let mut logged = 0;
        let lines = written(LevelFilter::INFO, LogFormat::Text, || {
            for second in 0..60 {
                let now = Time::ZERO + Duration::from_secs(second);
                let kind = [EventKind::Updated, EventKind::Reachable][second as usize % 2].clone();
                logged += usize::from(chatter.takes(&event(kind, "n1"), now));
            }
            assert!(chatter.takes(&death("n1"), Time::ZERO));
            chatter.look(Time::ZERO + SPAN);
        });
        assert_eq!(logged, 2 * OF_ONE);
        let lines: Vec<&str> = lines.iter().map(|line| without_time(line)).collect();
        assert_eq!(lines.len(), 1, "{lines:?}");
        assert!(
            lines[0].starts_with(
                "INFO events-not-logged events=\"member-reachable: 26, member-updated: 26\" members=1"
            ),
            "{lines:?}"
        );
    }

    #[test]
    fn in_any_minute_there_are_as_many_lines_as_in_the_first() {
        let mut chatter = Chatter::default();
        let seconds = [0].into_iter().chain(55..200);
        let mut logged: Vec<u64> = seconds.collect();
        logged.retain(|second| {
            let now = Time::ZERO + Duration::from_secs(*second);
            chatter.takes(&event(EventKind::Reachable, "n1"), now)
        });
        for next in logged.windows(OF_ONE + 1) {
            assert!(next[OF_ONE] - next[0] >= SPAN.as_secs(), "{logged:?}");
        }
        assert!(logged.len() > 2 * OF_ONE, "{logged:?}");
    }

    #[test]
    fn of_many_that_fail_at_once_as_many_lines_are_written_as_of_some() {
        for members in [10, 1000] {
            let mut chatter = Chatter::default();
            let dead = (0..members).map(|at| death(&format!("n{at}")));
            let logged = dead
                .filter(|event| chatter.takes(event, Time::ZERO))
                .count();
            assert_eq!(logged, members.min(OF_ALL));
            let quorum = event(EventKind::QuorumLost, "me");
            assert!(
                chatter.takes(&quorum, Time::ZERO),
                "what concerns all is told"
            );
        }
    }
}
