//! Grants, renews and releases locks.

use std::cmp::Reverse;
use std::time::Duration;

use super::table::{Grant, REPORT_TIME, Sender, Waiter};
use super::{Coordinator, Purpose, Timer};
use crate::base::limits;
use crate::features::calls::CallOutcome;
use crate::features::leases::{LeaseContext, RESPONSE_TIMEOUT, RETRY, millis};
use crate::features::locks::message::{
    Refusal, Request, Requester, Response, Stand, Terms, Value, Want,
};
use crate::features::locks::{LostCause, Token};
use crate::members::Name;

/// A waiter that is offered a lock acquires it by renewing it. If it does not within this time, the
/// lock goes to the next waiter.
const OFFER_TIMEOUT: Duration = Duration::from_millis(1500);

/// A holder that has been silent for less time has not stopped renewing its lock.
const MISSED: Duration = Duration::from_secs(1);

impl Coordinator {
    pub(super) fn on_wants(
        &mut self,
        sender: Sender<'_>,
        wants: Vec<(Want, Terms)>,
        cx: &mut LeaseContext<'_>,
    ) -> Response {
        let lease_ms = millis(cx.lease());
        let stands = wants.into_iter().map(|want| {
            let name = want.0.name.clone();
            let stand = self.on_want(sender, want, cx);
            self.move_if_due(&name, cx);
            stand
        });
        Response::Stand {
            lease_ms,
            stands: stands.collect(),
        }
    }

    fn on_want(
        &mut self,
        sender: Sender<'_>,
        (want, terms): (Want, Terms),
        cx: &mut LeaseContext<'_>,
    ) -> Stand {
        let (from, name) = (sender.0, want.name.clone());
        if let Some(token) = want.token {
            return self.on_claim(sender, token, (want, terms), cx);
        }
        let table = self.table();
        // A waiter of an earlier coordinator is not displaced by a new request that was faster.
        let most = limits::LOCKS * if want.place.is_some() { 2 } else { 1 };
        if !table.locks.contains_key(&name) && table.locks.len() >= most {
            return Stand::TooManyLocks;
        }
        let lock = table.locks.entry(name.clone()).or_default();
        let holder = lock.holder.as_ref();
        if let Some(holder) = holder.filter(|holder| holder.by.is(from, want.request)) {
            // The request is repeated because the response was lost.
            let token = holder.token;
            return match self.on_renew(from, vec![token], cx.lease(), cx).pop() {
                None => Stand::Held(token),
                Some((_, cause)) => Stand::Lost(cause),
            };
        }
        let is_first = lock.waiting.is_empty();
        lock.waiting
            .retain(|_, waits| !waits.is(from, want.request));
        lock.forget_silent(cx.now);
        if want.place.is_none() && lock.waiting.len() >= limits::LOCK_WAITERS {
            return Stand::TooManyWait;
        }
        let place = want.place.unwrap_or_else(|| table.next_place());
        let is_cron = terms.is_cron;
        let (is_carried_over, priority) = (table.is_earlier_place(place), terms.priority);
        let lock = table.locks.entry(name.clone()).or_default();
        if is_first && is_carried_over {
            // After a long election, nothing else keeps the fastest waiter from taking the lock.
            lock.gathers_until = cx.now + REPORT_TIME;
        }
        lock.waiting
            .insert(place, Waiter::new(sender, (want, terms), cx.now));
        if let Some(token) = self.grant_next(&name, Some(place), cx) {
            return Stand::Held(token);
        }
        let lock = self.table().locks.get(&name);
        let holder = lock.and_then(|lock| lock.holder.as_ref());
        let is_ahead = |(at, of): &(&u64, &Waiter)| {
            (Reverse(of.terms.priority), **at) < (Reverse(priority), place)
                && of.terms.ineligible.is_none()
        };
        let ahead = lock.map_or(0, |lock| lock.waiting.iter().filter(is_ahead).count());
        let (ahead, holder) = (
            u16::try_from(ahead).unwrap_or(u16::MAX),
            holder.map(|of| of.by.requester.name.clone()),
        );
        match is_cron && self.table().awaits_run(&name, cx.table_clock()) {
            true => Stand::AwaitsRun {
                place,
                ahead,
                holder,
            },
            false => Stand::Waits {
                place,
                ahead,
                holder,
            },
        }
    }

    /// Handles a program's claim that it holds a lock. The claim is accepted if it matches the
    /// table, or if this coordinator is new and an earlier one may have granted the lock.
    pub(super) fn on_claim(
        &mut self,
        sender: Sender<'_>,
        token: Token,
        (want, terms): (Want, Terms),
        cx: &mut LeaseContext<'_>,
    ) -> Stand {
        let from = sender.0;
        let ends = cx.claim_expiry(want.left_ms);
        let table = self.table();
        let name = want.name.clone();
        // A renewal names only the token. If this claim were accepted, the renewals of the lock
        // that already has the token would be refused.
        if table
            .with_token(token)
            .is_some_and(|(lock, _)| *lock != name)
        {
            return Stand::Lost(LostCause::Unknown);
        }
        let lock = table.locks.get(&name);
        let holder = lock.and_then(|lock| lock.holder.as_ref());
        let is_same = holder.is_some_and(|holder| holder.token == token);
        // The token is public, and a claim of the member's previous process may arrive late.
        let is_holder = |holder: &Grant| {
            let requester = &holder.by.requester;
            holder.by.request == want.request
                && requester.name == from.name
                && requester.session <= from.session
        };
        if is_same && !holder.is_some_and(is_holder) {
            return Stand::Lost(LostCause::Unknown);
        }
        // Of two claims, the one with the higher token wins. The other was delayed in transit.
        let is_later = holder.is_none_or(|holder| holder.token < token);
        if holder.is_some_and(|holder| is_same && holder.is_taken) {
            return Stand::Lost(LostCause::Taken);
        }
        if !(is_same || is_later && table.tenure.accepts_claims(cx.now)) {
            return Stand::Lost(LostCause::Unknown);
        }
        let before = holder.filter(|_| is_same).map(|holder| holder.expires);
        // A renewal by the previous coordinator may still be on its way to the holder.
        let ends = ends.max(before.unwrap_or(table.tenure.known_from));
        let known = holder.filter(|_| is_same).map(|holder| holder.held(cx.now));
        let held = Duration::from_millis(want.held_ms).max(known.unwrap_or_default());
        let earlier = table.take_holder(&name).filter(|_| is_same);
        let is_new = earlier.as_ref().is_none_or(|earlier| earlier.is_offered);
        let ending = earlier.and_then(|of| of.ending);
        let holder = Grant {
            before: held,

            ending,
            ..Grant::new(
                Waiter::new(sender, (want, terms), cx.now),
                token,
                ends,
                cx.now,
            )
        };
        table.set_holder(&name, holder);
        if is_new {
            table.note(&name, token, &from.name, true);
        }
        let is_taken = table.enforce(&name, cx);
        self.timers.set(Timer::Ends(name), ends);
        self.notify_watchers(cx);
        match is_taken {
            true => Stand::Lost(LostCause::Taken),
            false => Stand::Held(token),
        }
    }

    /// Grants a free lock to the next waiter. If that waiter is the requester, whose queue
    /// position is `asks`, it acquires the lock immediately and its token is returned. Any other
    /// waiter is sent an offer.
    fn grant_next(
        &mut self,
        name: &Name,
        asks: Option<u64>,
        cx: &mut LeaseContext<'_>,
    ) -> Option<Token> {
        let lease = cx.lease();
        let table = self.table();
        let lock = table.locks.get_mut(name)?;
        if lock.holder.is_some() {
            return None;
        }
        lock.forget_silent(cx.now);
        if lock.waiting.is_empty() {
            // Keep the entry until all earlier leases have expired: it records that this lock is
            // known to be free.
            if cx.now >= table.tenure.known_from {
                table.locks.remove(name);
            }
            return None;
        }
        let free_from = table.free_from(&table.locks[name]);
        if cx.now < free_from {
            self.timers.set(Timer::Ends(name.clone()), free_from);
            return None;
        }
        // An offer needs the member's record, which may arrive after its request.
        let can_reach = |place: &u64| {
            asks == Some(*place)
                || cx
                    .record(&table.locks[name].waiting[place].requester.name)
                    .is_some()
        };
        let Some(place) = table.next_waiter(name, cx).filter(can_reach) else {
            let may_recover = |of: &&Waiter| !of.is_drained && of.terms.ineligible.is_none();
            let waiting = table.locks[name].waiting.values().filter(may_recover);
            for member in waiting
                .map(|of| of.requester.name.clone())
                .collect::<Vec<_>>()
            {
                cx.emit(crate::agreement::Input::Needed(member));
                // It may be readmitted or restored at any moment.
                self.timers.set(Timer::Ends(name.clone()), cx.now + RETRY);
            }
            return None;
        };
        let Some(token) = table.tenure.token() else {
            // This epoch's tokens are exhausted, so the voters must commit a new epoch.
            cx.emit(crate::agreement::Input::NewEpoch);
            self.timers.set(Timer::Ends(name.clone()), cx.now + RETRY);
            return None;
        };
        let lock = table.locks.get_mut(name)?;
        let by = lock.waiting.remove(&place)?;
        let is_asking = asks == Some(place);
        let offer = OFFER_TIMEOUT + cx.call_time(&by.requester.name);
        let expires = cx.now + if is_asking { lease } else { offer };
        let (to, request) = (by.requester.name.clone(), by.request);

        let holder = Grant {
            is_offered: !is_asking,
            ..Grant::new(by, token, expires, cx.now)
        };
        table.set_holder(name, holder);
        self.timers.set(Timer::Ends(name.clone()), expires);
        if is_asking {
            self.table().note(name, token, &to, true);
            self.notify_watchers(cx);
            return Some(token);
        }
        let offer = Request::Offer {
            name: name.clone(),
            request,
            token,
        };
        let name = name.clone();
        self.call_by_any_path(Purpose::Offer { name, token }, &to, &offer, cx);
        None
    }

    /// Handles the response to an offer. Unless the waiter accepted, the lock goes to the next one.
    pub(super) fn on_offered(
        &mut self,
        name: &Name,
        token: Token,
        response: Result<Response, &CallOutcome>,
        cx: &mut LeaseContext<'_>,
    ) {
        if matches!(response, Ok(Response::Done)) || self.active_table(cx).is_err() {
            return;
        }
        let table = self.table();
        if table
            .with_token(token)
            .is_some_and(|(of, holder)| of == name && holder.is_offered)
        {
            table.take_holder(name);
            self.grant_next(name, None, cx);
        }
    }

    /// Renews the locks with these tokens, and returns those that are lost.
    pub(super) fn on_renew(
        &mut self,
        from: &Requester,
        tokens: Vec<Token>,
        lease: Duration,
        cx: &mut LeaseContext<'_>,
    ) -> Vec<(Token, LostCause)> {
        let (expires, standing) = (cx.now + lease, cx.standing(&from.name));
        let (count, mut lost) = (tokens.len(), Vec::new());
        for token in tokens {
            let table = self.table();
            let is_steered = table.entries.steers_any();
            if is_steered && let Some((name, _)) = table.with_token(token) {
                let name = name.clone();
                table.enforce(&name, cx);
            }
            let own = table.with_token(token);
            let Some((name, holder)) = own.filter(|(_, holder)| holder.by.requester == *from)
            else {
                lost.push((token, LostCause::Unknown));
                continue;
            };

            if holder.is_taken {
                lost.push((token, LostCause::Taken));
                continue;
            }
            // The lease duration can shrink, but a lease that was already granted must not.
            holder.expires = holder.expires.max(expires);
            holder.by.heard = cx.now;
            let name = name.clone();
            if std::mem::replace(&mut holder.is_offered, false) {
                holder.since = cx.now;
                self.table().note(&name, token, &from.name, true);
            }
            if is_steered {
                self.notify_holder_of_pause(&name, cx);
                // Repeated with each renewal, because the member may have restarted.
                self.notify_of_move(&name, cx);
            }
            if standing.yields_locks() {
                self.move_if_due(&name, cx);
            }
        }
        if lost.len() < count && !standing.is_present() {
            // A lease can outlast a verdict. Until its holder is readmitted, the lock neither
            // passes on nor has a listed endpoint.
            cx.emit(crate::agreement::Input::Needed(from.name.clone()));
        }
        self.notify_watchers(cx);
        lost
    }

    pub(super) fn on_free(
        &mut self,
        from: &Requester,
        name: &Name,
        request: u64,
        cx: &mut LeaseContext<'_>,
    ) {
        let table = self.table();
        let Some(lock) = table.locks.get_mut(name) else {
            return;
        };
        lock.waiting.retain(|_, waits| !waits.is(from, request));
        let holder = lock.holder.as_ref();
        if let Some(holder) = holder.filter(|holder| holder.by.is(from, request)) {
            // A program that stops reading its renewals is terminated before its lease expires.
            // Record that as a lost lock. A shorter silence, such as an outage, terminates nothing.
            let missed = cx.timing().tolerated_silence().max(MISSED);
            let cause = match cx.now.since(holder.by.heard) < missed {
                true => LostCause::Freed,
                false => LostCause::NotRenewed,
            };
            table.end(name, cause, cx.now);
            table.interrupt_run(name);
            self.timers.cancel(&Timer::Ends(name.clone()));
        }
        self.grant_next(name, None, cx);
        self.notify_watchers(cx);
    }

    /// A holder's lease has expired, or a lock with an unknown holder can now be granted.
    pub(super) fn on_lease_end(&mut self, name: &Name, cx: &mut LeaseContext<'_>) {
        let Ok(table) = self.active_table(cx) else {
            if self.table.is_some() {
                self.timers.set(Timer::Ends(name.clone()), cx.now + RETRY);
            }
            return;
        };
        let lock = table.locks.get(name);
        let expires = lock.and_then(|lock| Some(lock.holder.as_ref()?.expires));
        if let Some(renewed) = expires.filter(|at| *at > cx.now) {
            return self.timers.set(Timer::Ends(name.clone()), renewed);
        }
        if expires.is_some() {
            table.end(name, LostCause::NotRenewed, cx.now);
            table.interrupt_run(name);
        }
        self.grant_next(name, None, cx);
        self.notify_watchers(cx);
    }

    /// Runs when the waiters have had time to report to a new coordinator, and again when all
    /// leases from earlier coordinators have expired.
    pub(super) fn on_all_known(&mut self, cx: &mut LeaseContext<'_>) {
        let Ok(table) = self.active_table(cx) else {
            if self.table.is_some() {
                self.timers.set(Timer::Known, cx.now + RETRY);
            }
            return;
        };
        let known_from = table.tenure.known_from;
        table.interrupt_runs(cx.now);
        let free = table.locks.iter().filter(|(_, lock)| lock.holder.is_none());
        let names: Vec<Name> = free.map(|(name, _)| name.clone()).collect();
        if cx.now < known_from {
            self.timers.set(Timer::Known, known_from);
        } else if !std::mem::replace(&mut table.is_complete, true) {
            // Send the watchers the full list, so that they notice which locks are no longer held.
            table.changes.invalidate();
        }
        for name in names {
            self.grant_next(&name, None, cx);
        }
        self.notify_watchers(cx);
    }

    pub(super) fn on_publish(
        &mut self,
        name: &Name,
        token: Token,
        value: Value,
        cx: &mut LeaseContext<'_>,
    ) -> Response {
        let lock = self.table().locks.get_mut(name);
        let holder = lock.and_then(|lock| lock.holder.as_mut());
        let is_held = |holder: &&mut Grant| {
            holder.token == token
                && !holder.is_offered
                && !holder.is_taken
                && holder.expires > cx.now
        };
        let Some(holder) = holder.filter(is_held) else {
            return Response::Refused(Refusal::Stale);
        };
        holder.by.value = value.clone();
        let to = holder.by.requester.name.clone();
        let name = name.clone();
        let published = Request::Published { name, token, value };
        cx.request((&to, None), published.encode(), RESPONSE_TIMEOUT);
        Response::Done
    }
}
