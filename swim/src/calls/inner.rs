//! Calls of members to each other that no user made: ledgers and locks travel by them. They have
//! topics of their own, which the member itself answers, and may be made again.

use std::time::Duration;

use super::{CallNews, CallOutcome, Calls, ConsumerId, NewCall, OfferId, Target};
use crate::agreement::Surroundings;
use crate::members::{Instance, Name};
use crate::time::Time;

/// What members call each other for.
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

    /// That of a topic of members themselves.
    fn of(topic: &Name) -> Option<Service> {
        let services = [Service::Ledgers, Service::Locks];
        let mut services = services.into_iter();
        services.find(|service| service.topic() == topic.as_str())
    }
}

/// What a member is to hear of its own calls.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Inner {
    /// What became of one that this member made.
    Told {
        service: Service,
        errand: u64,
        outcome: CallOutcome,
    },
    /// Another one wants an answer.
    Asked {
        service: Service,
        offer: OfferId,
        body: Vec<u8>,
    },
}

impl Calls {
    /// Calls a member, or one life of it; what becomes of it comes under the number of the errand.
    pub(crate) fn call_inner(
        &mut self,
        (service, errand): (Service, u64),
        (to, instance): (&Name, Option<Instance>),
        (body, patience): (Vec<u8>, Duration),
        cx: &Surroundings<'_>,
    ) {
        let call = NewCall {
            target: Target::Member(to.clone()),
            topic: Name::new(service.topic()).expect("a name"),
            body,
            deadline: patience,
            instance,
            key: None,
            redeliver: false,
            answers: true,
        };
        // It may end at once.
        let id = self.caller.next_call();
        self.errands.insert(id, (service, errand));
        if self.begin(call, vec![to.clone()], cx).is_err() {
            self.errands.remove(&id);
            let outcome = CallOutcome::NotDone(super::NotDone::Full);
            self.inner.push_back(Inner::Told {
                service,
                errand,
                outcome,
            });
        }
    }

    /// Answers what another member asked.
    pub(crate) fn answer_inner(&mut self, offer: OfferId, body: Vec<u8>, now: Time) {
        self.close(offer, CallOutcome::Answered { status: 0, body }, now);
    }

    pub(crate) fn take_inner(&mut self) -> Option<Inner> {
        self.inner.pop_front()
    }

    /// Tells who called, a user or this member itself.
    pub(super) fn report(&mut self, news: CallNews) {
        match &news {
            CallNews::Told { call, outcome, .. } => {
                if let Some((service, errand)) = self.errands.get(call).copied() {
                    let outcome = outcome.clone();
                    return self.inner.push_back(Inner::Told {
                        service,
                        errand,
                        outcome,
                    });
                }
            }
            CallNews::Over { call } => {
                if self.errands.remove(call).is_some() {
                    return;
                }
            }
            CallNews::Offered { .. } | CallNews::Begun { .. } => {}
        }
        self.news.push_back(news);
    }

    /// A call for this member itself goes to no consumer.
    pub(super) fn take_in(&mut self, id: OfferId) {
        if let Some((topic, body)) = self.callee.begin_inner(id)
            && let Some(service) = Service::of(&topic)
        {
            let offer = id;
            self.inner.push_back(Inner::Asked {
                service,
                offer,
                body,
            });
        }
    }
}

/// Who has begun it, where that is the member itself.
pub(super) const ITSELF: ConsumerId = ConsumerId(0);

/// Whether a topic is one of members themselves.
pub(super) fn is_inner(topic: &Name) -> bool {
    Service::of(topic).is_some()
}
