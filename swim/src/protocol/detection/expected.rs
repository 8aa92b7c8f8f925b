//! Expected heartbeats: the predecessor on each ring pings this node once per period.

use std::time::Duration;

use crate::base::Time;
use crate::members::{Instance, Name};

/// The heartbeat expected on one ring.
#[derive(Clone, Debug)]
struct Expectation {
    name: Name,
    instance: Instance,
    /// When it is due.
    due: Time,
}

/// The predecessor on each ring, and when its next heartbeat is due.
#[derive(Clone, Debug)]
pub(crate) struct Expected {
    rings: Vec<Option<Expectation>>,
}

impl Expected {
    pub(crate) fn new(rings: usize) -> Expected {
        Expected {
            rings: vec![None; rings],
        }
    }

    /// Sets the current predecessor on a ring. If it has changed, its first heartbeat is expected
    /// at `due`.
    pub(crate) fn watch(&mut self, ring: usize, predecessor: Option<(&Name, Instance)>, due: Time) {
        let known = self.rings[ring].as_ref();
        let known = known.map(|known| (&known.name, known.instance));
        if known != predecessor {
            self.rings[ring] = predecessor.map(|(name, instance)| Expectation {
                name: name.clone(),
                instance,
                due,
            });
        }
    }

    /// Records that the predecessor was asked to send its next heartbeat at `due`.
    pub(crate) fn appoint(&mut self, ring: usize, name: &Name, instance: Instance, due: Time) {
        self.watch(ring, Some((name, instance)), due);
        if let Some(known) = &mut self.rings[ring] {
            known.due = due;
        }
    }

    /// When the heartbeat on a ring is due.
    pub(crate) fn due(&self, ring: usize) -> Option<Time> {
        self.rings[ring].as_ref().map(|known| known.due)
    }

    /// When the earliest heartbeat is due.
    pub(crate) fn first(&self) -> Option<Time> {
        self.rings.iter().flatten().map(|known| known.due).min()
    }

    /// Returns the predecessors whose heartbeat is at least `grace` late, and reschedules each for
    /// `again`.
    pub(crate) fn overdue(&mut self, grace: Duration, again: Time, now: Time) -> Vec<Name> {
        let known = self.rings.iter_mut().flatten();
        let overdue = known.filter(|known| now >= known.due + grace);
        overdue
            .map(|known| {
                known.due = again;
                known.name.clone()
            })
            .collect()
    }

    pub(crate) fn check_invariants(&self, me: &Name, rings: usize) {
        assert_eq!(self.rings.len(), rings);
        let known = self.rings.iter().flatten();
        let mut names = known.map(|known| &known.name);
        assert!(names.all(|name| name != me), "nobody precedes itself");
    }

    /// Delays all deadlines by a time during which this node could not receive.
    pub(crate) fn postpone(&mut self, by: Duration) {
        for known in self.rings.iter_mut().flatten() {
            known.due += by;
        }
    }
}
