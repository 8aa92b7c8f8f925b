//! The coordinator's handling of lock requests.

use std::cmp::Reverse;
use std::time::Duration;

use super::handover::Inherited;
use super::message::{Refusal, Request, Requester, Response, Stand, Terms, Value, Want};
use super::table::{Holder, REPORT_TIME, Sender, Table, Waiter};
use super::{Locks, LostCause, Purpose, RESPONSE_TIMEOUT, RETRY, Timer, Token};
use crate::base::limits;
use crate::features::calls::CallOutcome;
use crate::features::leases::{LeaseContext, millis};
use crate::members::Name;

/// A waiter that is offered a lock acquires it by renewing it. If it does not within this time, the
/// lock goes to the next waiter.
const OFFER_TIMEOUT: Duration = Duration::from_millis(1500);

/// A holder that has been silent for less time has not stopped renewing its lock.
const MISSED: Duration = Duration::from_secs(1);

impl Locks {
    /// Returns the lock table, if this member may currently answer as the coordinator.
    pub(super) fn active_table(&mut self, cx: &LeaseContext<'_>) -> Result<&mut Table, Refusal> {
        let leading = cx.leading.as_ref().ok_or(Refusal::NotLeading)?;
        let is_current = |table: &mut Table| table.tenure.continues(leading);
        let mut table = match self.table.take_if(is_current) {
            Some(table) => table,
            None => {
                let table = Table::new(leading);
                self.timers.set(Timer::Known, table.settled_from);
                table
            }
        };
        let is_over = table.tenure.is_handed_over;
        let of_last = |last: &mut Inherited| last.is_of(leading.previous, cx.family);
        if let Some(last) = self.inherited.take_if(of_last) {
            let ends = table.tenure.known_from;
            for name in table.inherit(last, cx.now) {
                self.timers.set(Timer::Ends(name), ends);
            }
            self.timers
                .set(Timer::Known, table.settled_from.max(cx.now));
        }
        let table = self.table.insert(table);
        if is_over {
            return Err(Refusal::NotLeading);
        }
        Ok(table)
    }

    /// Drops the lock table if another member has become the coordinator.
    pub(super) fn drop_stale_table(&mut self, cx: &mut LeaseContext<'_>) {
        if let Some(table) = self.table.take_if(|table| table.tenure.is_over(cx)) {
            self.timers.cancel(&Timer::Known);
            self.dismiss_watchers(table.watchers, cx);
        }
    }

    pub(super) fn on_request(&mut self, request: Request, cx: &mut LeaseContext<'_>) -> Response {
        let only_renews = matches!(request, Request::Renew { .. })
            && self
                .table
                .as_ref()
                .is_some_and(|of| of.tenure.only_renews(cx));
        if !only_renews && let Err(refusal) = self.active_table(cx) {
            return Response::Refused(refusal);
        }
        let requester = request.requester();
        if requester.is_some_and(|requester| Some(requester.family) != cx.family) {
            return Response::Refused(Refusal::NotLeading);
        }
        if let Some(requester) = requester {
            cx.note_request(requester);
        }
        let lease_ms = millis(cx.lease());
        match request {
            Request::Want {
                from,
                is_drained,
                wants,
            } => self.on_wants((&from, is_drained), wants, cx),
            Request::Resume { from, wants } => {
                self.share_pauses(&from, wants.iter(), cx);
                let stand = |want: Want| match want.token {
                    Some(token) => {
                        self.on_claim((&from, false), token, (want, Terms::default()), cx)
                    }
                    None => Stand::Lost(LostCause::Leaving),
                };
                Response::Stand {
                    lease_ms,
                    stands: wants.into_iter().map(stand).collect(),
                }
            }
            Request::Renew { tokens, .. } if self.table().awaits_claims(&tokens, cx.now) => {
                Response::Refused(Refusal::NotLeading)
            }
            Request::Renew { from, tokens } => Response::Renewed {
                lease_ms,
                lost: self.on_renew(&from, tokens, cx),
            },
            Request::Free {
                from,
                name,
                request,
            } => {
                self.on_free(&from, &name, request, cx);
                Response::Done
            }
            Request::Publish { name, token, value } => self.on_publish(&name, token, value, cx),
            Request::Take { name, token } => self.on_take(&name, token),
            Request::Succession { name } => Response::Succession {
                waiters: self.table().queue(&name, cx),
                stop_ms: self
                    .table()
                    .holder(&name)
                    .and_then(|of| of.by.terms.stop_ms),
            },
            Request::Pause { name, for_ms } => self.on_pause(name, for_ms, cx),
            Request::Failing {
                name,
                token,
                failure,
                for_ms,
                pause,
            } => {
                self.merge_pauses(pause.into_iter().collect(), cx.now);
                self.on_failing((name, token), (failure, for_ms), cx)
            }
            Request::List { name, after } => self.on_list(name.as_ref(), after.as_ref(), cx),
            Request::Explain { name } => {
                let listed = self.on_list(Some(&name), None, cx);
                let table = self.table();
                let past = table.past.get(&name).into_iter().flatten();
                table.explain(&listed, past.map(|past| (&name, past.token)))
            }
            Request::Fail {
                name,
                token,
                failure,
            } => self.table().fail(&name, token, failure),
            Request::Offer { .. }
            | Request::Pauses(_)
            | Request::Moving { .. }
            | Request::Confirm { .. }
            | Request::Move { .. }
            | Request::Published { .. }
            | Request::HandOver { .. }
            | Request::Watch { .. } => {
                unreachable!("`handle_request` answers these itself")
            }
        }
    }

    fn on_wants(
        &mut self,
        sender: Sender<'_>,
        wants: Vec<(Want, Terms)>,
        cx: &mut LeaseContext<'_>,
    ) -> Response {
        self.share_pauses(sender.0, wants.iter().map(|(want, _)| want), cx);
        let lease_ms = millis(cx.lease());
        let stands = wants.into_iter().map(|want| {
            let name = want.0.name.clone();
            let stand = self.on_want(sender, want, cx);
            self.move_if_drained(&name, cx);
            stand
        });
        Response::Stand {
            lease_ms,
            stands: stands.collect(),
        }
    }

    /// The member may have restarted, or missed a notification.
    fn share_pauses<'a>(
        &mut self,
        to: &Requester,
        wants: impl Iterator<Item = &'a Want>,
        cx: &mut LeaseContext<'_>,
    ) {
        let pauses = wants.filter_map(|want| self.pauses.get(&want.name, cx.now));
        self.notify_of_pauses(&to.name, pauses.collect(), cx);
    }

    pub(super) fn table(&mut self) -> &mut Table {
        self.table
            .as_mut()
            .expect("an active coordinator has a table")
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
            return match self.on_renew(from, vec![token], cx).pop() {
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
        Stand::Waits {
            place,
            ahead: u16::try_from(ahead).unwrap_or(u16::MAX),
            holder: holder.map(|holder| holder.by.requester.name.clone()),
        }
    }

    /// Handles a program's claim that it holds a lock. The claim is accepted if it matches the
    /// table, or if this coordinator is new and an earlier one may have granted the lock.
    fn on_claim(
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
        let lock = table.locks.get(&name);
        let holder = lock.and_then(|lock| lock.holder.as_ref());
        let is_same = holder.is_some_and(|holder| holder.token == token);
        // The token is public, and a claim of the member's previous process may arrive late.
        let is_holder = |holder: &Holder| {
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
        let undelivered = earlier.as_ref().and_then(|of| of.undelivered);
        let (release_by, ending) = earlier.map_or((None, None), |of| (of.release_by, of.ending));
        let holder = Holder {
            before: held,
            release_by,
            undelivered,
            ending,
            ..Holder::new(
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
        self.timers.set(Timer::Ends(name), ends);
        self.notify_watchers(cx);
        Stand::Held(token)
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
        lock.successor = None;
        let holder = Holder {
            is_offered: !is_asking,
            ..Holder::new(by, token, expires, cx.now)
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
    fn on_renew(
        &mut self,
        from: &Requester,
        tokens: Vec<Token>,
        cx: &mut LeaseContext<'_>,
    ) -> Vec<(Token, LostCause)> {
        let expires = cx.now + cx.lease();
        let mut lost = Vec::new();
        for token in tokens {
            let own = self.table().with_token(token);
            let Some((name, holder)) = own.filter(|(_, holder)| holder.by.requester == *from)
            else {
                lost.push((token, LostCause::Unknown));
                continue;
            };
            holder.is_taken |= holder.release_by.is_some_and(|at| at <= cx.now);
            if holder.is_taken {
                lost.push((token, LostCause::Taken));
                continue;
            }
            // The lease duration can shrink, but a lease that was already granted must not.
            holder.expires = holder.expires.max(expires);
            holder.by.heard = cx.now;
            let (name, is_moving) = (name.clone(), holder.release_by.is_some());
            if std::mem::replace(&mut holder.is_offered, false) {
                holder.since = cx.now;
                self.table().note(&name, token, &from.name, true);
            }
            if !self.pauses.is_empty() {
                self.notify_holder_of_pause(&name, cx);
            }
            // Repeated with each renewal, because the member may have restarted.
            if is_moving {
                self.notify_of_move(&name, cx);
            }
        }
        self.notify_watchers(cx);
        lost
    }

    fn on_free(&mut self, from: &Requester, name: &Name, request: u64, cx: &mut LeaseContext<'_>) {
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
        table.end(name, LostCause::NotRenewed, cx.now);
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

    fn on_publish(
        &mut self,
        name: &Name,
        token: Token,
        value: Value,
        cx: &mut LeaseContext<'_>,
    ) -> Response {
        let lock = self.table().locks.get_mut(name);
        let holder = lock.and_then(|lock| lock.holder.as_mut());
        let is_held = |holder: &&mut Holder| {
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
        self.call(Purpose::Notification, &to, &published, RESPONSE_TIMEOUT, cx);
        Response::Done
    }

    fn on_take(&mut self, name: &Name, token: Option<Token>) -> Response {
        let lock = self.table().locks.get_mut(name);
        match lock.and_then(|lock| lock.holder.as_mut()) {
            None => Response::Refused(Refusal::Free),
            Some(holder) if token.is_some_and(|token| token != holder.token) => {
                Response::Refused(Refusal::Stale)
            }
            // The holder finds out at its next renewal.
            Some(holder) => {
                holder.is_taken = true;
                Response::Done
            }
        }
    }
}
