//! This node as a witness: the coordinator asks whether it reaches a member (design: Verdicts).

use std::time::Duration;

use super::probes::{Purpose, Round, Stage, StreamProbe};
use super::{Detection, Timer};
use crate::agreed_state::Finding;
use crate::agreement::Input as ToReplica;
use crate::members::Name;
use crate::runtime::{Context, ProbeFailure, WitnessRequest};

/// The number of pings that are spread over a witness's round. Any ack counts, so the round
/// survives lost packets, and an outage that is over before the last ping.
const PINGS: u32 = 4;

impl Detection {
    /// Probes immediately, by datagram and by stream, without relays.
    pub(super) fn witness(&mut self, request: WitnessRequest, cx: &mut Context<'_>) {
        let WitnessRequest {
            subject,
            instance,
            addr,
            asker,
        } = request;
        let known = cx
            .record(&subject)
            .filter(|record| record.instance == instance);
        let Some(addr) = known.map(|record| record.addr).or(addr) else {
            let finding = Finding::Unreached(ProbeFailure::CutOff);
            return cx.emit(ToReplica::Testimony {
                subject,
                instance,
                finding,
                asker,
            });
        };
        let seq = cx.next_seq();
        let mut round = Round::new(&subject, instance, addr, Purpose::Witness { asker }, cx.now);
        round.ended = self.trusts_refusal(&subject, instance, cx);
        // Otherwise a round for the same asker is running, or there are too many.
        if self.probes.start(seq, round) {
            self.ping(seq, None, cx);
            self.start_stream_probe(seq, cx);
            self.timers
                .set(Timer::Round(seq), cx.now + self.ping_interval(&subject, cx));
        }
    }

    fn ping_interval(&self, subject: &Name, cx: &Context<'_>) -> Duration {
        // The coordinator waits longer for a slow link, but not for poor local health.
        let awaited = cx
            .round_trip(subject)
            .probe_timeout(cx.config)
            .max(cx.config.probe_timeout_max);
        let usual = self.health.stretch(cx.config.probe_timeout_max);
        self.probe_timeout(subject, cx).min(usual).min(awaited) / PINGS
    }

    /// Sends the next ping, or ends the round after the last one.
    pub(super) fn on_witness_timeout(&mut self, seq: u32, cx: &mut Context<'_>) {
        let round = self.probes.repeat(seq, PINGS);
        let Some(round) = round else {
            return self.fail_unless_slow(seq, cx);
        };
        let subject = round.target.clone();
        // A host that has accepted the stream holds a ping for its process already. The last one
        // is still sent, in case packets on that stream were lost.
        if round.stream != StreamProbe::Accepted || round.stage == Stage::Repeated(PINGS) {
            self.ping_again(seq, cx);
        }
        self.timers
            .set(Timer::Round(seq), cx.now + self.ping_interval(&subject, cx));
    }
}

/// Reports the result of a round, if it was a witness's.
pub(super) fn testify(round: &Round, finding: Finding, cx: &mut Context<'_>) {
    if let Purpose::Witness { asker } = round.purpose {
        let (subject, instance) = (round.target.clone(), round.instance);
        cx.emit(ToReplica::Testimony {
            subject,
            instance,
            finding,
            asker,
        });
    }
}
