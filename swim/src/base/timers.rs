//! A set of timers. Its owner exposes only the earliest deadline.

use std::collections::BTreeSet;
use std::hash::Hash;

use hashbrown::HashMap;

use crate::base::Time;

/// Timers ordered by deadline. Each value of `T` is set at most once.
#[derive(Clone, Debug)]
pub(crate) struct Timers<T> {
    order: BTreeSet<(Time, T)>,
    deadlines: HashMap<T, Time>,
}

impl<T> Default for Timers<T> {
    fn default() -> Timers<T> {
        Timers {
            order: BTreeSet::new(),
            deadlines: HashMap::new(),
        }
    }
}

impl<T: Clone + Ord + Hash> Timers<T> {
    pub(crate) fn with_capacity(timers: usize) -> Timers<T> {
        Timers {
            order: BTreeSet::new(),
            deadlines: HashMap::with_capacity(timers),
        }
    }

    /// Sets a timer, or reschedules it if it is already set.
    pub(crate) fn set(&mut self, timer: T, at: Time) {
        self.cancel(&timer);
        self.deadlines.insert(timer.clone(), at);
        self.order.insert((at, timer));
    }

    /// Moves a timer that is set to an earlier time.
    pub(crate) fn advance(&mut self, timer: T, at: Time) {
        if self.due(&timer).is_some_and(|due| at < due) {
            self.set(timer, at);
        }
    }

    pub(crate) fn cancel(&mut self, timer: &T) {
        if let Some(at) = self.deadlines.remove(timer) {
            self.order.remove(&(at, timer.clone()));
        }
    }

    pub(crate) fn len(&self) -> usize {
        self.order.len()
    }

    pub(crate) fn is_set(&self, timer: &T) -> bool {
        self.deadlines.contains_key(timer)
    }

    /// The timer's deadline, if it is set.
    pub(crate) fn due(&self, timer: &T) -> Option<Time> {
        self.deadlines.get(timer).copied()
    }

    pub(crate) fn first(&self) -> Option<(Time, &T)> {
        self.order.first().map(|(at, timer)| (*at, timer))
    }

    /// Removes and returns the earliest timer that is due.
    pub(crate) fn take_due(&mut self, now: Time) -> Option<T> {
        if self.order.first()?.0 > now {
            return None;
        }
        let (_, timer) = self.order.pop_first()?;
        self.deadlines.remove(&timer);
        Some(timer)
    }

    /// Moves every timer that is overdue to `now`.
    pub(crate) fn catch_up(&mut self, now: Time) {
        while let Some((at, _)) = self.first()
            && at < now
        {
            let timer = self.take_due(now).expect("the first timer is due");
            self.set(timer, now);
        }
    }

    pub(crate) fn clear(&mut self) {
        self.order.clear();
        self.deadlines.clear();
    }

    pub(crate) fn check_invariants(&self) {
        assert_eq!(
            self.order.len(),
            self.deadlines.len(),
            "each timer is in the ordered set once"
        );
    }
}
