//! The moves that this member has asked for, or whose holder is local. A new coordinator knows
//! none, so they are repeated to it, and the holder's member enforces the timeout itself.

use std::time::Duration;

use super::message::Request;
use super::{Locks, LostCause, Purpose, RETRY, Timer, Token};
use crate::base::{Time, limits};
use crate::features::leases::{LeaseContext, millis};
use crate::history::Epoch;
use crate::members::Name;

/// How often a move is repeated to a new coordinator, which must first hear from the holder and
/// the successor.
const ATTEMPTS: u32 = 20;

/// After the timeout, the coordinator has this long to revoke the lock, and to record that.
const REVOCATION: Duration = Duration::from_millis(500);

#[derive(Debug)]
pub(super) struct PlannedMove {
    name: Name,
    to: Option<Name>,
    deadline: Time,
    /// The epoch in which it began.
    began: Epoch,
    /// The last epoch for which it was sent, and the attempts that are left in that epoch.
    sent_in: Epoch,
    attempts: u32,
}

impl Locks {
    /// Records a move that the present coordinator has begun. A later one cannot prolong it.
    pub(super) fn plan_move(
        &mut self,
        (name, token): (Name, Token),
        to: Option<Name>,
        left_ms: u32,
        cx: &LeaseContext<'_>,
    ) {
        let (epoch, deadline) = (
            cx.agreed.epoch(),
            cx.now + Duration::from_millis(left_ms.into()),
        );
        if self
            .planned
            .get(&token)
            .is_none_or(|known| known.began == epoch)
            && self.planned.len() <= limits::LOCKS
        {
            self.planned.insert(
                token,
                PlannedMove {
                    name,
                    to,
                    deadline,
                    began: epoch,
                    sent_in: epoch,
                    attempts: 0,
                },
            );
            self.timers.set(Timer::Move(token), deadline + REVOCATION);
        }
    }

    pub(super) fn repeat_moves(&mut self, cx: &LeaseContext<'_>) {
        for (token, planned) in &mut self.planned {
            if planned.sent_in != cx.agreed.epoch() {
                (planned.sent_in, planned.attempts) = (cx.agreed.epoch(), ATTEMPTS);
                self.timers.set(Timer::Move(*token), cx.now);
            }
        }
    }

    pub(super) fn on_move_repeated(&mut self, token: Token, epoch: Epoch) {
        if let Some(planned) = self
            .planned
            .get_mut(&token)
            .filter(|of| of.sent_in == epoch)
        {
            planned.attempts = 0;
        }
    }

    pub(super) fn on_move_due(&mut self, token: Token, cx: &mut LeaseContext<'_>) {
        let Some(planned) = self.planned.get_mut(&token) else {
            return;
        };
        let end = planned.deadline + REVOCATION;
        if cx.now >= end {
            self.planned.remove(&token);
            let mut wanted = self.local.wanted.iter();
            if let Some((id, _)) = wanted.find(|(_, of)| of.is_moving && of.token() == Some(token))
            {
                self.lose(*id, Some(LostCause::Taken), cx);
            }
            return;
        }
        let Some(left) = planned.attempts.checked_sub(1) else {
            return self.timers.set(Timer::Move(token), end);
        };
        planned.attempts = left;
        self.timers.set(
            Timer::Move(token),
            end.min(cx.now + RETRY + cx.time_to_coordinator()),
        );
        let (name, to, timeout_ms) = (
            planned.name.clone(),
            planned.to.clone(),
            millis(planned.deadline.since(cx.now)),
        );
        if let Some((leader, _, epoch)) = cx.leader.clone() {
            let request = Request::Move {
                name,
                token,
                to,
                timeout_ms,
            };
            self.call_by_any_path(Purpose::RepeatedMove(token, epoch), &leader, &request, cx);
        }
    }
}
