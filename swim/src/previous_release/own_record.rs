//! This member's record at version 7, where its fields need room among the tags.

use super::{Context, Membership};
use crate::agreement::{Input as ToReplica, Replica};
use crate::members::{TagError, Tags};

impl Membership {
    /// Refuses a change after which the summary no longer fits. Until this member is admitted, it
    /// does not know the version, and refuses nothing.
    pub(crate) fn check_room(&self, tags: &Tags, agreed: &Replica) -> Result<(), TagError> {
        let is_limited = !agreed.version().has_fields()
            && agreed.admitted_instance(&self.me.name) == Some(self.me.instance);
        let has_fitted = !self.omits_summary && self.me.tags.check_room_for_summary().is_ok();
        match is_limited && has_fitted {
            true => tags.check_room_for_summary(),
            false => Ok(()),
        }
    }

    /// Omits what does not fit. The profile then goes to the coordinator in a message.
    pub(super) fn fit(&mut self, tags: &Tags, cx: &mut Context<'_>) -> Tags {
        let fitted = tags.clone().fitted_to(cx.agreed.wire_version());
        self.omits_summary |= fitted.summary() != tags.summary();
        let displaced = tags.profile().filter(|_| fitted.profile().is_none());
        cx.emit(ToReplica::DisplacedProfile(displaced.copied()));
        fitted
    }

    /// Publishes an omitted summary, if there is room for it now.
    pub(super) fn restore_summary(&mut self, cx: &mut Context<'_>) {
        if self.omits_summary {
            let published = self.publish_apps(self.local_apps.clone(), cx);
            published.expect("nothing is refused while the summary is omitted");
        }
    }
}
