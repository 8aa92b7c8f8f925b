//! Pings members to time the round trip. Unlike a probe, a lost ping has no consequence, so a
//! reader cannot cause a suspicion.

use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

use crate::base::{Time, limits};
use crate::features::feature::FeatureContext;
use crate::members::{Name, NameHash};
use crate::wire::Message;

/// The result is the shortest of this many round trips, which hides a brief delay of either side.
const PINGS: u8 = 3;

/// The time between two pings. It bounds the traffic, however many members ask.
const SPACING: Duration = Duration::from_millis(10);

const PING_TIMEOUT: Duration = Duration::from_secs(1);

/// How long a result is reused.
const FRESH: Duration = Duration::from_secs(5);

/// Maximum number of pings that wait to be sent.
const QUEUED: usize = 2 * PINGS as usize * limits::LATENCY_MEMBERS;

#[derive(Debug, Default)]
pub(super) struct Pinger {
    targets: BTreeMap<Name, Target>,
    queue: VecDeque<Name>,
    /// The pings without an ack, oldest first, with the time when each was sent.
    sent: VecDeque<(u32, Name, Time)>,
    last_sent: Time,
}

#[derive(Debug)]
struct Target {
    since: Time,
    /// The number of pings that are queued or unanswered.
    pending: u8,
    shortest: Option<Duration>,
}

impl Pinger {
    /// Starts to measure those members that have no recent result. False if there is no room.
    pub(super) fn measure(&mut self, members: &[Name], cx: &FeatureContext<'_>) -> bool {
        let is_kept = |target: &Target| target.pending > 0 || cx.now < target.since + FRESH;
        self.targets.retain(|_, target| is_kept(target));
        let is_new = |name: &&Name| **name != cx.me.name && !self.targets.contains_key(*name);
        let mut new: Vec<Name> = members.iter().filter(is_new).cloned().collect();
        new.sort();
        new.dedup();
        if self.queue.len() + new.len() * usize::from(PINGS) > QUEUED {
            return false;
        }
        // Each member starts after itself, so that they do not all ping the same one at once.
        let first = new.partition_point(|name| *name < cx.me.name);
        new.rotate_left(first);
        for _ in 0..PINGS {
            self.queue.extend(new.iter().cloned());
        }
        let target = || Target {
            since: cx.now,
            pending: PINGS,
            shortest: None,
        };
        self.targets
            .extend(new.into_iter().map(|name| (name, target())));
        true
    }

    /// The round-trip times to these members, once all are measured.
    pub(super) fn results(&self, members: &[Name]) -> Option<Vec<Option<Duration>>> {
        let result = |name| match self.targets.get(name) {
            Some(target) => (target.pending == 0).then_some(target.shortest),
            None => Some(None),
        };
        members.iter().map(result).collect()
    }

    pub(super) fn next_timer(&self) -> Option<Time> {
        let send = self.queue.front().map(|_| self.last_sent + SPACING);
        let timeout = self.sent.front().map(|(.., at)| *at + PING_TIMEOUT);
        send.into_iter().chain(timeout).min()
    }

    pub(super) fn handle_timeout(&mut self, cx: &mut FeatureContext<'_>) {
        while let Some((_, name, at)) = self.sent.front()
            && *at + PING_TIMEOUT <= cx.now
        {
            // The probes know the time of a member that is too slow for these pings.
            let member = cx.members.get(name.as_str());
            let probed = member.map(|member| member.round_trip);
            let probed = probed.filter(|of| of.is_current(cx.config, cx.now));
            let time = probed
                .and_then(|of| of.reported())
                .filter(|of| *of >= PING_TIMEOUT);
            self.record(&name.clone(), time);
            self.sent.pop_front();
        }
        if self.last_sent + SPACING <= cx.now
            && let Some(name) = self.queue.pop_front()
        {
            self.last_sent = cx.now;
            let Some(record) = cx.record(&name) else {
                return self.record(&name, None);
            };
            let (seq, target) = (cx.next_seq(), record.instance);
            let to = (NameHash::of(name.as_str()), record.addr);
            cx.send(to, Message::Ping { seq, target });
            self.sent.push_back((seq, name, cx.now));
        }
    }

    /// Completes a ping, as lost if its timeout has passed. False if there is no such ping.
    pub(super) fn on_ack(&mut self, seq: u32, now: Time) -> bool {
        let at = self.sent.iter().position(|(sent, ..)| *sent == seq);
        let Some((_, name, sent)) = at.and_then(|at| self.sent.remove(at)) else {
            return false;
        };
        self.record(&name, Some(now.since(sent)).filter(|of| *of < PING_TIMEOUT));
        true
    }

    fn record(&mut self, name: &Name, time: Option<Duration>) {
        if let Some(target) = self.targets.get_mut(name) {
            target.pending -= 1;
            target.shortest = target.shortest.into_iter().chain(time).min();
        }
    }
}
