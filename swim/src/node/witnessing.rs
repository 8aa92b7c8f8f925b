//! Witness probes, with which the coordinator asks whether this node can reach a member
//! (design: Verdicts).

use std::net::SocketAddr;
use std::time::Duration;

use super::{Node, Timer};
use crate::agreement::Finding;
use crate::detector::{Purpose, Round};
use crate::event::Silence;
use crate::members::{Instance, Name, NameHash};
use crate::time::Time;

impl Node {
    /// Probes a member immediately, without relays, and reports to `asker`. `None` means that this
    /// node is the coordinator.
    pub(super) fn witness(
        &mut self,
        subject: &Name,
        instance: Instance,
        addr: Option<SocketAddr>,
        asker: Option<(NameHash, SocketAddr)>,
        now: Time,
    ) {
        let known = self.table.get(subject.as_str());
        let known = known.map(|member| &member.statement.record);
        let addr = known
            .filter(|record| record.instance == instance)
            .map(|record| record.addr)
            .or(addr);
        let Some(addr) = addr else {
            // Without an address, the member is unreachable from here.
            let finding = Finding::Unreached(Silence::CutOff);
            return self.report_probe(subject, instance, finding, asker);
        };
        let seq = self.next_seq();
        let mut round = Round::new(subject, instance, addr, Purpose::Witness { asker }, now);
        round.ended = self.has_ended(subject, instance, now);
        if !self.probes.start(seq, round) {
            // A round for the same requester is running and will report, or there are too many
            // rounds.
            return;
        }
        self.ping_life(subject, addr, instance, seq);
        self.stream_beside(seq, now);
        self.set_timer(Timer::Round(seq), now + self.witness_patience(subject) / 4);
    }

    /// Sends a witness's second ping. At 25% packet loss, several witnesses would often all lose a
    /// single ping, and their reports decide the verdict.
    pub(super) fn ping_as_witness_again(&mut self, seq: u32, now: Time) {
        let Some(round) = self.probes.repeat(seq) else {
            return;
        };
        let (subject, addr, instance) = (round.target.clone(), round.addr, round.instance);
        self.ping_life(&subject, addr, instance, seq);
        let rest = self.witness_patience(&subject) * 3 / 4;
        self.set_timer(Timer::Round(seq), now + rest);
    }

    /// The timeout of a witness round.
    fn witness_patience(&self, subject: &Name) -> Duration {
        let patience = self.round_trip_of(subject).patience(&self.config);
        self.health.stretch(patience)
    }

    /// Reports the result of a witness round.
    pub(super) fn report_probe(
        &mut self,
        subject: &Name,
        instance: Instance,
        finding: Finding,
        asker: Option<(NameHash, SocketAddr)>,
    ) {
        self.agree(|replica, cx| replica.report_probe(subject, instance, finding, asker, cx));
    }
}
