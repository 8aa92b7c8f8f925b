//! This node's local apps, and the events about the apps of all members.
//!
//! An app counts as running while its member's record says so, and that member's instance has not
//! ended by a leave message or a verdict. A change in either is turned into events here.

use std::sync::Arc;

use hashbrown::HashSet;

use super::{Lifecycle, Node};
use crate::agreement::Verdict;
use crate::agreement::VisibleState;
use crate::event::{AppDownCause, EventKind, MemberInfo, State};
use crate::members::{
    App, AppChange, AppError, AppHealth, AppState, Apps, Attachment, Ending, Instance, MemberId,
    Record,
};
use crate::time::Time;

/// Bookkeeping for the local apps, in addition to their published states.
#[derive(Clone, Debug, Default)]
pub(super) struct Attachments {
    last: Attachment,
    /// The apps that have ended, oldest first, which is the order of eviction.
    ended: Vec<Arc<str>>,
}

/// The state of a member with apps before a view change, to be compared afterwards.
#[derive(Clone, Copy, Debug)]
pub(super) struct AppStand {
    id: MemberId,
    instance: Instance,
    over: bool,
}

impl Node {
    /// This node's apps. See the example of [`Node::attach`].
    pub fn apps(&self) -> &Apps {
        &self.me.apps
    }

    /// Attaches a local app. On error, nothing changes.
    ///
    /// ```
    /// # use muster_swim::{Config, Identity, Instance, Memory, Name, Node, Tags, Time, VoterKey};
    /// # fn drain(node: &mut Node) {
    /// #     while node.poll_transmit(&mut Vec::new()).is_some() {}
    /// #     while node.poll_action().is_some() {}
    /// #     while node.poll_event().is_some() {}
    /// # }
    /// # let identity = Identity {
    /// #     cluster: Name::new("example")?,
    /// #     name: Name::new("anna")?,
    /// #     addr: "10.0.0.1:7946".parse()?,
    /// #     instance: Instance(1),
    /// #     tags: Tags::default(),
    /// # };
    /// # let memory = Memory::volatile(VoterKey::from_seed(&[7; 32]));
    /// # let mut node = Node::new(Config::lan(), identity, memory, 1, Time::ZERO)?;
    /// # let mut now = Time::ZERO;
    /// # while node.mark().is_none() {
    /// #     now = node.poll_timeout().map_or(now, |deadline| deadline.at);
    /// #     node.handle_timeout(now);
    /// #     drain(&mut node);
    /// # }
    /// use muster_swim::{AppHealth, Ending};
    ///
    /// let attachment = node.attach("shop", now)?;
    /// drain(&mut node);
    /// node.report_app("shop", AppHealth::Warning, "the disk is nearly full", now)?;
    /// drain(&mut node);
    /// node.end_app("shop", Some(attachment), Ending::Exited { status: 0 }, now)?;
    /// drain(&mut node);
    /// assert!(node.apps().get("shop").is_some_and(|app| !app.is_up()));
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    pub fn attach(&mut self, app: &str, now: Time) -> Result<Attachment, AppError> {
        self.attach_as(app, AppHealth::Passing, "", now)
    }

    pub(super) fn attach_as(
        &mut self,
        app: &str,
        health: AppHealth,
        note: &str,
        now: Time,
    ) -> Result<Attachment, AppError> {
        self.enter(now);
        match self.lifecycle {
            Lifecycle::Joining | Lifecycle::Member => {}
            Lifecycle::Leaving | Lifecycle::Left | Lifecycle::Removed => {
                return Err(AppError::Leaving);
            }
        }
        if self.me.apps.get(app).is_some_and(App::is_up) {
            return Err(AppError::Attached(app.to_owned()));
        }
        let attachment = Attachment(self.attachments.last.0 + 1);
        let note = note.into();
        let state = AppState::Up { health, note };
        self.put_app(app, App { attachment, state }, now)?;
        self.attachments.last = attachment;
        Ok(attachment)
    }

    /// Sets an app's health. On error, nothing changes. See the example of [`Node::attach`].
    pub fn report_app(
        &mut self,
        app: &str,
        health: AppHealth,
        note: &str,
        now: Time,
    ) -> Result<(), AppError> {
        self.enter(now);
        let attachment = self.running(app, None)?;
        let note = note.into();
        let state = AppState::Up { health, note };
        self.put_app(app, App { attachment, state }, now)
    }

    /// Marks an app as ended: the given attachment, or the current one if `None`. On error, nothing
    /// changes. See the example of [`Node::attach`].
    pub fn end_app(
        &mut self,
        app: &str,
        attachment: Option<Attachment>,
        ending: Ending,
        now: Time,
    ) -> Result<(), AppError> {
        self.enter(now);
        let attachment = self.running(app, attachment)?;
        let state = AppState::Down(ending);
        self.put_app(app, App { attachment, state }, now)?;
        self.leave_ledger_behind(attachment);
        Ok(())
    }

    /// The attachment of a running app. Fails if `asked` names a different one.
    fn running(&self, app: &str, asked: Option<Attachment>) -> Result<Attachment, AppError> {
        let held = self.me.apps.get(app).filter(|held| held.is_up());
        let held = held.map(|held| held.attachment);
        let held = held.filter(|held| asked.is_none_or(|asked| asked == *held));
        held.ok_or_else(|| AppError::NotAttached(app.to_owned()))
    }

    /// Publishes an app's new state, evicting the oldest ended apps if there is no room.
    fn put_app(&mut self, name: &str, app: App, now: Time) -> Result<(), AppError> {
        let is_down = !app.is_up();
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
        if is_down {
            ended.push(name.into());
        }
        self.attachments.ended = ended;
        let lives = match self.lifecycle {
            Lifecycle::Joining | Lifecycle::Member => true,
            Lifecycle::Leaving | Lifecycle::Left | Lifecycle::Removed => false,
        };
        // The record no longer changes once the node is leaving.
        if lives && apps != self.me.apps {
            self.me.apps = apps;
            self.publish_urgently(now);
        }
        Ok(())
    }

    /// Emits the app events for a change of this node's own record from `before`.
    pub(super) fn tell_own_apps(&mut self, before: &MemberInfo, now: Time) {
        if before.apps.is_empty() && self.me.apps.is_empty() {
            return;
        }
        let me = self.me();
        if before.instance == me.instance {
            return self.tell_app_turns(before.apps.changes(&me.apps), &me, now);
        }
        let cause = match before.verdict {
            Some(Verdict::Dead) => AppDownCause::MemberDead,
            Some(Verdict::Left) => AppDownCause::MemberLeft,
            Some(Verdict::Up) | None => {
                let instance = me.instance;
                AppDownCause::MemberReplaced { instance }
            }
        };
        self.tell_apps_gone(before, cause, now);
        self.tell_apps_up(&me, now);
    }

    /// Emits `AppDown` for the apps of the instance `old`, which `instance` has replaced.
    pub(super) fn tell_apps_replaced(&mut self, old: &MemberInfo, instance: Instance, now: Time) {
        if !is_over(old.state) {
            let cause = AppDownCause::MemberReplaced { instance };
            self.tell_apps_gone(old, cause, now);
        }
    }

    /// Emits the app events for a member's current instance. `before` is its previous record, and
    /// whether the instance had already ended.
    pub(super) fn tell_apps(
        &mut self,
        before: Option<(&Record, bool)>,
        info: &MemberInfo,
        now: Time,
    ) {
        let had = before.is_some_and(|(record, _)| !record.apps.is_empty());
        if !had && info.apps.is_empty() {
            return;
        }
        let over = is_over(info.state);
        match before {
            Some((_, true)) if over => {}
            Some((record, false)) => {
                self.tell_app_turns(record.apps.changes(&info.apps), info, now);
                if over {
                    self.tell_apps_gone(info, self.end_of(info), now);
                }
            }
            Some((_, true)) | None => {
                if !over {
                    self.tell_apps_up(info, now);
                }
            }
        }
    }

    /// Selects the members that have apps from those whose state may change. Duplicates are
    /// dropped, because a cut can name a member more than once.
    pub(super) fn app_stands(&self, stands: &[VisibleState]) -> Vec<AppStand> {
        let mut seen = HashSet::new();
        let stand = |stand: &VisibleState| {
            let record = &self.table.member(stand.id).statement.record;
            (!record.apps.is_empty() && seen.insert(stand.id)).then(|| AppStand {
                id: stand.id,
                instance: record.instance,
                over: is_over(stand.state),
            })
        };
        stands.iter().filter_map(stand).collect()
    }

    /// Emits the app events for the members whose verdict has changed since `before`.
    pub(super) fn tell_apps_after(&mut self, before: Vec<AppStand>, now: Time) {
        for stand in before {
            let info = self.describe(self.table.info(self.table.member(stand.id)));
            let over = is_over(info.state);
            // This node reports its own apps when it starts the instance that follows a verdict.
            if over == stand.over || info.is_self || info.instance != stand.instance {
                continue;
            }
            if over {
                self.tell_apps_gone(&info, self.end_of(&info), now);
            } else {
                self.tell_apps_up(&info, now);
            }
        }
    }

    /// Emits `AppDown` for all running apps of an instance that has ended.
    pub(super) fn tell_apps_gone(&mut self, member: &MemberInfo, cause: AppDownCause, now: Time) {
        for (app, state) in member.apps.running() {
            let kind = EventKind::AppDown {
                app: Arc::clone(app),
                attachment: state.attachment,
                cause,
            };
            self.tell(member.clone(), kind, now);
        }
    }

    fn tell_apps_up(&mut self, member: &MemberInfo, now: Time) {
        for (app, state) in member.apps.running() {
            let kind = EventKind::AppUp {
                app: Arc::clone(app),
                as_was: state.clone(),
            };
            self.tell(member.clone(), kind, now);
        }
    }

    fn tell_app_turns(&mut self, turns: Vec<AppChange>, member: &MemberInfo, now: Time) {
        for turn in turns {
            let kind = match turn {
                AppChange::Up(app, as_was) => EventKind::AppUp { app, as_was },
                AppChange::Down(app, attachment, ending) => EventKind::AppDown {
                    app,
                    attachment,
                    cause: ending.map_or(AppDownCause::Unknown, AppDownCause::Ended),
                },
                AppChange::Health(app, is_now) => EventKind::AppHealth { app, is_now },
            };
            self.tell(member.clone(), kind, now);
        }
    }

    /// Why the apps of an ended instance are down.
    fn end_of(&self, member: &MemberInfo) -> AppDownCause {
        let roster = self.replica.roster();
        let standing = roster.and_then(|roster| roster.standing(member.name.as_str()));
        match standing.map(|standing| standing.instance) {
            Some(instance) if instance > member.instance => {
                AppDownCause::MemberReplaced { instance }
            }
            Some(_) | None if member.state == State::Left => AppDownCause::MemberLeft,
            Some(_) | None => AppDownCause::MemberDead,
        }
    }
}

/// Whether an instance in this state has ended, and its apps with it.
pub(super) fn is_over(state: State) -> bool {
    match state {
        State::Dead | State::Left => true,
        State::Alive | State::Suspect | State::Degraded | State::Unreachable => false,
    }
}
