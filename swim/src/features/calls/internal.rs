//! Internal calls, which carry the messages of features such as ledgers and locks. They use
//! reserved topics, are served by the member itself instead of a consumer, and are safe to repeat.

use super::{
    CallContext, CallOutcome, CallUpdate, Calls, ConsumerId, NewCall, NotDone, OfferId, Target,
};
use crate::members::Name;
use crate::runtime::{Request, ToFeatures};

/// The consumer id recorded for calls that the member serves itself.
pub(super) const INTERNAL_CONSUMER: ConsumerId = ConsumerId(0);

impl Calls {
    /// Sends a feature's request. [`ToFeatures::Responded`] follows.
    pub(crate) fn request(&mut self, request: Request, cx: &mut CallContext<'_>) {
        let call = NewCall {
            target: Target::Member(request.to.clone()),
            topic: Name::new(request.topic.0).expect("a feature's topic is a valid name"),
            body: request.body,
            deadline: request.timeout,
            instance: request.instance,
            key: None,
            user: 0,
            redeliver: false,
            answers: true,
        };
        // Register it first, because the call may finish immediately.
        let (id, number) = (self.caller.next_call(), self.caller.next_number());
        self.internal_calls.insert(id, request.ticket);
        if self.begin(call, vec![request.to], cx).is_err() {
            self.internal_calls.remove(&id);
            cx.emit(ToFeatures::Responded(
                request.ticket,
                CallOutcome::NotDone(NotDone::Full),
            ));
        } else if let Some(urgency) = request.urgency {
            self.make_urgent(number, urgency, cx);
        }
    }

    /// Sends a feature's response.
    pub(crate) fn respond(&mut self, offer: OfferId, body: Vec<u8>, cx: &mut CallContext<'_>) {
        if let Some(body) = self.respond_urgently(offer, body, cx) {
            self.close(offer, CallOutcome::Answered { status: 0, body }, cx);
        }
    }

    /// Routes a notification to the feature that made the call, or else to the user.
    pub(super) fn report(&mut self, news: CallUpdate, cx: &mut CallContext<'_>) {
        match news {
            CallUpdate::Told { call, outcome, .. } if self.internal_calls.contains_key(&call) => {
                cx.emit(ToFeatures::Responded(self.internal_calls[&call], outcome));
            }
            CallUpdate::Over { call } if self.internal_calls.remove(&call).is_some() => {}
            CallUpdate::Told { .. }
            | CallUpdate::Over { .. }
            | CallUpdate::Offered { .. }
            | CallUpdate::Begun { .. } => self.news.push_back(news),
        }
    }

    /// Passes an incoming internal call to its feature.
    pub(super) fn serve_internal(&mut self, id: OfferId, cx: &mut CallContext<'_>) {
        if let Some((topic, from, body)) = self.callee.begin_internal(id)
            && let Some(topic) = cx.feature(&topic)
        {
            cx.emit(ToFeatures::Requested(topic, from, body));
        }
    }
}
