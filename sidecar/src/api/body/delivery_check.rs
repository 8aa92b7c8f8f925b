//! Finds out whether a consumer has read a call that began on delivery.

use std::pin::Pin;
use std::rc::Rc;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use muster_swim::OfferId;
use smol::Timer;

use crate::agent::{Delivery, Handle};
use crate::api::listener::ReadCheck;
use crate::api::request::client_clock::ClientClock;
use crate::clock::since_boot;

/// Watches the connection of one inbox.
pub(crate) struct DeliveryCheck {
    delivery: Rc<Delivery>,
    connection: ReadCheck,
    clock: ClientClock,
    handle: Handle,
    /// The call in the last line, and the time on the boot clock at which to check it.
    unchecked: Option<(OfferId, Duration)>,
    /// Whether hyper has had a turn to write that line to the socket.
    is_written: bool,
    /// It keeps running from one call to the next, because setting it wakes another thread.
    timer: Option<Timer>,
}

impl DeliveryCheck {
    pub(crate) fn new(
        delivery: Rc<Delivery>,
        connection: ReadCheck,
        clock: ClientClock,
        handle: Handle,
    ) -> DeliveryCheck {
        DeliveryCheck {
            delivery,
            connection,
            clock,
            handle,
            unchecked: None,
            is_written: false,
            timer: None,
        }
    }

    /// Call this for each offer that is sent. Returns its `begin_by` if it has begun.
    pub(crate) fn send(&mut self, offer: OfferId) -> Option<f64> {
        let ends = self.delivery.send(offer);
        self.is_written = false;
        self.unchecked = ends.map(|ends| (offer, self.delivery.certainly_over(ends)));
        ends.map(|ends| self.clock.convert(ends.as_secs_f64()))
    }

    /// Call this before a receipt is sent, because it would make the last call look unread. If that
    /// call has begun and is not the answered one, it stays begun.
    pub(crate) fn cancel(&mut self) {
        self.unchecked = None;
    }

    /// Ready once the last call is checked. Until then no keep-alive may be sent, because it would
    /// make the call look unread.
    pub(crate) fn poll(&mut self, context: &mut Context<'_>) -> Poll<()> {
        while let Some((offer, at)) = self.unchecked {
            // The clock comes first: whatever is unread afterwards can only be read too late.
            let left = at.saturating_sub(since_boot());
            if left.is_zero() && self.timer.is_none() {
                if !std::mem::replace(&mut self.is_written, true) {
                    context.waker().wake_by_ref();
                    return Poll::Pending;
                }
                self.unchecked = None;
                // In this order: a closing consumer resets the socket before it discards the data.
                if self.connection.has_unread() || self.connection.is_reset() {
                    self.delivery.undo_later(offer, &self.handle);
                }
            } else {
                let timer = self.timer.get_or_insert_with(|| Timer::after(left));
                ready!(Pin::new(timer).poll(context));
                self.timer = None;
            }
        }
        Poll::Ready(())
    }
}

impl Drop for DeliveryCheck {
    fn drop(&mut self) {
        if self.unchecked.is_some() && self.connection.is_reset() {
            self.delivery.mark_unread();
        }
    }
}
