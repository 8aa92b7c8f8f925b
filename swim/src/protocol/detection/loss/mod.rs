//! This member measures its own loss, as a client would see it (design: Half-broken hosts).

mod judgement;
#[cfg(test)]
mod tests;
mod window;

use std::net::SocketAddr;
use std::time::Duration;

use self::judgement::{Judgement, Measurement, WELL};
use self::window::{SAMPLES, Sample, Window};
use super::{Detection, Timer};
use crate::agreement::Quorum;
use crate::base::{ProtocolSettings, Role, StreamId, Time};
use crate::members::{Loss, Name, NameHash, Record, Status};
use crate::runtime::{Context, ToMembership};
use crate::wire::Message;

/// The length of a window in outage tolerances, so that tolerated outages fill little of it.
const TOLERANCES: u32 = 5;

const SHORTEST_WINDOW: Duration = Duration::from_secs(10);

/// The number of samples that follow a sign of loss, even if all of them pass.
const FIRST_SAMPLES: u32 = 4;

/// Fewer samples than this do not show that a failure among them is an exception.
const FEW_SAMPLES: usize = 24;

/// The shortest interval between two such measurements.
const PAUSE: Duration = Duration::from_secs(1);

/// How many members of the view are drawn to find a peer in good standing.
const DRAWS: usize = 8;

/// 2^32 divided by the golden ratio.
const GOLDEN_STEP: u32 = 0x9e37_79b9;

#[derive(Debug, Default)]
pub(super) struct LossMeter {
    window: Window,
    judgement: Judgement,
    /// Until then, a sign of loss starts no further measurement.
    paused_until: Time,
    /// The number of samples that are due whatever the figures are.
    owed: u32,
    /// The position of the last peer in the view, as a fraction of 2^32.
    position: Option<u32>,
}

impl Detection {
    /// The fault may be at either end, and a member that loses only what it sends misses few acks
    /// itself. So both measure. A suspect has been asked to do so already.
    pub(super) fn note_missed_answer(&mut self, peer: &Name, cx: &mut Context<'_>) {
        let held = cx
            .members
            .get(peer.as_str())
            .map(|member| &member.statement);
        if let Some(held) = held.filter(|held| held.status == Status::Alive)
            && cx.agreed.standing_of(held).is_good()
            && self.measure_loss(cx)
        {
            let seq = cx.next_seq();
            cx.send(held.record.recipient(), Message::LossQuery { seq });
        }
    }

    /// If all lose packets, the answers must soon show that, or the first to measure is blamed.
    pub(super) fn on_loss_query(
        &mut self,
        seq: u32,
        asker: (NameHash, SocketAddr),
        cx: &mut Context<'_>,
    ) {
        self.loss.window.expire(window_length(cx.config), cx.now);
        let percent = self.loss.window.figures(cx.now).general;
        cx.send(asker, Message::LossAnswer { seq, percent });
        self.measure_loss(cx);
    }

    /// Returns false if it has just done so, or does not measure at all.
    fn measure_loss(&mut self, cx: &Context<'_>) -> bool {
        if !is_enabled(cx) || cx.now < self.loss.paused_until {
            return false;
        }
        (self.loss.owed, self.loss.paused_until) = (FIRST_SAMPLES, cx.now + PAUSE);
        if !self.timers.is_set(&Timer::Sample) {
            self.timers.set(Timer::Sample, cx.now);
        }
        true
    }

    pub(super) fn on_sample_due(&mut self, cx: &mut Context<'_>) {
        if !is_enabled(cx) {
            self.loss = LossMeter::default();
            return cx.emit(ToMembership::SetLoss(None));
        }
        if self.loss.advance(cx) {
            let interval = window_length(cx.config) / SAMPLES;
            self.timers.set(Timer::Sample, cx.now + interval);
        }
    }
}

impl LossMeter {
    /// Judges the samples so far, and takes the next one if it is needed. False once it is done.
    fn advance(&mut self, cx: &mut Context<'_>) -> bool {
        let window = window_length(cx.config);
        self.window.expire(window, cx.now);
        self.window
            .note_outages(cx.config.outage_tolerance, window, cx.now);
        let measurement = Measurement {
            figures: self.window.figures(cx.now),
            baseline: self.window.baseline(cx.now),
            has_quorum: cx.agreed.quorum(&cx.around()) == Quorum::Held,
            window,
            readmission: cx.config.readmission,
        };
        if self.judgement.update(measurement, cx.now) {
            let loss = self.judgement.mark.map(|mark| Loss {
                percent: mark.percent,
                is_severe: mark.is_severe,
                peers: self.window.worst_peers(cx.now),
            });
            cx.emit(ToMembership::SetLoss(loss));
        }
        let is_lossy = self.judgement.mark.is_some() || measurement.figures.general >= WELL;
        let is_unclear = self.window.len() < FEW_SAMPLES && !self.window.has_only_passes();
        if !is_lossy && !is_unclear && self.owed == 0 {
            return self.window.has_open(cx.now);
        }
        self.owed = self.owed.saturating_sub(1);
        self.take_sample(is_lossy, cx);
        true
    }

    fn take_sample(&mut self, asks_peer: bool, cx: &mut Context<'_>) {
        let Some(peer) = self.next_peer(cx) else {
            return;
        };
        let Some(stream) = cx.connect(peer.addr, Role::Sample) else {
            return;
        };
        let query = asks_peer.then(|| cx.next_seq());
        if let Some(seq) = query {
            cx.send(peer.recipient(), Message::LossQuery { seq });
        }
        let zone = cx.me.tags.value("zone");
        self.window.push(Sample {
            peer: peer.name.clone(),
            is_same_zone: zone.is_some() && zone == peer.tags.value("zone"),
            sent: cx.now,
            stream,
            query,
            has_passed: false,
            peer_loss: None,
        });
    }

    /// Steps of the golden ratio cover the view evenly. Random draws would add their own variance.
    /// A suspect is included, because this member's loss may be why it is one.
    fn next_peer<'a>(&mut self, cx: &mut Context<'a>) -> Option<&'a Record> {
        let (entries, members) = (cx.agreed.roster()?.entries(), cx.members);
        let start = || cx.rng.below(u32::MAX as usize) as u32;
        let position = self.position.get_or_insert_with(start);
        (0..DRAWS).find_map(|_| {
            *position = position.wrapping_add(GOLDEN_STEP);
            let index = (u64::from(*position) * entries.len() as u64) >> u32::BITS;
            let entry = entries.get(index as usize)?;
            let held = &members.get(entry.name.as_str())?.statement;
            let is_fit = entry.name != cx.me.name
                && held.status.is_present()
                && cx.agreed.standing_of(held).is_good();
            is_fit.then_some(&*held.record)
        })
    }

    /// Whether its connections fail, even if those of all members do.
    pub(super) fn is_lossy(&self, now: Time) -> bool {
        self.window.figures(now).general >= WELL
    }

    /// The peer's host has accepted or refused a connection.
    pub(super) fn on_reply(&mut self, stream: StreamId) {
        if let Some(sample) = self.window.find(|sample| sample.stream == stream) {
            sample.has_passed = true;
        }
    }

    pub(super) fn on_answer(&mut self, seq: u32, from: &str, percent: u8, now: Time) {
        let is_answered = |it: &Sample| it.query == Some(seq) && it.peer.as_str() == from;
        if let Some(sample) = self.window.find(is_answered) {
            sample.peer_loss = Some(percent);
            // On a path this slow, the connection may have timed out without any loss.
            if now.since(sample.sent) > Role::FIRST_SYN / 2 {
                sample.has_passed = true;
                self.window.forget_outages(now);
            }
        }
    }

    /// A connection that succeeded while this node did not run may time out before it is reported.
    pub(super) fn handle_lateness(&mut self, late: Duration, now: Time) {
        if late > Role::FIRST_SYN / 4 {
            self.window
                .discard_open(Time::ZERO + now.since(Time::ZERO + late));
        }
    }
}

fn is_enabled(cx: &Context<'_>) -> bool {
    cx.config.parts.verdicts && cx.local.lifecycle.stays()
}

fn window_length(config: &ProtocolSettings) -> Duration {
    SHORTEST_WINDOW.max(config.outage_tolerance * TOLERANCES)
}
