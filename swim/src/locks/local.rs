//! The programs beside this member that want locks, and have them.
//!
//! A program has a lock until some time after the request that renewed it was sent, by this
//! member's own clock. The coordinator counts the same time from when it answered, which is later.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use super::message::{Refusal, Request, Response, Stand, Value, WANTS, Want};
use super::resume::RESUMABLE;
use super::scene::Scene;
use super::wanted::{Freed, Hold, Sent, Stage, Told, WAITS, Wanted};
use super::{
    AGAIN, Errand, LockError, LockId, LockNews, Locks, LostCause, NewLock, PATIENCE, Timer, Token,
};
use crate::agreement::{Epoch, LOAN_RENEWAL, longest_loan};
use crate::calls::{CallOutcome, NotDone};
use crate::limits;
use crate::members::{Instance, Name};
use crate::time::Time;

/// Those that wait say so again after this time, for the coordinator forgets them after three times
/// as long.
pub(super) const REMIND: Duration = Duration::from_secs(5);

/// Of so much of a lease the coordinator's clock may be ahead: one in fifty, as with its own.
const CLOCKS: u32 = 50;

/// A holder hears that it lost the lock when this part of the lease is left.
const LAST_WORD: u32 = 16;

#[derive(Debug, Default)]
pub(super) struct Local {
    pub(super) wanted: BTreeMap<LockId, Wanted>,
    /// Who was told of them, and in which history.
    told: Option<(Name, Instance, Epoch)>,
    pub(super) family: Option<u64>,
    /// Programs that want them no more, until the coordinator knows it.
    freed: BTreeMap<LockId, Freed>,
    /// Whether a question about all that wait is under way.
    is_asking: bool,
}

impl Local {
    pub(super) fn is_idle(&self) -> bool {
        self.wanted.is_empty() && self.freed.is_empty()
    }

    /// Whether only locks are left that stay held while this member restarts.
    pub(super) fn is_ready_to_stop(&self) -> bool {
        self.wanted.values().all(Wanted::is_kept) && self.freed.is_empty()
    }
}

impl Locks {
    /// Whether one more lock may be requested here.
    pub(super) fn check_room(&self, cx: &Scene<'_>) -> Result<(), LockError> {
        if !cx.lifecycle.stays() {
            return Err(LockError::Stopped);
        }
        if self.local.wanted.len() >= limits::LOCKS_WANTED {
            return Err(LockError::Busy);
        }
        Ok(())
    }

    /// A program wants a lock. What becomes of it comes as news. With a random `nonce` it is
    /// resumable.
    pub(crate) fn want(
        &mut self,
        new: NewLock,
        nonce: Option<u64>,
        cx: &Scene<'_>,
    ) -> Result<LockId, LockError> {
        if new.value.len() > limits::LOCK_VALUE_BYTES {
            return Err(LockError::TooLong(new.value.len()));
        }
        self.check_room(cx)?;
        let (id, timeout) = (LockId(self.next()), new.timeout);
        let request = nonce.map_or(id.0, |nonce| nonce | RESUMABLE);
        let wanted = Wanted::new(new, request, nonce.is_some());
        self.local.wanted.insert(id, wanted);
        if let Some(timeout) = timeout {
            let patience = if timeout.is_zero() { PATIENCE } else { timeout };
            self.timers.set(Timer::Timeout(id), cx.now + patience);
        }
        if cx.leader.is_some() {
            self.say_wants(cx);
        } else {
            // There may be one in a moment.
            self.timers.set(Timer::Again, cx.now + PATIENCE);
        }
        Ok(id)
    }

    /// The program has read the last that it was told: the lock may be renewed.
    pub(crate) fn note_read(&mut self, id: LockId) {
        let wanted = self.local.wanted.get_mut(&id);
        if let Some(Stage::Held(hold)) = wanted.map(|wanted| &mut wanted.stage) {
            hold.is_read = true;
        }
    }

    /// The program has ended, or wants the lock no more.
    pub(crate) fn free(&mut self, id: LockId, cx: &Scene<'_>) {
        if let Some(wanted) = self.forget(id)
            && wanted.is_said
        {
            let freed = Freed {
                name: wanted.name,
                request: wanted.request,
                at: cx.now,
                is_asked: false,
            };
            self.local.freed.insert(id, freed);
            self.say_freed(id, cx);
        }
    }

    /// What a holder publishes, kept for the next coordinator.
    pub(super) fn note_value(&mut self, name: &Name, token: Token, value: &str) {
        let wanted = self.local.wanted.values_mut();
        let mut held = wanted.filter(|held| held.name == *name && held.token() == Some(token));
        if let Some(held) = held.next() {
            held.value = value.to_owned();
        }
    }

    /// What programs beside this member have, and until when.
    pub(crate) fn held(&self) -> BTreeMap<(Name, Token), Time> {
        let held = self.local.wanted.values().filter_map(|wanted| {
            let Stage::Held(hold) = &wanted.stage else {
                return None;
            };
            Some(((wanted.name.clone(), hold.token), hold.until))
        });
        held.collect()
    }

    fn forget(&mut self, id: LockId) -> Option<Wanted> {
        self.timers.cancel(&Timer::Lost(id));
        self.timers.cancel(&Timer::Timeout(id));
        self.local.wanted.remove(&id)
    }

    /// Tells the coordinator of all that it does not know.
    pub(super) fn say_wants(&mut self, cx: &Scene<'_>) {
        if self.local.is_idle() {
            return;
        }
        let before = std::mem::replace(&mut self.local.family, cx.family);
        if before.is_some_and(|before| cx.family != Some(before)) {
            self.forget_holds(cx);
        }
        self.refuse_foreign(cx);
        if self.local.told != cx.leader {
            // Nothing that is under way to the last one is of use any more.
            self.local.told = cx.leader.clone();
            self.local.is_asking = false;
            for wanted in self.local.wanted.values_mut() {
                wanted.is_known = false;
                if matches!(wanted.stage, Stage::Offered(_)) {
                    // The offer was that of the last one.
                    wanted.stage = WAITS;
                }
            }
            for freed in self.local.freed.values_mut() {
                freed.is_asked = false;
            }
        }
        if cx.leader.is_none() {
            let ids: Vec<LockId> = self.local.wanted.keys().copied().collect();
            return self.say_nobody_answers(&ids);
        }
        for id in self.local.freed.keys().copied().collect::<Vec<_>>() {
            self.say_freed(id, cx);
        }
        if self.local.is_asking {
            return;
        }
        // Those that came first are said first.
        let unknown = self.local.wanted.iter();
        let unknown =
            unknown.filter(|(_, held)| !held.is_known && !matches!(held.stage, Stage::Lost));
        // Those that resume have little time, and go ahead in a request of their own.
        let resumes = unknown.clone().any(|(_, held)| held.resumes_in().is_some());
        let mut unknown: Vec<(u64, LockId)> = unknown
            .filter(|(_, held)| held.resumes_in().is_some() == resumes)
            .map(|(id, held)| (held.place.unwrap_or(u64::MAX), *id))
            .collect();
        unknown.sort_unstable();
        unknown.truncate(WANTS);
        if unknown.is_empty() {
            return;
        }
        let ids: Vec<LockId> = unknown.into_iter().map(|(_, id)| id).collect();
        for id in &ids {
            let wanted = self.local.wanted.get_mut(id);
            wanted.expect("it is wanted").is_said = true;
        }
        let wants = ids.iter().map(|id| self.want_of(*id, cx)).collect();
        let from = self.asker(cx);
        self.local.is_asking = true;
        let sent = Sent::Wants(ids, cx.now);
        let request = match resumes {
            true => Request::Resume { from, wants },
            false => Request::Want { from, wants },
        };
        self.tell(sent, &request, cx);
    }

    /// This member has given way to another cluster, where others may have the same locks.
    fn forget_holds(&mut self, cx: &Scene<'_>) {
        let is_local = |errand: &Errand| matches!(errand, Errand::Local(_));
        self.errands.retain(|_, errand| !is_local(errand));
        let ids: Vec<LockId> = self.local.wanted.keys().copied().collect();
        for id in ids {
            if matches!(self.local.wanted[&id].stage, Stage::Held(_)) {
                self.lose(id, Some(LostCause::Unknown), cx);
            }
        }
    }

    fn want_of(&self, id: LockId, cx: &Scene<'_>) -> Want {
        let wanted = &self.local.wanted[&id];
        let (held, left) = match &wanted.stage {
            Stage::Held(hold) => (cx.now.since(hold.since), hold.until.since(cx.now)),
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
            left_ms: u32::try_from(left.as_millis()).unwrap_or(u32::MAX),
        }
    }

    fn say_freed(&mut self, id: LockId, cx: &Scene<'_>) {
        let freed = self.local.freed.get_mut(&id);
        let Some(freed) = freed.filter(|freed| !freed.is_asked) else {
            return;
        };
        freed.is_asked = cx.leader.is_some();
        let (name, request) = (freed.name.clone(), freed.request);
        let from = self.asker(cx);
        let free = Request::Free {
            from,
            name,
            request,
        };
        self.tell(Sent::Free(id), &free, cx);
    }

    fn tell(&mut self, sent: Sent, request: &Request, cx: &Scene<'_>) {
        if let Some((to, ..)) = &cx.leader {
            self.call(Errand::Local(sent), to, request, PATIENCE);
        }
    }

    /// Renews all locks that programs beside this member have.
    pub(super) fn renew(&mut self, cx: &Scene<'_>) {
        let wanted = self.local.wanted.values();
        let has_any = wanted.clone().any(|held| held.token().is_some());
        if has_any {
            self.timers.set(Timer::Renew, cx.now + LOAN_RENEWAL);
        }
        let renewed = wanted.filter(|held| held.is_known && held.is_renewed());
        let tokens: BTreeSet<Token> = renewed.filter_map(Wanted::token).collect();
        if tokens.is_empty() || self.local.told != cx.leader {
            return;
        }
        let from = self.asker(cx);
        let renew = Request::Renew {
            from,
            tokens: tokens.iter().copied().collect(),
        };
        self.tell(Sent::Renewal(tokens, cx.now), &renew, cx);
    }

    /// Those that wait say so again.
    pub(super) fn remind(&mut self, cx: &Scene<'_>) {
        let wanted = self.local.wanted.values_mut();
        for waits in wanted.filter(|wanted| matches!(wanted.stage, Stage::Waits { .. })) {
            waits.is_known = false;
            self.timers.set(Timer::Remind, cx.now + REMIND);
        }
        self.say_wants(cx);
    }

    /// The coordinator answers, or does not.
    pub(super) fn on_said(
        &mut self,
        sent: Sent,
        response: Result<Response, &CallOutcome>,
        cx: &Scene<'_>,
    ) {
        match (sent, response) {
            (Sent::Wants(ids, asked), Ok(Response::Stand { lease_ms, stands })) => {
                self.local.is_asking = false;
                let lease = Duration::from_millis(lease_ms.into());
                for (id, stand) in ids.into_iter().zip(stands) {
                    self.on_stand(id, stand, (asked, lease), cx);
                }
                self.say_wants(cx);
            }
            (Sent::Renewal(tokens, asked), Ok(Response::Renewed { lease_ms, lost })) => {
                let lease = Duration::from_millis(lease_ms.into());
                self.on_renewed(tokens, &lost, (asked, lease), cx);
            }
            (Sent::Free(id), Ok(Response::Done | Response::Refused(Refusal::Free))) => {
                self.local.freed.remove(&id);
            }
            (Sent::Wants(ids, _), response) => {
                self.local.is_asking = false;
                self.refuse_old(&ids, response, cx);
                self.say_nobody_answers(&ids);
                self.try_again(cx);
            }
            // The next renewal is on its way.
            (Sent::Renewal(..), _) => {}
            (Sent::Free(id), _) => {
                // By then its lease is over.
                let longest = longest_loan(cx.config.lease);
                if let Some(freed) = self.local.freed.get_mut(&id) {
                    freed.is_asked = false;
                    if cx.now.since(freed.at) > longest {
                        self.local.freed.remove(&id);
                    }
                }
                self.try_again(cx);
            }
        }
    }

    fn try_again(&mut self, cx: &Scene<'_>) {
        if !self.local.is_idle() {
            self.timers.set(Timer::Again, cx.now + AGAIN);
        }
    }

    /// Of an earlier release nobody gets a lock, and waits for none.
    fn refuse_old(
        &mut self,
        ids: &[LockId],
        response: Result<Response, &CallOutcome>,
        cx: &Scene<'_>,
    ) {
        let too_old = match response {
            Ok(Response::Refused(Refusal::TooOld(name))) => Some(name),
            Err(CallOutcome::NotDone(NotDone::NoConsumer | NotDone::Earlier)) => {
                cx.leader.as_ref().map(|(name, ..)| name.clone())
            }
            Ok(_) | Err(_) => None,
        };
        let Some(too_old) = too_old else {
            return;
        };
        for id in ids {
            let wanted = self.local.wanted.get(id);
            if wanted.is_some_and(|wanted| wanted.token().is_none()) {
                self.refuse(*id, LockError::TooOld(too_old.clone()));
            }
        }
    }

    /// Those that wait are told once that this may take longer.
    fn say_nobody_answers(&mut self, ids: &[LockId]) {
        for id in ids {
            let waits = |wanted: &&mut Wanted| {
                let waits = matches!(wanted.stage, Stage::Waits { .. }) && !wanted.is_late;
                waits && wanted.told != Told::NobodyAnswers
            };
            if let Some(wanted) = self.local.wanted.get_mut(id).filter(waits) {
                wanted.told = Told::NobodyAnswers;
                self.news.push_back(LockNews::Waits {
                    lock: *id,
                    ahead: None,
                    holder: None,
                });
            }
        }
    }

    fn refuse(&mut self, id: LockId, error: LockError) {
        self.forget(id);
        self.news.push_back(LockNews::Refused { lock: id, error });
    }

    fn on_stand(
        &mut self,
        id: LockId,
        stand: Stand,
        (asked, lease): (Time, Duration),
        cx: &Scene<'_>,
    ) {
        let Some(wanted) = self.local.wanted.get_mut(&id) else {
            return;
        };
        if matches!(wanted.stage, Stage::Lost) {
            return;
        }
        wanted.is_known = true;
        let before_that = std::mem::replace(&mut wanted.told, Told::Stand);
        match stand {
            Stand::Held(token) => self.on_held(id, token, (asked, lease), cx),
            Stand::Waits {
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
                let is_new = !is_same || before_that == Told::NobodyAnswers;
                if is_late {
                    return self.give_up(id, cx);
                }
                if is_new {
                    self.news.push_back(LockNews::Waits {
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

    /// The coordinator says that a program has the lock, as long as that was worth when it was
    /// asked.
    fn on_held(
        &mut self,
        id: LockId,
        token: Token,
        (asked, lease): (Time, Duration),
        cx: &Scene<'_>,
    ) {
        let Some(wanted) = self.local.wanted.get_mut(&id) else {
            return;
        };
        let until = asked + (lease - lease / CLOCKS);
        let since = match &wanted.stage {
            Stage::Lost => return,
            Stage::Held(hold) if hold.until >= until && hold.resumes_in.is_none() => return,
            Stage::Held(hold) => hold.since,
            Stage::Waits { .. } | Stage::Offered(_) => cx.now,
        };
        wanted.stage = Stage::Held(Hold {
            token,
            since,
            until,
            is_read: false,
            resumes_in: None,
        });
        self.timers.cancel(&Timer::Timeout(id));
        let last_word = asked + (lease - lease / LAST_WORD);
        self.timers.set(Timer::Lost(id), last_word);
        if !self.timers.is_set(&Timer::Renew) {
            self.timers.set(Timer::Renew, cx.now + LOAN_RENEWAL);
        }
        if last_word > cx.now {
            self.news.push_back(LockNews::Held {
                lock: id,
                token,
                until,
                lease,
            });
        }
    }

    fn on_renewed(
        &mut self,
        tokens: BTreeSet<Token>,
        lost: &[(Token, LostCause)],
        answer: (Time, Duration),
        cx: &Scene<'_>,
    ) {
        let held = self.local.wanted.iter();
        let held: Vec<(LockId, Token)> = held
            .filter_map(|(id, wanted)| Some((*id, wanted.token()?)))
            .filter(|(_, token)| tokens.contains(token))
            .collect();
        for (id, token) in held {
            match lost.iter().find(|(lost, _)| *lost == token) {
                None => self.on_held(id, token, answer, cx),
                Some((_, cause)) => self.lose(id, Some(*cause), cx),
            }
        }
    }

    /// It is the turn of a program: the lock is renewed at once, and then it has it.
    pub(super) fn on_offer(
        &mut self,
        name: &Name,
        request: u64,
        token: Token,
        cx: &Scene<'_>,
    ) -> Response {
        let mut wanted = self.local.wanted.values_mut();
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

    /// A program has its lock no more. One that was only offered it waits on.
    pub(super) fn lose(&mut self, id: LockId, cause: Option<LostCause>, cx: &Scene<'_>) {
        let Some(wanted) = self.local.wanted.get_mut(&id) else {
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
        self.timers.cancel(&Timer::Lost(id));
        wanted.stage = Stage::Lost;
        self.news.push_back(LockNews::Lost { lock: id, cause });
    }

    /// It has waited long enough. Nobody is refused without one answer of the coordinator, if that
    /// comes soon.
    pub(super) fn give_up(&mut self, id: LockId, cx: &Scene<'_>) {
        let Some(wanted) = self.local.wanted.get_mut(&id) else {
            return;
        };
        let (holder, ahead) = match &wanted.stage {
            Stage::Waits { holder, ahead } => (holder.clone(), *ahead),
            // It has it in a moment, or loses it.
            Stage::Offered(_) => return self.timers.set(Timer::Timeout(id), cx.now + AGAIN),
            Stage::Held(_) | Stage::Lost => return,
        };
        if ahead.is_none() && !std::mem::replace(&mut wanted.is_late, true) {
            return self.timers.set(Timer::Timeout(id), cx.now + PATIENCE);
        }
        let name = wanted.name.clone();
        let error = match (holder, ahead) {
            _ if wanted.told == Told::NobodyAnswers => LockError::NoCoordinator,
            (Some(holder), _) => LockError::Held { name, holder },
            (None, Some(_)) => LockError::Unsure(name),
            (None, None) => LockError::NoCoordinator,
        };
        self.free(id, cx);
        self.news.push_back(LockNews::Refused { lock: id, error });
    }

    /// This member leaves. If it `may_return`, resumable locks stay held.
    pub(super) fn stop_local(&mut self, may_return: bool, cx: &Scene<'_>) {
        let ids: Vec<LockId> = self.local.wanted.keys().copied().collect();
        for id in ids {
            let wanted = &self.local.wanted[&id];
            match wanted.stage {
                Stage::Held(_) if may_return && wanted.is_kept() => {}
                Stage::Held(_) => self.lose(id, Some(LostCause::Leaving), cx),
                Stage::Lost => {}
                Stage::Waits { .. } | Stage::Offered(_) => {
                    self.free(id, cx);
                    let error = LockError::Stopped;
                    self.news.push_back(LockNews::Refused { lock: id, error });
                }
            }
        }
    }
}
