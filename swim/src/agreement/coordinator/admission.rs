//! Compares the member table with the view: who is to be admitted, has left, or must be probed.

use std::time::Duration;

use super::{ActiveTerm, Window};
use crate::agreed_state::Change;
use crate::agreement::{Output, RoleContext, Timer};
use crate::base::ProbeFailure;
use crate::members::{Instance, Name, Status};

/// How long a new member waits for others to be admitted with it (design: Dissemination).
const BATCH_WINDOW: Duration = Duration::from_millis(50);

/// The window is extended up to this while many members keep arriving, because every view is sent
/// to all members.
const BATCH_WINDOW_MAX: Duration = Duration::from_secs(1);

/// The window in a rush, which grows with the number of members that handle each view.
const RUSH_WINDOW_PER_MEMBER: Duration = Duration::from_millis(5);
const RUSH_WINDOW_MAX: Duration = Duration::from_secs(3);

/// How often absent members are reviewed.
pub(super) const REVIEW_INTERVAL: Duration = Duration::from_secs(2);

/// How long a new coordinator waits for a member that it knows only by name.
pub(super) const UNKNOWN_MEMBER_WAIT: Duration = Duration::from_secs(30);

impl ActiveTerm<'_> {
    /// Schedules a review of a member whose state has changed, if this node is the coordinator.
    pub(crate) fn schedule_review(&mut self, name: &Name, cx: &mut RoleContext<'_>) {
        self.term.review.insert(name.clone());
        cx.set_timer(Timer::Govern, cx.now);
    }

    pub(crate) fn on_needed(&mut self, name: &Name, cx: &mut RoleContext<'_>) {
        let wait = cx.config.readmission;
        self.term.arbitration.hasten_readmission(name, wait, cx.now);
        cx.set_timer(Timer::Govern, cx.now);
    }

    /// A ledger of this member has no copy, because no other member is in the view.
    pub(crate) fn on_holder_needed(&mut self, cx: &mut RoleContext<'_>) {
        if !std::mem::replace(&mut self.term.needs_holder, true) {
            self.term.review.extend(self.term.absent.iter().cloned());
            cx.set_timer(Timer::Govern, cx.now);
        }
    }

    pub(super) fn review_members(&mut self, cx: &mut RoleContext<'_>) {
        let mut names = std::mem::take(&mut self.term.review);
        if self.term.next_review <= cx.now {
            self.term.next_review = cx.now + REVIEW_INTERVAL;
            names.extend(self.term.absent.iter().cloned());
        }
        for name in self.term.flapping.take_due(cx.now) {
            cx.emit(Output::Probe { name });
        }
        for name in names {
            self.review(&name, cx);
        }
    }

    pub(super) fn review(&mut self, name: &Name, cx: &mut RoleContext<'_>) {
        let Some(roster) = self.learner.roster() else {
            return;
        };
        let entry = roster.entry(name.as_str()).cloned();
        let removals = roster
            .removal(name.as_str())
            .map(|removal| removal.removals)
            .or(entry.as_ref().map(|entry| entry.removals));
        let held = cx.members.get(name.as_str()).map(|member| {
            let held = &member.statement;
            let record = &held.record;
            (held.status, record.instance, record.returns)
        });
        let by_itself = cx.left_directly(name);
        let condemned =
            held.is_some_and(|(_, instance, _)| roster.is_condemned(name.as_str(), instance));
        let since = self.term.since;
        let unheard_of = cx.now.since(since)
            >= UNKNOWN_MEMBER_WAIT.max(cx.config.outage_tolerance + REVIEW_INTERVAL);
        let is_present = matches!(held, Some((Status::Alive | Status::Suspect, ..)));
        let is_ahead = is_present && self.pass_abandoned_epoch(name, cx);
        let mut absent = false;
        match (held, entry) {
            (Some((Status::Alive | Status::Suspect, instance, _)), Some(entry))
                if entry.instance == instance => {}
            (Some((Status::Alive | Status::Suspect, ..)), _) if condemned => {}
            (Some((status @ (Status::Alive | Status::Suspect), instance, returns)), entry) => {
                let removals = removals.unwrap_or(0);
                if self.may_be_of_another_history(name, entry.is_some(), cx)
                    || entry.is_none() && is_ahead && self.awaits_epoch(name, cx)
                {
                    absent = true;
                } else if status == Status::Alive {
                    // Keep reviewing a returning member: arbitration may drop it as unreachable,
                    // and it may respond again later.
                    absent = returns > 0;
                    self.on_newcomer(name, instance, returns, removals, entry.is_some(), cx);
                } else if entry.is_none() {
                    // One of its buddies cannot reach it, so its readmission wait restarts.
                    self.term.arbitration.on_gone(name, cx.now);
                }
            }
            (Some((Status::Left, instance, _)), Some(entry))
                if entry.instance <= instance && by_itself =>
            {
                self.queue_urgent(Change::Left {
                    name: name.clone(),
                    instance: entry.instance,
                });
            }
            (Some((Status::Unreachable | Status::Left, instance, _)), Some(entry)) => {
                absent = true;
                if instance > entry.instance || instance < entry.instance && unheard_of {
                    // Either a newer instance came and went without being admitted, or this node
                    // never saw the instance in the view. Probe for it at the other instance's
                    // address.
                    let me = cx.me.name.clone();
                    let silence = ProbeFailure::CutOff;
                    self.on_report(name, entry.instance, &me, silence, 0, cx);
                } else if instance == entry.instance {
                    cx.emit(Output::Probe { name: name.clone() });
                }
            }
            (None, Some(entry)) => {
                absent = true;
                if unheard_of {
                    let me = cx.me.name.clone();
                    let silence = ProbeFailure::CutOff;
                    self.on_report(name, entry.instance, &me, silence, 0, cx);
                }
            }
            (Some((Status::Unreachable | Status::Left, ..)) | None, None) => {}
        }
        self.review_retirement(name, cx);
        if !is_present {
            self.term.prospects.forget(name);
        }
        if absent || is_ahead {
            self.term.absent.insert(name.clone());
        } else {
            self.term.absent.remove(name);
        }
    }

    /// Handles a live instance that is not in the view yet.
    fn on_newcomer(
        &mut self,
        name: &Name,
        instance: Instance,
        returns: u32,
        removals: u8,
        replaces: bool,
        cx: &mut RoleContext<'_>,
    ) {
        let member = cx.members.get(name.as_str());
        if member.is_some_and(|member| !cx.can_send(member.statement.record.addr)) {
            // The coordinator cannot send to that address, so it could never check on the member.
            return;
        }
        let crowd = self
            .learner
            .roster()
            .map_or(0, |roster| roster.entries().len() / 8);
        if *name == cx.me.name {
            // A majority of the voters can reach the coordinator, so it needs no checks.
            return self.queue_urgent(Change::Up {
                name: name.clone(),
                instance,
                removals,
            });
        }
        if returns > 0 {
            // A removed process that is still running waits for readmission (design: Verdicts).
            let removals = removals.max(1);
            if self
                .term
                .arbitration
                .on_candidate(name, instance, removals, cx.now)
            {
                self.plan_probes(name, cx);
            }
            if self.term.needs_holder {
                let arbitration = &mut self.term.arbitration;
                arbitration.hasten_readmission(name, Duration::ZERO, cx.now);
            }
            return;
        }
        if replaces {
            return self.queue_urgent(Change::Up {
                name: name.clone(),
                instance,
                removals: 0,
            });
        }
        if self.term.newcomers.insert(name.clone(), instance) == Some(instance) {
            return;
        }
        match &mut self.term.window {
            Some(window) => {
                window.fresh += 1;
                if window.fresh > crowd.max(8) {
                    window.fresh = 0;
                    let longest = window.first + BATCH_WINDOW_MAX;
                    window.until = (cx.now + 2 * BATCH_WINDOW).min(longest).max(window.until);
                }
            }
            None => {
                self.term.window = Some(Window {
                    first: cx.now,
                    until: cx.now + first_window(cx),
                    fresh: 1,
                });
            }
        }
    }
}

fn first_window(cx: &RoleContext<'_>) -> Duration {
    let members = u32::try_from(cx.members.present()).unwrap_or(u32::MAX);
    match cx.members.has_rush(cx.now) {
        true => RUSH_WINDOW_PER_MEMBER
            .saturating_mul(members)
            .min(RUSH_WINDOW_MAX),
        false => BATCH_WINDOW,
    }
}
