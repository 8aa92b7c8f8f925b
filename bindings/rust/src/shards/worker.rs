//! The handle of a worker, and the state that it shares with its thread.

use std::collections::{BTreeMap, VecDeque};
use std::os::fd::{AsFd, BorrowedFd};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Weak};
use std::time::Duration;

use super::WantedShards;
use super::membership::Joiner;
use super::owned::{Grant, OwnedShard};
use crate::client::Client;
use crate::error::Error;
use crate::shapes::{ShardLine, ShardToken};
use crate::transport::background::{Awaited, Background, Monitor};
use crate::transport::cancel::Canceller;
use crate::transport::waiting::{Wakeup, system};

impl Client {
    /// Joins a shard group, and leaves it to the program to schedule the work. Never blocks.
    pub fn worker(&self, shards: &WantedShards<'_>) -> Result<Worker, Error> {
        Worker::start(self, shards, LeaveHandle::new()?)
    }
}

/// A worker of a shard group. As an iterator, it yields each shard that it acquires, and ends when
/// it has [left](Worker::leave).
///
/// A thread renews the lease, resumes it if the agent restarts, and joins again after a loss. A
/// shard that is dropped before it must stop comes back with a delay, of 100 ms at first and up to
/// 10 s. Dropping the worker asks all work to stop, and ends the renewals.
///
/// ```no_run
/// use std::time::Duration;
/// use muster_client::{Client, WantedShards};
///
/// for shard in Client::find(None)?.worker(&WantedShards::new("orders", 16))? {
///     let shard = shard?;
///     std::thread::spawn(move || {
///         while !shard.wait_for_stop(Duration::from_secs(1)) {
///             println!("shard {} with token {}", shard.number(), shard.token());
///         }
///     });
/// }
/// # Ok::<(), muster_client::Error>(())
/// ```
///
/// In an event loop, call [`wait`](Worker::wait) when its descriptor is readable.
#[derive(Debug)]
#[must_use = "dropping a worker gives up its shards"]
pub struct Worker {
    pub(crate) client: Client,
    pub(crate) state: Arc<Monitor<State>>,
    leave: LeaveHandle,
    _thread: Background,
}

/// What [`Worker::wait`] returns.
#[derive(Debug)]
pub enum WorkerEvent {
    /// Start the work on this shard.
    Acquired(OwnedShard),
    /// Stop the work on this shard, and then drop its [`OwnedShard`].
    Stop(ShardToken),
    /// The worker has left its group, and all work has ended. Every later wait returns this too.
    Left,
}

/// Makes a [`Worker`] or a [`ShardRunner`](crate::ShardRunner) leave its group, from any thread.
#[derive(Clone, Debug)]
pub struct LeaveHandle {
    is_requested: Arc<AtomicBool>,
    pub(super) wakeup: Wakeup,
}

/// What the thread has for the program.
#[derive(Debug)]
pub(super) enum Item {
    Start(Arc<Grant>),
    Stop(Weak<Grant>),
    /// A line, or an error that is retried.
    Update(Box<Result<ShardLine, Error>>),
}

#[derive(Debug, Default)]
pub(crate) struct State {
    pub(super) items: VecDeque<Item>,
    pub(super) grants: BTreeMap<u32, Weak<Grant>>,
    pub(super) name: Option<String>,
    pub(crate) session: Option<String>,
    /// The inboxes of the session, which end with it.
    pub(crate) inboxes: Vec<Canceller>,
    pub(super) failure: Option<Error>,
    pub(crate) is_over: bool,
}

impl Awaited for State {
    fn is_ready(&self) -> bool {
        self.is_over || !self.items.is_empty()
    }
}

impl Monitor<State> {
    /// The shard for a call, if one may start.
    pub(crate) fn shard_for_call(&self, number: u32) -> Option<OwnedShard> {
        let grant = self.with(|state| state.grants.get(&number)?.upgrade());
        OwnedShard::for_call(grant.ok()??)
    }
}

impl Worker {
    pub(crate) fn start(
        client: &Client,
        shards: &WantedShards<'_>,
        leave: LeaveHandle,
    ) -> Result<Worker, Error> {
        let state = Arc::new(Monitor::new(State::default())?);
        let joiner = Joiner::new(client, shards, &state, &leave);
        Ok(Worker {
            client: client.clone(),
            state,
            leave,
            _thread: Background::spawn("muster-worker", move |stop| joiner.run(stop))?,
        })
    }

    /// Waits up to `timeout` for the next event. An error, such as `shard-count`, is permanent.
    pub fn wait(&self, timeout: Duration) -> Result<Option<WorkerEvent>, Error> {
        self.wait_observed(timeout, |_| ())
    }

    /// Like [`wait`](Worker::wait). It also passes each line except `renewed`, and each error that
    /// is retried, to `observer`, typically for a log.
    pub fn wait_observed(
        &self,
        timeout: Duration,
        mut observer: impl FnMut(Result<&ShardLine, &Error>),
    ) -> Result<Option<WorkerEvent>, Error> {
        self.state.wait(timeout, || self.take(&mut observer))
    }

    /// Asks the work on all shards to stop, and then leaves the group. Never blocks.
    pub fn leave(&self) {
        self.leave.leave();
    }

    /// Returns a handle with which another thread can make this worker leave.
    pub fn leave_handle(&self) -> LeaveHandle {
        self.leave.clone()
    }

    /// The worker's name in the group, once it has joined. A generated one changes with each join.
    pub fn name(&self) -> Option<String> {
        self.state.with(|state| state.name.clone()).ok()?
    }

    /// The session for [`Client::shard_inbox`], while the worker is in its group. It changes with
    /// each join.
    pub fn session(&self) -> Option<String> {
        self.state.with(|state| state.session.clone()).ok()?
    }

    /// The next shard if one is ready. The inner `None` means that the worker has left.
    pub(crate) fn take_shard(&self) -> Result<Option<Option<OwnedShard>>, Error> {
        loop {
            match self.take(&mut |_| ())? {
                Some(WorkerEvent::Acquired(shard)) => return Ok(Some(Some(shard))),
                Some(WorkerEvent::Stop(_)) => {}
                Some(WorkerEvent::Left) => return Ok(Some(None)),
                None => return Ok(None),
            }
        }
    }

    fn take(
        &self,
        observer: &mut dyn FnMut(Result<&ShardLine, &Error>),
    ) -> Result<Option<WorkerEvent>, Error> {
        loop {
            let next = (self.state).with(|state| (state.items.pop_front(), state.is_over))?;
            let event = match next {
                (Some(Item::Start(grant)), _) => {
                    OwnedShard::for_work(grant).map(WorkerEvent::Acquired)
                }
                (Some(Item::Stop(grant)), _) => {
                    let grant = grant.upgrade().filter(|grant| !grant.has_work_ended());
                    grant.map(|grant| WorkerEvent::Stop(grant.shard))
                }
                (Some(Item::Update(update)), _) => {
                    observer((*update).as_ref());
                    None
                }
                (None, false) => return Ok(None),
                (None, true) => {
                    let failure = self.state.with(|state| state.failure.take())?;
                    return failure.map_or(Ok(Some(WorkerEvent::Left)), Err);
                }
            };
            if event.is_some() {
                return Ok(event);
            }
        }
    }
}

impl Iterator for Worker {
    type Item = Result<OwnedShard, Error>;

    fn next(&mut self) -> Option<Result<OwnedShard, Error>> {
        let next = self.state.wait(Duration::MAX, || self.take_shard());
        next.map(Option::flatten).transpose()
    }
}

impl AsFd for Worker {
    fn as_fd(&self) -> BorrowedFd<'_> {
        self.state.as_fd()
    }
}

impl LeaveHandle {
    pub(crate) fn new() -> Result<LeaveHandle, Error> {
        Ok(LeaveHandle {
            is_requested: Arc::default(),
            wakeup: Wakeup::new().map_err(system)?,
        })
    }

    /// Stops the work on all shards, and releases each when its work has ended.
    /// [`ShardRunner::run`](crate::ShardRunner::run) then returns. Never blocks, and does nothing
    /// in a forked child.
    pub fn leave(&self) {
        self.is_requested.store(true, Ordering::Release);
        self.wakeup.set();
    }

    pub(super) fn is_requested(&self) -> bool {
        self.is_requested.load(Ordering::Acquire)
    }
}
