//! Beats: in each period, one ping to the successor on each ring, at the time that the successor
//! asked for (design: Watching, periods are spread).
//!
//! A beat and its ack prove both members alive, and both notice if it is missing. Detection time
//! therefore depends on how long a member goes without any exchange. A member knows all of its
//! upcoming exchanges, so it asks each predecessor to send the next beat in the middle of the
//! longest gap. The predecessors need no knowledge of each other, and no common clock.

use std::time::Duration;

use smallvec::SmallVec;

use super::{Lifecycle, Node, Timer};
use crate::detector::Purpose;
use crate::limits;
use crate::members::{Name, Status};
use crate::time::Time;
use crate::wire::{Header, Message};

/// At most one early probe is sent in this many periods, which adds a fortieth to the usual probes.
const EARLY_PROBE_PERIODS: u32 = 10;

impl Node {
    /// Starts the beats at random phases, so that members started together do not ping in step.
    pub(super) fn begin_beats(&mut self, now: Time) {
        if self.config.rings == 0 {
            return;
        }
        for ring in 0..self.config.rings {
            let first = now + self.rng.up_to(self.config.period);
            self.timers.set(Timer::Beat(ring), first);
        }
    }

    /// The beat to the successor on a ring is due.
    pub(super) fn on_beat(&mut self, ring: usize, now: Time) {
        self.set_timer(Timer::Beat(ring), now + self.config.period);
        if self.lifecycle == Lifecycle::Leaving {
            return;
        }
        if let (Some(target), Ok(number)) = (
            self.table.rings().successor(ring).cloned(),
            u8::try_from(ring),
        ) {
            self.begin_round(&target, Purpose::Watch, Some(number), now);
        }
        self.await_beats(now);
        self.tend_links(now);
    }

    /// The rings on which `name` is this node's successor.
    pub(super) fn watched_on(&self, name: &Name) -> SmallVec<[usize; limits::RINGS]> {
        let rings = self.table.rings();
        let watched = (0..rings.ring_count()).filter(|ring| rings.successor(*ring) == Some(name));
        watched.collect()
    }

    /// Brings the next beat forward on rings whose successor is gone. The new successor may have
    /// lost all its monitors, and must not wait another full period. The delay is random because
    /// many members may have failed at once.
    pub(super) fn take_over(&mut self, rings: &[usize], now: Time) {
        for &ring in rings {
            let soon = now + self.rng.up_to(self.config.period / 4);
            if self
                .timers
                .due(&Timer::Beat(ring))
                .is_some_and(|due| due > soon)
            {
                self.set_timer(Timer::Beat(ring), soon);
            }
        }
    }

    /// Probes the member after a suspected successor, long before the rings change, because that
    /// member may have lost all its monitors. An isolated node skips this, or it would end up
    /// suspecting everyone.
    pub(super) fn look_past(&mut self, suspect: &Name, now: Time) {
        if self.is_isolated() {
            return;
        }
        for ring in self.watched_on(suspect) {
            let others = self.table.iter().filter(|member| {
                let alive = member.statement.status == Status::Alive;
                alive && member.statement.record.name != self.me.name
            });
            let names = others.map(|member| &member.statement.record.name);
            let next = self.table.rings().first_after(ring, names).cloned();
            if let Some(next) = next {
                self.probe(&next, Purpose::Watch, now);
            }
        }
    }

    /// Probes the successor on the first ring after another member has stopped answering. Hosts
    /// share racks, switches and power, so they rarely fail alone. Every member that learns of the
    /// suspicion does this, so every member is probed immediately.
    pub(super) fn probe_early(&mut self, suspect: &Name, now: Time) {
        if self.is_isolated() || !self.is_decided_soon(now) || now < self.next_early_probe {
            return;
        }
        self.next_early_probe = now + self.config.period * EARLY_PROBE_PERIODS;
        let successor = self.table.rings().successor(0);
        if let Some(successor) = successor.filter(|name| *name != suspect).cloned() {
            self.probe(&successor, Purpose::Watch, now);
        }
    }

    /// Sends the beat of a round.
    pub(super) fn beat(&mut self, target: &Name, ring: u8, seq: u32) {
        let Some(member) = self.table.get(target.as_str()) else {
            return;
        };
        let record = &member.statement.record;
        let (to, instance) = (record.addr, record.instance);
        let message = Message::Beat {
            seq,
            target: instance,
            ring,
        };
        self.send_to_life(target, to, instance, message);
    }

    /// Schedules and expects the next beat after one has arrived. Returns the milliseconds until
    /// then, or zero (no preference) if the sender is not the predecessor on that ring.
    pub(super) fn appoint(&mut self, ring: u8, header: &Header<'_>, now: Time) -> u32 {
        let (place, rings) = (usize::from(ring), self.table.rings());
        let predecessor = (place < rings.ring_count()).then(|| rings.predecessor(place));
        let Some(name) = predecessor
            .flatten()
            .filter(|name| name.as_str() == header.from)
        else {
            return 0;
        };
        let (name, wait) = (name.clone(), self.longest_silence(place, now));
        self.expected
            .appoint(place, &name, header.instance, now + wait);
        self.await_beats(now);
        u32::try_from(wait.as_millis()).unwrap_or(u32::MAX)
    }

    /// The time until the middle of the longest gap between exchanges. The exchange with the
    /// predecessor on `ring` is left out, because it is the one being scheduled.
    fn longest_silence(&self, ring: usize, now: Time) -> Duration {
        let rings = 0..self.config.rings;
        let come = rings.clone().filter(|other| *other != ring);
        let come = come.filter_map(|other| self.expected.due(other));
        let go = rings.filter_map(|ring| self.timers.due(&Timer::Beat(ring)));
        let exchanges: SmallVec<[Time; 2 * limits::RINGS]> = come.chain(go).collect();
        amid_longest(&exchanges, self.config.period, now)
    }

    /// Schedules the next beat for the time that the successor asked for.
    pub(super) fn keep_appointment(&mut self, seq: u32, from: &str, next_ms: u32, now: Time) {
        let Some(round) = self.probes.get(seq) else {
            return;
        };
        let (Some(ring), true) = (round.ring, round.target.as_str() == from && next_ms > 0) else {
            return;
        };
        let period = self.config.period;
        // Clamping bounds both the cost and the time between probes, whatever was requested.
        let wait = Duration::from_millis(next_ms.into()).clamp(period / 2, period * 3 / 2);
        self.set_timer(Timer::Beat(ring.into()), now + wait);
    }

    /// Sets the timer for the first expected beat to become overdue.
    fn await_beats(&mut self, now: Time) {
        let patience = self.config.period * 3 / 2;
        for ring in 0..self.config.rings {
            let name = self.table.rings().predecessor(ring);
            let member = name.and_then(|name| self.table.get(name.as_str()));
            let predecessor = member.map(|member| &member.statement.record);
            let predecessor = predecessor.map(|record| (&record.name, record.instance));
            self.expected.watch(ring, predecessor, now + patience);
        }
        match self.expected.first() {
            Some(due) => self.set_timer(Timer::Overdue, due + self.grace()),
            None => self.timers.cancel(&Timer::Overdue),
        }
    }

    /// A missing beat is enough evidence to probe its sender, but not to suspect it.
    pub(super) fn on_overdue(&mut self, now: Time) {
        let grace = self.grace();
        let again = now + self.config.period;
        for name in self.expected.overdue(grace, again, now) {
            self.probe(&name, Purpose::Watch, now);
        }
        self.await_beats(now);
    }

    /// How late a beat may be. Allows for network delay, and for late timers on a busy sender.
    fn grace(&self) -> Duration {
        self.health.stretch(self.config.probe_timeout_min * 2)
    }
}

/// The time until the middle third of the longest gap between `exchanges`, each of which repeats
/// every period. The result is between 0.5 and 1.5 periods, and as close to one period as possible.
/// Aiming at the exact middle would keep neighbours adjusting to each other forever, and sending
/// more than once a period.
fn amid_longest(exchanges: &[Time], period: Duration, now: Time) -> Duration {
    let each = u64::try_from(period.as_nanos())
        .unwrap_or(u64::MAX / 4)
        .max(1);
    let begin = now.as_nanos() % each;
    let places = exchanges.iter();
    let places = places.map(|at| (at.as_nanos() % each + each - begin) % each);
    let mut places: SmallVec<[u64; 2 * limits::RINGS]> = places.collect();
    places.sort_unstable();
    let Some(first) = places.first().copied() else {
        return period;
    };
    places.push(first + each);
    let gaps = places.windows(2).map(|two| (two[1] - two[0], two[0]));
    let (longest, from) = gaps.max().unwrap_or((0, 0));
    let (begins, ends) = (from + longest / 3, from + longest - longest / 3);
    if begins <= each && each <= ends {
        return period;
    }
    let next = |place: u64| match place % each {
        place if place < each / 2 => place + each,
        place => place,
    };
    let (begins, ends) = (next(begins), next(ends));
    let nearest = std::cmp::min_by_key(begins, ends, |at| at.abs_diff(each));
    Duration::from_nanos(nearest)
}
