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

/// Gives one kind of watch its pause, or stops it.
pub(super) type Watch = fn(&mut Node, Option<Duration>, Time);

#[derive(Clone, Copy, Default)]
pub(super) struct Watchers {
    pub(super) clients: usize,
    pub(super) has_history: bool,
}

impl Watchers {
    pub(super) fn change(
        &mut self,
        change: impl FnOnce(&mut Watchers),
        watch: Watch,
        (handle, now): (&Handle, Time),
    ) {
        change(self);
        let pause = if self.clients > 0 {
            Some(Duration::ZERO)
        } else {
            self.has_history.then_some(HISTORY_INTERVAL)
        };
        handle.change(|node| watch(node, pause, now));
    }
}
