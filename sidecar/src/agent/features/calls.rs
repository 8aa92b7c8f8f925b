//! Makes and serves calls for local clients.

mod delivery;

use std::collections::BTreeMap;
use std::rc::Rc;
use std::sync::{Arc, Weak};

use muster_swim::{
    CallId, CallUpdate, ConsumerId, Name, NewCall, Node, Offer, OfferError, OfferId, Time, WorkerId,
};
use smol::channel::{Sender, unbounded};

use crate::agent::command::{
    Answer, Attending, CallCommand, Calling, CommandError, Outcome, reply,
};
use crate::agent::handle::{Feature, Handle};
use crate::agent::trigger::Trigger;

pub(crate) use delivery::Delivery;

/// The clients that make or serve calls.
#[derive(Default)]
pub(super) struct Calls {
    callers: BTreeMap<CallId, Caller>,
    consumers: BTreeMap<ConsumerId, Consumer>,
    begins: BTreeMap<OfferId, Answer>,
    /// The latest offer to each consumer that has a [`Delivery`].
    offered: BTreeMap<OfferId, ConsumerId>,
    /// The calls to shards that were offered to a worker, and that it has not asked to begin.
    shard_offers: BTreeMap<OfferId, WorkerId>,
}

struct Caller {
    updates: Sender<CallUpdate>,
    /// Abandons the call.
    trigger: Weak<Trigger>,
}

struct Consumer {
    offers: Sender<(Offer, Option<u32>)>,
    delivery: Option<Rc<Delivery>>,
    worker: Option<WorkerId>,
    /// Its key in [`Calls::offered`].
    latest: Option<OfferId>,
    /// The offer that is held back until the node has begun it.
    beginning: Option<Offer>,
}

impl Calls {
    /// Replies immediately, except to a successful `Begin`, which is answered once the node knows
    /// whether the call may begin.
    pub(super) fn execute(
        &mut self,
        command: CallCommand,
        answer: Answer,
        handle: &Handle,
        now: Time,
    ) {
        let result = match command {
            CallCommand::Call(call) => self.call(call, handle, now),
            CallCommand::Attend { topic, room } => {
                let id = handle.change(|node| node.attend(&topic, room, now));
                Ok(Outcome::Attending(self.register_consumer(id, None, handle)))
            }
            CallCommand::Begin(offer) => {
                self.shard_offers.remove(&offer);
                // The consumer has read it too late, so the deadline must be checked again.
                if let Some(delivery) = self.delivery_of(offer) {
                    delivery.undo(offer, handle, now);
                }
                match handle.change(|node| node.begin_call(offer, now)) {
                    Ok(()) => return drop(self.begins.insert(offer, answer)),
                    Err(error) => Err(error.into()),
                }
            }
            CallCommand::Answer {
                offer,
                status,
                body,
            } => {
                let answered = handle.change(|node| node.answer_call(offer, status, body, now));
                if let Some(delivery) = self.delivery_of(offer).filter(|_| answered.is_ok()) {
                    delivery.on_answer(offer);
                }
                answered
                    .map(|()| Outcome::Done)
                    .map_err(CommandError::Offer)
            }
        };
        reply(&answer, result);
    }

    fn call(&mut self, call: NewCall, handle: &Handle, now: Time) -> Result<Outcome, CommandError> {
        let id = handle.change(|node| node.call(call, now))?;
        let (updates, news) = unbounded();
        let trigger = handle.on_drop(move |handle, now| {
            let is_open = handle.feature::<Calls>().callers.remove(&id).is_some();
            if is_open {
                handle.change(|node| node.give_up_call(id, now));
            }
        });
        let caller = Caller {
            updates,
            trigger: Arc::downgrade(&trigger),
        };
        self.callers.insert(id, caller);
        Ok(Outcome::Calling(Calling { trigger, news }))
    }

    fn register_consumer(
        &mut self,
        id: ConsumerId,
        delivery: Option<Rc<Delivery>>,
        handle: &Handle,
    ) -> Attending {
        let (sender, offers) = unbounded();
        let consumer = Consumer {
            offers: sender,
            delivery,
            worker: None,
            latest: None,
            beginning: None,
        };
        self.consumers.insert(id, consumer);
        let trigger = handle.on_drop(move |handle, now| {
            handle.feature::<Calls>().remove_consumer(id, handle, now);
        });
        Attending {
            id,
            trigger,
            offers,
        }
    }

    fn remove_consumer(&mut self, id: ConsumerId, handle: &Handle, now: Time) {
        if let Some(consumer) = self.consumers.remove(&id) {
            if let Some(latest) = consumer.latest {
                self.offered.remove(&latest);
            }
            if let Some(delivery) = consumer.delivery {
                delivery.undo_if_unread(handle, now);
            }
        }
        handle.change(|node| node.dismiss(id, now));
    }

    fn delivery_of(&self, offer: OfferId) -> Option<&Delivery> {
        let consumer = self.consumers.get(self.offered.get(&offer)?)?;
        consumer.delivery.as_deref()
    }

    fn on_offered(&mut self, id: ConsumerId, offer: Offer, handle: &Handle) {
        let Some(consumer) = self.consumers.get_mut(&id) else {
            return;
        };
        if let Some(delivery) = &consumer.delivery {
            if let Some(earlier) = consumer.latest.replace(offer.id) {
                self.offered.remove(&earlier);
            }
            self.offered.insert(offer.id, id);
            if delivery.accepts(&offer) {
                // The node may change only in a job, after which the loop drains it.
                return drop(handle.on_drop(move |handle, _| delivery::begin(id, offer, handle)));
            }
        }
        let shard_of = |offer| handle.read(|node| node.called_shard(offer));
        let shard = shard_of(offer.id);
        if let Some(worker) = consumer.worker {
            self.shard_offers.retain(|of, _| shard_of(*of).is_some());
            self.shard_offers.insert(offer.id, worker);
            forward_if_released(offer.id, worker, handle);
        }
        let _ = consumer.offers.try_send((offer, shard));
    }

    fn on_begun(&mut self, offer: OfferId, may: bool) {
        if let Some(answer) = self.begins.remove(&offer) {
            let result = may.then_some(Outcome::Done);
            reply(&answer, result.ok_or(OfferError::Gone.into()));
        }
        if let Some(id) = self.offered.get(&offer)
            && let Some(consumer) = self.consumers.get_mut(id)
            && let Some(held) = consumer.beginning.take_if(|held| held.id == offer)
            && may
        {
            let _ = consumer.offers.try_send((held, None));
        }
    }
}

impl Handle {
    /// Registers a consumer for the calls to a worker's shards, or to one of them. The worker need
    /// not have resumed yet.
    pub(crate) async fn attend_shards(
        &self,
        topic: Name,
        binding: (WorkerId, Option<u32>),
        room: usize,
    ) -> Result<Attending, CommandError> {
        self.run_in_loop(move |handle, now| {
            handle.check_running()?;
            let id = handle.change(|node| node.attend_shards(&topic, binding, room, now));
            let mut calls = handle.feature::<Calls>();
            let attending = calls.register_consumer(id, None, handle);
            (calls.consumers.entry(id)).and_modify(|consumer| consumer.worker = Some(binding.0));
            Ok(attending)
        })
        .await
    }

    pub(super) fn forward_calls_to_released_shards(&self) {
        for (&offer, &worker) in &self.feature::<Calls>().shard_offers {
            forward_if_released(offer, worker, self);
        }
    }
}

/// A worker does not ask to begin a call to a shard that it has released. So the agent asks, and
/// the node's refusal sends the call on to the next owner.
fn forward_if_released(offer: OfferId, worker: WorkerId, handle: &Handle) {
    drop(handle.on_drop(move |handle, now| {
        let shard = handle.read(|node| node.called_shard(offer));
        if shard.is_some_and(|shard| handle.has_released(worker, shard)) {
            let refused = handle.change(|node| node.begin_call(offer, now));
            debug_assert!(refused.is_err(), "the node knows of the release");
        }
    }));
}

impl Feature for Calls {
    fn deliver(&mut self, handle: &Handle) {
        while let Some(news) = handle.change(Node::poll_call) {
            match news {
                CallUpdate::Told { call, .. } => {
                    if let Some(caller) = self.callers.get(&call) {
                        let _ = caller.updates.try_send(news);
                    }
                }
                CallUpdate::Over { call } => {
                    if let Some(caller) = self.callers.remove(&call) {
                        let _ = caller.updates.try_send(news);
                        if let Some(trigger) = caller.trigger.upgrade() {
                            handle.cancel_job(&trigger);
                        }
                    }
                }
                CallUpdate::Offered { consumer, offer } => self.on_offered(consumer, offer, handle),
                CallUpdate::Begun { offer, may } => self.on_begun(offer, may),
            }
        }
    }
}
