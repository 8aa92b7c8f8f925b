//! Lock operations other than acquiring: listing locks, publishing a holder's value or failure, and
//! revoking, moving or pausing a lock.

use std::time::Duration;

use super::message::{Listed, Refusal, Request, Response, Value};
use super::{
    LockAnswer, LockError, LockInfo, LockSuccession, LockTicket, Locks, Purpose, RESPONSE_TIMEOUT,
    RETRY, Timer, Token,
};
use crate::base::{Time, limits};
use crate::features::calls::CallOutcome;
use crate::features::leases::{COORDINATOR_TIMEOUT, Failure, LeaseContext, millis};
use crate::members::Name;

#[derive(Debug)]
pub(super) struct Operation {
    request: Request,
    since: Time,
    found: Vec<LockInfo>,
}

impl Locks {
    /// Lists all locks, or the one with this name.
    pub(crate) fn list(&mut self, name: Option<Name>, cx: &mut LeaseContext<'_>) -> LockTicket {
        self.ask(Request::List { name, after: None }, cx)
    }

    pub(crate) fn list_waiters(&mut self, name: Name, cx: &mut LeaseContext<'_>) -> LockTicket {
        self.ask(Request::Succession { name }, cx)
    }

    /// Changes the value that a lock's holder publishes.
    pub(crate) fn publish(
        &mut self,
        name: Name,
        token: Token,
        value: String,
        cx: &mut LeaseContext<'_>,
    ) -> Result<LockTicket, LockError> {
        if value.len() > limits::LOCK_VALUE_BYTES {
            return Err(LockError::TooLong(value.len()));
        }
        let value = Value(value);
        Ok(self.ask(Request::Publish { name, token, value }, cx))
    }

    /// Revokes a lock. If a token is given, it must be the current holder's.
    pub(crate) fn take(
        &mut self,
        name: Name,
        token: Option<Token>,
        cx: &mut LeaseContext<'_>,
    ) -> LockTicket {
        self.ask(Request::Take { name, token }, cx)
    }

    pub(crate) fn fail(
        &mut self,
        (name, token): (Name, Token),
        failure: Failure,
        cx: &mut LeaseContext<'_>,
    ) -> LockTicket {
        self.ask(
            Request::Fail {
                name,
                token,
                failure,
            },
            cx,
        )
    }

    pub(crate) fn propose_failover(
        &mut self,
        (name, token): (Name, Token),
        (failure, lasted): (Failure, Duration),
        cx: &mut LeaseContext<'_>,
    ) -> LockTicket {
        let (for_ms, pause) = (millis(lasted), self.pauses.get(&name, cx.now));
        self.ask(
            Request::Failing {
                name,
                token,
                failure,
                for_ms,
                pause,
            },
            cx,
        )
    }

    pub(crate) fn pause(
        &mut self,
        name: Name,
        time: Duration,
        cx: &mut LeaseContext<'_>,
    ) -> LockTicket {
        let for_ms = millis(time.min(limits::LOCK_PAUSE));
        self.ask(Request::Pause { name, for_ms }, cx)
    }

    pub(crate) fn fetch_pauses(&mut self, cx: &mut LeaseContext<'_>) -> LockTicket {
        self.ask(Request::Pauses(Vec::new()), cx)
    }

    pub(crate) fn move_lock(
        &mut self,
        (name, token): (Name, Token),
        (to, timeout): (Option<Name>, Duration),
        cx: &mut LeaseContext<'_>,
    ) -> LockTicket {
        let timeout_ms = millis(timeout);
        self.ask(
            Request::Move {
                name,
                token,
                to,
                timeout_ms,
            },
            cx,
        )
    }

    fn ask(&mut self, request: Request, cx: &mut LeaseContext<'_>) -> LockTicket {
        let ticket = LockTicket(self.next());
        let operation = Operation {
            request,
            since: cx.now,
            found: Vec::new(),
        };
        self.operations.insert(ticket, operation);
        self.send_operation(ticket, cx);
        ticket
    }

    pub(super) fn send_operation(&mut self, ticket: LockTicket, cx: &mut LeaseContext<'_>) {
        let Some(operation) = self.operations.get(&ticket) else {
            return;
        };
        let mut request = operation.request.clone();
        if let Request::List {
            name: Some(name), ..
        } = request
        {
            request = Request::Explain { name };
        }
        match &cx.leader.clone() {
            Some((to, ..)) if matches!(request, Request::Move { .. } | Request::Failing { .. }) => {
                self.call_by_any_path(Purpose::Operation(ticket), to, &request, cx)
            }
            Some((to, ..)) => self.call(
                Purpose::Operation(ticket),
                to,
                &request,
                RESPONSE_TIMEOUT,
                cx,
            ),
            None => self.retry_operation(ticket, cx),
        }
    }

    fn retry_operation(&mut self, ticket: LockTicket, cx: &mut LeaseContext<'_>) {
        let operation = self.operations.get(&ticket);
        if operation.is_some_and(|operation| cx.now.since(operation.since) >= COORDINATOR_TIMEOUT) {
            return self.answer(ticket, Err(LockError::NoCoordinator));
        }
        self.timers.set(Timer::Ask(ticket), cx.now + RETRY);
    }

    fn answer(&mut self, ticket: LockTicket, result: Result<LockAnswer, LockError>) {
        let request = self.operations.remove(&ticket).map(|of| of.request);
        match (request, result) {
            (Some(Request::Succession { .. }), result) => {
                let result = result.map(|_| LockSuccession::default());
                self.successions.push_back((ticket, result));
            }
            (Some(Request::Failing { .. }), result) => {
                self.deferrals.push_back((ticket, result.map(|_| None)));
            }
            (_, result) => self.answers.push_back((ticket, result)),
        }
    }

    pub(super) fn on_operation_response(
        &mut self,
        ticket: LockTicket,
        response: Result<Response, &CallOutcome>,
        cx: &mut LeaseContext<'_>,
    ) {
        let Some(operation) = self.operations.get_mut(&ticket) else {
            return;
        };
        let name = match &operation.request {
            Request::Publish { name, .. }
            | Request::Take { name, .. }
            | Request::Fail { name, .. }
            | Request::Failing { name, .. }
            | Request::Pause { name, .. }
            | Request::Move { name, .. } => Some(name.clone()),
            Request::List { name, .. } => name.clone(),
            Request::Want { .. }
            | Request::Pauses(_)
            | Request::Succession { .. }
            | Request::Moving { .. }
            | Request::Confirm { .. }
            | Request::Explain { .. }
            | Request::Resume { .. }
            | Request::Renew { .. }
            | Request::Free { .. }
            | Request::Offer { .. }
            | Request::Published { .. }
            | Request::HandOver { .. }
            | Request::Watch { .. } => None,
        };
        let refused = |error: fn(Name) -> LockError| match name.clone() {
            Some(name) => Err(error(name)),
            None => Err(LockError::NoCoordinator),
        };
        let result = match response {
            Ok(Response::Done) => {
                if let Request::Move {
                    name,
                    token,
                    to,
                    timeout_ms,
                } = operation.request.clone()
                {
                    self.plan_move((name, token), to, timeout_ms, cx);
                } else if let Request::Fail { name, token, .. }
                | Request::Failing { name, token, .. } = &operation.request
                    && self.local.holds(name, *token, cx.now)
                {
                    self.failures.add(name, *token, cx.now);
                }
                Ok(LockAnswer::Done)
            }
            Ok(Response::Succession { waiters, stop_ms }) => {
                self.operations.remove(&ticket);
                let succession = LockSuccession {
                    waiters: waiters.into_iter().map(Into::into).collect(),
                    stop_timeout: stop_ms.map(|ms| Duration::from_millis(ms.into())),
                };
                return self.successions.push_back((ticket, Ok(succession)));
            }
            Ok(Response::Deferred(why)) => {
                self.operations.remove(&ticket);
                return self.deferrals.push_back((ticket, Ok(Some(why))));
            }
            Ok(Response::Pauses(all)) => {
                self.merge_pauses(all, cx.now);
                Ok(LockAnswer::Done)
            }
            Ok(Response::Refused(Refusal::Full)) => Err(LockError::TooManyLocks),
            Ok(Response::Listed { locks, more }) => {
                operation.found.extend(locks.into_iter().map(info));
                let last = operation.found.last().map(|lock| lock.name.clone());
                if more && let Request::List { after, .. } = &mut operation.request {
                    *after = last;
                    return self.send_operation(ticket, cx);
                }
                Ok(LockAnswer::Locks(std::mem::take(&mut operation.found)))
            }
            Ok(Response::Refused(Refusal::Stale)) => refused(LockError::Stale),
            Ok(Response::Refused(Refusal::Free)) => refused(LockError::Free),
            Ok(Response::Refused(Refusal::TooOld(name))) => Err(LockError::TooOld(name)),
            Ok(Response::Refused(Refusal::Invalid)) => {
                let leader = cx.leader.as_ref().map(|(name, ..)| name.clone());
                Err(leader.map_or(LockError::NoCoordinator, LockError::TooOld))
            }
            Ok(
                Response::Refused(Refusal::NotLeading | Refusal::Gone)
                | Response::Stand { .. }
                | Response::Renewed { .. }
                | Response::Explained { .. }
                | Response::Page(_)
                | Response::Waiters { .. }
                | Response::Changed { .. },
            )
            | Err(_) => return self.retry_operation(ticket, cx),
        };
        self.answer(ticket, result);
    }
}

fn info(listed: Listed) -> LockInfo {
    LockInfo {
        name: listed.name,
        holder: listed.holder,
        value: listed.value.0,
        waiting: listed.waiting.into(),
        past: listed.past,
        known_for: Duration::from_millis(listed.known_ms),
    }
}
