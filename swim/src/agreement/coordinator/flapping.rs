//! The coordinator probes a member that has just been restored, because a link that failed once
//! often fails again, and heartbeats may miss a short outage (design: Outages).

use std::collections::BTreeMap;
use std::time::Duration;

use crate::base::Time;
use crate::members::Name;

/// For how long, and how often.
const WATCHED_FOR: Duration = Duration::from_secs(10);

const INTERVAL: Duration = Duration::from_millis(300);

/// The most members that are probed. After an outage of many, the rest have only their buddies.
const MOST: usize = 16;

#[derive(Debug, Default)]
pub(super) struct Flapping {
    until: BTreeMap<Name, Time>,
    next: Time,
}

impl Flapping {
    pub(super) fn watch(&mut self, name: &Name, now: Time) {
        if self.until.len() < MOST {
            self.until.insert(name.clone(), now + WATCHED_FOR);
        }
    }

    pub(super) fn forget(&mut self, name: &Name) {
        self.until.remove(name);
    }

    pub(super) fn poll_timeout(&self) -> Option<Time> {
        (!self.until.is_empty()).then_some(self.next)
    }

    /// The members to probe now.
    pub(super) fn take_due(&mut self, now: Time) -> Vec<Name> {
        if now < self.next {
            return Vec::new();
        }
        self.next = now + INTERVAL;
        self.until.retain(|_, until| now < *until);
        self.until.keys().cloned().collect()
    }
}
