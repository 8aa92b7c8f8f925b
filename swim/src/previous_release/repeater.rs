//! Without the agreed table, a new coordinator knows no pause and no move. So each member repeats
//! the pauses that it has seen, and the moves that it has asked for or whose holder is local. The
//! holder's member also enforces a move's timeout, and puts a pause into the holder's secret.

use std::collections::BTreeMap;
use std::time::Duration;

use super::Token;
use super::holder::Holder;
use super::message::{Pause, Reply, Request, Response};
use super::pauses::Pauses;
use crate::agreement::Ticket;
use crate::base::{Time, Timers, limits};
use crate::features::leases::{LeaseContext, RESPONSE_TIMEOUT, RETRY, millis};
use crate::history::Epoch;
use crate::members::Name;
use crate::runtime::{Deadline, Urgency};

/// How often a move is repeated to a new coordinator, which must first hear from the holder and
/// the successor.
const ATTEMPTS: u32 = 20;

/// After the timeout, the coordinator has this long to revoke the lock, and to record that.
const REVOCATION: Duration = Duration::from_millis(500);

#[derive(Debug)]
struct PlannedMove {
    name: Name,
    to: Option<Name>,
    deadline: Time,
    /// The epoch in which it began.
    began: Epoch,
    /// The last epoch for which it was sent, and the attempts that are left in that epoch.
    sent_in: Epoch,
    attempts: u32,
}

#[derive(Debug)]
enum Purpose {
    RepeatedMove(Token, Epoch),
    Pauses(Recipient),
}

/// A coordinator's epoch, and whether it has the agreed table.
type Recipient = (Epoch, bool);

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
enum Timer {
    /// Repeat a move, or end it.
    Move(Token),
    Pauses,
}

#[derive(Debug, Default)]
pub(super) struct Repeater {
    planned: BTreeMap<Token, PlannedMove>,
    /// Whether this member knows pauses that may not be committed.
    keeps_pauses: bool,
    pauses_sent: Option<Recipient>,
    timers: Timers<Timer>,
    pending_calls: BTreeMap<Ticket, Purpose>,
}

impl Repeater {
    /// The pause that a secret or a proposed failover carries.
    pub(super) fn carried(&self, pauses: &Pauses, name: &Name, at: Time) -> Option<Pause> {
        pauses.get(name, at).filter(|_| self.keeps_pauses)
    }

    /// Takes the pause from the secret of a lease that ends at `until`.
    pub(super) fn restore(
        &mut self,
        pauses: &mut Pauses,
        (pause, until): (&Pause, Time),
        cx: &mut LeaseContext<'_>,
    ) {
        pauses.merge(pause, false, cx.resumed_until(until));
        (self.keeps_pauses, self.pauses_sent) = (true, None);
        self.send_pauses(pauses, cx);
    }

    /// Sends the pauses to a coordinator that has not received them.
    pub(super) fn send_pauses(&mut self, pauses: &Pauses, cx: &mut LeaseContext<'_>) {
        self.keeps_pauses = self.keeps_pauses || !cx.has_table() && !pauses.list(cx.now).is_empty();
        let Some((to, _, epoch)) = cx.leader.clone().filter(|_| self.keeps_pauses) else {
            return;
        };
        let recipient = (epoch, cx.has_table());
        if self.pauses_sent.replace(recipient) != Some(recipient) {
            self.call_by_any_path(
                Purpose::Pauses(recipient),
                &to,
                &Request::Pauses(pauses.list(cx.now)),
                cx,
            );
        }
    }

    pub(super) fn handle_response(&mut self, ticket: Ticket, response: &Reply<'_>, now: Time) {
        match (self.pending_calls.remove(&ticket), response) {
            (Some(Purpose::RepeatedMove(token, epoch)), Ok(Response::Done)) => {
                self.on_move_repeated(token, epoch)
            }
            (Some(Purpose::Pauses(to)), _) if self.pauses_sent != Some(to) => {}
            (Some(Purpose::Pauses((_, has_table))), Ok(Response::Pauses(_))) => {
                self.keeps_pauses = !has_table
            }
            (Some(Purpose::Pauses(_)), _) => {
                self.pauses_sent = None;
                self.timers.set(Timer::Pauses, now + RETRY);
            }
            (Some(Purpose::RepeatedMove(..)) | None, _) => {}
        }
    }

    pub(super) fn next_timer(&self) -> Option<Deadline> {
        Deadline::of(&self.timers, |_| "locks")
    }

    pub(super) fn handle_timeout(
        &mut self,
        holder: &mut Holder,
        pauses: &Pauses,
        cx: &mut LeaseContext<'_>,
    ) {
        match self.timers.take_due(cx.now) {
            Some(Timer::Move(token)) => self.on_move_due(token, holder, cx),
            Some(Timer::Pauses) => self.send_pauses(pauses, cx),
            None => {}
        }
    }

    fn call_by_any_path(
        &mut self,
        purpose: Purpose,
        to: &Name,
        request: &Request,
        cx: &mut LeaseContext<'_>,
    ) {
        let ticket = cx.request_urgently(to, (request.encode(), Urgency::Claim), RESPONSE_TIMEOUT);
        self.pending_calls.insert(ticket, purpose);
    }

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
            && !cx.has_table()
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

    fn on_move_repeated(&mut self, token: Token, epoch: Epoch) {
        if let Some(planned) = self
            .planned
            .get_mut(&token)
            .filter(|of| of.sent_in == epoch)
        {
            planned.attempts = 0;
        }
    }

    fn on_move_due(&mut self, token: Token, holder: &mut Holder, cx: &mut LeaseContext<'_>) {
        let Some(planned) = self.planned.get_mut(&token) else {
            return;
        };
        let end = planned.deadline + REVOCATION;
        if cx.now >= end {
            self.planned.remove(&token);
            return holder.revoke_moving(token, cx);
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
