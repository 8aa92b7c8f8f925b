//! Whether this agent can tell that an endpoint is gone from the fact that it lacks it.
//!
//! An agent that was cut off learns of the verdict on a restarted peer before it learns that the
//! peer's apps have resumed. It would report the end of processes that never stopped.

use std::time::Duration;

use muster_swim::{Instance, Node, Quorum, State, Time, Verdict};

/// The time for the records of the other members to arrive after the contact is restored.
const SETTLING: Duration = Duration::from_millis(500);

#[derive(Default)]
pub(super) struct Contact {
    /// It changes when this member learns that it was removed, and when it is admitted.
    standing: Option<(Instance, Option<Verdict>)>,
    /// Since when it has had that standing, a quorum and a reachable coordinator.
    since: Option<Time>,
    /// `None` until it is needed after an update, because finding out visits every member.
    lacks_records: Option<bool>,
}

impl Contact {
    pub(super) fn update(&mut self, node: &Node, now: Time) {
        let (me, coordinator) = (node.me(), node.mark().and_then(|mark| mark.coordinator));
        let coordinator = coordinator.and_then(|(name, _)| node.member(name.as_str()));
        let is_in_contact = node.quorum(now) == Quorum::Held
            && coordinator
                .is_some_and(|member| matches!(member.state, State::Alive | State::Degraded));
        let standing = Some((me.instance, me.verdict));
        if std::mem::replace(&mut self.standing, standing) != standing || !is_in_contact {
            self.since = None;
        }
        if is_in_contact {
            self.since.get_or_insert(now);
        }
        self.lacks_records = None;
    }

    pub(super) fn reliable_since(&mut self, node: &Node, now: Time) -> Option<Time> {
        let since = self.since? + SETTLING;
        let lacks_records = *self.lacks_records.get_or_insert_with(|| {
            // A member can die before it has sent its record.
            let lacks_since = node.lacks_records_since();
            lacks_since.is_some_and(|since| now.since(since) < 4 * SETTLING)
        });
        (since <= now && !lacks_records).then_some(since)
    }
}
