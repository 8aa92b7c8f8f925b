//! Call commands, and the table of local clients that wait for calls, ledgers and locks.

use std::collections::BTreeMap;
use std::sync::Arc;

use muster_swim::{
    CallId, CallNews, ConsumerId, LedgerTicket, Name, NewCall, Offer, OfferId, Time,
};
use smol::channel::{Receiver, Sender, unbounded};

use super::apps::{Lost, Resumers};
use super::handle::{Answer, CommandError, Handle, Outcome, reply};
use super::locks::LockClients;

/// A client's request to make or serve calls.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum CallCommand {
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
pub struct Calling {
    guard: Arc<DropGuard>,
    news: Receiver<CallNews>,
}

/// A consumer of one topic's calls. Dropping the last clone unregisters it.
#[derive(Clone, Debug)]
pub struct Attending {
    guard: Arc<DropGuard>,
    offers: Receiver<Offer>,
}

/// Notifies the loop when it is dropped.
#[derive(Debug)]
pub(super) struct DropGuard {
    pub(super) what: Lost,
    pub(super) lost: Sender<Lost>,
}

impl Drop for DropGuard {
    fn drop(&mut self) {
        // This fails only when the agent is stopping.
        let _ = self.lost.try_send(self.what.clone());
    }
}

impl Calling {
    /// The call's progress and outcomes.
    pub(crate) fn news(&self) -> Receiver<CallNews> {
        self.news.clone()
    }
}

impl Attending {
    /// The calls that are offered to this consumer.
    pub(crate) fn offers(&self) -> Receiver<Offer> {
        self.offers.clone()
    }
}

impl PartialEq for Calling {
    fn eq(&self, other: &Calling) -> bool {
        self.guard.what == other.guard.what
    }
}

impl Eq for Calling {}

impl PartialEq for Attending {
    fn eq(&self, other: &Attending) -> bool {
        self.guard.what == other.guard.what
    }
}

impl Eq for Attending {}

/// The local clients that are waiting for output from the node.
#[derive(Default)]
pub(crate) struct Clients {
    calls: BTreeMap<CallId, Sender<CallNews>>,
    consumers: BTreeMap<ConsumerId, Sender<Offer>>,
    begins: BTreeMap<OfferId, Answer>,
    pub(super) ledgers: BTreeMap<LedgerTicket, Answer>,
    pub(super) locks: LockClients,
    pub(super) apps: Resumers,
}

impl Clients {
    /// Applies the command to the node. Replies immediately, except to a successful `Begin`, which
    /// is answered once the node knows whether the call may begin.
    pub(crate) fn apply(
        &mut self,
        command: CallCommand,
        answer: &Answer,
        handle: &Handle,
        now: Time,
    ) {
        let lost = handle.lost_sender();
        let result = match command {
            CallCommand::Call(call) => handle
                .change(|node| node.call(call, now))
                .map(|id| {
                    let (sender, news) = unbounded();
                    self.calls.insert(id, sender);
                    let what = Lost::Call(id);
                    let guard = Arc::new(DropGuard { what, lost });
                    Outcome::Calling(Calling { guard, news })
                })
                .map_err(CommandError::Call),
            CallCommand::Attend { topic, room } => {
                let id = handle.change(|node| node.attend(&topic, room, now));
                let (sender, offers) = unbounded();
                self.consumers.insert(id, sender);
                let what = Lost::Consumer(id);
                let guard = Arc::new(DropGuard { what, lost });
                Ok(Outcome::Attending(Attending { guard, offers }))
            }
            CallCommand::Begin(offer) => match handle.change(|node| node.begin_call(offer, now)) {
                Ok(()) => {
                    self.begins.insert(offer, answer.clone());
                    return;
                }
                Err(error) => Err(CommandError::Offer(error)),
            },
            CallCommand::Answer {
                offer,
                status,
                body,
            } => handle
                .change(|node| node.answer_call(offer, status, body, now))
                .map(|()| Outcome::Done)
                .map_err(CommandError::Offer),
        };
        reply(answer, result);
    }

    /// Delivers the node's pending output to the waiting clients.
    pub(crate) fn deliver_all(&mut self, handle: &Handle) {
        while let Some(news) = handle.change(muster_swim::Node::poll_call) {
            self.deliver(news);
        }
        self.deliver_ledger_results(handle);
        self.deliver_lock_updates(handle);
        handle.read(|node| self.apps.wake_changed(node));
    }

    fn deliver(&mut self, news: CallNews) {
        match news {
            CallNews::Told { call, .. } | CallNews::Over { call } => {
                let is_over = matches!(news, CallNews::Over { .. });
                if let Some(caller) = self.calls.get(&call) {
                    let _ = caller.try_send(news);
                }
                if is_over {
                    self.calls.remove(&call);
                }
            }
            CallNews::Offered { consumer, offer } => {
                if let Some(consumer) = self.consumers.get(&consumer) {
                    let _ = consumer.try_send(offer);
                }
            }
            CallNews::Begun { offer, may } => {
                if let Some(answer) = self.begins.remove(&offer) {
                    let gone = CommandError::Offer(muster_swim::OfferError::Gone);
                    reply(&answer, if may { Ok(Outcome::Done) } else { Err(gone) });
                }
            }
        }
    }

    /// Removes a client that has gone away.
    pub(crate) fn forget(&mut self, lost: &Lost, handle: &Handle, now: Time) {
        match lost {
            Lost::App { .. } | Lost::Job => {}
            Lost::Call(id) => {
                self.calls.remove(id);
            }
            Lost::Consumer(id) => {
                self.consumers.remove(id);
            }
            Lost::Lock(id) => self.locks.forget(*id),
            Lost::Watcher => self.locks.remove_watcher(handle, now),
        }
    }
}
