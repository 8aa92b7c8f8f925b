//! The coordinator's part in a planned move: it confirms that the successor is there, and notifies
//! the holder. None of this has a part in safety.

use std::time::Duration;

use super::entries::Asker;
use super::table::Table;
use super::{Coordinator, Purpose};
use crate::features::calls::CallOutcome;
use crate::features::leases::{LeaseContext, millis};
use crate::features::locks::entry::{Kind, OpenMove, Stored};
use crate::features::locks::message::{Refusal, Request, Response, encode};
use crate::features::locks::{LockEntryKind, Token};
use crate::members::Name;

/// How long a holder may take to stop in an automatic move, unless it or the grace needs longer.
const STOP_TIMEOUT: Duration = Duration::from_secs(30);

/// A move that has not begun yet.
#[derive(Clone, Debug)]
pub(super) struct Order {
    pub(super) name: Name,
    pub(super) token: Token,
    pub(super) to: Option<Name>,
    pub(super) timeout: Duration,
    pub(super) asker: Asker,
}

impl Order {
    fn answer(&self, response: &Response, cx: &mut LeaseContext<'_>) {
        if let Some(asked) = self.asker.offer {
            cx.respond(asked, encode(response));
        }
    }
}

impl Coordinator {
    /// Moves a lock off a member that is drained or cannot work, if another member waits for it.
    pub(super) fn move_if_due(&mut self, name: &Name, cx: &mut LeaseContext<'_>) {
        let table = self.table();
        if table.must_move(name, cx)
            && let Some(holder) = table.holder(name)
        {
            let asker = Asker {
                member: Some(holder.by.requester.name.clone()),
                ..Asker::default()
            };
            let (name, token) = (name.clone(), holder.token);
            let own = Duration::from_millis(holder.by.terms.stop_ms.unwrap_or(0).into());
            let timeout = STOP_TIMEOUT.max(cx.config.termination_grace).max(own);
            self.find_successor(
                Order {
                    name,
                    token,
                    to: None,
                    timeout,
                    asker,
                },
                cx,
            );
        }
    }

    /// Asks the best waiter whether it still waits. Its host may have failed a moment ago.
    pub(super) fn find_successor(&mut self, order: Order, cx: &mut LeaseContext<'_>) {
        let table = match self.active_table(cx) {
            Ok(table) => table,
            Err(refusal) => return order.answer(&Response::Refused(refusal), cx),
        };
        if !table.entries.is_loaded() {
            return order.answer(&Response::Refused(Refusal::NotLeading), cx);
        }
        if table
            .entries
            .is_repeated(Kind::Move, &order.name, &order.asker)
        {
            self.defer(Kind::Move, &order.asker, Response::Done);
            return;
        }
        let Some(place) = table.successor_for(&order, cx) else {
            return order.answer(&Response::Refused(Refusal::Stale), cx);
        };
        let waiter = &table.locks[&order.name].waiting[&place];
        let to = waiter.requester.name.clone();
        let confirm = Request::Confirm {
            name: order.name.clone(),
            request: waiter.request,
            token: order.token,
            timeout_ms: millis(order.timeout),
        };
        self.call_by_any_path(Purpose::Confirm(order, place), &to, &confirm, cx);
    }

    pub(super) fn on_confirmed(
        &mut self,
        (order, place): (Order, u64),
        response: Result<Response, &CallOutcome>,
        cx: &mut LeaseContext<'_>,
    ) {
        let Ok(table) = self.active_table(cx) else {
            return self.find_successor(order, cx);
        };
        let is_chosen = table.successor_for(&order, cx) == Some(place)
            && table.entries.is_loaded()
            && !table
                .entries
                .is_repeated(Kind::Move, &order.name, &order.asker);
        let Some(lock) = table.locks.get_mut(&order.name).filter(|_| is_chosen) else {
            return self.find_successor(order, cx);
        };
        if matches!(response, Err(_) | Ok(Response::Refused(Refusal::Gone))) {
            // If it is there after all, its next request restores its position.
            lock.waiting.remove(&place);
            return self.find_successor(order, cx);
        }
        let to = lock.waiting[&place].requester.name.clone();
        if order.asker.offer.is_none() && !table.must_move(&order.name, cx) {
            return;
        }
        // The timeout counts from the notice, for which an outage may take most of a lease.
        let (held, lasts) = (
            (order.name.clone(), order.token),
            order.timeout + cx.lease(),
        );
        let moved = Stored {
            open_move: Some(OpenMove {
                place,
                undelivered: Some(order.timeout),
            }),
            ..order
                .asker
                .entry(held, LockEntryKind::Moved { to }, lasts, cx)
        };
        let response = table
            .add_entry(moved, cx)
            .map_or_else(Response::Refused, |()| Response::Done);
        self.defer(Kind::Move, &order.asker, response);
    }

    /// Notifies the holder, if its lock is being moved.
    pub(super) fn notify_of_move(&mut self, name: &Name, cx: &mut LeaseContext<'_>) {
        let table = &*self.table();
        let Some(moved) = table.entries.in_effect(Kind::Move, name) else {
            return;
        };
        let (holder, token) = (
            table.locks.get(name).and_then(|lock| lock.holder.as_ref()),
            moved.entry.token,
        );
        let Some(holder) = holder.filter(|of| of.token == token) else {
            return;
        };
        let undelivered = moved.open_move.and_then(|of| of.undelivered);
        let notice = Request::Moving {
            name: name.clone(),
            token,
            to: moved.target().cloned(),
            left_ms: millis(undelivered.unwrap_or(moved.until.saturating_sub(cx.table_clock()))),
        };
        let member = holder.by.requester.name.clone();
        self.call_by_any_path(Purpose::Notice(name.clone(), token), &member, &notice, cx);
    }

    pub(super) fn on_notice_delivered(&mut self, name: &Name, token: Token, cx: &LeaseContext<'_>) {
        if let Some(Table { entries, .. }) = &mut self.table
            && let Some(mut moved) = entries.settled(Kind::Move, name).cloned()
            && moved.entry.token == token
            && let Some(timeout) = moved
                .open_move
                .as_mut()
                .and_then(|of| of.undelivered.take())
        {
            moved.until = moved.until.min(cx.table_clock().saturating_add(timeout));
            entries.amend(moved);
        }
    }
}

impl Table {
    /// Whether a lock must leave its member, and is not being moved yet.
    fn must_move(&mut self, name: &Name, cx: &LeaseContext<'_>) -> bool {
        let moved = self.entries.get(Kind::Move, name).map(|it| it.entry.token);
        let Some(holder) = self.holder(name).filter(|it| Some(it.token) != moved) else {
            return false;
        };
        if holder.by.is_drained {
            return true;
        }
        // A cron run that is moved is only interrupted, and no other member would repeat it.
        let standing = cx.standing(&holder.by.requester.name);
        standing.yields_locks()
            && !holder.by.terms.is_cron
            && self.paused_ms(name, cx) == 0
            && self.has_better_waiter(name, standing, cx)
    }
}
