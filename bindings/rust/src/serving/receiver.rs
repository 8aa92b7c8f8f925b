//! The connections of one inbox.
//!
//! The agent sends one call at a time on a connection, and reports `unknown` if that closes. So a
//! call takes its connection with it, and returns it with the answer. A program that asks for the
//! next call before that gets a new connection.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError, Weak};
use std::time::Duration;

use muster_peer::fork::Generation;

use super::IncomingCall;
use crate::calls::consumer::Consumer;
use crate::calls::subscription::Subscription;
use crate::client::Client;
use crate::error::Error;
use crate::operations;
use crate::shards::worker::State;
use crate::shards::{OwnedShard, Worker};
use crate::transport::background::Monitor;
use crate::transport::cancel::Canceller;
use crate::transport::waiting::{Pollable, Readiness};

/// The most calls of one inbox that are in progress.
const CONCURRENT: usize = 64;

#[derive(Debug)]
pub(crate) struct Receiver {
    client: Client,
    topic: String,
    worker: Option<Arc<Monitor<State>>>,
    current: Option<Box<Consumer>>,
    /// The shard of the call that is being begun.
    shard: Option<OwnedShard>,
    /// Each call in progress has a weak reference to it.
    returned: Arc<Mutex<Returned>>,
    has_connected: bool,
}

/// The connections of finished calls. Closing the last one would fail the queued calls with
/// `no-consumer`, so they are kept until the receiver has another.
#[derive(Debug, Default)]
struct Returned {
    is_receiver_open: bool,
    reusable: Option<Box<Consumer>>,
    abandoned: Vec<Consumer>,
}

/// The connection of a call in progress.
#[derive(Debug)]
pub(super) struct Loan {
    consumer: Option<Box<Consumer>>,
    pub(super) is_reusable: bool,
    home: Weak<Mutex<Returned>>,
    generation: Generation,
}

impl Receiver {
    pub(crate) fn new(client: &Client, topic: &str, worker: Option<&Worker>) -> Receiver {
        Receiver {
            client: client.clone(),
            topic: topic.to_owned(),
            worker: worker.map(|worker| Arc::clone(&worker.state)),
            current: None,
            shard: None,
            returned: Arc::default(),
            has_connected: worker.is_some(),
        }
    }

    pub(super) fn has_ended(&self) -> bool {
        let mut worker = self.worker.iter();
        worker.any(|worker| matches!(worker.with(|state| state.is_over), Ok(true)))
    }

    /// Returns whether the agent has accepted the current connection.
    fn open(&mut self) -> Result<bool, Error> {
        self.current = (self.current.take()).or_else(|| lock(&self.returned).reusable.take());
        // A worker cancels the inboxes of a session that has ended.
        (self.current).take_if(|current| current.inbox.canceller.is_cancelled());
        if self.current.is_none() && Arc::weak_count(&self.returned) < CONCURRENT {
            self.shard = None;
            self.current = self
                .subscribe()?
                .map(|inbox| Box::new(Consumer::new(inbox)));
        }
        let is_open = match self.current.as_mut().map(|current| current.inbox.reopen()) {
            // The restarted agent has not resumed the worker yet.
            Some(Err(error)) if error.is_problem("no-such-worker") => false,
            is_open => is_open.unwrap_or(Ok(false))?,
        };
        self.has_connected |= is_open;
        let mut returned = lock(&self.returned);
        if is_open {
            *returned = Returned::default();
        }
        returned.is_receiver_open = is_open;
        Ok(is_open)
    }

    /// `None` while the worker has no session.
    fn subscribe(&self) -> Result<Option<Subscription>, Error> {
        let subscribe = |operation| {
            let mut inbox = Subscription::new(&self.client, &operation);
            inbox.has_connected = self.has_connected;
            inbox
        };
        let Some(worker) = &self.worker else {
            return Ok(Some(subscribe(operations::inbox(&self.topic)).direct()));
        };
        worker.with(|state| {
            let session = state.session.as_deref()?;
            let inbox = subscribe(operations::shard_inbox(&self.topic, session, None));
            state.inboxes.retain(Canceller::is_shared);
            state.inboxes.push(inbox.canceller.clone());
            Some(inbox)
        })
    }

    fn receive(&mut self) -> Result<Option<IncomingCall>, Error> {
        let is_open = self.open()?;
        let Some(current) = self.current.as_mut().filter(|_| is_open) else {
            return Ok(None);
        };
        // A call can arrive before its shard's `acquired` line was read, or after the work. In the
        // second case, the agent forwards it when the shard is released.
        let next = current.next_if(|number| {
            self.worker.as_ref().is_none_or(|worker| {
                self.shard = number.and_then(|number| worker.shard_for_call(number));
                self.shard.is_some()
            })
        });
        let shard = self.shard.take_if(|_| !current.is_beginning());
        let offered = match next.inspect_err(|_| current.disconnect()) {
            Ok(Some(offered)) => offered,
            Err(error) if !error.is_transient() => return Err(error),
            Ok(None) | Err(_) => return Ok(None),
        };
        lock(&self.returned).is_receiver_open = false;
        Ok(Some(IncomingCall {
            body: offered.bytes(),
            offered,
            loan: Loan {
                consumer: self.current.take(),
                is_reusable: false,
                home: Arc::downgrade(&self.returned),
                generation: Generation::current(),
            },
            shard,
        }))
    }
}

impl Pollable for Receiver {
    /// `None` once its worker has left.
    type Output = Option<IncomingCall>;

    fn advance(&mut self) -> Result<Option<Option<IncomingCall>>, Error> {
        match self.has_ended() {
            true => Ok(Some(None)),
            false => Ok(self.receive()?.map(Some)),
        }
    }

    fn awaits(&self) -> Readiness<'_> {
        (self.current.as_deref()).map_or_else(Readiness::moment, Consumer::awaits)
    }

    fn timeout_error(&mut self, waited: Duration) -> Error {
        match &mut self.current {
            Some(current) => current.timeout_error(waited),
            None => Error::silent(self.client.socket(), waited),
        }
    }
}

/// Waits until the agent has accepted a receiver, without reading a call.
pub(crate) struct Opening<'a>(pub(crate) &'a mut Receiver);

impl Pollable for Opening<'_> {
    type Output = ();

    fn advance(&mut self) -> Result<Option<()>, Error> {
        Ok(self.0.open()?.then_some(()))
    }

    fn awaits(&self) -> Readiness<'_> {
        self.0.awaits()
    }

    fn timeout_error(&mut self, waited: Duration) -> Error {
        self.0.timeout_error(waited)
    }
}

impl Loan {
    pub(super) fn consumer(&mut self) -> &mut Consumer {
        self.consumer.as_mut().expect("only `drop` takes it")
    }
}

impl Drop for Loan {
    fn drop(&mut self) {
        let home = self.home.upgrade();
        let Some(home) = home.filter(|_| !self.generation.is_inherited()) else {
            return;
        };
        let mut returned = lock(&home);
        match self.consumer.take().filter(|_| !returned.is_receiver_open) {
            Some(consumer) if self.is_reusable => returned.reusable = Some(consumer),
            Some(consumer) => returned.abandoned.push(*consumer),
            None => {}
        }
    }
}

fn lock(returned: &Mutex<Returned>) -> MutexGuard<'_, Returned> {
    returned.lock().unwrap_or_else(PoisonError::into_inner)
}
