//! Acks that arrive after their round has failed (design: Slow links).

use std::collections::VecDeque;
use std::time::Duration;

use super::probes::{Purpose, Round};
use super::{Detection, witness};
use crate::agreed_state::Finding;
use crate::base::{ProtocolSettings, Time};
use crate::runtime::{Context, ToMembership};
use crate::wire::Header;

/// The most rounds that are remembered. The oldest one makes room.
const MOST: usize = 1024;

/// How long after the outage tolerance an ack is still recognized, to show that its sender is slow.
const RECOGNIZED: Duration = Duration::from_secs(10);

/// The rounds that have ended without an ack from their target, with their numbers, oldest first.
#[derive(Debug, Default)]
pub(super) struct Unanswered(VecDeque<(u32, Round)>);

impl Unanswered {
    pub(super) fn remember(&mut self, seq: u32, round: Round, config: &ProtocolSettings) {
        // The protocols of the papers ignore late acks.
        if config.parts.verdicts {
            if self.0.len() == MOST {
                self.0.pop_front();
            }
            self.0.push_back((seq, round));
        }
    }

    pub(super) fn expire(&mut self, config: &ProtocolSettings, now: Time) {
        let kept = config.longest_probe() + RECOGNIZED;
        self.0.retain(|(_, round)| now.since(round.sent) < kept);
        self.0.shrink_to_fit();
    }

    pub(super) fn clear(&mut self) {
        self.0.clear();
    }

    /// Removes the round that this ack answers, and returns it with the time of that ping.
    fn take(&mut self, ping: u32, header: &Header<'_>) -> Option<(Round, Time)> {
        let (at, sent) = self.0.iter().enumerate().find_map(|(at, (seq, round))| {
            let sent = round
                .repeated_at(ping)
                .or((*seq == ping).then_some(round.sent))?;
            let is_target =
                round.target.as_str() == header.from && round.instance == header.instance;
            is_target.then_some((at, sent))
        })?;
        Some((self.0.remove(at)?.1, sent))
    }
}

impl Detection {
    /// A late ack shows how long to wait, and that the member was alive when the ping was sent. It
    /// does not answer any round that has started since.
    pub(super) fn on_late_ack(&mut self, ping: u32, header: &Header<'_>, cx: &mut Context<'_>) {
        let Some((round, sent)) = self.unanswered.take(ping, header) else {
            return;
        };
        let took = cx.now.since(sent);
        cx.emit(ToMembership::LateAnswer(round.target.clone(), took));
        if took >= cx.config.longest_probe() {
            return;
        }
        witness::testify(&round, Finding::Reached, cx);
        // Another sample distinguishes a slow link from a pause.
        if cx.local.lifecycle.stays() {
            let member = cx.members.get(round.target.as_str());
            let purpose = match member.is_some_and(|of| of.statement.status.is_present()) {
                true => Purpose::Watch,
                false => Purpose::Reconnect,
            };
            self.start_round(&round.target, purpose, None, cx);
        }
    }
}
