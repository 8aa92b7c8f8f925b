//! Gossip: an update is pushed immediately, then piggybacked on other datagrams
//! (design: Dissemination).

use std::net::SocketAddr;
use std::time::Duration;

use super::{Lifecycle, Node, Timer};
use crate::gossip::{CROWD, Queue, Urgency, send_limit};
use crate::limits;
use crate::members::{MemberId, Name, NameHash, Record, Status};
use crate::time::Time;
use crate::wire::{CoordinatorMessage, Message};

/// Witness requests and reports carry updates only while at most this many are queued.
const WITH_WITNESSES: usize = 4;

/// The gossip queue and its rate limits.
#[derive(Debug)]
pub(super) struct News {
    pub(super) queue: Queue,
    last_push: Time,
    /// Limits pushes that skip the gossip interval.
    hurries: Allowance,
    /// Limits pushes of hints about other members while there is a coordinator.
    pub(super) beliefs: Allowance,
}

impl Default for News {
    fn default() -> News {
        News {
            queue: Queue::default(),
            last_push: Time::ZERO,
            hurries: Allowance::new(limits::HURRIED_PUSHES, Duration::from_secs(1)),
            beliefs: Allowance::new(limits::PUSHED_BELIEFS, Duration::from_secs(30)),
        }
    }
}

/// A fixed-window rate limit.
#[derive(Debug)]
pub(super) struct Allowance {
    most: u32,
    within: Duration,
    since: Time,
    count: u32,
}

impl Allowance {
    fn new(most: u32, within: Duration) -> Allowance {
        let (since, count) = (Time::default(), 0);
        Allowance {
            most,
            within,
            since,
            count,
        }
    }

    /// Counts one use, and returns whether it is within the limit.
    pub(super) fn take(&mut self, now: Time) -> bool {
        if now.since(self.since) >= self.within {
            (self.since, self.count) = (now, 0);
        }
        self.count = self.count.saturating_add(1);
        self.count <= self.most
    }
}

impl Node {
    /// Gossips a member's current state.
    pub(super) fn gossip_member(&mut self, name: &Name, now: Time) {
        if let Some(id) = self.table.id(name.as_str()) {
            self.gossip(id, self.urgency_of(id), now);
        }
    }

    /// Gossips a member's current state by piggybacking only.
    pub(super) fn gossip_along(&mut self, name: &Name) {
        if let Some(id) = self.table.id(name.as_str()) {
            let sent = self.pushes().min(self.send_limit().saturating_sub(1));
            self.news.queue.put_behind(id, sent);
        }
    }

    /// Gossips a member's current state ahead of all other updates, without waiting for the gossip
    /// interval.
    pub(super) fn gossip_urgently(&mut self, name: &Name, now: Time) {
        if let Some(id) = self.table.id(name.as_str()) {
            self.gossip(id, Urgency::First, now);
            self.hurry(now);
        }
    }

    pub(super) fn urgency_of(&self, id: MemberId) -> Urgency {
        match self.table.member(id).statement.status {
            Status::Alive | Status::Suspect | Status::Unreachable => Urgency::Normal,
            Status::Left => Urgency::First,
        }
    }

    pub(super) fn gossip(&mut self, id: MemberId, urgency: Urgency, now: Time) {
        self.news.queue.put(id, urgency);
        if !self.timers.is_set(&Timer::Push) {
            let interval = self.config.gossip_interval;
            let at = if self.config.parts.eager {
                // Push immediately after an idle time, otherwise once per interval, to batch
                // changes.
                now.max(self.news.last_push + interval)
            } else {
                now + self.rng.up_to(interval)
            };
            self.set_timer(Timer::Push, at);
        }
    }

    /// Pushes immediately, as for a verdict. Beyond the rate limit, the gossip interval applies.
    pub(super) fn hurry(&mut self, now: Time) {
        let waits = self.timers.due(&Timer::Push).is_some_and(|due| due > now);
        if waits && self.config.parts.eager && self.news.hurries.take(now) {
            self.set_timer(Timer::Push, now);
        }
    }

    /// How many times the eager push alone sends an update.
    pub(super) fn pushes(&self) -> u32 {
        let targets = (self.config.rings + self.config.gossip_fanout) as u32;
        targets * self.config.parts.pushes
    }

    /// How many times an update is sent in total.
    pub(super) fn send_limit(&self) -> u32 {
        let enough = self
            .config
            .parts
            .sends
            .unwrap_or_else(|| send_limit(self.config.gossip_multiplier, self.table.present()));
        if self.is_crowded(self.news.queue.len()) {
            enough.min(self.pushes())
        } else {
            enough
        }
    }

    /// Whether updates are piggybacked on a message. After a mass failure, hundreds of reports
    /// reach the coordinator, and all would carry the same updates. With few suspects, however, a
    /// witness may be the first to know of a refutation.
    pub(super) fn carries_gossip(&self, message: &Message) -> bool {
        use CoordinatorMessage::{ProbeReport, ProbeRequest, Report, Reported};
        let Message::Coordinator(message) = message else {
            return true;
        };
        if matches!(message, ProbeRequest { .. } | ProbeReport { .. }) {
            return self.news.queue.len() <= WITH_WITNESSES;
        }
        !matches!(message, Report { .. } | Reported { .. })
    }

    /// Whether there are too many updates to gossip soon, as in a mass join. New members are then
    /// not gossiped, and other updates are only pushed. Table synchronization delivers the rest
    /// more cheaply, many per stream.
    pub(super) fn is_crowded(&self, updates: usize) -> bool {
        updates >= CROWD && self.config.parts.push_pull.is_none()
    }

    /// Eager push: sends new updates to the successors, which is enough to reach every member, and
    /// to random members (design: Dissemination).
    pub(super) fn on_push(&mut self, now: Time) {
        if self.news.queue.fresher_than(self.pushes()) == 0 {
            return;
        }
        self.news.last_push = now;
        let targets = self.push_targets(self.config.gossip_fanout);
        if targets.is_empty() {
            return;
        }
        for to in targets {
            self.send_plain(to, Message::Gossip);
        }
        if self.lifecycle != Lifecycle::Left {
            self.set_timer(Timer::Push, now + self.config.gossip_interval);
        }
    }

    /// The targets of a push: the successors, and `fanout` other members at random.
    pub(super) fn push_targets(&mut self, fanout: usize) -> Vec<(NameHash, SocketAddr)> {
        let rings = self.table.rings();
        let successors = (0..rings.ring_count()).filter_map(|ring| rings.successor(ring).cloned());
        let mut targets: Vec<Name> = successors.collect();
        let random = self.table.random_present(fanout, &mut self.rng, |other| {
            !targets.contains(&other.statement.record.name)
        });
        targets.extend(random);
        targets.sort();
        targets.dedup();
        let members = targets
            .iter()
            .filter_map(|name| self.table.get(name.as_str()));
        let place = |record: &Record| (NameHash::of(record.name.as_str()), record.addr);
        members
            .map(|member| place(&member.statement.record))
            .collect()
    }
}
