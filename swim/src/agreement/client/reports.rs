//! Sends reports of failed probe rounds to the coordinator (design: Verdicts).

use std::collections::BTreeMap;
use std::time::Duration;

use super::Client;
use crate::agreement::{CoordinatorLink, FIRST_REPORTERS, Learner, NodeState, RoleContext, Timer};
use crate::base::{ProbeFailure, Time, limits};
use crate::members::{Instance, Name, NameHash};
use crate::wire::CoordinatorMessage;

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
    silence: ProbeFailure,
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

impl Client {
    /// Reports a failed probe round to the coordinator.
    pub(crate) fn report(
        &mut self,
        subject: &Name,
        instance: Instance,
        silence: ProbeFailure,
        link: &mut CoordinatorLink<'_>,
        cx: &mut RoleContext<'_>,
    ) {
        let concerns = link.learner.roster().is_some_and(|roster| {
            let waits = roster.removal(subject.as_str()).is_some();
            let entry = roster.entry(subject.as_str());
            entry.map_or(waits, |entry| entry.instance == instance)
        });
        if !concerns || link.learner.is_condemned(subject.as_str(), instance) {
            return;
        }
        if let Some(term) = &mut link.local {
            let (me, health) = (cx.me.name.clone(), cx.health);
            return term.on_report(subject, instance, &me, silence, health, cx);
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
        if silence != ProbeFailure::Refused || self.reports_first(subject, cx) {
            self.send_report(subject, link.learner, cx);
        }
        self.repeat_reports(link.learner, cx);
    }

    /// Notifies the coordinator that a ping was not acknowledged, so that witnesses probe while the
    /// round continues. The notice only saves time, and is not repeated.
    pub(crate) fn notify_missed_ack(
        &mut self,
        subject: Name,
        instance: Instance,
        link: &mut CoordinatorLink<'_>,
        cx: &mut RoleContext<'_>,
    ) {
        if let Some(term) = &mut link.local {
            let me = cx.me.name.clone();
            return term.on_missed_ack(&subject, instance, &me, cx);
        }
        let coordinator = link.learner.leader_name().filter(|name| *name != subject);
        if let Some(coordinator) =
            coordinator.filter(|_| link.learner.expects_verdicts(false, link.vote, cx))
        {
            let notice = CoordinatorMessage::ProbeRequest {
                subject,
                instance,
                addr: None,
            };
            cx.send_to(&coordinator, notice);
        }
    }

    /// Whether this node is one of the buddies that report a killed `subject` immediately.
    fn reports_first(&self, subject: &Name, cx: &NodeState<'_>) -> bool {
        let buddies = cx.members.buddies_of(subject);
        let place = |name: &Name| NameHash::of(&format!("{name} {subject}"));
        let own = place(&cx.me.name);
        buddies.iter().filter(|name| place(name) < own).count() < FIRST_REPORTERS
    }

    /// Resends the unacknowledged reports that are due.
    pub(crate) fn send_reports(
        &mut self,
        link: &mut CoordinatorLink<'_>,
        cx: &mut RoleContext<'_>,
    ) {
        let open = &mut self.reporting.open;
        open.retain(|_, open| cx.now.since(open.since) < GIVE_UP);
        if let Some(term) = &mut link.local {
            // This node has become the coordinator, so it handles the reports itself.
            let (me, health) = (cx.me.name.clone(), cx.health);
            for (subject, open) in std::mem::take(&mut self.reporting.open) {
                term.on_report(&subject, open.instance, &me, open.silence, health, cx);
            }
            return;
        }
        for subject in self.reporting.due(cx.is_isolated, cx.now) {
            self.send_report(&subject, link.learner, cx);
        }
        self.repeat_reports(link.learner, cx);
    }

    /// Sets the timer for the next resend.
    fn repeat_reports(&mut self, learner: &Learner, cx: &mut RoleContext<'_>) {
        let coordinator = learner.leader_name().is_some();
        let next = self.reporting.next(coordinator, cx.is_isolated, cx.now);
        if let Some(at) = next {
            self.send_reports_at(at, cx);
        }
    }

    /// Resends unacknowledged reports, because this node is no longer isolated.
    pub(crate) fn resume_reports(&mut self, cx: &mut RoleContext<'_>) {
        if !self.reporting.open.is_empty() {
            self.send_reports_at(cx.now, cx);
        }
    }

    /// Makes the resend timer fire no later than `at`.
    fn send_reports_at(&mut self, at: Time, cx: &mut RoleContext<'_>) {
        let timer = Timer::Reports;
        if cx.agenda.timers.due(&timer).is_none_or(|due| due > at) {
            cx.set_timer(timer, at);
        }
    }

    /// Records a sign of a working coordinator, and sends a throttled report immediately.
    pub(crate) fn on_coordinator_heard(&mut self, cx: &mut RoleContext<'_>) {
        let reporting = &mut self.reporting;
        reporting.heard = Some(cx.now);
        if reporting.throttled(false, cx.now).is_some() {
            reporting.asked = None;
            self.send_reports_at(cx.now, cx);
        }
    }

    /// Sends a report to the coordinator, or to all voters if it is unknown or does not respond.
    fn send_report(&mut self, subject: &Name, learner: &Learner, cx: &mut RoleContext<'_>) {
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
        let to = match learner.leader_name() {
            Some(coordinator) if !open.goes_to_all(cx.now) => vec![coordinator],
            Some(_) | None => learner.other_voters(cx),
        };
        for name in to {
            cx.send_to(&name, message.clone());
        }
    }

    /// Handles the coordinator's ack of a report.
    pub(crate) fn on_reported(&mut self, seq: u32, cx: &mut RoleContext<'_>) {
        let open = &mut self.reporting.open;
        let before = open.len();
        open.retain(|_, open| open.seq != seq);
        if open.len() < before {
            self.on_coordinator_heard(cx);
        }
    }

    /// Drops a report whose subject has been removed or replaced.
    pub(crate) fn forget_report(&mut self, subject: &Name, instance: Instance) {
        let open = self.reporting.open.get(subject);
        if open.is_some_and(|open| open.instance <= instance) {
            self.reporting.open.remove(subject);
        }
    }
}
