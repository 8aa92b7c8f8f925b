//! The coordinator's part in a planned move: it confirms that the successor is there, and notifies
//! the holder. None of this has a part in safety.

use std::time::Duration;

use super::message::{Refusal, Request, Response, encode};
use super::{LockEnding, Locks, Purpose, Token};
use crate::features::calls::{CallOutcome, OfferId};
use crate::features::leases::{LeaseContext, millis};
use crate::members::Name;

/// How long a holder on a drained member may take to stop, unless it or the grace needs longer.
const DRAIN_TIMEOUT: Duration = Duration::from_secs(30);

/// A move that has not begun yet.
#[derive(Clone, Debug)]
pub(super) struct Order {
    pub(super) name: Name,
    pub(super) token: Token,
    pub(super) to: Option<Name>,
    pub(super) timeout: Duration,
    /// The request that waits for the outcome. A drain has none.
    pub(super) asked: Option<OfferId>,
}

impl Order {
    fn answer(&self, response: &Response, cx: &mut LeaseContext<'_>) {
        if let Some(asked) = self.asked {
            cx.respond(asked, encode(response));
        }
    }
}

impl Locks {
    /// Moves a lock that is held on a drained member, if another member waits for it.
    pub(super) fn move_if_drained(&mut self, name: &Name, cx: &mut LeaseContext<'_>) {
        let holder = self.table.as_mut().and_then(|table| table.holder(name));
        if let Some(holder) = holder.filter(|of| of.by.is_drained && of.release_by.is_none()) {
            let (name, token) = (name.clone(), holder.token);
            let own = Duration::from_millis(holder.by.terms.stop_ms.unwrap_or(0).into());
            let timeout = DRAIN_TIMEOUT.max(cx.config.termination_grace).max(own);
            self.find_successor(
                Order {
                    name,
                    token,
                    to: None,
                    timeout,
                    asked: None,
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
        let is_chosen = table.successor_for(&order, cx) == Some(place);
        let Some(lock) = table.locks.get_mut(&order.name).filter(|_| is_chosen) else {
            return self.find_successor(order, cx);
        };
        if matches!(response, Err(_) | Ok(Response::Refused(Refusal::Gone))) {
            // If it is there after all, its next request restores its position.
            lock.waiting.remove(&place);
            return self.find_successor(order, cx);
        }
        let holder = lock.holder.as_mut();
        if let Some(holder) =
            holder.filter(|of| order.asked.is_some() || of.by.is_drained && of.release_by.is_none())
        {
            lock.successor = Some(place);
            // The timeout counts from the notice, for which an outage may take most of a lease.
            holder.release_by = Some(cx.now + order.timeout + cx.lease());
            holder.undelivered = Some(order.timeout);
            holder.ending.get_or_insert(LockEnding::Moved);
            self.notify_of_move(&order.name, cx);
        }
        order.answer(&Response::Done, cx);
    }

    pub(super) fn notify_of_move(&mut self, name: &Name, cx: &mut LeaseContext<'_>) {
        let lock = self.table.as_ref().and_then(|table| table.locks.get(name));
        let Some((lock, holder)) = lock.and_then(|lock| Some((lock, lock.holder.as_ref()?))) else {
            return;
        };
        let (member, name, token) = (holder.by.requester.name.clone(), name.clone(), holder.token);
        let left = holder
            .undelivered
            .or(holder.release_by.map(|at| at.since(cx.now)));
        let successor = lock.successor.and_then(|place| lock.waiting.get(&place));
        let purpose = Purpose::Notice(name.clone(), token);
        let notice = Request::Moving {
            name,
            token,
            to: successor.map(|of| of.requester.name.clone()),
            left_ms: millis(left.unwrap_or_default()),
        };
        self.call_by_any_path(purpose, &member, &notice, cx);
    }

    pub(super) fn on_notice_delivered(&mut self, name: &Name, token: Token, cx: &LeaseContext<'_>) {
        let holder = self.table.as_mut().and_then(|table| table.holder(name));
        if let Some(holder) = holder.filter(|holder| holder.token == token)
            && let Some(timeout) = holder.undelivered.take()
        {
            holder.release_by = holder.release_by.min(Some(cx.now + timeout));
        }
    }
}
