//! The lock requests of local programs: waiting, holding and renewing.

use std::collections::BTreeSet;
use std::time::Duration;

use super::resume::RESUMABLE;
use super::state::{Form, Freed, Hold, LocalRequest, Reported, Sent, Stage, WAITS};
use super::{Holder, Timer};
use crate::base::limits;
use crate::features::calls::CallOutcome;
use crate::features::leases::{Lease, LeaseContext, RENEW_AGAIN, RESPONSE_TIMEOUT, RETRY, millis};
use crate::features::locks::message::{
    REMIND, Refusal, Request, Response, Stand, Value, WANTS, WANTS_ON_TERMS, Want,
};
use crate::features::locks::{
    LockError, LockId, LockOptions, LockUpdate, LostCause, NewLock, Token,
};

use crate::members::Name;
use crate::runtime::{ToMembership, Urgency};

/// How often a cron job asks whether the holder's run is committed.
const RECHECK: Duration = Duration::from_millis(200);

/// How long a degraded member waits before it requests a lock, so that the same cron job on a
/// better member comes first.
const HEAD_START: Duration = Duration::from_secs(1);

/// The most locks in one renewal, so that it can be repeated in datagrams.
const RENEWED: usize = 2048;

impl Holder {
    /// Whether one more lock may be requested here.
    pub(super) fn check_room(&self, cx: &LeaseContext<'_>) -> Result<(), LockError> {
        if !cx.local.lifecycle.stays() || self.is_stopping {
            return Err(LockError::Stopped);
        }
        if self.wanted.len() >= limits::LOCKS_WANTED {
            return Err(LockError::Busy);
        }
        Ok(())
    }

    /// Requests a lock for a local program. Progress is reported as [`LockUpdate`]. A random
    /// `nonce` makes the lock resumable.
    pub(crate) fn want(
        &mut self,
        (new, options): (NewLock, LockOptions),
        nonce: Option<u64>,
        cx: &mut LeaseContext<'_>,
    ) -> Result<LockId, LockError> {
        if new.value.len() > limits::LOCK_VALUE_BYTES {
            return Err(LockError::TooLong(new.value.len()));
        }
        self.check_room(cx)?;
        let (id, timeout) = (self.next_id(), new.timeout);
        let request = nonce.map_or(id.0, |nonce| nonce | RESUMABLE);
        let wanted = LocalRequest::new((new, options), request, nonce.is_some());
        let is_degraded = cx.standing(&cx.me.name).is_degraded();
        let delay = if is_degraded {
            HEAD_START
        } else {
            Duration::ZERO
        };
        if let Some(timeout) = timeout {
            let allowance = if timeout.is_zero() {
                wanted.answer_timeout() + cx.time_to_coordinator()
            } else {
                timeout
            };
            self.timers
                .set(Timer::Timeout(id), cx.now + delay + allowance);
        }
        self.wanted.insert(id, wanted);
        if is_degraded {
            let due = self.timers.due(&Timer::Retry);
            self.timers.set(Timer::Retry, due.unwrap_or(cx.now + delay));
        } else if cx.leader.is_some() {
            self.send_requests(cx);
        } else {
            // A coordinator may be elected in a moment.
            self.timers.set(Timer::Retry, cx.now + RESPONSE_TIMEOUT);
        }
        Ok(id)
    }

    /// Records that the program has read its latest notification, which allows the next renewal.
    pub(crate) fn note_read(&mut self, id: LockId) {
        let wanted = self.wanted.get_mut(&id);
        if let Some(Stage::Held(hold)) = wanted.map(|wanted| &mut wanted.stage) {
            hold.is_read = true;
        }
    }

    pub(crate) fn set_stalled(&mut self, id: LockId, is_stalled: bool) {
        if let Some(wanted) = self.wanted.get_mut(&id)
            && std::mem::replace(&mut wanted.is_stalled, is_stalled) != is_stalled
            && matches!(wanted.stage, Stage::Waits { .. })
        {
            wanted.is_known = false;
        }
    }

    /// Releases a lock or cancels a request, because the program closed it or exited.
    pub(crate) fn free(&mut self, id: LockId, cx: &mut LeaseContext<'_>) {
        let Some(wanted) = self.forget(id) else {
            return;
        };
        if let Stage::Held(hold) = &wanted.stage {
            cx.emit(ToMembership::Holds(wanted.name.clone(), hold.token, false));

            self.failures.note_release(&wanted.name, hold.token, cx.now);
        }
        if wanted.is_sent {
            let freed = Freed {
                name: wanted.name,
                request: wanted.request,
                at: cx.now,
                is_in_flight: false,
            };
            self.freed.insert(id, freed);
            self.send_release(id, cx);
        }
    }

    /// Stores the value that a holder published, so that it can be sent to the next coordinator.
    pub(crate) fn note_value(&mut self, name: &Name, token: Token, value: &str) {
        let wanted = self.wanted.values_mut();
        let mut held = wanted.filter(|held| held.name == *name && held.token() == Some(token));
        if let Some(held) = held.next() {
            held.value = value.to_owned();
        }
    }

    pub(crate) fn note_move(&mut self, name: &Name, token: Token) {
        let mut wanted = self.wanted.values_mut();
        if let Some(held) = wanted.find(|held| held.name == *name && held.token() == Some(token)) {
            held.is_moving = true;
        }
    }

    pub(crate) fn is_moving(&self, id: LockId) -> bool {
        self.wanted.get(&id).is_some_and(|of| of.is_moving)
    }

    pub(crate) fn is_ineligible(&self, id: LockId) -> bool {
        let wanted = self.wanted.get(&id);
        wanted.is_some_and(|of| of.options.ineligible.is_some())
    }

    pub(crate) fn is_drained(&self) -> bool {
        self.is_drained
    }

    pub(crate) fn set_drained(&mut self, is_drained: bool, cx: &mut LeaseContext<'_>) {
        if std::mem::replace(&mut self.is_drained, is_drained) != is_drained {
            let wanted = self.wanted.values_mut();
            wanted.for_each(|wanted| wanted.is_known = false);
            self.send_requests(cx);
        }
    }

    fn forget(&mut self, id: LockId) -> Option<LocalRequest> {
        self.timers.cancel(&Timer::Lost(id));
        self.timers.cancel(&Timer::Timeout(id));
        self.wanted.remove(&id)
    }

    /// Sends the coordinator all requests and releases that it does not know yet.
    pub(crate) fn send_requests(&mut self, cx: &mut LeaseContext<'_>) {
        if self.is_idle() {
            return;
        }
        let before = std::mem::replace(&mut self.family, cx.family);
        if before.is_some_and(|before| cx.family != Some(before)) {
            self.forget_holds(cx);
        }
        self.refuse_foreign(cx);
        if self.told != cx.leader {
            // Requests in flight to the previous coordinator no longer matter.
            self.told = cx.leader.clone();
            self.asking = 0;
            self.pending_calls
                .retain(|_, of| !matches!(of, Sent::Wants(..)));
            for wanted in self.wanted.values_mut() {
                wanted.is_known = false;
                if matches!(wanted.stage, Stage::Offered(_)) {
                    // The offer came from the previous coordinator.
                    wanted.stage = WAITS;
                }
            }
            for freed in self.freed.values_mut() {
                freed.is_in_flight = false;
            }
        }
        if cx.leader.is_none() {
            let ids: Vec<LockId> = self.wanted.keys().copied().collect();
            return self.notify_no_coordinator(&ids);
        }
        for id in self.freed.keys().copied().collect::<Vec<_>>() {
            self.send_release(id, cx);
        }
        if self.asking > 0 {
            return;
        }
        // Send the requests in queue order.
        let unknown = self.wanted.iter();
        let unknown =
            unknown.filter(|(_, held)| !held.is_known && !matches!(held.stage, Stage::Lost));
        // Resumed locks have little time left, so they go first, in a separate request.
        let resumes = unknown.clone().any(|(_, held)| held.resumes_in().is_some());
        let mut unknown: Vec<(u64, LockId)> = unknown
            .filter(|(_, held)| held.resumes_in().is_some() == resumes)
            .map(|(id, held)| (held.place.unwrap_or(u64::MAX), *id))
            .collect();
        unknown.sort_unstable();
        // The coordinator refuses a request as a whole, and may not accept waiters yet.
        let (holders, mut waiters): (Vec<LockId>, Vec<LockId>) = unknown
            .into_iter()
            .map(|(_, id)| id)
            .partition(|id| matches!(self.wanted[id].stage, Stage::Held(_)));
        let has_terms = |id: &LockId| self.has_terms(&self.wanted[id], cx.now);
        let form = Form {
            is_drained: !resumes && self.is_drained,
            has_terms: !resumes && holders.iter().chain(&waiters).any(has_terms),
        };
        let most = if resumes { WANTS } else { WANTS_ON_TERMS };
        for (at, ids) in holders.chunks(most).enumerate() {
            let urgency = if at == 0 {
                Urgency::Change
            } else {
                Urgency::Claim
            };
            self.send_wants(ids.to_vec(), (resumes, form), urgency, cx);
        }
        // Further waiters follow in later requests.
        waiters.truncate(most);
        if !waiters.is_empty() {
            self.send_wants(waiters, (resumes, form), Urgency::Change, cx);
        }
    }

    fn send_wants(
        &mut self,
        ids: Vec<LockId>,
        (resumes, form): (bool, Form),
        urgency: Urgency,
        cx: &mut LeaseContext<'_>,
    ) {
        for id in &ids {
            let wanted = self.wanted.get_mut(id);
            wanted.expect("the id comes from this map").is_sent = true;
        }
        let wants: Vec<Want> = ids.iter().map(|id| self.want_of(*id, cx)).collect();
        let from = cx.requester(&mut self.session);
        self.asking += 1;
        let request = match (resumes, form.is_drained) {
            (true, _) => Request::Resume { from, wants },
            (false, is_drained) => {
                let terms = ids.iter().map(|id| self.terms_of(&self.wanted[id], cx.now));
                let wants = wants.into_iter().zip(terms).collect();
                Request::Want {
                    from,
                    is_drained,
                    wants,
                }
            }
        };
        let sent = Sent::Wants(ids, cx.now, form);
        self.send_to_coordinator(sent, (&request, urgency), cx);
    }

    /// Drops all held locks because this member has merged into another cluster, where locks with
    /// the same names may have other holders.
    fn forget_holds(&mut self, cx: &mut LeaseContext<'_>) {
        self.pending_calls.clear();
        self.asking = 0;
        let ids: Vec<LockId> = self.wanted.keys().copied().collect();
        for id in ids {
            if matches!(self.wanted[&id].stage, Stage::Held(_)) {
                self.lose(id, Some(LostCause::Unknown), cx);
            }
        }
    }

    fn want_of(&self, id: LockId, cx: &LeaseContext<'_>) -> Want {
        let wanted = &self.wanted[&id];
        let (held, left) = match &wanted.stage {
            Stage::Held(hold) => (
                hold.before.saturating_add(cx.now.since(hold.since)),
                hold.until.since(cx.now),
            ),
            Stage::Waits { .. } | Stage::Offered(_) | Stage::Lost => Default::default(),
        };
        Want {
            name: wanted.name.clone(),
            request: wanted.request,
            place: wanted.place,
            token: wanted.token(),
            app: wanted.app.clone(),
            value: Value(wanted.value.clone()),
            held_ms: u64::try_from(held.as_millis()).unwrap_or(u64::MAX),
            left_ms: millis(left),
        }
    }

    fn send_release(&mut self, id: LockId, cx: &mut LeaseContext<'_>) {
        let freed = self.freed.get_mut(&id);
        let Some(freed) = freed.filter(|freed| !freed.is_in_flight) else {
            return;
        };
        freed.is_in_flight = cx.leader.is_some();
        let (name, request) = (freed.name.clone(), freed.request);
        let from = cx.requester(&mut self.session);
        let free = Request::Free {
            from,
            name,
            request,
        };
        self.send_to_coordinator(Sent::Free(id), (&free, Urgency::Change), cx);
    }

    fn send_to_coordinator(
        &mut self,
        sent: Sent,
        (request, urgency): (&Request, Urgency),
        cx: &mut LeaseContext<'_>,
    ) {
        if let Some((to, ..)) = &cx.leader.clone() {
            let is_held = |id| self.wanted[id].token().is_some();
            let timeout = match &sent {
                Sent::Renewal(..) => cx.lease_timeout(),
                Sent::Wants(ids, ..) if ids.iter().any(is_held) => cx.lease_timeout(),
                Sent::Wants(..) | Sent::Free(_) => RESPONSE_TIMEOUT,
            };
            let ticket = cx.request_urgently(to, (request.encode(), urgency), timeout);
            self.pending_calls.insert(ticket, sent);
        }
    }

    /// Renews all locks that local programs hold.
    pub(super) fn renew(&mut self, cx: &mut LeaseContext<'_>) {
        let wanted = self.wanted.values();
        let has_any = wanted.clone().any(|held| held.token().is_some());
        if has_any {
            self.timers
                .set(Timer::Renew, cx.now + cx.timing().renewal());
        }
        let renewed = wanted.filter(|held| held.is_known && held.is_renewed());
        let ends = renewed.clone().filter_map(|held| match &held.stage {
            Stage::Held(hold) => Some(hold.until),
            Stage::Waits { .. } | Stage::Offered(_) | Stage::Lost => None,
        });
        let until = ends.max();
        let tokens: Vec<Token> = renewed.filter_map(LocalRequest::token).collect();
        if self.told != cx.leader || tokens.is_empty() {
            return;
        }
        let limit_ms = cx.renewal_limit_ms(*self.unanswered.get_or_insert(cx.now), until);
        for (at, tokens) in tokens.chunks(RENEWED).enumerate() {
            let from = cx.requester(&mut self.session);
            let sent = Sent::Renewal(tokens.iter().copied().collect(), cx.now);
            let renew = Request::Renew {
                from,
                tokens: tokens.to_vec(),
                limit_ms,
            };
            // Of the renewals, only the latest is repeated.
            let urgency = if at == 0 {
                Urgency::Renewal
            } else {
                Urgency::Claim
            };
            self.send_to_coordinator(sent, (&renew, urgency), cx);
        }
    }

    /// Repeats the requests of all waiters, so that the coordinator keeps them.
    pub(super) fn remind(&mut self, cx: &mut LeaseContext<'_>) {
        let wanted = self.wanted.values_mut();
        for waits in wanted.filter(|wanted| matches!(wanted.stage, Stage::Waits { .. })) {
            waits.is_known = false;
            self.timers.set(Timer::Remind, cx.now + REMIND);
        }
        self.send_requests(cx);
    }

    /// Asks again for the cron jobs that wait for another's run.
    pub(super) fn recheck(&mut self, cx: &mut LeaseContext<'_>) {
        for wanted in self
            .wanted
            .values_mut()
            .filter(|of| of.is_late && matches!(of.stage, Stage::Waits { .. }))
        {
            wanted.is_known = false;
        }
        self.send_requests(cx);
    }

    /// Handles the coordinator's response, or the failure of the call.
    pub(super) fn on_response(
        &mut self,
        sent: Sent,
        response: Result<Response, &CallOutcome>,
        cx: &mut LeaseContext<'_>,
    ) {
        if response.is_ok() {
            self.unanswered = None;
        }
        match (sent, response) {
            (Sent::Wants(ids, asked, form), Ok(Response::Stand { lease_ms, stands })) => {
                self.asking -= 1;
                let lease = Lease::new(asked, lease_ms);
                for (id, stand) in ids.into_iter().zip(stands) {
                    self.on_status(id, stand, lease, cx);
                    let lacks_terms = |wanted| !form.has_terms && self.has_terms(wanted, cx.now);
                    let is_current = form.is_drained == self.is_drained
                        && !self.wanted.get(&id).is_some_and(lacks_terms);
                    if let Some(wanted) = self.wanted.get_mut(&id) {
                        wanted.is_known &= is_current;
                    }
                }
                self.send_requests(cx);
            }
            (Sent::Renewal(tokens, asked), Ok(Response::Renewed { lease_ms, lost })) => {
                let lease = Lease::new(asked, lease_ms);
                self.on_renewed(tokens, &lost, lease, cx);
            }
            (Sent::Free(id), Ok(Response::Done | Response::Refused(Refusal::Free))) => {
                self.freed.remove(&id);
            }
            (Sent::Wants(ids, ..), _) => {
                self.asking -= 1;
                self.notify_no_coordinator(&ids);
                self.try_again(cx);
            }
            (Sent::Renewal(..), Ok(_)) => self.timers.advance(Timer::Renew, cx.now + RENEW_AGAIN),
            // The next renewal is already scheduled.
            (Sent::Renewal(..), _) => {}
            (Sent::Free(id), _) => {
                // Give up once the lease must have expired anyway.
                let longest = cx.timing().longest();
                if let Some(freed) = self.freed.get_mut(&id) {
                    freed.is_in_flight = false;
                    if cx.now.since(freed.at) > longest {
                        self.freed.remove(&id);
                    }
                }
                self.try_again(cx);
            }
        }
    }

    fn try_again(&mut self, cx: &mut LeaseContext<'_>) {
        if !self.is_idle() {
            self.timers.set(Timer::Retry, cx.now + RETRY);
        }
    }

    /// Notifies each waiter, once, that no coordinator answers.
    fn notify_no_coordinator(&mut self, ids: &[LockId]) {
        for id in ids {
            let waits = |wanted: &&mut LocalRequest| {
                let waits = matches!(wanted.stage, Stage::Waits { .. }) && !wanted.is_late;
                waits && wanted.told != Reported::NoCoordinator
            };
            if let Some(wanted) = self.wanted.get_mut(id).filter(waits) {
                wanted.told = Reported::NoCoordinator;
                self.news.push_back(LockUpdate::Waits {
                    lock: *id,
                    ahead: None,
                    holder: None,
                });
            }
        }
    }

    fn refuse(&mut self, id: LockId, error: LockError) {
        self.forget(id);
        self.news.push_back(LockUpdate::Refused { lock: id, error });
    }

    fn on_status(&mut self, id: LockId, stand: Stand, lease: Lease, cx: &mut LeaseContext<'_>) {
        let Some(wanted) = self.wanted.get_mut(&id) else {
            return;
        };
        if matches!(wanted.stage, Stage::Lost) {
            return;
        }
        wanted.is_known = true;
        let before_that = std::mem::replace(&mut wanted.told, Reported::Stand);
        match stand {
            Stand::Held(token) => self.on_held(id, token, lease, cx),
            // An offer has overtaken this response. A timeout would release a lock that is in use.
            Stand::Waits { place, .. } | Stand::AwaitsRun { place, .. }
                if wanted.token().is_some() =>
            {
                wanted.place = Some(place)
            }
            Stand::AwaitsRun { place, .. } if wanted.is_late => {
                wanted.place = Some(place);
                if !self.timers.is_set(&Timer::Recheck) {
                    self.timers.set(Timer::Recheck, cx.now + RECHECK);
                }
            }
            Stand::Waits {
                place,
                ahead,
                holder,
            }
            | Stand::AwaitsRun {
                place,
                ahead,
                holder,
            } => {
                wanted.place = Some(place);
                let is_late = wanted.is_late;
                let before = std::mem::replace(
                    &mut wanted.stage,
                    Stage::Waits {
                        holder: holder.clone(),
                        ahead: Some(ahead),
                    },
                );
                let is_same = matches!(
                    before,
                    Stage::Waits { ahead: Some(then), holder: of } if then == ahead && of == holder
                );
                let is_new = !is_same || before_that == Reported::NoCoordinator;
                if is_late {
                    return self.on_timeout(id, cx);
                }
                if is_new {
                    self.news.push_back(LockUpdate::Waits {
                        lock: id,
                        ahead: Some(ahead.into()),
                        holder,
                    });
                }
                if !self.timers.is_set(&Timer::Remind) {
                    self.timers.set(Timer::Remind, cx.now + REMIND);
                }
            }
            Stand::Lost(cause) => self.lose(id, Some(cause), cx),
            Stand::TooManyLocks => self.refuse(id, LockError::TooManyLocks),
            Stand::TooManyWait => {
                let name = wanted.name.clone();
                self.refuse(id, LockError::TooManyWait(name));
            }
        }
    }

    /// The coordinator has granted or renewed a lock.
    fn on_held(&mut self, id: LockId, token: Token, lease: Lease, cx: &mut LeaseContext<'_>) {
        let Some(wanted) = self.wanted.get_mut(&id) else {
            return;
        };
        let (since, before, lease) = match &wanted.stage {
            Stage::Lost => return,
            Stage::Held(hold) if hold.resumes_in.is_some() => (hold.since, hold.before, lease),
            Stage::Held(hold) => match lease.following(hold.until, hold.length) {
                Some(lease) => (hold.since, hold.before, lease),
                None => return,
            },
            Stage::Waits { .. } | Stage::Offered(_) => (cx.now, Duration::ZERO, lease),
        };
        if !matches!(&wanted.stage, Stage::Held(hold) if hold.resumes_in.is_none()) {
            cx.emit(ToMembership::Holds(wanted.name.clone(), token, true));
        }
        let until = lease.until();
        wanted.stage = Stage::Held(Hold {
            token,
            since,
            before,
            until,
            length: lease.length,
            is_read: false,
            resumes_in: None,
        });
        self.timers.cancel(&Timer::Timeout(id));
        let warn_at = lease.warn_at();
        self.timers.set(Timer::Lost(id), warn_at);
        if !self.timers.is_set(&Timer::Renew) {
            self.timers
                .set(Timer::Renew, cx.now + cx.timing().renewal());
        }
        if warn_at > cx.now {
            self.news.push_back(LockUpdate::Held {
                lock: id,
                token,
                until,
                lease: lease.length,
            });
        }
    }

    fn on_renewed(
        &mut self,
        tokens: BTreeSet<Token>,
        lost: &[(Token, LostCause)],
        lease: Lease,
        cx: &mut LeaseContext<'_>,
    ) {
        let held = self.wanted.iter();
        let held: Vec<(LockId, Token)> = held
            .filter_map(|(id, wanted)| Some((*id, wanted.token()?)))
            .filter(|(_, token)| tokens.contains(token))
            .collect();
        for (id, token) in held {
            match lost.iter().find(|(lost, _)| *lost == token) {
                None => self.on_held(id, token, lease, cx),
                Some((_, cause)) => self.lose(id, Some(*cause), cx),
            }
        }
    }

    /// The coordinator offers a lock to a local waiter, which acquires it through an immediate
    /// renewal.
    pub(crate) fn on_offer(
        &mut self,
        name: &Name,
        request: u64,
        token: Token,
        cx: &mut LeaseContext<'_>,
    ) -> Response {
        let mut wanted = self.wanted.values_mut();
        let Some(wanted) = wanted.find(|of| of.request == request && of.name == *name) else {
            return Response::Refused(Refusal::Gone);
        };
        if let Stage::Waits { .. } = wanted.stage {
            wanted.stage = Stage::Offered(token);
            wanted.is_known = true;
            self.renew(cx);
        }
        Response::Done
    }

    /// Reports a lock as lost. A program that had only been offered the lock keeps waiting.
    pub(super) fn lose(&mut self, id: LockId, cause: Option<LostCause>, cx: &mut LeaseContext<'_>) {
        let Some(wanted) = self.wanted.get_mut(&id) else {
            return;
        };
        let hold = match &wanted.stage {
            Stage::Lost => return,
            Stage::Held(hold) => hold,
            Stage::Offered(_) | Stage::Waits { .. } => {
                wanted.stage = WAITS;
                wanted.is_known = false;
                return self.try_again(cx);
            }
        };
        let own = match hold.is_read {
            true => LostCause::NotRenewed,
            false => LostCause::Unread,
        };
        let cause = cause.unwrap_or(own);
        cx.emit(ToMembership::Holds(wanted.name.clone(), hold.token, false));
        self.timers.cancel(&Timer::Lost(id));
        wanted.stage = Stage::Lost;
        self.news.push_back(LockUpdate::Lost { lock: id, cause });
    }

    /// Fails a request whose timeout has passed. If the coordinator has not answered it yet, the
    /// request first gets one extension.
    pub(super) fn on_timeout(&mut self, id: LockId, cx: &mut LeaseContext<'_>) {
        let Some(wanted) = self.wanted.get_mut(&id) else {
            return;
        };
        let (holder, ahead) = match &wanted.stage {
            Stage::Waits { holder, ahead } => (holder.clone(), *ahead),
            // The outcome of the offer will be known in a moment.
            Stage::Offered(_) => return self.timers.set(Timer::Timeout(id), cx.now + RETRY),
            Stage::Held(_) | Stage::Lost => return,
        };
        if ahead.is_none() && !std::mem::replace(&mut wanted.is_late, true) {
            return self.timers.set(
                Timer::Timeout(id),
                cx.now + wanted.answer_timeout() + cx.time_to_coordinator(),
            );
        }
        let name = wanted.name.clone();
        let error = match (holder, ahead) {
            _ if wanted.told == Reported::NoCoordinator => LockError::NoCoordinator,
            (Some(holder), _) => LockError::Held { name, holder },
            (None, Some(_)) => LockError::Unsure(name),
            (None, None) => LockError::NoCoordinator,
        };
        self.free(id, cx);
        self.news.push_back(LockUpdate::Refused { lock: id, error });
    }

    /// This member leaves. If it `may_return`, resumable locks stay held.
    pub(crate) fn stop_local(&mut self, may_return: bool, cx: &mut LeaseContext<'_>) {
        self.is_stopping = true;
        let ids: Vec<LockId> = self.wanted.keys().copied().collect();
        for id in ids {
            let wanted = &self.wanted[&id];
            match wanted.stage {
                Stage::Held(_) if may_return && wanted.is_kept() => {}
                Stage::Held(_) => self.lose(id, Some(LostCause::Leaving), cx),
                Stage::Lost => {}
                Stage::Waits { .. } | Stage::Offered(_) => {
                    self.free(id, cx);
                    let error = LockError::Stopped;
                    self.news.push_back(LockUpdate::Refused { lock: id, error });
                }
            }
        }
    }
}
