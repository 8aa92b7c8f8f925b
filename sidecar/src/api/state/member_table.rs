//! Decides when a starting agent's member table may be presented as the full list.

use std::cell::Cell;
use std::time::Duration;

use muster_swim::{Lifecycle, Node, Quorum, Time, Verdict};

use crate::agent::Handle;

/// How long a member waits for its admission before it settles for what its peers know.
const ADMISSION_WAIT: Duration = Duration::from_secs(2);

/// Whether the member table has been complete. From then on, events report what changes.
#[derive(Debug, Default)]
pub(crate) struct MemberTable(Cell<Stage>);

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
enum Stage {
    #[default]
    Partial,
    /// Since then it has had all that it can get, but no current view confirms that.
    Unconfirmed(Time),
    Complete,
}

impl MemberTable {
    /// The answer can change without an event, so the caller must ask again periodically.
    pub(crate) fn is_complete(&self, handle: &Handle) -> bool {
        // While it waits for its app, the node has not been given its seeds.
        if self.0.get() != Stage::Complete && handle.waits_for().is_none() {
            let now = handle.clock().now();
            self.0.set(handle.read(|node| self.0.get().next(node, now)));
        }
        self.0.get() == Stage::Complete
    }
}

impl Stage {
    fn next(self, node: &Node, now: Time) -> Stage {
        let has_records = node.lacks_records_since().is_none();
        // A view that admits this instance cannot be one that was stored before the restart.
        if has_records && node.me().verdict == Some(Verdict::Up) {
            return Stage::Complete;
        }
        // Without a quorum, nobody removes a member whose record will never arrive.
        let has_only_peers = node.present() > 1 && node.quorum(now) != Quorum::Held;
        if node.lifecycle() != Lifecycle::Member || !(has_records || has_only_peers) {
            return Stage::Partial;
        }
        match self {
            Stage::Partial => Stage::Unconfirmed(now),
            Stage::Unconfirmed(since) if now.since(since) < ADMISSION_WAIT => self,
            Stage::Unconfirmed(_) | Stage::Complete => Stage::Complete,
        }
    }
}
