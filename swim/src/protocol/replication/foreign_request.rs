//! A member of another cluster reports the conflict only when it has read this one's roster. If its
//! release is too old, it gets the roster once its own has shown that it will not merge, because it
//! would give up its cluster for one that refuses it.

use std::time::Duration;

use crate::agreed_state::{Lineage, Meeting, Roster, meet};
use crate::agreement::roster_frames;
use crate::base::{StreamId, Time};
use crate::runtime::Context;

/// Both sides of a meeting fetch the other's roster within this time.
const MEETING: Duration = Duration::from_secs(5);

#[derive(Debug, Default)]
pub(super) struct ForeignRequest {
    waiting: Option<(Lineage, StreamId)>,
    /// The cluster that stays separate, and when its roster arrived.
    separate: Option<(Lineage, Time)>,
}

impl ForeignRequest {
    pub(super) fn on_request(&mut self, theirs: Lineage, stream: StreamId, cx: &mut Context<'_>) {
        self.waiting = Some((theirs, stream));
        self.answer(cx);
    }

    pub(super) fn on_roster(&mut self, theirs: &Roster, cx: &mut Context<'_>) {
        let lineage = theirs.head.lineage;
        if let Some(ours) = cx
            .agreed
            .roster()
            .filter(|of| of.head.lineage.family != lineage.family)
        {
            self.separate =
                (meet(theirs, ours, true) != Meeting::Yields).then_some((lineage, cx.now));
            self.answer(cx);
        }
    }

    fn answer(&mut self, cx: &mut Context<'_>) {
        if let Some((lineage, _)) = self.separate.filter(|of| cx.now.since(of.1) < MEETING)
            && let Some((_, stream)) = self.waiting.take_if(|of| of.0 == lineage)
            && let Some(ours) = cx.agreed.roster()
        {
            cx.streams().send_encoded(stream, roster_frames(ours, None));
        }
    }
}
