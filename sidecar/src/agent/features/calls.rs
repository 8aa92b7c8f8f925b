//! Makes and serves calls for local clients.

use std::collections::BTreeMap;

use muster_swim::{
    CallId, CallNews, ConsumerId, Name, NewCall, Node, Offer, OfferError, OfferId, Time, WorkerId,
};
use smol::channel::{Sender, unbounded};

use crate::agent::command::{
    Answer, Attending, CallCommand, Calling, CommandError, Outcome, reply,
};
use crate::agent::handle::{Feature, Handle};

/// The clients that make or serve calls.
#[derive(Default)]
pub(super) struct Calls {
    callers: BTreeMap<CallId, Sender<CallNews>>,
    consumers: BTreeMap<ConsumerId, Sender<(Offer, Option<u32>)>>,
    begins: BTreeMap<OfferId, Answer>,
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
                Ok(Outcome::Attending(self.register_consumer(id, handle)))
            }
            CallCommand::Begin(offer) => match handle.change(|node| node.begin_call(offer, now)) {
                Ok(()) => return drop(self.begins.insert(offer, answer)),
                Err(error) => Err(error.into()),
            },
            CallCommand::Answer {
                offer,
                status,
                body,
            } => {
                let answered = handle.change(|node| node.answer_call(offer, status, body, now));
                answered
                    .map(|()| Outcome::Done)
                    .map_err(CommandError::Offer)
            }
        };
        reply(&answer, result);
    }

    fn call(&mut self, call: NewCall, handle: &Handle, now: Time) -> Result<Outcome, CommandError> {
        let id = handle.change(|node| node.call(call, now))?;
        let (sender, news) = unbounded();
        self.callers.insert(id, sender);
        let trigger = handle.on_drop(move |handle, now| {
            handle.feature::<Calls>().callers.remove(&id);
            handle.change(|node| node.give_up_call(id, now));
        });
        Ok(Outcome::Calling(Calling { trigger, news }))
    }

    fn register_consumer(&mut self, id: ConsumerId, handle: &Handle) -> Attending {
        let (sender, offers) = unbounded();
        self.consumers.insert(id, sender);
        let trigger = handle.on_drop(move |handle, now| {
            handle.feature::<Calls>().consumers.remove(&id);
            handle.change(|node| node.dismiss(id, now));
        });
        Attending { trigger, offers }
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
            Ok(handle.feature::<Calls>().register_consumer(id, handle))
        })
        .await
    }
}

impl Feature for Calls {
    fn deliver(&mut self, handle: &Handle) {
        while let Some(news) = handle.change(Node::poll_call) {
            match news {
                CallNews::Told { call, .. } => {
                    if let Some(caller) = self.callers.get(&call) {
                        let _ = caller.try_send(news);
                    }
                }
                CallNews::Over { call } => {
                    if let Some(caller) = self.callers.remove(&call) {
                        let _ = caller.try_send(news);
                    }
                }
                CallNews::Offered { consumer, offer } => {
                    if let Some(consumer) = self.consumers.get(&consumer) {
                        let shard = handle.read(|node| node.called_shard(offer.id));
                        let _ = consumer.try_send((offer, shard));
                    }
                }
                CallNews::Begun { offer, may } => {
                    if let Some(answer) = self.begins.remove(&offer) {
                        reply(
                            &answer,
                            may.then_some(Outcome::Done).ok_or(OfferError::Gone.into()),
                        );
                    }
                }
            }
        }
    }
}
