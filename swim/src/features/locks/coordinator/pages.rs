//! The coordinator's side of watching: it answers each long poll with a page of changes, or of the
//! held locks if it no longer has those changes.

use std::collections::BTreeMap;
use std::ops::Bound;

use super::Coordinator;
use super::table::Table;
use crate::agreed_state::Epoch;
use crate::base::limits;
use crate::features::calls::OfferId;
use crate::features::leases::{LeaseContext, PendingPolls, Room};
use crate::features::locks::message::{
    Change, ENDINGS, ITEMS, Page, Refusal, Response, Scope, encode,
};
use crate::members::Name;

/// The room for all but the changes of a page.
const HEAD_BYTES: usize = 64 + ENDINGS * (limits::FAILURE_BYTES + 16);

impl Coordinator {
    /// Registers a member's long poll for the changes after `since`.
    pub(crate) fn on_watch(
        &mut self,
        poll: OfferId,
        since: Option<(Epoch, u64)>,
        cx: &mut LeaseContext<'_>,
    ) -> Option<Vec<u8>> {
        let table = match self.active_table(cx) {
            Ok(table) => table,
            Err(refusal) => return Some(encode(&Response::Refused(refusal))),
        };
        if let Some(oldest) = table.watchers.add(poll, since, table.epoch()) {
            cx.respond(oldest, encode(&Response::Refused(Refusal::NotLeading)));
        }
        self.notify_watchers(cx);
        None
    }

    /// Answers the long polls that have not seen the last change.
    pub(super) fn notify_watchers(&mut self, cx: &mut LeaseContext<'_>) {
        let Some(table) = &mut self.table else {
            return;
        };
        let mut bodies = BTreeMap::new();
        for (offer, seen) in table.watchers.take_behind(table.changes.last()) {
            let body = bodies.entry(seen);
            let body = body.or_insert_with(|| table.encode_page(table.page_after(seen)));
            cx.respond(offer, body.clone());
        }
    }

    /// Refuses the pending long polls because this member is no longer the coordinator.
    pub(super) fn dismiss_watchers(&mut self, watchers: PendingPolls, cx: &mut LeaseContext<'_>) {
        for offer in watchers.into_offers() {
            cx.respond(offer, encode(&Response::Refused(Refusal::NotLeading)));
        }
    }
}

impl Table {
    pub(super) fn page_after(&self, seen: Option<u64>) -> Page {
        let Some(missed) = seen.and_then(|seen| self.changes.after(seen)) else {
            return self.held_page(None);
        };
        let (mut page, mut room) = (self.empty_page(Scope::Changes), Room::after(HEAD_BYTES));
        let mut endings = 0;
        for (number, change) in missed {
            endings +=
                usize::from(!change.is_held && self.ending(&change.name, change.token).is_some());
            if endings > ENDINGS || !page.add(change.clone(), &mut room) {
                (page.at.1, page.has_more) = (number - 1, true);
                break;
            }
        }
        page
    }

    pub(super) fn held_page(&self, after: Option<Name>) -> Page {
        let scope = if self.is_complete {
            Scope::AllHeld
        } else {
            Scope::SomeHeld
        };
        let (mut page, mut room) = (self.empty_page(scope), Room::after(64));
        let from = after.map_or(Bound::Unbounded, Bound::Excluded);
        let mut held = self
            .locks
            .range((from, Bound::Unbounded))
            .filter_map(|(name, lock)| {
                let holder = lock.holder.as_ref().filter(|holder| !holder.is_offered)?;
                Some(Change {
                    name: name.clone(),
                    token: holder.token,
                    member: holder.by.requester.name.clone(),
                    is_held: true,
                })
            });
        page.has_more = !held.all(|change| page.add(change, &mut room));
        page
    }

    fn empty_page(&self, scope: Scope) -> Page {
        Page {
            at: (self.epoch(), self.changes.last()),
            scope,
            has_more: false,
            changes: Vec::new(),
        }
    }

    pub(super) fn encode_page(&self, page: Page) -> Vec<u8> {
        let response = Response::Page(page.clone());
        let ended = page.changes.iter().filter(|change| !change.is_held);
        encode(&self.explain(&response, ended.map(|of| (&of.name, of.token))))
    }
}

impl Page {
    fn add(&mut self, change: Change, room: &mut Room) -> bool {
        let fits = self.changes.len() < ITEMS && room.fits(&change);
        self.changes.extend(fits.then_some(change));
        fits
    }
}
