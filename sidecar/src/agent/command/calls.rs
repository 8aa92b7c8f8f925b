//! Call commands, and the handles that they return.

use std::sync::Arc;

use muster_swim::{CallUpdate, ConsumerId, Name, NewCall, Offer, OfferId};
use smol::channel::Receiver;

use crate::agent::trigger::Trigger;

/// A client's request to make or serve calls.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum CallCommand {
    /// Call one or more members.
    Call(NewCall),
    /// Become a consumer of a topic's calls.
    Attend {
        /// The topic.
        topic: Name,
        /// The maximum number of concurrent calls.
        room: usize,
    },
    /// Mark an offered call as begun.
    Begin(OfferId),
    /// Send the result of a call.
    Answer {
        /// The call.
        offer: OfferId,
        /// 0 for success.
        status: u8,
        /// The response body.
        body: Vec<u8>,
    },
}

/// A call in progress. Dropping the last clone abandons it.
#[derive(Clone, Debug)]
pub(crate) struct Calling {
    pub(in crate::agent) trigger: Arc<Trigger>,
    pub(in crate::agent) news: Receiver<CallUpdate>,
}

impl Calling {
    /// The call's progress and outcomes.
    pub(crate) fn news(&self) -> Receiver<CallUpdate> {
        self.news.clone()
    }
}

impl PartialEq for Calling {
    fn eq(&self, other: &Calling) -> bool {
        self.trigger == other.trigger
    }
}

impl Eq for Calling {}

/// A consumer of one topic's calls. Dropping the last clone unregisters it.
#[derive(Clone, Debug)]
pub(crate) struct Attending {
    pub(in crate::agent) id: ConsumerId,
    pub(in crate::agent) trigger: Arc<Trigger>,
    pub(in crate::agent) offers: Receiver<(Offer, Option<u32>)>,
}

impl Attending {
    pub(crate) fn id(&self) -> ConsumerId {
        self.id
    }

    /// The calls that are offered to this consumer, each with its shard if it has one.
    pub(crate) fn offers(&self) -> Receiver<(Offer, Option<u32>)> {
        self.offers.clone()
    }
}

impl PartialEq for Attending {
    fn eq(&self, other: &Attending) -> bool {
        self.trigger == other.trigger
    }
}

impl Eq for Attending {}
