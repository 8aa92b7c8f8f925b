//! This member's apps, and the events about every member's.
//!
//! An app counts as running while its member's record says so, and neither a leave message nor a
//! verdict has ended that instance. Each change of either is reported once.

use std::sync::Arc;

use hashbrown::HashSet;

use super::{Context, Membership};
use crate::agreement::{Replica, VisibleState};
use crate::effect::Change;
use crate::event::{AppDownCause, EventKind, MemberInfo, State};
use crate::history::Verdict;
use crate::members::{
    App, AppChange, AppError, AppHealth, AppState, Apps, Attachment, Ending, Instance, MemberId,
    Record,
};

/// What this node keeps of its own apps besides their states.
#[derive(Clone, Debug, Default)]
pub(super) struct Attachments {
    last: Attachment,
    /// The apps that have ended, oldest first. They are evicted in this order.
    ended: Vec<Arc<str>>,
}

/// A member with apps, before a change of the view.
#[derive(Clone, Copy, Debug)]
pub(super) struct AppsBefore {
    id: MemberId,
    instance: Instance,
    was_over: bool,
}

impl Membership {
    pub(crate) fn attach(
        &mut self,
        app: &str,
        health: AppHealth,
        note: &str,
        cx: &mut Context<'_>,
    ) -> Result<Attachment, AppError> {
        if !self.stays(cx) {
            return Err(AppError::Leaving);
        }
        if self.me.apps.get(app).is_some_and(App::is_up) {
            return Err(AppError::Attached(app.to_owned()));
        }
        let attachment = Attachment(self.attachments.last.0 + 1);
        let state = AppState::Up {
            health,
            note: note.into(),
        };
        self.put_app(app, App { attachment, state }, cx)?;
        self.attachments.last = attachment;
        Ok(attachment)
    }

    pub(crate) fn report_app(
        &mut self,
        app: &str,
        health: AppHealth,
        note: &str,
        cx: &mut Context<'_>,
    ) -> Result<(), AppError> {
        let attachment = self.attachment_of(app, None)?;
        let state = AppState::Up {
            health,
            note: note.into(),
        };
        self.put_app(app, App { attachment, state }, cx)
    }

    pub(crate) fn end_app(
        &mut self,
        app: &str,
        attachment: Option<Attachment>,
        ending: Ending,
        cx: &mut Context<'_>,
    ) -> Result<(), AppError> {
        let attachment = self.attachment_of(app, attachment)?;
        let state = AppState::Down(ending);
        self.put_app(app, App { attachment, state }, cx)?;
        cx.emit(Change::AppGone(attachment));
        Ok(())
    }

    /// The attachment of a running app, if it is the `expected` one.
    fn attachment_of(
        &self,
        app: &str,
        expected: Option<Attachment>,
    ) -> Result<Attachment, AppError> {
        let held = self.me.apps.get(app).filter(|held| held.is_up());
        let held = held.map(|held| held.attachment);
        let held = held.filter(|held| expected.is_none_or(|expected| expected == *held));
        held.ok_or_else(|| AppError::NotAttached(app.to_owned()))
    }

    /// Publishes the state of an app. Apps that have ended make room if necessary.
    fn put_app(&mut self, name: &str, app: App, cx: &mut Context<'_>) -> Result<(), AppError> {
        let mut ended = self.attachments.ended.clone();
        ended.retain(|old| &**old != name);
        let mut kept = self.me.apps.clone();
        let apps = loop {
            match kept.with(name, app.clone()) {
                Ok(apps) => break apps,
                Err(AppError::TooMany | AppError::TooLarge) if !ended.is_empty() => {
                    kept = kept.without(&ended.remove(0));
                }
                Err(error) => return Err(error),
            }
        };
        if !app.is_up() {
            ended.push(name.into());
        }
        self.attachments.ended = ended;
        // The record of a leaving member is final.
        if self.stays(cx) && apps != self.me.apps {
            self.me.apps = apps;
            self.publish_urgently(cx);
        }
        Ok(())
    }

    /// This member has published a new record.
    pub(super) fn report_own_apps(&self, before: &MemberInfo, cx: &mut Context<'_>) {
        if before.apps.is_empty() && self.me.apps.is_empty() {
            return;
        }
        let me = self.own_info(cx.agreed);
        if before.instance == me.instance {
            return report_differences(&before.apps, &me, cx);
        }
        let cause = match before.verdict {
            Some(Verdict::Dead) => AppDownCause::MemberDead,
            Some(Verdict::Left) => AppDownCause::MemberLeft,
            Some(Verdict::Up) | None => AppDownCause::MemberReplaced {
                instance: me.instance,
            },
        };
        report_all_down(before, cause, cx);
        report_all_up(&me, cx);
    }

    /// Those of the members that have apps, each once: a cut may name a member several times.
    pub(super) fn apps_before(&self, members: &[VisibleState]) -> Vec<AppsBefore> {
        let mut seen = HashSet::new();
        let with_apps = |before: &VisibleState| {
            let record = &self.table.member(before.id).statement.record;
            (!record.apps.is_empty() && seen.insert(before.id)).then(|| AppsBefore {
                id: before.id,
                instance: record.instance,
                was_over: is_over(before.state),
            })
        };
        members.iter().filter_map(with_apps).collect()
    }

    /// The view has changed.
    pub(super) fn report_apps_since(&self, members: Vec<AppsBefore>, cx: &mut Context<'_>) {
        for before in members {
            let info = self.describe(self.table.member(before.id), cx.agreed);
            // This node's own apps are reported when its next instance begins.
            if is_over(info.state) == before.was_over
                || info.is_self
                || info.instance != before.instance
            {
                continue;
            }
            match before.was_over {
                true => report_all_up(&info, cx),
                false => report_all_down(&info, down_cause(&info, cx.agreed), cx),
            }
        }
    }
}

/// A member's entry has changed. `before` is the previous record of the same instance, and whether
/// that was over.
pub(super) fn report_change(
    before: Option<(&Record, bool)>,
    member: &MemberInfo,
    cx: &mut Context<'_>,
) {
    let is_over = is_over(member.state);
    match before {
        Some((record, false)) if !record.apps.is_empty() || !member.apps.is_empty() => {
            report_differences(&record.apps, member, cx);
            if is_over {
                report_all_down(member, down_cause(member, cx.agreed), cx);
            }
        }
        Some((_, true)) | None if !is_over => report_all_up(member, cx),
        Some(_) | None => {}
    }
}

pub(super) fn report_all_down(member: &MemberInfo, cause: AppDownCause, cx: &mut Context<'_>) {
    for (app, state) in member.apps.running() {
        let (app, attachment) = (Arc::clone(app), state.attachment);
        cx.report(
            member.clone(),
            EventKind::AppDown {
                app,
                attachment,
                cause,
            },
        );
    }
}

fn report_all_up(member: &MemberInfo, cx: &mut Context<'_>) {
    for (app, state) in member.apps.running() {
        let (app, as_was) = (Arc::clone(app), state.clone());
        cx.report(member.clone(), EventKind::AppUp { app, as_was });
    }
}

fn report_differences(before: &Apps, member: &MemberInfo, cx: &mut Context<'_>) {
    for difference in before.changes(&member.apps) {
        let kind = match difference {
            AppChange::Up(app, as_was) => EventKind::AppUp { app, as_was },
            AppChange::Down(app, attachment, ending) => EventKind::AppDown {
                app,
                attachment,
                cause: ending.map_or(AppDownCause::Unknown, AppDownCause::Ended),
            },
            AppChange::Health(app, is_now) => EventKind::AppHealth { app, is_now },
        };
        cx.report(member.clone(), kind);
    }
}

/// Why the apps of an instance that is over are down.
fn down_cause(member: &MemberInfo, agreed: &Replica) -> AppDownCause {
    match agreed.admitted_instance(&member.name) {
        Some(instance) if instance > member.instance => AppDownCause::MemberReplaced { instance },
        Some(_) | None if member.state == State::Left => AppDownCause::MemberLeft,
        Some(_) | None => AppDownCause::MemberDead,
    }
}

/// Whether an instance in this state has ended, and its apps with it.
pub(super) fn is_over(state: State) -> bool {
    match state {
        State::Dead | State::Left => true,
        State::Alive | State::Suspect | State::Degraded | State::Unreachable => false,
    }
}
