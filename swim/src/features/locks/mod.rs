//! Locks and leader election (design: Locks).
//!
//! [`Locks`] has two sides. Local programs request locks, and hold them for as long as the
//! coordinator renews their leases ([`local`]). The coordinator grants them, and keeps its
//! [`table`] only in RAM. A new coordinator therefore waits until all earlier leases have expired,
//! except for locks that their holders or the previous coordinator have reported. Tokens still
//! increase, because each one includes the epoch, which the voters commit.

mod change_log;
mod coordinator;
mod endings;
mod handover;
mod listing;
mod local;
mod message;
mod moves;
mod operations;
mod order;
mod pages;
mod pauses;
mod planned;
#[path = "../../previous_release/locks.rs"]
mod previous_release;
mod request;
mod resume;
mod succession;
mod table;
mod terms;
mod types;
mod watch;

#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

use crate::agreement::Ticket;
use crate::base::{Binding, Time, Timers};
use crate::features::calls::CallOutcome;
use crate::features::feature::{Feature, FeatureContext};
use crate::features::leases::{LeaseContext, RELEASE_TIME, RESPONSE_TIMEOUT, RETRY};
use crate::history::Epoch;
use crate::members::{Instance, Name};
use crate::runtime::{Change, Deadline, Sender, Topic, Urgency};
use crate::wire::stats::Stats;
use endings::Endings;
use handover::{Inherited, Part};
use local::Local;
use message::{Refusal, Request, Response};
use moves::Order;
use operations::Operation;
use pages::Form;
use pauses::Pauses;
use planned::PlannedMove;
use previous_release::ShortRequest;
use request::Sent;
use table::Table;
use terms::Failures;
use watch::Watching;

pub use crate::base::token::Token;
pub use endings::LockEnding;
pub use order::WaiterStanding;
pub use pauses::Deferral;
pub use resume::{InvalidLockSecret, LockSecret};
pub use terms::LockOptions;
#[cfg(test)]
pub(crate) use tests::samples;
pub use types::{
    LockAnswer, LockChange, LockError, LockHolder, LockId, LockInfo, LockSuccession, LockTicket,
    LockUpdate, LockWaiter, LostCause, NewLock, PastHolder,
};

/// The purpose of an outgoing call, which determines how its outcome is handled.
#[derive(Clone, Debug)]
enum Purpose {
    /// A request on behalf of local programs.
    Local(Sent),
    /// A list, publish or revoke operation.
    Operation(LockTicket),
    /// An offer to the next waiter.
    Offer {
        name: Name,
        token: Token,
    },
    /// The question whether the waiter in this position can take over.
    Confirm(Order, u64),
    /// The notice of a move to the holder.
    Notice(Name, Token),
    RepeatedMove(Token, Epoch),
    /// A version of a lock's pause, for the member of the holder with this token.
    PauseNotice {
        name: Name,
        token: Token,
        version: Token,
    },
    /// This member's pauses, for the coordinator of this epoch.
    Pauses(Epoch),
    /// A notification whose outcome is ignored.
    Notification,
    Watch(Epoch),
}

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
enum Timer {
    /// Renew the held locks.
    Renew,
    /// Retry the requests and releases that failed.
    Retry,
    /// Repeat the requests of the waiters.
    Remind,
    /// A held lock was not renewed in time.
    Lost(LockId),
    /// A waiter's timeout has passed.
    Timeout(LockId),
    /// On the coordinator: a lease or an offer expires.
    Ends(Name),
    /// On a new coordinator: the waiters have reported, or all earlier leases have expired.
    Known,
    /// Retry the watch request.
    Watch,
    /// Retry a list, publish or revoke operation.
    Ask(LockTicket),
    /// Repeat a planned move, or end it.
    Move(Token),
}

/// The local and the coordinator's side of a member's locks.
#[derive(Debug, Default)]
pub(crate) struct Locks {
    /// The instance that this process had at its first lock request. It stays the same if the
    /// process continues as a new instance.
    session: Option<Instance>,
    local: Local,
    table: Option<Table>,
    /// The locks that the previous coordinator handed over.
    inherited: Option<Inherited>,
    watching: Watching,
    pauses: Pauses,
    failures: Failures,
    endings: Endings,
    planned: BTreeMap<Token, PlannedMove>,
    operations: BTreeMap<LockTicket, Operation>,
    timers: Timers<Timer>,
    pending_calls: BTreeMap<Ticket, Purpose>,
    /// The last number used for an id or a ticket.
    last: u64,
    news: VecDeque<LockUpdate>,
    answers: VecDeque<(LockTicket, Result<LockAnswer, LockError>)>,
    successions: VecDeque<(LockTicket, Result<LockSuccession, LockError>)>,
    /// The answers to proposed failovers.
    deferrals: VecDeque<(LockTicket, Result<Option<Deferral>, LockError>)>,
}

impl Feature for Locks {
    fn topic(&self) -> Topic {
        Topic("muster.locks")
    }

    fn handle_request(
        &mut self,
        from: &Sender,
        body: &[u8],
        cx: &mut FeatureContext<'_>,
    ) -> Option<Vec<u8>> {
        let cx = &mut LeaseContext::new(cx);
        if let Some(request) = Request::decode(body) {
            self.on_message(from, request, cx)
        } else if let Some(request) = ShortRequest::decode(body) {
            self.on_short_request(from, request, cx)
        } else {
            Some(message::encode(&Response::Refused(Refusal::Invalid)))
        }
    }

    fn handle_response(
        &mut self,
        ticket: Ticket,
        outcome: &CallOutcome,
        cx: &mut FeatureContext<'_>,
    ) {
        let Some(purpose) = self.pending_calls.remove(&ticket) else {
            return;
        };
        let response = match outcome {
            CallOutcome::Answered { body, .. } => message::decode::<Response>(body),
            CallOutcome::Told | CallOutcome::NotDone(_) | CallOutcome::Unknown(_) => None,
        };
        let response = response.and_then(|response| self.endings.take_from(response));
        let (response, cx) = (response.ok_or(outcome), &mut LeaseContext::new(cx));
        match purpose {
            Purpose::Local(sent) => self.on_response(sent, response, cx),
            Purpose::Operation(ticket) => self.on_operation_response(ticket, response, cx),
            Purpose::Offer { name, token } => self.on_offered(&name, token, response, cx),
            Purpose::Confirm(order, place) => self.on_confirmed((order, place), response, cx),
            Purpose::Notice(name, token) if response.is_ok() => {
                self.on_notice_delivered(&name, token, cx)
            }
            Purpose::RepeatedMove(token, epoch) if response == Ok(Response::Done) => {
                self.on_move_repeated(token, epoch)
            }
            Purpose::PauseNotice {
                name,
                token,
                version,
            } if response.is_ok() => self.on_pause_delivered(&name, token, version),
            Purpose::Notification
            | Purpose::PauseNotice { .. }
            | Purpose::Notice(..)
            | Purpose::RepeatedMove(..) => {}
            Purpose::Pauses(epoch) => self.on_pauses_sent(epoch, response, cx),
            Purpose::Watch(of) => self.on_watched(of, response, cx),
        }
    }

    fn handle_change(&mut self, change: &Change, cx: &mut FeatureContext<'_>) {
        self.local.is_stopping |= matches!(change, Change::Stopping { .. });
        if self.local.is_idle()
            && self.table.is_none()
            && self.planned.is_empty()
            && self.pauses.is_empty()
            && !self.watching.is_wanted
        {
            return;
        }
        match change {
            Change::Coordinator => {
                let cx = &mut LeaseContext::new(cx);
                self.drop_stale_table(cx);
                self.send_requests(cx);
                self.repeat_moves(cx);
                self.poll_changes(cx);
            }
            Change::Resigned(successor) => self.resign(successor, &mut LeaseContext::new(cx)),
            // Locks are not released yet, because a program may not have read that it lost its
            // lock.
            Change::Stopping { may_return } | Change::Leaving { may_return } => {
                self.stop_local(*may_return, &mut LeaseContext::new(cx));
            }
            Change::MemberUp
            | Change::MemberGone(..)
            | Change::NewInstance
            | Change::Summary { .. }
            | Change::Manifest(_)
            | Change::Quorum
            | Change::AddressTaken { .. }
            | Change::AppGone(_) => {}
        }
    }

    fn next_timer(&self) -> Option<Deadline> {
        Deadline::of(&self.timers, |_| "locks")
    }

    fn handle_timeout(&mut self, cx: &mut FeatureContext<'_>) {
        if let Some(timer) = self.timers.take_due(cx.now) {
            self.on_timer(timer, &mut LeaseContext::new(cx));
        }
    }

    /// A program may not have closed the request for a lost lock, or the coordinator may not have
    /// acknowledged a release.
    fn drain_time(&self, _: Time) -> Duration {
        match self.local.is_ready_to_stop() {
            true => Duration::ZERO,
            // The coordinator may be stopping too, and the kept locks need the restart.
            false if self.local.keeps_any() && self.local.keeps_all() => RELEASE_TIME / 4,
            false => RELEASE_TIME,
        }
    }

    fn holds_leases(&self) -> bool {
        self.local.keeps_any()
    }

    fn holder(&self, lock: &Name, token: Token, now: Time) -> Option<Binding> {
        self.local
            .holds(lock, token, now)
            .then_some(Binding::Member)
    }
}

impl Locks {
    pub(crate) fn poll_news(&mut self, stats: &mut Stats) -> Option<LockUpdate> {
        let news = self.news.pop_front()?;
        stats.locks_lost += u64::from(matches!(news, LockUpdate::Lost { .. }));
        stats.locks_refused += u64::from(matches!(news, LockUpdate::Refused { .. }));
        Some(news)
    }

    pub(crate) fn poll_answer(&mut self) -> Option<(LockTicket, Result<LockAnswer, LockError>)> {
        self.answers.pop_front()
    }

    pub(crate) fn poll_succession(
        &mut self,
    ) -> Option<(LockTicket, Result<LockSuccession, LockError>)> {
        self.successions.pop_front()
    }

    pub(crate) fn poll_deferral(
        &mut self,
    ) -> Option<(LockTicket, Result<Option<Deferral>, LockError>)> {
        self.deferrals.pop_front()
    }

    pub(crate) fn ending(&self, token: Token) -> Option<&LockEnding> {
        self.endings.get(token)
    }

    /// Handles a request from a member. Returns the response, or `None` if it is deferred.
    fn on_message(
        &mut self,
        from: &Sender,
        request: Request,
        cx: &mut LeaseContext<'_>,
    ) -> Option<Vec<u8>> {
        let offer = from.offer;
        #[allow(
            clippy::wildcard_enum_match_arm,
            reason = "`on_request` matches all others"
        )]
        let response = match request {
            _ if request.requester().is_some_and(|of| of.name != from.member) => {
                Response::Refused(Refusal::Invalid)
            }
            Request::Offer {
                name,
                request,
                token,
            } => self.on_offer(&name, request, token, cx),
            Request::HandOver {
                epoch,
                index,
                count,
                held,
                free,
                wait_ms,
            } => {
                self.on_handover(
                    epoch,
                    (index, count),
                    (Part { held, free }, wait_ms),
                    cx.now,
                );
                Response::Done
            }
            Request::Published { name, token, value } => {
                self.note_value(&name, token, &value.0);
                Response::Done
            }
            Request::Moving {
                name,
                token,
                to,
                left_ms,
            } => {
                self.note_move(&name, token);
                self.plan_move((name, token), to, left_ms, cx);
                Response::Done
            }
            Request::Confirm {
                name,
                request,
                token,
                timeout_ms,
            } => self.on_confirm((&name, request), (token, timeout_ms), cx),
            Request::Pauses(all) => self.on_pauses(all, cx.now),
            Request::Move {
                name,
                token,
                to,
                timeout_ms,
            } => {
                let (timeout, asked) = (Duration::from_millis(timeout_ms.into()), Some(offer));
                self.find_successor(
                    Order {
                        name,
                        token,
                        to,
                        timeout,
                        asked,
                    },
                    cx,
                );
                return None;
            }
            Request::Watch { since, after: None } => {
                return self.on_watch((offer, Form::Paged), since, cx);
            }
            Request::Watch { after, .. } => match self.active_table(cx) {
                Ok(table) => return Some(table.encode_page(table.held_page(after), Form::Paged)),
                Err(refusal) => Response::Refused(refusal),
            },
            request => self.on_request(request, cx),
        };
        Some(message::encode(&response))
    }

    fn on_timer(&mut self, timer: Timer, cx: &mut LeaseContext<'_>) {
        match timer {
            Timer::Renew => self.renew(cx),
            Timer::Retry => self.send_requests(cx),
            Timer::Remind => self.remind(cx),
            Timer::Lost(id) => self.lose(id, None, cx),
            Timer::Timeout(id) => self.on_timeout(id, cx),
            Timer::Ends(name) => self.on_lease_end(&name, cx),
            Timer::Known => self.on_all_known(cx),
            Timer::Watch => self.poll_changes(cx),
            Timer::Move(token) => self.on_move_due(token, cx),
            Timer::Ask(ticket) => self.send_operation(ticket, cx),
        }
    }

    fn next(&mut self) -> u64 {
        self.last += 1;
        self.last
    }

    /// For a request that may arrive more than once. It takes the same paths as a renewal.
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

    fn call(
        &mut self,
        purpose: Purpose,
        to: &Name,
        request: &Request,
        timeout: Duration,
        cx: &mut LeaseContext<'_>,
    ) {
        let ticket = cx.request((to, None), request.encode(), timeout);
        self.pending_calls.insert(ticket, purpose);
    }
}
