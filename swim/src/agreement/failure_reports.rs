//! Sends suspicion reports and witness results to the coordinator (design: Verdicts), and
//! dispatches incoming coordinator messages.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::time::Duration;

use super::surroundings::{Context, Surroundings};
use super::{FIRST_REPORTERS, Output, Replica, Timer};
use crate::history::Finding;
use crate::limits;
use crate::members::{Instance, Name, NameHash};
use crate::state::Silence;
use crate::time::Time;
use crate::wire::{CoordinatorMessage, LineageTag};

/// Reports that no coordinator has acknowledged yet.
#[derive(Debug, Default)]
pub(crate) struct PendingReports {
    open: BTreeMap<Name, Open>,
    /// When there was last a sign of a working coordinator.
    heard: Option<Time>,
    /// When a throttled report was last sent.
    asked: Option<Time>,
}

#[derive(Debug)]
struct Open {
    instance: Instance,
    silence: Silence,
    seq: u32,
    since: Time,
}

impl PendingReports {
    /// The oldest throttled report, and when it is next due. While this node is `isolated`, all
    /// reports are throttled.
    fn throttled(&self, isolated: bool, now: Time) -> Option<(&Name, Time)> {
        let throttled = self.open.iter();
        let throttled = throttled.filter(|(_, open)| isolated || open.is_throttled(now));
        let (subject, _) = throttled.min_by_key(|(_, open)| open.since)?;
        let heard = self
            .heard
            .is_some_and(|heard| now.since(heard) < THROTTLE_AFTER);
        let pause = if heard { TO_ALL } else { THROTTLED_INTERVAL };
        Some((subject, self.asked.map_or(now, |asked| asked + pause)))
    }

    /// The subjects of the reports to send now.
    fn due(&self, isolated: bool, now: Time) -> Vec<Name> {
        let unthrottled = self.open.iter();
        let unthrottled = unthrottled.filter(|(_, open)| !isolated && !open.is_throttled(now));
        let unthrottled = unthrottled.map(|(subject, _)| subject);
        let throttled = self
            .throttled(isolated, now)
            .filter(|(_, turn)| *turn <= now);
        let throttled = throttled.map(|(subject, _)| subject);
        unthrottled.chain(throttled).cloned().collect()
    }

    /// When the next report is due. `coordinator` is whether one is known.
    fn next(&self, coordinator: bool, isolated: bool, now: Time) -> Option<Time> {
        let unthrottled = self.open.values();
        let unthrottled = unthrottled.filter(|open| !isolated && !open.is_throttled(now));
        let pause = |open: &Open| {
            if coordinator && !open.goes_to_all(now) {
                RESEND_INTERVAL
            } else {
                TO_ALL
            }
        };
        let unthrottled = unthrottled.map(pause).min().map(|pause| now + pause);
        let throttled = self.throttled(isolated, now).map(|(_, turn)| turn);
        unthrottled.into_iter().chain(throttled).min()
    }
}

impl Open {
    fn goes_to_all(&self, now: Time) -> bool {
        now.since(self.since) >= TO_ALL
    }

    fn is_throttled(&self, now: Time) -> bool {
        now.since(self.since) >= THROTTLE_AFTER
    }
}

/// How long to wait for an ack before resending a report.
const RESEND_INTERVAL: Duration = Duration::from_millis(100);

/// After this long without an ack, there is probably no reachable coordinator, and a report is
/// throttled. Only the oldest throttled report is resent, because a member that is cut off accuses
/// the whole cluster.
const THROTTLE_AFTER: Duration = Duration::from_secs(3);

/// The interval between throttled reports, unless there was a recent sign of a coordinator.
const THROTTLED_INTERVAL: Duration = Duration::from_secs(2);

/// After this long without an ack, a report goes to all voters (design: Verdicts).
const TO_ALL: Duration = Duration::from_millis(300);

/// After this long, a report is dropped. If the member is still monitored, the next failed round
/// creates a new one.
const GIVE_UP: Duration = Duration::from_secs(30);

impl Replica {
    /// Reports a failed probe round to the coordinator.
    pub(crate) fn report(
        &mut self,
        subject: &Name,
        instance: Instance,
        silence: Silence,
        cx: &mut Context<'_>,
    ) {
        let concerns = self.roster().is_some_and(|roster| {
            let waits = roster.removal(subject.as_str()).is_some();
            let standing = roster.standing(subject.as_str());
            standing.map_or(waits, |standing| standing.instance == instance)
        });
        if !concerns || self.is_condemned(subject.as_str(), instance) {
            return;
        }
        if self.decides(cx) {
            let (me, health) = (cx.me.name.clone(), cx.health);
            return self.on_report(subject, instance, &me, silence, health, cx);
        }
        if cx.is_isolated {
            return;
        }
        if self.reporting.open.len() >= limits::REPORTS
            && !self.reporting.open.contains_key(subject)
        {
            cx.stats.dropped.busy += 1;
            return;
        }
        let seq = cx.next_seq();
        let open = Open {
            instance,
            silence,
            seq,
            since: cx.now,
        };
        self.reporting.open.insert(subject.clone(), open);
        // Only a few buddies report a killed process immediately. The others report it if no
        // verdict follows.
        if silence != Silence::Refused || self.reports_first(subject, cx) {
            self.send_report(subject, cx);
        }
        self.repeat_reports(cx);
    }

    /// Notifies the coordinator that a ping was not acknowledged, so that witnesses probe while the
    /// round continues. The notice only saves time, and is not repeated.
    pub(super) fn notify_missed_ack(
        &mut self,
        subject: Name,
        instance: Instance,
        cx: &mut Context<'_>,
    ) {
        if self.decides(cx) {
            let me = cx.me.name.clone();
            return self.on_missed_ack(&subject, instance, &me, cx);
        }
        let coordinator = self.leader_name().filter(|name| *name != subject);
        if let Some(coordinator) = coordinator.filter(|_| self.expects_verdicts(cx)) {
            let notice = CoordinatorMessage::ProbeRequest {
                subject,
                instance,
                addr: None,
            };
            self.send_to(&coordinator, notice, cx);
        }
    }

    /// Whether this node is one of the buddies that report a killed `subject` immediately.
    fn reports_first(&self, subject: &Name, cx: &Surroundings<'_>) -> bool {
        let buddies = cx.members.buddies_of(subject);
        let place = |name: &Name| NameHash::of(&format!("{name} {subject}"));
        let own = place(&cx.me.name);
        buddies.iter().filter(|name| place(name) < own).count() < FIRST_REPORTERS
    }

    /// Resends the unacknowledged reports that are due.
    pub(super) fn send_reports(&mut self, cx: &mut Context<'_>) {
        let open = &mut self.reporting.open;
        open.retain(|_, open| cx.now.since(open.since) < GIVE_UP);
        if self.decides(cx) {
            // This node has become the coordinator, so it handles the reports itself.
            let (me, health) = (cx.me.name.clone(), cx.health);
            for (subject, open) in std::mem::take(&mut self.reporting.open) {
                self.on_report(&subject, open.instance, &me, open.silence, health, cx);
            }
            return;
        }
        for subject in self.reporting.due(cx.is_isolated, cx.now) {
            self.send_report(&subject, cx);
        }
        self.repeat_reports(cx);
    }

    /// Sets the timer for the next resend.
    fn repeat_reports(&mut self, cx: &mut Context<'_>) {
        let coordinator = self.leader_name().is_some();
        let next = self.reporting.next(coordinator, cx.is_isolated, cx.now);
        if let Some(at) = next {
            self.send_reports_at(at, cx);
        }
    }

    /// Resends unacknowledged reports, because this node is no longer isolated.
    pub(super) fn resume_reports(&mut self, cx: &mut Context<'_>) {
        if !self.reporting.open.is_empty() {
            self.send_reports_at(cx.now, cx);
        }
    }

    /// Makes the resend timer fire no later than `at`.
    fn send_reports_at(&mut self, at: Time, cx: &mut Context<'_>) {
        let timer = Timer::Reports;
        if self.timers.due(&timer).is_none_or(|due| due > at) {
            self.set_timer(timer, at, cx);
        }
    }

    /// Records a sign of a working coordinator, and sends a throttled report immediately.
    pub(super) fn on_coordinator_heard(&mut self, cx: &mut Context<'_>) {
        let reporting = &mut self.reporting;
        reporting.heard = Some(cx.now);
        if reporting.throttled(false, cx.now).is_some() {
            reporting.asked = None;
            self.send_reports_at(cx.now, cx);
        }
    }

    /// Sends a report to the coordinator, or to all voters if it is unknown or does not respond.
    fn send_report(&mut self, subject: &Name, cx: &mut Context<'_>) {
        let Some(open) = self.reporting.open.get(subject) else {
            return;
        };
        if cx.is_isolated || open.is_throttled(cx.now) {
            self.reporting.asked = Some(cx.now);
        }
        let message = CoordinatorMessage::Report {
            seq: open.seq,
            subject: subject.clone(),
            instance: open.instance,
            silence: open.silence,
            health: cx.health,
        };
        let to = match self.leader_name() {
            Some(coordinator) if !open.goes_to_all(cx.now) => vec![coordinator],
            Some(_) | None => self.other_voters(cx),
        };
        for name in to {
            self.send_to(&name, message.clone(), cx);
        }
    }

    /// The leader named in the latest view.
    pub(crate) fn leader_name(&self) -> Option<Name> {
        let leader = self.roster()?.head.leader.as_ref()?;
        Some(leader.coordinator.clone())
    }

    /// The leader named in the latest view, unless another instance of it is known. The placeholder
    /// that [`Replica::recover`] leaves in the roster does not count.
    pub(crate) fn coordinator_name(&self, cx: &Surroundings<'_>) -> Option<Name> {
        let leader = self.roster()?.head.leader.as_ref()?;
        let known = cx.members.get(leader.coordinator.as_str());
        let instance = known.map(|member| member.statement.record.instance);
        let is_same_instance = instance.is_none_or(|instance| instance == leader.instance);
        (is_same_instance && leader.instance != Instance(0)).then(|| leader.coordinator.clone())
    }

    pub(super) fn send_to(&mut self, to: &Name, message: CoordinatorMessage, cx: &mut Context<'_>) {
        if let Some(member) = cx.members.get(to.as_str()) {
            let to = (NameHash::of(to.as_str()), member.statement.record.addr);
            self.send(to, message);
        }
    }

    /// Handles the coordinator's ack of a report.
    pub(super) fn on_reported(&mut self, seq: u32, cx: &mut Context<'_>) {
        let open = &mut self.reporting.open;
        let before = open.len();
        open.retain(|_, open| open.seq != seq);
        if open.len() < before {
            self.on_coordinator_heard(cx);
        }
    }

    /// Drops a report whose subject has been removed or replaced.
    pub(super) fn forget_report(&mut self, subject: &Name, instance: Instance) {
        let open = self.reporting.open.get(subject);
        if open.is_some_and(|open| open.instance <= instance) {
            self.reporting.open.remove(subject);
        }
    }

    /// Dispatches a coordinator message from the member `from` at the address `at`.
    pub(crate) fn on_message(
        &mut self,
        message: CoordinatorMessage,
        from: &str,
        tag: LineageTag,
        at: SocketAddr,
        cx: &mut Context<'_>,
    ) {
        if !cx.config.parts.verdicts {
            return;
        }
        let same_history = tag == self.tag() && !tag.is_none();
        match message {
            CoordinatorMessage::Found { seq } => self.on_found(seq, from, at, cx),
            CoordinatorMessage::Form { seq, list } => self.on_form(seq, list, from, at, cx),
            CoordinatorMessage::Grant { seq } => self.on_grant(seq, from, cx),
            // Its only content is the header, which is already handled.
            CoordinatorMessage::View => {}
            CoordinatorMessage::Cut {
                view,
                cut,
                signature,
            } => self.on_cut(tag, view, (&cut, signature), cx),
            CoordinatorMessage::Consensus {
                configuration,
                message_id,
                bytes,
                signature,
            } => {
                let message = (message_id, &*bytes, &signature);
                self.on_consensus_message(from, tag, configuration, message, cx);
            }
            CoordinatorMessage::Report { .. }
            | CoordinatorMessage::Reported { .. }
            | CoordinatorMessage::ProbeRequest { .. }
            | CoordinatorMessage::ProbeReport { .. }
            | CoordinatorMessage::Ask { .. }
            | CoordinatorMessage::Told { .. }
                if !same_history =>
            {
                cx.stats.dropped.unexpected += 1;
            }
            CoordinatorMessage::Report {
                seq,
                subject,
                instance,
                silence,
                health,
            } => {
                if let Ok(by) = Name::new(from)
                    && self.decides(cx)
                {
                    let reported = CoordinatorMessage::Reported { seq };
                    self.send((NameHash::of(from), at), reported);
                    self.on_report(&subject, instance, &by, silence, health, cx);
                }
            }
            CoordinatorMessage::Reported { seq } => self.on_reported(seq, cx),
            CoordinatorMessage::ProbeRequest {
                subject, instance, ..
            } if self.decides(cx) => {
                if let Ok(by) = Name::new(from) {
                    self.on_missed_ack(&subject, instance, &by, cx);
                }
            }
            CoordinatorMessage::ProbeRequest {
                subject,
                instance,
                addr,
            } => {
                let asker = (NameHash::of(from), at);
                self.on_probe_request(&subject, instance, addr, asker, cx);
            }
            CoordinatorMessage::ProbeReport {
                subject,
                instance,
                finding,
                health,
            } => {
                if let Ok(by) = Name::new(from) {
                    self.on_probe_report(&subject, instance, &by, finding, health, cx);
                }
            }
            CoordinatorMessage::Ask { seq, question } => {
                if let Ok(by) = Name::new(from) {
                    self.on_ask(seq, &question, &by, at, cx);
                }
            }
            CoordinatorMessage::Told { seq, reply } => self.on_reply(seq, reply),
        }
    }

    /// Handles the coordinator's request to probe a member as a witness.
    fn on_probe_request(
        &mut self,
        subject: &Name,
        instance: Instance,
        addr: Option<SocketAddr>,
        asker: (NameHash, SocketAddr),
        cx: &mut Context<'_>,
    ) {
        if *subject == cx.me.name {
            // A member that is asked about itself is evidently reachable.
            let finding = Finding::Reached;
            return self.report_probe(subject, instance, finding, Some(asker), cx);
        }
        self.emit(Output::Witness {
            subject: subject.clone(),
            instance,
            addr,
            asker: Some(asker),
        });
    }

    /// Reports the result of a witness probe to `asker`, or to this replica if that is `None`.
    pub(super) fn report_probe(
        &mut self,
        subject: &Name,
        instance: Instance,
        finding: Finding,
        asker: Option<(NameHash, SocketAddr)>,
        cx: &mut Context<'_>,
    ) {
        let health = cx.health;
        let Some(asker) = asker else {
            let me = cx.me.name.clone();
            return self.on_probe_report(subject, instance, &me, finding, health, cx);
        };
        let message = CoordinatorMessage::ProbeReport {
            subject: subject.clone(),
            instance,
            finding,
            health,
        };
        self.send(asker, message);
    }
}
