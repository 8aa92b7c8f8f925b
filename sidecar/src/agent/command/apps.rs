//! App commands, and the handle that they return.

use std::fmt;
use std::sync::Arc;

use muster_swim::{AppHealth, Attachment, Ending};

use crate::agent::trigger::Trigger;

/// A change to one of this member's apps.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum AppCommand {
    /// Attach an app to this member.
    Attach {
        /// The app's name.
        app: String,
    },
    /// Report that an app has ended.
    End {
        /// The app's name.
        app: String,
        /// The attachment that ended; `None` for the current one.
        attachment: Option<Attachment>,
        /// How it ended.
        ending: Ending,
    },
    /// Report an app's health.
    Report {
        /// The app's name.
        app: String,
        /// Its new health.
        health: AppHealth,
        /// A short explanation. It is reduced to one line and truncated to fit.
        note: String,
    },
}

/// An attached app. If the last clone is dropped before the app's end is reported, the app is
/// reported as lost.
#[derive(Clone)]
pub(crate) struct Attached {
    app: Arc<str>,
    attachment: Attachment,
    _trigger: Arc<Trigger>,
}

impl Attached {
    pub(in crate::agent) fn new(
        app: &str,
        attachment: Attachment,
        trigger: Arc<Trigger>,
    ) -> Attached {
        Attached {
            app: app.into(),
            attachment,
            _trigger: trigger,
        }
    }

    /// The app's name.
    pub(crate) fn app(&self) -> &str {
        &self.app
    }

    /// The number of this attachment.
    pub(crate) fn attachment(&self) -> Attachment {
        self.attachment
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
