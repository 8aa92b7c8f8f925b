//! A sole voter needs nobody to elect it, even if its disk was restored from a snapshot and others
//! have voted since. So after a restart, it first asks its seeds and the members that it remembers.
//! No member can be ahead of a sole voter whose disk is current (design: Restored disks).

use std::net::SocketAddr;
use std::time::Duration;

use super::Replica;
use crate::agreed_state::Roster;
use crate::agreement::{RoleContext, Timer};
use crate::base::Time;
use crate::wire::ViewHeader;

/// The limits of the wait for an answer. It is a quarter of the outage tolerance, because no lease
/// is renewed meanwhile.
const SHORTEST_WAIT: Duration = Duration::from_millis(100);
const LONGEST_WAIT: Duration = Duration::from_secs(2);

const POLL: Duration = Duration::from_millis(10);

/// For how long after the first answer a member that is ahead is believed. It cannot prove that.
const BELIEVED: Duration = Duration::from_secs(30);

#[derive(Debug)]
pub(super) struct RestartCheck {
    /// Set while this node decides nothing.
    waits_since: Option<Time>,
    first_answer: Option<Time>,
    is_confirmed: bool,
}

impl Replica {
    pub(super) fn begin_restart_check(&mut self, cx: &mut RoleContext<'_>) {
        if self.votes_alone() {
            self.restart_check = Some(RestartCheck {
                waits_since: Some(cx.now),
                first_answer: None,
                is_confirmed: false,
            });
            cx.set_timer(Timer::Restart, cx.now);
        }
    }

    /// Whether this sole voter has heard of no member's voters since its restart.
    pub(crate) fn may_be_restored(&self) -> bool {
        self.restart_check
            .as_ref()
            .is_some_and(|of| !of.is_confirmed)
    }

    pub(super) fn awaits_restart_check(&self) -> bool {
        self.restart_check
            .as_ref()
            .is_some_and(|of| of.waits_since.is_some())
    }

    pub(super) fn on_restart_timeout(&mut self, cx: &mut RoleContext<'_>) {
        let longest = (cx.config.outage_tolerance / 4).clamp(SHORTEST_WAIT, LONGEST_WAIT);
        let Some(check) = &mut self.restart_check else {
            return;
        };
        check
            .waits_since
            .take_if(|since| cx.now.since(*since) >= longest || !cx.seeds.is_any_pending());
        match check.waits_since {
            Some(_) => cx.set_timer(Timer::Restart, cx.now + POLL),
            None => cx.schedule_work(),
        }
    }

    /// Handles the view of the member at this address.
    pub(super) fn check_restart(
        &mut self,
        theirs: ViewHeader,
        configuration: Option<u32>,
        at: SocketAddr,
        cx: &mut RoleContext<'_>,
    ) {
        // The stored log must have been applied.
        if self.restart_check.is_none()
            || theirs.joined_lineage() != self.lineage_hash()
            || !self.voter.is_idle()
        {
            return;
        }
        let Some(mut check) = self.restart_check.take() else {
            return;
        };
        let first = *check.first_answer.get_or_insert(cx.now);
        if check.waits_since.take().is_some() {
            cx.schedule_work();
        }
        if !self.votes_alone() || cx.now.since(first) > BELIEVED {
            return;
        }
        // If nobody answered at first, this node may have committed more views than the others.
        let own = self.voter.voting().map(|of| of.configuration);
        if theirs.view <= self.view() && configuration <= own {
            check.is_confirmed |= configuration.is_some();
            self.restart_check = Some(check);
            return;
        }
        self.voter.halt();
        self.coordinator.end_term();
        self.learner.set_rolled_back();
        self.learner.catch_up(at, Duration::ZERO, cx);
    }

    /// Prepares a node that was rolled back for the current roster.
    pub(super) fn end_rollback(&mut self, current: &Roster, cx: &mut RoleContext<'_>) {
        if current.head.voters.voters.len() > 1 {
            // It has forgotten its promises to the other voters.
            self.change_vote(|voter, _| voter.stop_voting(current, cx));
        }
        self.coordinator
            .on_new_history(self.epoch(), current.epoch());
    }

    fn votes_alone(&self) -> bool {
        self.voter.voting().is_some_and(|of| of.voters.len() == 1)
    }
}
