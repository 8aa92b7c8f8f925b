//! The requests that a member makes once: listing locks, publishing a holder's value or failure,
//! steering a lock, and beginning or ending a cron run.

use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

use super::message::{
    Due, Listed, ORIGIN, Origin, Reason, Refusal, Reply, Request, Response, Value,
};
use super::{
    Deferral, LockAnswer, LockEntry, LockError, LockInfo, LockSteering, LockSuccession, LockTicket,
    RunDecision, RunOutcome, Token,
};
use crate::agreement::Ticket;
use crate::base::{Fields, Time, Timers, limits};
use crate::features::leases::{
    COORDINATOR_TIMEOUT, Failure, LeaseContext, RESPONSE_TIMEOUT, RETRY, millis, one_line,
};
use crate::members::Name;
use crate::runtime::{Deadline, Urgency};

/// The most cron runs whose requests are repeated in datagrams at one time.
const URGENT_RUNS: usize = 16;

#[derive(Debug)]
struct Operation {
    request: Request,
    origin: Option<Origin>,
    since: Time,
    /// For a cron job: how long before `since` it was due.
    age: Duration,
    found: Vec<LockInfo>,
}

type Answers<T> = VecDeque<(LockTicket, Result<T, LockError>)>;

#[derive(Debug, Default)]
pub(crate) struct Operations {
    operations: BTreeMap<LockTicket, Operation>,
    last_ticket: u64,
    retries: Timers<LockTicket>,
    pending_calls: BTreeMap<Ticket, LockTicket>,
    pub(crate) answers: Answers<LockAnswer>,
    pub(crate) successions: Answers<LockSuccession>,
    pub(crate) deferrals: Answers<Option<Deferral>>,
    pub(crate) runs: Answers<RunDecision>,
    pub(crate) entries: Answers<Vec<LockEntry>>,
}

impl Operations {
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
        let for_ms = millis(lasted);
        self.ask(
            Request::Failing {
                name,
                token,
                failure,
                for_ms,
                unused_pause: None,
            },
            cx,
        )
    }

    pub(crate) fn fetch_pauses(&mut self, cx: &mut LeaseContext<'_>) -> LockTicket {
        self.ask(Request::Pauses(Vec::new()), cx)
    }

    pub(crate) fn list_entries(&mut self, name: Name, cx: &mut LeaseContext<'_>) -> LockTicket {
        self.ask(Request::Entries { name }, cx)
    }

    pub(crate) fn steer(
        &mut self,
        name: Name,
        steering: LockSteering,
        user: Option<String>,
        cx: &mut LeaseContext<'_>,
    ) -> LockTicket {
        let request = match steering {
            LockSteering::Pause(time) => Request::Pause {
                name,
                for_ms: millis(time.min(limits::LOCK_PAUSE)),
            },
            LockSteering::Move { token, to, timeout } => Request::Move {
                name,
                token,
                to,
                timeout_ms: millis(timeout),
            },
            LockSteering::Revoke(token) => Request::Take { name, token },
        };
        self.begin(
            request,
            Some(self.next_origin(user, cx)),
            Duration::ZERO,
            cx,
        )
    }

    pub(crate) fn begin_run(
        &mut self,
        (name, token): (Name, Token),
        (min_hold, age): (Duration, Option<Duration>),
        user: Option<String>,
        cx: &mut LeaseContext<'_>,
    ) -> LockTicket {
        let due = age.map_or(Due::Always, |_| Due::Unknown);
        let request = Request::BeginRun {
            name,
            token,
            min_hold,
            due,
        };
        self.begin(
            request,
            Some(self.next_origin(user, cx)),
            age.unwrap_or_default(),
            cx,
        )
    }

    pub(crate) fn end_run(
        &mut self,
        (name, token): (Name, Token),
        outcome: RunOutcome,
        cx: &mut LeaseContext<'_>,
    ) -> LockTicket {
        self.ask(
            Request::EndRun {
                name,
                token,
                outcome,
            },
            cx,
        )
    }

    fn next_origin(&self, user: Option<String>, cx: &LeaseContext<'_>) -> Origin {
        Origin {
            id: (cx.me.instance, self.last_ticket + 1),
            user: user.map(|user| Reason(one_line(&user))),
        }
    }

    fn ask(&mut self, request: Request, cx: &mut LeaseContext<'_>) -> LockTicket {
        self.begin(request, None, Duration::ZERO, cx)
    }

    fn begin(
        &mut self,
        request: Request,
        origin: Option<Origin>,
        age: Duration,
        cx: &mut LeaseContext<'_>,
    ) -> LockTicket {
        self.last_ticket += 1;
        let ticket = LockTicket(self.last_ticket);
        self.operations.insert(
            ticket,
            Operation {
                request,
                origin,
                since: cx.now,
                age,
                found: Vec::new(),
            },
        );
        self.send_operation(ticket, cx);
        ticket
    }

    pub(super) fn next_timer(&self) -> Option<Deadline> {
        Deadline::of(&self.retries, |_| "locks")
    }

    pub(super) fn handle_timeout(&mut self, cx: &mut LeaseContext<'_>) {
        if let Some(ticket) = self.retries.take_due(cx.now) {
            self.send_operation(ticket, cx);
        }
    }

    /// The request that a call has carried.
    pub(super) fn request_of(&self, call: Ticket) -> Option<&Request> {
        Some(&self.operations.get(self.pending_calls.get(&call)?)?.request)
    }

    fn send_operation(&mut self, ticket: LockTicket, cx: &mut LeaseContext<'_>) {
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
        let Some((to, ..)) = cx.leader.clone() else {
            return self.retry_operation(ticket, cx);
        };
        let is_run = matches!(request, Request::BeginRun { .. } | Request::EndRun { .. });
        let origin = operation.origin.as_ref();
        let body = [
            request.encode(),
            Fields::default().with(ORIGIN, origin).trailer(),
        ]
        .concat();
        // Many runs wait for their commit at once, so only a late one takes the other paths.
        let is_urgent = matches!(request, Request::Move { .. } | Request::Failing { .. })
            || is_run
                && cx.now.since(operation.since) >= RESPONSE_TIMEOUT
                && self
                    .operations
                    .keys()
                    .take(URGENT_RUNS)
                    .any(|of| *of == ticket);
        let call = match is_urgent {
            true => cx.request_urgently(&to, (body, Urgency::Claim), RESPONSE_TIMEOUT),
            false => cx.request((&to, None), body, RESPONSE_TIMEOUT),
        };
        self.pending_calls.insert(call, ticket);
    }

    fn retry_operation(&mut self, ticket: LockTicket, cx: &mut LeaseContext<'_>) {
        let operation = self.operations.get(&ticket);
        if operation.is_some_and(|operation| cx.now.since(operation.since) >= COORDINATOR_TIMEOUT) {
            return self.answer(ticket, Err(LockError::NoCoordinator));
        }
        self.retries.set(ticket, cx.now + RETRY);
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
            (Some(Request::BeginRun { .. }), result) => self
                .runs
                .push_back((ticket, result.map(|_| RunDecision::Undecided))),
            (Some(Request::Entries { .. }), result) => {
                self.entries.push_back((ticket, result.map(|_| Vec::new())))
            }
            (_, result) => self.answers.push_back((ticket, result)),
        }
    }

    pub(super) fn handle_response(
        &mut self,
        call: Ticket,
        response: Reply<'_>,
        cx: &mut LeaseContext<'_>,
    ) {
        let Some(ticket) = self.pending_calls.remove(&call) else {
            return;
        };
        let Some(operation) = self.operations.get_mut(&ticket) else {
            return;
        };
        let name = match &operation.request {
            Request::Publish { name, .. }
            | Request::Take { name, .. }
            | Request::Fail { name, .. }
            | Request::Failing { name, .. }
            | Request::Pause { name, .. }
            | Request::BeginRun { name, .. }
            | Request::EndRun { name, .. }
            | Request::Entries { name }
            | Request::Ledger { name, .. }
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
            Ok(Response::Done | Response::Pauses(_)) => Ok(LockAnswer::Done),
            Ok(Response::Clock(clock)) => {
                let Request::BeginRun {
                    due: due @ Due::Unknown,
                    ..
                } = &mut operation.request
                else {
                    return self.retry_operation(ticket, cx);
                };
                // The clock was read before now, so any delay makes the job look older.
                let age = operation.age.saturating_add(cx.now.since(operation.since));
                *due = Due::At(clock.saturating_sub(age));
                return self.send_operation(ticket, cx);
            }
            Ok(Response::Run(decision)) => {
                self.operations.remove(&ticket);
                return self.runs.push_back((ticket, Ok(decision)));
            }
            Ok(Response::Entries(entries)) => {
                self.operations.remove(&ticket);
                return self.entries.push_back((ticket, Ok(entries)));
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
                | Response::Ledger(_)
                | Response::WithPauses { .. },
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
