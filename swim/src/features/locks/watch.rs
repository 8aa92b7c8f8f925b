//! Watching locks. A member whose programs watch locks long-polls the coordinator for changes.

use std::collections::BTreeMap;
use std::time::Duration;

use super::message::{self, Change, Refusal, Request, Response};
use super::table::Table;
use super::{LockChange, LockUpdate, Locks, Purpose, RETRY, Timer, Token};
use crate::base::limits;
use crate::features::calls::{CallOutcome, OfferId};
use crate::features::leases::{LeaseContext, LongPoll, POLL_TIMEOUT, PendingPolls};
use crate::history::Epoch;
use crate::members::Name;

/// A watch of the held locks, with the token and the member of each.
pub(super) type Watching = LongPoll<BTreeMap<Name, (Token, Name)>>;

impl Locks {
    /// Whether locks are watched, and their initial state has yet to arrive.
    pub(crate) fn is_starting_watch(&self) -> bool {
        self.watching.is_wanted && self.watching.seen.is_none()
    }

    /// Starts or stops watching all locks.
    pub(crate) fn watch(&mut self, is_wanted: bool, cx: &mut LeaseContext<'_>) {
        if !is_wanted {
            self.watching.reset();
            let is_poll = |purpose: &Purpose| matches!(purpose, Purpose::Watch(_));
            self.pending_calls.retain(|_, purpose| !is_poll(purpose));
            return self.timers.cancel(&Timer::Watch);
        }
        if !std::mem::replace(&mut self.watching.is_wanted, true) {
            self.poll_changes(cx);
        }
    }

    pub(crate) fn pace_watch(&mut self, pause: Duration) {
        self.watching.set_pause(pause);
    }

    /// Sends a long poll to the coordinator, unless one is pending.
    pub(super) fn poll_changes(&mut self, cx: &mut LeaseContext<'_>) {
        if let Some((to, epoch)) = self.watching.begin(cx) {
            let since = self.watching.seen;
            let watch = match cx.member_before_failures() {
                Some(_) => Request::Watch { since },
                None => Request::WatchExplained { since },
            };
            self.call(Purpose::Watch(epoch), &to, &watch, POLL_TIMEOUT, cx);
        }
    }

    pub(super) fn on_watched(
        &mut self,
        of: Epoch,
        response: Result<Response, &CallOutcome>,
        cx: &mut LeaseContext<'_>,
    ) {
        if !self.watching.end(of) {
            return;
        }
        let Ok(Response::Changed { at, whole, changes }) = response else {
            return self.timers.set(Timer::Watch, cx.now + RETRY);
        };
        // The first response is the initial state, which is not reported as changes.
        let is_news = self.watching.seen.replace(at).is_some();
        if whole {
            let gone = |name: &Name| !changes.iter().any(|change| change.name == *name);
            let held = &self.watching.known;
            let gone: Vec<Name> = held.keys().filter(|name| gone(name)).cloned().collect();
            for name in gone {
                self.note_free(name);
            }
        }
        for change in changes {
            if change.is_held {
                self.note_held(change, is_news);
            } else if self.watching.known.get(&change.name).map(|held| held.0) == Some(change.token)
            {
                self.note_free(change.name);
            }
        }
        match self.watching.pause() {
            Some(pause) => self.timers.set(Timer::Watch, cx.now + pause),
            None => self.poll_changes(cx),
        }
    }

    fn note_held(&mut self, change: Change, is_news: bool) {
        let (name, token, member) = (change.name, change.token, change.member);
        let held = (token, member.clone());
        let before = self.watching.known.insert(name.clone(), held);
        if is_news && before.is_none_or(|(before, _)| before != token) {
            self.news.push_back(LockUpdate::Changed(LockChange {
                name,
                token,
                member,
                is_held: true,
            }));
        }
    }

    fn note_free(&mut self, name: Name) {
        if let Some((token, member)) = self.watching.known.remove(&name) {
            self.news.push_back(LockUpdate::Changed(LockChange {
                name,
                token,
                member,
                is_held: false,
            }));
        }
    }

    /// Registers a member's long poll for the changes after `since`.
    pub(super) fn on_watch(
        &mut self,
        poll: (OfferId, bool),
        since: Option<(Epoch, u64)>,
        cx: &mut LeaseContext<'_>,
    ) -> Option<Vec<u8>> {
        let table = match self.active_table(cx) {
            Ok(table) => table,
            Err(refusal) => return Some(message::encode(&Response::Refused(refusal))),
        };
        if let Some(oldest) = table.watchers.add(poll, since, table.epoch()) {
            let refusal = Response::Refused(Refusal::NotLeading);
            cx.respond(oldest, message::encode(&refusal));
        }

        self.notify_watchers(cx);
        None
    }

    /// Answers the long polls that have not seen the last change.
    pub(super) fn notify_watchers(&mut self, cx: &mut LeaseContext<'_>) {
        let Some(table) = &mut self.table else {
            return;
        };
        for (offer, is_explained, seen) in table.watchers.take_behind(table.changes.last()) {
            cx.respond(offer, table.watch_response(seen, is_explained));
        }
    }

    /// Refuses the pending long polls because this member is no longer the coordinator.
    pub(super) fn dismiss_watchers(
        &mut self,
        watchers: PendingPolls<bool>,
        cx: &mut LeaseContext<'_>,
    ) {
        for (offer, ..) in watchers.0 {
            let body = message::encode(&Response::Refused(Refusal::NotLeading));
            cx.respond(offer, body);
        }
    }
}

impl Table {
    /// Encodes the changes after `seen`, or else as many of the held locks as fit into a call.
    pub(super) fn watch_response(&self, seen: Option<u64>, is_explained: bool) -> Vec<u8> {
        if let Some(missed) = seen.and_then(|seen| self.changes.after(seen))
            && let Some(body) = self.encode_changes((false, &missed), is_explained)
        {
            return body;
        }
        let (mut whole, mut held) = (self.is_complete, self.all_held());
        loop {
            if let Some(body) = self.encode_changes((whole, &held), is_explained) {
                return body;
            }
            held.truncate(held.len() / 2);
            whole = false;
        }
    }

    /// Returns `None` if the changes do not fit into a call, even without their endings.
    fn encode_changes(
        &self,
        (whole, changes): (bool, &[Change]),
        is_explained: bool,
    ) -> Option<Vec<u8>> {
        let response = Response::Changed {
            at: (self.epoch(), self.changes.last()),
            whole,
            changes: changes.to_vec(),
        };
        let ended = changes.iter().filter(|change| !change.is_held);
        let ended = ended.map(|change| (&change.name, change.token));
        let explained = is_explained.then(|| self.explain(&response, ended));
        let mut bodies = explained.iter().chain([&response]).map(message::encode);
        bodies.find(|body| body.len() <= limits::CALL_BYTES)
    }
}
