//! Who needs the changes of locks, or of shards: local clients, the history, or nobody.

use std::time::Duration;

use muster_swim::{Node, Time};

use crate::agent::handle::Handle;
use crate::agent::jobs::Trigger;

/// For the history alone, the coordinator is polled at most this often.
const HISTORY_INTERVAL: Duration = Duration::from_millis(250);

/// A subscription to the events of locks or shards. Dropping it ends the subscription.
#[derive(Debug)]
pub(crate) struct Watching {
    pub(super) _trigger: Trigger,
}

/// The methods of the node that control one kind of watch.
pub(super) struct Watch {
    pub(super) enable: fn(&mut Node, bool, Time),
    pub(super) pace: fn(&mut Node, Duration),
}

#[derive(Clone, Copy, Default)]
pub(super) struct Watchers {
    pub(super) clients: usize,
    pub(super) has_history: bool,
}

impl Watchers {
    pub(super) fn change(
        &mut self,
        change: impl FnOnce(&mut Watchers),
        watch: &Watch,
        (handle, now): (&Handle, Time),
    ) {
        change(self);
        let has_clients = self.clients > 0;
        handle.change(|node| {
            let interval = (!has_clients).then_some(HISTORY_INTERVAL);
            (watch.pace)(node, interval.unwrap_or_default());
            (watch.enable)(node, has_clients || self.has_history, now);
        });
    }
}
