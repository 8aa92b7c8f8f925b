//! What was reported about the apps of one member.

use std::collections::BTreeMap;

use super::Change;
use crate::shapes::{App, Details, Event, Member};

/// The apps that were reported as up, each with its member's instance.
#[derive(Debug, Default)]
pub(super) struct ReportedApps(BTreeMap<String, (u64, App)>);

impl ReportedApps {
    pub(super) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Notes an event about an app, and returns whether it is new.
    pub(super) fn on_event(&mut self, event: &Event, changes: &mut Vec<Change>) -> bool {
        let (Some(name), Some(attachment)) = (&event.details.app, event.details.attachment) else {
            return true;
        };
        if event.kind == "app-down" {
            let ended = (event.member.instance, attachment);
            self.0
                .retain(|known, (of, app)| known != name || (*of, app.attachment) != ended);
            return true;
        }
        let app = App {
            state: "up".into(),
            attachment,
            health: event.details.health.clone(),
            note: event.details.note.clone(),
            ..App::default()
        };
        self.end_replaced(&event.member, changes);
        self.update(&event.member, name, &app, changes);
        changes.pop_if(|last| event.kind == last.kind).is_some()
    }

    /// Reports the differences from a listed member, except for the apps that it lacks.
    pub(super) fn on_listed(&mut self, member: &Member, changes: &mut Vec<Change>) {
        self.end_replaced(member, changes);
        for (name, app) in &member.apps {
            self.update(member, name, app, changes);
        }
    }

    /// Whether the member's entry has all running apps. Some may reach an agent after the entry.
    pub(super) fn are_listed(&self, member: &Member) -> bool {
        self.0.keys().all(|name| member.apps.contains_key(name))
    }

    /// Reports the end of the apps whose name and instance match.
    pub(super) fn end(
        &mut self,
        member: &Member,
        cause: &'static str,
        matches: impl Fn(&str, u64) -> bool,
        changes: &mut Vec<Change>,
    ) {
        self.0.retain(|name, (instance, app)| {
            let has_ended = matches(name, *instance);
            if has_ended {
                let member = Member {
                    instance: *instance,
                    ..member.clone()
                };
                changes.push(change("app-down", &member, name, &ended(app, cause)));
            }
            !has_ended
        });
    }

    fn end_replaced(&mut self, member: &Member, changes: &mut Vec<Change>) {
        self.end(
            member,
            "member-replaced",
            |_, of| of != member.instance,
            changes,
        );
    }

    fn update(&mut self, member: &Member, name: &str, app: &App, changes: &mut Vec<Change>) {
        let mut known = self.0.remove(name).map(|(_, known)| known);
        if let Some(earlier) = known.take_if(|known| known.attachment != app.attachment) {
            changes.push(change(
                "app-down",
                member,
                name,
                &ended(&earlier, "unknown"),
            ));
        }
        let is_up = app.state == "up";
        let kind = match known {
            None => is_up.then_some("app-up"),
            Some(known) if is_up => (known != *app).then_some("app-health"),
            Some(_) => Some("app-down"),
        };
        changes.extend(kind.map(|kind| change(kind, member, name, app)));
        if is_up {
            self.0
                .insert(name.to_owned(), (member.instance, app.clone()));
        }
    }
}

/// The entry of an app after it has ended.
pub(super) fn ended(app: &App, cause: &'static str) -> App {
    App {
        state: "down".into(),
        attachment: app.attachment,
        ended: Some(cause.into()),
        ..App::default()
    }
}

fn change(kind: &'static str, member: &Member, name: &str, app: &App) -> Change {
    let details = Details {
        app: Some(name.to_owned()),
        attachment: Some(app.attachment),
        health: app.health.clone(),
        note: app.note.clone(),
        cause: app.ended.clone(),
        status: app.status,
        signal: app.signal.clone(),
        ..Details::default()
    };
    Change {
        kind,
        member: member.clone(),
        details,
    }
}
