//! The events that follow from a change of a member's entry.

use super::{Context, Membership, apps, with_verdict};
use crate::agreed_state::{Verdict, View};
use crate::members::{Apps, Instance, MemberId, Statement, Status};
use crate::runtime::{AppDownCause, DeadCause, EventKind, MemberInfo, State, UnreachableCause};

impl Membership {
    /// Reports the difference between `before` and what the table now holds.
    pub(super) fn report_change(
        &self,
        id: MemberId,
        before: Option<Statement>,
        cause: Option<UnreachableCause>,
        cx: &mut Context<'_>,
    ) {
        let member = self.table.member(id);
        let info = self.describe(member, cx.agreed);
        if let Some(old) = before
            .as_ref()
            .filter(|old| old.record.instance != info.instance)
        {
            report_superseded(old, self.all_apps(&old.record), info.instance, cx);
        }
        let held = before.filter(|before| before.record.instance == info.instance);
        let held_status = held.as_ref().map(|held| held.status);
        let is_updated = held
            .as_ref()
            .is_some_and(|held| held.record.tags != info.tags || held.record.addr != info.addr);
        let verdict = match info.verdict {
            Some(Verdict::Dead) => Some(EventKind::Dead {
                cause: DeadCause::Unknown,
            }),
            Some(Verdict::Left) => Some(EventKind::Left),
            Some(Verdict::Up) | None => None,
        };
        let is_removed = verdict.is_some();
        let unreachable = |cause| Some(EventKind::Unreachable { cause });
        let updated = is_updated.then_some(EventKind::Updated);
        // While the voters consider it unreachable, this node's own opinion changes nothing.
        let is_agreed = held_status.is_some_and(|status| status != Status::Left)
            && cx.agreed.is_unreachable(info.name.as_str(), info.instance);
        let (first, second) = match member.statement.status {
            Status::Alive | Status::Unreachable if is_agreed => (updated, None),
            Status::Alive if info.state == State::Unreachable => {
                (unreachable(UnreachableCause::Verdict), None)
            }
            Status::Alive if held_status != Some(Status::Alive) && !has_loss(&member.statement) => {
                (Some(EventKind::Reachable), updated)
            }
            Status::Alive => (
                loss_event(held.as_ref(), &info, &member.statement, cx),
                updated,
            ),
            Status::Unreachable if held_status == Some(Status::Unreachable) => (updated, None),
            Status::Unreachable => {
                let by = self.me.name.clone();
                (
                    verdict.or(unreachable(cause.unwrap_or(UnreachableCause::Told { by }))),
                    None,
                )
            }
            // The verdict on a known instance was reported when it was applied.
            Status::Left if held.is_some() && is_removed => (None, None),
            Status::Left => (verdict.or(unreachable(UnreachableCause::Goodbye)), None),
            Status::Suspect => (None, None),
        };
        for kind in first.into_iter().chain(second) {
            cx.report(info.clone(), kind);
        }
        if held.is_none() {
            self.report_earlier_verdicts(&info, cx);
        }
        let was_over = |held: &Statement| is_removed || held.status == Status::Left;
        let held = held
            .as_ref()
            .map(|held| (self.all_apps(&held.record), was_over(held)));
        apps::report_change(held, &info, cx);
    }

    /// Reports what was agreed about an instance before its record arrived.
    fn report_earlier_verdicts(&self, info: &MemberInfo, cx: &mut Context<'_>) {
        if info.verdict == Some(Verdict::Up) {
            cx.report(info.clone(), EventKind::Up);
        }
        if cx.agreed.coordinator_name(&self.around(cx)).as_ref() == Some(&info.name) {
            cx.report(info.clone(), EventKind::CoordinatorChanged);
        }
    }
}

fn has_loss(statement: &Statement) -> bool {
    statement.state() == State::Degraded
}

/// The event for a member that has become degraded for its loss, or has recovered from that.
fn loss_event(
    before: Option<&Statement>,
    info: &MemberInfo,
    after: &Statement,
    cx: &Context<'_>,
) -> Option<EventKind> {
    let entry = cx
        .agreed
        .roster()
        .and_then(|roster| roster.entry(info.name.as_str()));
    let is_marked = entry.is_some_and(|entry| entry.instance == info.instance && entry.is_marked);
    let was_degraded =
        before.is_some_and(|held| has_loss(held) || is_marked && held.status == Status::Alive);
    if info.state == State::Degraded && has_loss(after) && !was_degraded {
        Some(EventKind::Degraded { evidence: None })
    } else {
        (info.state == State::Alive && was_degraded).then_some(EventKind::Reachable)
    }
}

/// Reports the end of an instance that a newer one has replaced in the table.
fn report_superseded(old: &Statement, apps: Apps, instance: Instance, cx: &mut Context<'_>) {
    if old.status == Status::Left {
        return;
    }
    let record = &old.record;
    let info = MemberInfo {
        name: record.name.clone(),
        addr: record.addr,
        instance: record.instance,
        incarnation: record.incarnation,
        state: State::Unreachable,
        since: cx.now,
        tags: record.tags.clone(),
        apps,
        is_self: false,
        rtt: None,
        verdict: None,
        view: View(0),
        voter: false,
    };
    let info = with_verdict(info, cx.agreed);
    let was_reported = cx
        .agreed
        .is_unreachable(record.name.as_str(), record.instance);
    if old.status.is_present() && !was_reported && info.state == State::Unreachable {
        let cause = UnreachableCause::Superseded { instance };
        cx.report(info.clone(), EventKind::Unreachable { cause });
    }
    if !apps::is_over(info.state) {
        apps::report_all_down(&info, AppDownCause::MemberReplaced { instance }, cx);
    }
}
