//! Internal calls, which carry the messages of ledgers and locks. They use reserved topics, are
//! served by the member itself instead of a consumer, and are safe to repeat.

use std::time::Duration;

use super::{CallNews, CallOutcome, Calls, ConsumerId, NewCall, OfferId, Target};
use crate::agreement::Surroundings;
use crate::members::{Instance, Name};
use crate::time::Time;

/// The features that use internal calls.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Service {
    Ledgers,
    Locks,
}

impl Service {
    fn topic(self) -> &'static str {
        match self {
            Service::Ledgers => "muster.ledgers",
            Service::Locks => "muster.locks",
        }
    }

    /// The service that owns a reserved topic.
    fn of(topic: &Name) -> Option<Service> {
        let services = [Service::Ledgers, Service::Locks];
        let mut services = services.into_iter();
        services.find(|service| service.topic() == topic.as_str())
    }
}

/// A notification about an internal call.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Internal {
    /// The outcome of a call that this member made.
    Outcome {
        service: Service,
        request_id: u64,
        outcome: CallOutcome,
    },
    /// A request that this member must answer.
    Request {
        service: Service,
        offer: OfferId,
        body: Vec<u8>,
    },
}

impl Calls {
    /// Calls a member, or one particular instance of it. The outcome is reported with the given
    /// service and request id.
    pub(crate) fn call_internal(
        &mut self,
        (service, request_id): (Service, u64),
        (to, instance): (&Name, Option<Instance>),
        (body, timeout): (Vec<u8>, Duration),
        cx: &Surroundings<'_>,
    ) {
        let call = NewCall {
            target: Target::Member(to.clone()),
            topic: Name::new(service.topic()).expect("a service's topic is a valid name"),
            body,
            deadline: timeout,
            instance,
            key: None,
            redeliver: false,
            answers: true,
        };
        // Register it first, because the call may finish immediately.
        let id = self.caller.next_call();
        self.internal_calls.insert(id, (service, request_id));
        if self.begin(call, vec![to.clone()], cx).is_err() {
            self.internal_calls.remove(&id);
            let outcome = CallOutcome::NotDone(super::NotDone::Full);
            self.internal.push_back(Internal::Outcome {
                service,
                request_id,
                outcome,
            });
        }
    }

    /// Answers an internal call.
    pub(crate) fn answer_internal(&mut self, offer: OfferId, body: Vec<u8>, now: Time) {
        self.close(offer, CallOutcome::Answered { status: 0, body }, now);
    }

    pub(crate) fn poll_internal(&mut self) -> Option<Internal> {
        self.internal.pop_front()
    }

    /// Routes a notification to the service that made the call, or else to the user.
    pub(super) fn report(&mut self, news: CallNews) {
        match &news {
            CallNews::Told { call, outcome, .. } => {
                if let Some((service, request_id)) = self.internal_calls.get(call).copied() {
                    let outcome = outcome.clone();
                    return self.internal.push_back(Internal::Outcome {
                        service,
                        request_id,
                        outcome,
                    });
                }
            }
            CallNews::Over { call } => {
                if self.internal_calls.remove(call).is_some() {
                    return;
                }
            }
            CallNews::Offered { .. } | CallNews::Begun { .. } => {}
        }
        self.news.push_back(news);
    }

    /// Passes an incoming internal call to its service.
    pub(super) fn serve_internal(&mut self, id: OfferId) {
        if let Some((topic, body)) = self.callee.begin_internal(id)
            && let Some(service) = Service::of(&topic)
        {
            let offer = id;
            self.internal.push_back(Internal::Request {
                service,
                offer,
                body,
            });
        }
    }
}

/// The consumer id recorded for calls that the member serves itself.
pub(super) const INTERNAL_CONSUMER: ConsumerId = ConsumerId(0);

/// Whether a topic belongs to an internal service.
pub(super) fn is_internal(topic: &Name) -> bool {
    Service::of(topic).is_some()
}
