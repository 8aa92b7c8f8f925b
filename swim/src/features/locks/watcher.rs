//! Watching locks. A member whose programs watch locks long-polls the coordinator for changes.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::ops::Bound;
use std::time::Duration;

use super::message::{Change, Page, Request, Response, Scope};
use super::{LockChange, LockUpdate, Token};
use crate::agreed_state::Epoch;
use crate::agreement::Ticket;
use crate::base::Time;
use crate::features::calls::CallOutcome;
use crate::features::leases::{LeaseContext, LongPoll, POLL_TIMEOUT, RETRY};
use crate::members::Name;
use crate::runtime::Deadline;

#[derive(Debug, Default)]
pub(crate) struct Watcher {
    watching: LongPoll<Holders>,
    /// The polls in flight, each with the epoch of its coordinator.
    pending_calls: BTreeMap<Ticket, Epoch>,
    next_poll: Option<Time>,
    news: VecDeque<LockUpdate>,
}

/// The watching member's copy of the held locks.
#[derive(Debug, Default)]
struct Holders {
    /// False while the initial state arrives, which is not reported as changes.
    is_current: bool,
    held: BTreeMap<Name, (Token, Name)>,
    /// While the held locks are being listed, the last name of the previous page.
    after: Option<Name>,
    /// The last change that such a page has reflected. Earlier changes may still arrive.
    listed_at: u64,
}

impl Watcher {
    pub(super) fn poll_news(&mut self) -> Option<LockUpdate> {
        self.news.pop_front()
    }

    pub(super) fn awaits(&self, ticket: Ticket) -> bool {
        self.pending_calls.contains_key(&ticket)
    }

    pub(super) fn next_timer(&self) -> Option<Deadline> {
        self.next_poll.map(|at| Deadline {
            at,
            reason: "locks",
        })
    }

    pub(super) fn handle_timeout(&mut self, cx: &mut LeaseContext<'_>) {
        if self.next_poll.take_if(|at| *at <= cx.now).is_some() {
            self.poll_changes(cx);
        }
    }

    /// Whether locks are watched, and their initial state has yet to arrive.
    pub(crate) fn is_starting_watch(&self) -> bool {
        self.watching.is_wanted && !self.watching.known.is_current
    }

    pub(crate) fn watched(&self) -> Option<impl Iterator<Item = LockChange>> {
        let known = &self.watching.known;
        let held = known.held.iter().map(|(name, (token, member))| LockChange {
            name: name.clone(),
            token: *token,
            member: member.clone(),
            is_held: true,
        });
        known.is_current.then_some(held)
    }

    /// Starts or stops watching all locks.
    pub(crate) fn watch(&mut self, pause: Option<Duration>, cx: &mut LeaseContext<'_>) {
        let Some(pause) = pause else {
            self.watching.reset();
            self.pending_calls.clear();
            self.next_poll = None;
            return;
        };
        self.watching.set_pause(pause);
        if !std::mem::replace(&mut self.watching.is_wanted, true) {
            self.poll_changes(cx);
        }
    }

    /// Sends a long poll to the coordinator, unless one is pending.
    pub(super) fn poll_changes(&mut self, cx: &mut LeaseContext<'_>) {
        if let Some((to, epoch)) = self.watching.begin(cx) {
            let since = self.watching.seen;
            let after = &mut self.watching.known.after;
            after.take_if(|_| since.is_none_or(|(of, _)| of != epoch));
            let watch = Request::Watch {
                since,
                after: after.clone(),
            };
            let ticket = cx.request((&to, None), watch.encode(), POLL_TIMEOUT);
            self.pending_calls.insert(ticket, epoch);
        }
    }

    pub(super) fn handle_response(
        &mut self,
        ticket: Ticket,
        response: Result<Response, &CallOutcome>,
        cx: &mut LeaseContext<'_>,
    ) {
        if !self
            .pending_calls
            .remove(&ticket)
            .is_some_and(|of| self.watching.end(of))
        {
            return;
        }
        let Ok(Response::Page(page)) = response else {
            self.next_poll = Some(cx.now + RETRY);
            return;
        };
        let has_more = page.has_more;
        match page.scope {
            Scope::Changes => self.apply_changes(page),
            Scope::SomeHeld | Scope::AllHeld => self.apply_listing(page),
        }
        self.watching.known.is_current |= !has_more;
        match (!has_more).then(|| self.watching.pause()).flatten() {
            Some(pause) => self.next_poll = Some(cx.now + pause),
            None => self.poll_changes(cx),
        }
    }

    fn apply_changes(&mut self, page: Page) {
        let before = self.watching.seen.replace(page.at);
        let listed_at = self.watching.known.listed_at;
        let overlaps = before.is_some_and(|(epoch, seen)| epoch == page.at.0 && seen < listed_at);
        for change in page.changes {
            let known = self
                .watching
                .known
                .held
                .get(&change.name)
                .map(|held| held.0);
            if change.is_held && !(overlaps && known > Some(change.token)) {
                self.note_held(change);
            } else if known == Some(change.token) {
                self.note_free(change.name);
            }
        }
    }

    /// The changes continue from the position of the first page.
    fn apply_listing(&mut self, page: Page) {
        let known = &mut self.watching.known;
        let last = page
            .changes
            .last()
            .filter(|_| page.has_more)
            .map(|of| of.name.clone());
        let after = std::mem::replace(&mut known.after, last.clone());
        if after.is_none() {
            self.watching.seen = Some(page.at);
        }
        known.listed_at = page.at.1;
        if page.scope == Scope::AllHeld {
            let listed: BTreeSet<&Name> = page.changes.iter().map(|of| &of.name).collect();
            let names = known.held.range((
                after.map_or(Bound::Unbounded, Bound::Excluded),
                Bound::Unbounded,
            ));
            let names = names
                .map(|(name, _)| name)
                .take_while(|name| last.as_ref().is_none_or(|last| *name <= last));
            for name in names
                .filter(|name| !listed.contains(name))
                .cloned()
                .collect::<Vec<_>>()
            {
                self.note_free(name);
            }
        }
        page.changes
            .into_iter()
            .for_each(|change| self.note_held(change));
    }

    fn note_held(&mut self, change: Change) {
        let (name, token, member) = (change.name, change.token, change.member);
        let held = (token, member.clone());
        let before = self.watching.known.held.insert(name.clone(), held);
        if self.watching.known.is_current && before.is_none_or(|(before, _)| before != token) {
            self.news.push_back(LockUpdate::Changed(LockChange {
                name,
                token,
                member,
                is_held: true,
            }));
        }
    }

    fn note_free(&mut self, name: Name) {
        let known = &mut self.watching.known;
        if let Some((token, member)) = known.held.remove(&name).filter(|_| known.is_current) {
            self.news.push_back(LockUpdate::Changed(LockChange {
                name,
                token,
                member,
                is_held: false,
            }));
        }
    }
}
