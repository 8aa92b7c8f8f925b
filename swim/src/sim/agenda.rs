//! Virtual time, and the queue of scheduled events.

use std::cmp::{Ordering, Reverse};
use std::collections::BinaryHeap;
use std::time::Duration;

use crate::base::Time;

/// The simulation clock and the scheduled events, ordered by time and then by insertion.
#[derive(Debug)]
pub(super) struct Agenda<E> {
    now: Time,
    planned: u64,
    heap: BinaryHeap<Reverse<Entry<E>>>,
}

#[derive(Debug)]
struct Entry<E> {
    at: Time,
    sequence: u64,
    event: E,
}

impl<E> Agenda<E> {
    pub(super) fn new() -> Agenda<E> {
        Agenda {
            now: Time::ZERO,
            planned: 0,
            heap: BinaryHeap::new(),
        }
    }

    pub(super) fn now(&self) -> Time {
        self.now
    }

    /// Schedules an event. A time in the past is treated as now.
    pub(super) fn at(&mut self, at: Time, event: E) {
        self.planned += 1;
        let entry = Entry {
            at: at.max(self.now),
            sequence: self.planned,
            event,
        };
        self.heap.push(Reverse(entry));
    }

    pub(super) fn after(&mut self, delay: Duration, event: E) {
        self.at(self.now + delay, event);
    }

    /// Removes the next event that is due by `limit`, and advances the clock to it. If there is
    /// none, advances the clock to `limit`.
    pub(super) fn next_until(&mut self, limit: Time) -> Option<E> {
        let due = self
            .heap
            .peek()
            .is_some_and(|Reverse(entry)| entry.at <= limit);
        if !due {
            self.now = self.now.max(limit);
            return None;
        }
        let Reverse(entry) = self.heap.pop()?;
        self.now = entry.at;
        Some(entry.event)
    }
}

impl<E> Ord for Entry<E> {
    fn cmp(&self, other: &Entry<E>) -> Ordering {
        (self.at, self.sequence).cmp(&(other.at, other.sequence))
    }
}

impl<E> PartialOrd for Entry<E> {
    fn partial_cmp(&self, other: &Entry<E>) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl<E> PartialEq for Entry<E> {
    fn eq(&self, other: &Entry<E>) -> bool {
        self.cmp(other) == Ordering::Equal
    }
}

impl<E> Eq for Entry<E> {}
