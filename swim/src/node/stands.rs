//! Compares the visible state of members before and after a view change, and emits one event for
//! each difference.

use std::collections::VecDeque;

use hashbrown::HashSet;

use super::Node;
use crate::agreement::{Verdict, VisibleState};
use crate::event::{DeadCause, Event, EventKind, State, UnreachableCause};
use crate::members::{Instance, Name};
use crate::time::Time;

impl Node {
    /// Emits events for members whose state has changed since `before` without a transition of
    /// their own: instances that were never members, and verdicts of an abandoned history. `told`
    /// is the index of the first event of this view change.
    pub(super) fn tell_rest(&mut self, before: Vec<VisibleState>, told: usize, now: Time) {
        let mut known = Known::new(told, self.events.len());
        for old in before {
            let held = &self.table.member(old.id).statement.record;
            if known.is_next(&self.events, &held.name, held.instance) {
                continue;
            }
            let VisibleState { state, verdict, .. } =
                self.replica.visible_state(old.id, &self.around(now));
            if (old.state, old.verdict) == (state, verdict) {
                continue;
            }
            let (name, instance) = (held.name.clone(), held.instance);
            if name == self.me.name || !known.is_news(&self.events, &name, instance) {
                continue;
            }
            if verdict.is_some_and(|verdict| verdict != Verdict::Up) {
                self.bury(&name, now);
            }
            let Some(info) = self.info_of(name.as_str()) else {
                continue;
            };
            let standing = self.replica.roster().and_then(|roster| {
                let standing = roster.standing(info.name.as_str())?;
                Some(standing.instance)
            });
            let kind = match info.state {
                State::Dead => EventKind::Dead {
                    cause: standing.map_or(DeadCause::Unknown, |instance| DeadCause::Replaced {
                        instance,
                    }),
                },
                State::Left if info.verdict.is_some() => EventKind::Left,
                State::Left | State::Unreachable => EventKind::Unreachable {
                    cause: UnreachableCause::Verdict,
                },
                State::Degraded => EventKind::Degraded { evidence: None },
                State::Alive if old.state != State::Alive => EventKind::Reachable,
                State::Alive | State::Suspect => EventKind::Updated,
            };
            self.tell(info, kind, now);
        }
    }
}

/// The instances that already have an event in a range of the event queue.
struct Known {
    from: usize,
    to: usize,
    /// A cursor for the fast path, because most lookups follow the order of the events.
    next: usize,
    /// The full set, built on the first lookup that is out of order.
    all: Option<HashSet<(Name, Instance)>>,
}

impl Known {
    fn new(from: usize, to: usize) -> Known {
        Known {
            from,
            to,
            next: from,
            all: None,
        }
    }

    /// Whether the event at the cursor is about this instance. If so, advances the cursor.
    fn is_next(&mut self, events: &VecDeque<Event>, name: &Name, instance: Instance) -> bool {
        let next = events.get(self.next).filter(|_| self.next < self.to);
        let is_it = next
            .is_some_and(|event| event.member.instance == instance && event.member.name == *name);
        self.next += usize::from(is_it);
        is_it
    }

    /// Whether this instance has no event yet. It counts as having one from now on, because a cut
    /// can name a member more than once.
    fn is_news(&mut self, events: &VecDeque<Event>, name: &Name, instance: Instance) -> bool {
        let all = self.all.get_or_insert_with(|| {
            let told = events.range(self.from..self.to);
            told.map(|event| (event.member.name.clone(), event.member.instance))
                .collect()
        });
        all.insert((name.clone(), instance))
    }
}
