//! Which save each output waits for (design: Slow disks).

use std::time::Duration;

use omnipaxos::messages::sequence_paxos::PaxosMsg;

use super::message::ConsensusMessage;
use super::{Consensus, Output};
use crate::base::Time;

/// The number of decided cuts can be learned again, so it waits this long for another save.
const DECISION_DELAY: Duration = Duration::from_millis(500);

/// A voter's saves, by their tickets.
#[derive(Debug, Default)]
pub(super) struct Durability {
    pub(super) last: u64,
    /// This one and all before it are durable.
    pub(super) saved: u64,
    /// The last one with a promise or a higher bound.
    binding: u64,
    /// The last one before a decision. A leader counts itself in the majority that has the cut.
    decided: u64,
    /// Since when a decision has been the only unsaved change.
    deferred_since: Option<Time>,
    /// How long one takes.
    pub(super) time: Duration,
}

impl Durability {
    /// The save that must be durable before this message is sent.
    pub(super) fn needed_for(&self, message: &ConsensusMessage) -> u64 {
        match message {
            // The leader saves a cut while its followers do.
            ConsensusMessage::Log(PaxosMsg::AcceptSync(_) | PaxosMsg::AcceptDecide(_)) => {
                self.binding.max(self.decided)
            }
            ConsensusMessage::Log(_) => self.last,
            // Heartbeats wait too, so that a candidate with a hung disk is passed over.
            ConsensusMessage::Beat(_)
            | ConsensusMessage::Ask { .. }
            | ConsensusMessage::Grant { .. }
            | ConsensusMessage::Outbid { .. } => self.binding,
        }
    }

    /// Whether all messages are held back.
    pub(super) fn is_blocked(&self) -> bool {
        self.saved < self.binding
    }

    pub(super) fn is_saving(&self) -> bool {
        self.saved < self.last
    }
}

impl Consensus {
    /// Starts a save, if anything has changed.
    pub(super) fn save_changes(&mut self) {
        let mut state = self.log.lock();
        let (is_binding, writes) = (state.is_binding(), state.take_writes());
        self.disk.deferred_since = None;
        if self.settings.durable && !writes.is_empty() {
            self.disk.last += 1;
            let ticket = self.disk.last;
            if is_binding {
                self.disk.binding = ticket;
            }
            self.saves.push_back(Output::Save { ticket, writes });
        }
    }

    /// Saves what `omnipaxos` has changed, before its messages are queued.
    pub(super) fn save_log(&mut self, now: Time) {
        let may_wait = self.log.lock().has_only_decided()
            && now.since(*self.disk.deferred_since.get_or_insert(now))
                < DECISION_DELAY + self.disk.time * 2;
        if !may_wait {
            self.save_changes();
        }
        if self.queued < self.log.lock().decided() {
            self.disk.decided = self.disk.last;
        }
    }

    /// Records that a save, and every save before it, is durable.
    pub(crate) fn handle_saved(&mut self, ticket: u64, now: Time) {
        let was_blocked = self.disk.is_blocked();
        self.disk.saved = self.disk.saved.max(ticket);
        if was_blocked && !self.disk.is_blocked() {
            // The others answer when they have saved their promises, perhaps after another save.
            self.next_tick = self.next_tick.max(now + self.tick()) + self.disk.time * 2;
        }
        self.collect(now);
    }

    pub(crate) fn set_save_time(&mut self, time: Duration) {
        self.disk.time = time;
    }
}
