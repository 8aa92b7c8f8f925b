//! Attaches and ends this member's apps, and reports their health.

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::task::Waker;

use muster_swim::{
    App, AppError, AppHealth, AppState, Attachment, Ending, LedgerHistory, Node, Time, limits,
};

use crate::agent::command::{AppCommand, Attached, CommandError, Outcome};
use crate::agent::handle::{Feature, Handle};

/// The state of an attached app that its client carries over a restart of the agent.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct AppSnapshot {
    pub(crate) health: AppHealth,
    pub(crate) note: String,
    pub(crate) is_draining: bool,
    pub(crate) ledger: LedgerHistory,
}

/// The clients that attach their apps again after a restart.
#[derive(Default)]
struct Resumers {
    /// For each app, the snapshot that its client knows, and the task that sends the next.
    watching: BTreeMap<String, (AppSnapshot, Waker)>,
}

impl AppSnapshot {
    /// `None` unless this attachment is up.
    pub(crate) fn of(node: &Node, app: &str, attachment: Attachment) -> Option<AppSnapshot> {
        let held = node.apps().get(app);
        let held = held.filter(|held| held.attachment == attachment)?;
        let AppState::Up { health, note } = &held.state else {
            return None;
        };
        // A service's health also depends on its check, which the next agent runs itself.
        let (health, note, is_draining) = node.own_report(app).unwrap_or((*health, note, false));
        Some(AppSnapshot {
            health,
            note: note.to_owned(),
            is_draining,
            ledger: node.ledger_history(app).unwrap_or_default(),
        })
    }

    fn is_current(&self, node: &Node, app: &str) -> bool {
        let report = (self.health, self.note.as_str(), self.is_draining);
        node.own_report(app).is_none_or(|current| current == report)
            && (self.ledger.member.is_none()
                || node.ledger_history(app).as_ref() == Some(&self.ledger))
    }
}

impl Feature for Resumers {
    /// Wakes the tasks whose snapshot has changed in a way that no event may report.
    fn deliver(&mut self, handle: &Handle) {
        self.watching.retain(|app, (known, waker)| {
            let is_up = handle.read(|node| node.apps().get(app).is_some_and(App::is_up));
            let is_same = is_up && handle.read(|node| known.is_current(node, app));
            if !is_same {
                waker.wake_by_ref();
            }
            is_same
        });
    }
}

impl Handle {
    /// Attaches an app with the state that it had before the agent restarted.
    pub(crate) async fn resume_app(
        &self,
        app: String,
        snapshot: AppSnapshot,
    ) -> Result<Attached, CommandError> {
        let resume = move |handle: &Handle, now| {
            let attachment = with_note(&snapshot.note, |note| {
                let ledger = snapshot.ledger.clone();
                handle.change(|node| node.resume_app(&app, snapshot.health, note, ledger, now))
            })?;
            Ok(attached(app, attachment, handle))
        };
        self.run_in_loop(resume).await
    }

    /// Wakes a task once the snapshot of `app` differs from `known`.
    pub(crate) fn watch_app(&self, app: &str, known: &AppSnapshot, waker: &Waker) {
        let watcher = (known.clone(), waker.clone());
        self.feature::<Resumers>()
            .watching
            .insert(app.to_owned(), watcher);
    }
}

impl AppCommand {
    /// Applies the command to the node.
    pub(crate) fn apply(self, handle: &Handle, now: Time) -> Result<Outcome, CommandError> {
        match self {
            AppCommand::Attach { app } => {
                let attachment = handle.change(|node| node.attach(&app, now))?;
                Ok(Outcome::Attached(attached(app, attachment, handle)))
            }
            AppCommand::End {
                app,
                attachment,
                ending,
            } => {
                handle.change(|node| node.end_app(&app, attachment, ending, now))?;
                Ok(Outcome::Done)
            }
            AppCommand::Report { app, health, note } => {
                let report =
                    |note: &str| handle.change(|node| node.report_app(&app, health, note, now));
                with_note(&note, report)?;
                Ok(Outcome::Done)
            }
        }
    }
}

pub(super) fn attached(app: String, attachment: Attachment, handle: &Handle) -> Attached {
    let name = app.clone();
    let trigger = handle.on_drop(move |handle, now| {
        // This fails if the app has already ended, which was reported then.
        let _ = handle.change(|node| node.end_app(&name, Some(attachment), Ending::Lost, now));
    });
    Attached::new(&app, attachment, trigger)
}

/// Publishes a health with its note, or without if the notes of other apps leave no room.
fn with_note<T>(note: &str, publish: impl Fn(&str) -> Result<T, AppError>) -> Result<T, AppError> {
    match publish(&fit_note(note)) {
        Err(AppError::TooLarge) => publish(""),
        result => result,
    }
}

/// Marks a truncated note.
const ELLIPSIS: char = '…';

/// Reduces a note to one line within the core's size limit. A failing app often passes on an
/// arbitrary error message, and its report must not be rejected for that.
pub(super) fn fit_note(note: &str) -> Cow<'_, str> {
    if note.len() <= limits::APP_NOTE_BYTES && !note.chars().any(char::is_control) {
        return Cow::Borrowed(note);
    }
    let parts = note.split(|c: char| c.is_whitespace() || c.is_control());
    let words: Vec<&str> = parts.filter(|word| !word.is_empty()).collect();
    let mut line = words.join(" ");
    if line.len() > limits::APP_NOTE_BYTES {
        let limit = limits::APP_NOTE_BYTES - ELLIPSIS.len_utf8();
        let end = (0..=limit).rev().find(|end| line.is_char_boundary(*end));
        line.truncate(end.unwrap_or_default());
        line.push(ELLIPSIS);
    }
    Cow::Owned(line)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_note_is_one_line_that_fits() {
        let (full, umlauts) = ("n".repeat(128), "ü".repeat(70));
        let (cut, halved) = ("n".repeat(125) + "…", "ü".repeat(62) + "…");
        let long = "n".repeat(5000);
        for (note, expected) in [
            ("", ""),
            ("two  words ", "two  words "),
            ("\tError:\r\n  no space\u{1b}[0m\n", "Error: no space [0m"),
            (&full, &full),
            (&long, &cut),
            (&umlauts, &halved),
        ] {
            assert_eq!(fit_note(note), expected, "{note:?}");
        }
    }
}
