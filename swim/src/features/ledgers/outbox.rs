//! Requests that are repeated until their receiver answers or is no longer a member.

use super::message::{Request, Response};
use super::{CallPurpose, Holder, Ledgers, RETRY_DELAY};
use crate::base::Time;
use crate::features::calls::CallOutcome;
use crate::features::feature::FeatureContext;
use crate::members::Attachment;

#[derive(Debug)]
pub(super) struct Outgoing {
    pub(super) to: Holder,
    pub(super) request: Request,
    /// The attachment whose claim waits for the answer.
    pub(super) claim: Option<Attachment>,
    /// When to send it next, or `None` while it is in flight.
    due: Option<Time>,
}

impl Ledgers {
    /// Queues a request for [`Ledgers::flush_outbox`].
    pub(super) fn post(&mut self, to: Holder, request: Request, claim: Option<Attachment>) {
        let outgoing = Outgoing {
            to,
            request,
            claim,
            due: Some(Time::ZERO),
        };
        let number = self.next();
        self.outbox.insert(number, outgoing);
    }

    pub(super) fn flush_outbox(&mut self, cx: &mut FeatureContext<'_>) {
        self.outbox
            .retain(|_, outgoing| cx.is_in_view(&outgoing.to));
        let mut due = Vec::new();
        for (number, outgoing) in &mut self.outbox {
            if outgoing.due.take_if(|at| *at <= cx.now).is_some() {
                due.push((*number, outgoing.to.clone(), outgoing.request.clone()));
            }
        }
        for (number, to, request) in due {
            if to == cx.myself() {
                let response = self.respond(request, cx);
                self.on_delivered(number, Ok(response), cx.now);
            } else {
                self.call(CallPurpose::Outbox(number), &to, &request, cx);
            }
        }
        if let Some(at) = self.outbox.values().filter_map(|one| one.due).min() {
            self.wake_at(at.max(cx.now));
        }
    }

    pub(super) fn on_delivered(
        &mut self,
        number: u64,
        result: Result<Response, &CallOutcome>,
        now: Time,
    ) {
        let Some(mut outgoing) = self.outbox.remove(&number) else {
            return;
        };
        let response = match result {
            Ok(response) => response,
            Err(_) => {
                outgoing.due = Some(now + RETRY_DELAY);
                self.outbox.insert(number, outgoing);
                return;
            }
        };
        if let Some(attachment) = outgoing.claim {
            self.on_claim_answer(attachment, outgoing.to, &outgoing.request, response);
        }
    }
}
