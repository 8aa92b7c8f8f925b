//! Apps: what the local socket asks for, and what becomes of one that nobody holds any more.

use std::borrow::Cow;
use std::fmt;
use std::sync::Arc;

use muster_swim::{
    AppError, AppHealth, Attachment, CallId, ConsumerId, Ending, LockId, Time, limits,
};
use smol::channel::Sender;

use super::handle::{CommandError, Handle, Outcome};

/// A change of an app of this member.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum AppCommand {
    /// It begins to live beside this member.
    Attach {
        /// Its name.
        app: String,
    },
    /// It ended.
    End {
        /// Its name.
        app: String,
        /// Which attachment; else whichever runs.
        attachment: Option<Attachment>,
        /// How.
        ending: Ending,
    },
    /// It reports its health.
    Report {
        /// Its name.
        app: String,
        /// How it is.
        health: AppHealth,
        /// A few words to it; one line of them is told, as far as it fits.
        note: String,
    },
}

/// An attachment: when the last clone is dropped and nobody said how the app ended, it is lost.
#[derive(Clone)]
pub struct Attached(Arc<Hold>);

struct Hold {
    app: String,
    attachment: Attachment,
    lost: Sender<Lost>,
}

/// Something that nobody holds any more.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Lost {
    App {
        app: String,
        attachment: Attachment,
    },
    /// Nobody waits for its outcome.
    Call(CallId),
    /// It takes no more calls.
    Consumer(ConsumerId),
    /// It wants the lock no more.
    Lock(LockId),
    /// It watches locks no more.
    Watcher,
    /// Only wakes the loop, because a client changed the node directly.
    Nothing,
}

impl Attached {
    /// The name of the app.
    pub fn app(&self) -> &str {
        &self.0.app
    }

    /// Which attachment of it.
    pub fn attachment(&self) -> Attachment {
        self.0.attachment
    }
}

impl PartialEq for Attached {
    fn eq(&self, other: &Attached) -> bool {
        (self.app(), self.attachment()) == (other.app(), other.attachment())
    }
}

impl Eq for Attached {}

impl fmt::Debug for Attached {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "{:?} as {:?}", self.app(), self.attachment())
    }
}

impl Drop for Hold {
    fn drop(&mut self) {
        let (app, attachment) = (std::mem::take(&mut self.app), self.attachment);
        // Nobody listens once the agent ends; then the goodbye says it.
        let _ = self.lost.try_send(Lost::App { app, attachment });
    }
}

impl AppCommand {
    /// Has the node do it.
    pub(crate) fn apply(self, handle: &Handle, now: Time) -> Result<Outcome, CommandError> {
        match self {
            AppCommand::Attach { app } => {
                let attachment = handle.change(|node| node.attach(&app, now))?;
                let lost = handle.losing();
                Ok(Outcome::Attached(Attached(Arc::new(Hold {
                    app,
                    attachment,
                    lost,
                }))))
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
                match report(&fitted(&note)) {
                    // How it is counts, also where its words find no room beside those of others.
                    Err(AppError::TooLarge) => report("")?,
                    result => result?,
                }
                Ok(Outcome::Done)
            }
        }
    }
}

/// What stands in the place of the rest of a note.
const REST: char = '…';

/// The note as the core takes one: a line that is not too long. An app that fails says so with
/// whatever its error gives it, and must not be refused for that.
fn fitted(note: &str) -> Cow<'_, str> {
    if note.len() <= limits::APP_NOTE_BYTES && !note.chars().any(char::is_control) {
        return Cow::Borrowed(note);
    }
    let parts = note.split(|c: char| c.is_whitespace() || c.is_control());
    let words: Vec<&str> = parts.filter(|word| !word.is_empty()).collect();
    let mut line = words.join(" ");
    if line.len() > limits::APP_NOTE_BYTES {
        let most = limits::APP_NOTE_BYTES - REST.len_utf8();
        let end = (0..=most).rev().find(|end| line.is_char_boundary(*end));
        line.truncate(end.unwrap_or_default());
        line.push(REST);
    }
    Cow::Owned(line)
}

impl Lost {
    /// Has the node tell it, unless it ended already.
    pub(crate) fn apply(&self, handle: &Handle, now: Time) {
        match self {
            Lost::App { app, attachment } => {
                let ended = Some(*attachment);
                // What ended already was told when it did.
                let _ = handle.change(|node| node.end_app(app, ended, Ending::Lost, now));
            }
            Lost::Call(id) => handle.change(|node| node.give_up_call(*id, now)),
            Lost::Consumer(id) => handle.change(|node| node.dismiss(*id, now)),
            Lost::Lock(id) => handle.change(|node| node.unlock(*id, now)),
            // The desk knows whether others still do.
            Lost::Watcher | Lost::Nothing => {}
        }
    }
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
            assert_eq!(fitted(note), expected, "{note:?}");
        }
    }
}
