//! The API's access to the running node: it reads directly, and sends changes to the loop.

use std::cell::{OnceCell, RefCell, RefMut};
use std::collections::{BTreeMap, VecDeque};
use std::future::poll_fn;
use std::path::PathBuf;
use std::rc::Rc;
use std::task::{Poll, Waker};
use std::time::Duration;

use muster_swim::{
    AppError, AskError, CallError, Epoch, KeyRefusal, KeyReport, LedgerAnswer, LedgerError,
    Lifecycle, LockAnswer, LockError, Name, Node, OfferError, Quorum, RecoverError, SeedError,
    TagError, Time, View,
};
use smol::channel::{Receiver, Sender, bounded, unbounded};
use smol::future::or;

use super::apps::{AppCommand, Attached, Lost};
use super::calls::{Attending, CallCommand, Calling, Clients};
use super::keys::KeyCommand;
use super::ledgers::LedgerCommand;
use super::locks::{LockCommand, Locking, Watching};
use super::storage::StoreMetrics;
use crate::agent::EventLog;
use crate::clock::Clock;

/// The capacity of the command queue. Senders wait while it is full.
const COMMAND_QUEUE: usize = 64;

/// How far the loop may be behind its deadline before it counts as stuck.
const STUCK_AFTER: Duration = Duration::from_secs(10);

/// A handle to the running node. It is cheap to clone, and cannot be sent to another thread.
#[derive(Clone)]
pub struct Handle(Rc<Shared>);

type Job = Box<dyn FnOnce(&Handle, Time)>;

struct Shared {
    node: RefCell<Node>,
    log: Rc<RefCell<EventLog>>,
    clock: Clock,
    requests: Sender<Request>,
    /// Unbounded, so that a destructor can always send.
    lost: (Sender<Lost>, Receiver<Lost>),
    clients: RefCell<Clients>,
    jobs: RefCell<VecDeque<Job>>,
    waiting: RefCell<Waiting>,
    /// The app that must attach before this member joins.
    waits_for: RefCell<Option<String>>,
    /// Unset without a data directory.
    store: OnceCell<StoreMetrics>,
    paths: RefCell<Paths>,
    /// Where reload requests go, once the loop runs.
    reloads: RefCell<Option<Sender<ReloadAnswer>>>,
}

/// Receives the outcome of a reload: the changed settings that need a restart, or the error.
pub(crate) type ReloadAnswer = Sender<Result<Vec<&'static str>, ReloadError>>;

/// Why a reload changed nothing.
#[derive(Clone, Debug)]
pub(crate) enum ReloadError {
    /// The settings file or the key file has these errors.
    Refused(Vec<String>),
    /// The loop is not running.
    Unavailable(CommandError),
}

/// The agent's files. The paths are absolute, because a client has its own working directory.
#[derive(Clone, Debug, Default)]
pub(crate) struct Paths {
    pub(crate) config: Option<PathBuf>,
    pub(crate) data_dir: Option<PathBuf>,
    pub(crate) key_file: Option<PathBuf>,
}

/// The tasks that are waiting for the agreed state or a member to change.
#[derive(Default)]
struct Waiting {
    wakers: BTreeMap<u64, Waker>,
    next: u64,
    /// The state when they were last woken.
    seen: Option<WatchedState>,
}

/// The state that waiting requests depend on. They are woken only when it changes. The last element
/// is the digest of the member table.
type WatchedState = (View, Epoch, Option<Name>, Quorum, Lifecycle, u64);

/// A request for the agent's event loop.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Command {
    /// Set a tag on this member.
    SetTag {
        /// The tag's key.
        key: String,
        /// Its new value.
        value: String,
    },
    /// Remove a tag from this member.
    RemoveTag {
        /// The tag's key.
        key: String,
    },
    /// Add seeds and contact them immediately.
    Join {
        /// The seeds, as `host:port`.
        seeds: Vec<String>,
    },
    /// Leave the cluster and stop.
    Leave,
    /// Ask the coordinator for the latest view, and wait until this member has it.
    ConfirmView,
    /// Ask the coordinator to remove a member.
    Remove {
        /// The member's name.
        name: String,
        /// Remove it even if it is reachable.
        force: bool,
    },
    /// Attach or end an app, or report its health.
    App(AppCommand),
    /// Make or serve calls.
    Calls(CallCommand),
    /// Write, list, read or delete ledgers.
    Ledgers(LedgerCommand),
    /// Acquire, list, update, revoke or watch locks.
    Locks(LockCommand),
    /// Ask which protocol versions the voters support. The node stores the answer.
    Protocols,
    /// Change the cluster's keys, or list each member's keys.
    Keys(KeyCommand),
    /// Recover from a permanent loss of quorum.
    Recover {
        /// All surviving members.
        survivors: Vec<Name>,
    },
}

/// The result of a successful command.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Outcome {
    /// The command succeeded and has no result.
    Done,
    /// The confirmed view, or the view that contains the removal. This member has received it.
    View(View),
    /// The app stays attached until this is dropped.
    Attached(Attached),
    /// Dropping this abandons the call.
    Calling(Calling),
    /// The consumer receives calls until this is dropped.
    Attending(Attending),
    /// The keys that each member now has.
    Keys(KeyReport),
    /// The result of a ledger command.
    Ledger(LedgerAnswer),
    /// The lock is requested or held until this is dropped.
    Locking(Locking),
    /// The result of listing, updating or revoking locks.
    Locks(LockAnswer),
    /// Lock events are published until this is dropped.
    Watching(Watching),
}

/// Why a command failed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum CommandError {
    /// The tag is invalid.
    #[error(transparent)]
    Tag(#[from] TagError),
    /// The call was not sent.
    #[error(transparent)]
    Call(#[from] CallError),
    /// The offered call could not be begun or answered.
    #[error(transparent)]
    Offer(#[from] OfferError),
    /// The ledger command failed.
    #[error(transparent)]
    Ledger(#[from] LedgerError),
    /// The lock command failed.
    #[error(transparent)]
    Lock(#[from] LockError),
    /// The app command was rejected.
    #[error(transparent)]
    App(#[from] AppError),
    /// The seed is invalid.
    #[error(transparent)]
    Seed(#[from] SeedError),
    /// There is no tag with this key.
    #[error("this member has no tag {0:?}")]
    NoSuchTag(String),
    /// The coordinator is unavailable, or rejected the request.
    #[error(transparent)]
    Ask(#[from] AskError),
    /// The keys were not changed.
    #[error(transparent)]
    Keys(#[from] KeyRefusal),
    /// The recovery was rejected.
    #[error(transparent)]
    Recover(#[from] RecoverError),
    /// Too many requests to the coordinator are pending.
    #[error("too many requests are waiting for the coordinator; try again in a moment")]
    Busy,
    /// The member has not joined yet, because its required app is not attached.
    #[error(
        "this member is waiting for its app {0:?} before it joins: attach the app first, with \
         `muster attach --name {0}`"
    )]
    WaitsForApp(String),
    /// The agent is stopping.
    #[error("this agent is stopping and no longer accepts commands")]
    Stopping,
    /// Another member has taken this member's name. This member waits for it to become free.
    #[error(
        "another member is using this member's name: stop it (`muster status` shows its address), \
         or restart this agent with a different --name"
    )]
    NameLost,
}

/// A command and the channel for its reply.
#[derive(Debug)]
pub struct Request {
    /// The command.
    pub command: Command,
    /// Has room for exactly one reply, so sending never blocks.
    pub answer: Sender<Result<Outcome, CommandError>>,
}

impl Handle {
    /// Wraps a node. The owner of the returned receiver must execute the commands.
    pub fn new(
        node: Node,
        log: Rc<RefCell<EventLog>>,
        clock: Clock,
    ) -> (Handle, Receiver<Request>) {
        let (requests, receiver) = bounded(COMMAND_QUEUE);
        let shared = Shared {
            node: RefCell::new(node),
            log,
            clock,
            requests,
            lost: unbounded(),
            clients: RefCell::default(),
            jobs: RefCell::default(),
            waiting: RefCell::default(),
            waits_for: RefCell::default(),
            store: OnceCell::new(),
            paths: RefCell::default(),
            reloads: RefCell::default(),
        };
        (Handle(Rc::new(shared)), receiver)
    }

    /// Borrows the node for reading. `f` must not change the node through this handle.
    pub fn read<T>(&self, f: impl FnOnce(&Node) -> T) -> T {
        f(&self.0.node.borrow())
    }

    /// Sends a command to the loop and waits for its result. `Leave` returns once the member has
    /// left.
    pub async fn command(&self, command: Command) -> Result<Outcome, CommandError> {
        let (answer, answered) = bounded(1);
        let request = Request { command, answer };
        self.0
            .requests
            .send(request)
            .await
            .map_err(|_| CommandError::Stopping)?;
        answered.recv().await.unwrap_or(Err(CommandError::Stopping))
    }

    /// Reloads the settings and the key file. Returns the changed settings that need a restart.
    pub(crate) async fn reload(&self) -> Result<Vec<&'static str>, ReloadError> {
        let (answer, answered) = bounded(1);
        let reloads = self.0.reloads.borrow().clone();
        if let Some(reloads) = reloads
            && reloads.send(answer).await.is_ok()
            && let Ok(outcome) = answered.recv().await
        {
            return outcome;
        }
        let why = self.waits_for().map(CommandError::WaitsForApp);
        Err(ReloadError::Unavailable(
            why.unwrap_or(CommandError::Stopping),
        ))
    }

    /// The reload requests from now on, for the loop to carry out.
    pub(crate) fn accept_reloads(&self) -> Receiver<ReloadAnswer> {
        let (sender, receiver) = bounded(COMMAND_QUEUE);
        self.0.reloads.replace(Some(sender));
        receiver
    }

    /// The app that this member waits for before it joins, if it does.
    pub fn waits_for(&self) -> Option<String> {
        self.0.waits_for.borrow().clone()
    }

    pub(crate) fn paths(&self) -> Paths {
        self.0.paths.borrow().clone()
    }

    pub(crate) fn set_paths(&self, paths: Paths) {
        *self.0.paths.borrow_mut() = paths;
    }

    pub(super) fn set_key_file(&self, path: Option<PathBuf>) {
        self.0.paths.borrow_mut().key_file = path;
    }

    pub(crate) fn wait_for(&self, app: Option<String>) {
        *self.0.waits_for.borrow_mut() = app;
    }

    /// Whether the loop is so far behind its deadline that the protocol is making no progress.
    pub fn is_stuck(&self) -> bool {
        let deadline = self.read(|node| node.poll_timeout()).map(|next| next.at);
        // The protocol does not run while the member waits for its app.
        is_far_behind(deadline, self.0.clock.now()) && self.waits_for().is_none()
    }

    /// The storage metrics; `None` without a data directory.
    pub(crate) fn store(&self) -> Option<&StoreMetrics> {
        self.0.store.get()
    }

    /// Called when the loop starts.
    pub(super) fn set_store_metrics(&self, metrics: StoreMetrics) {
        // An agent has only one store.
        let _ = self.0.store.set(metrics);
    }

    /// The notifications of drops. The code that drains the node must apply them.
    pub(crate) fn lost(&self) -> Receiver<Lost> {
        self.0.lost.1.clone()
    }

    /// The clients that are waiting for calls, ledgers and locks.
    pub(crate) fn clients(&self) -> RefMut<'_, Clients> {
        self.0.clients.borrow_mut()
    }

    /// Fails as a command would, unless the loop is accepting commands.
    pub(super) fn check_running(&self) -> Result<(), CommandError> {
        match (self.waits_for(), self.read(Node::lifecycle)) {
            _ if self.0.requests.is_closed() => Err(CommandError::Stopping),
            (Some(app), _) => Err(CommandError::WaitsForApp(app)),
            (None, Lifecycle::Joining | Lifecycle::Member) => Ok(()),
            (None, Lifecycle::Removed) => Err(CommandError::NameLost),
            (None, Lifecycle::Leaving | Lifecycle::Left) => Err(CommandError::Stopping),
        }
    }

    /// Runs a request that is not a [`Command`] in the loop. Only the loop may change the node,
    /// because it must drain the node after each change.
    pub(super) async fn run_in_loop<T: 'static>(
        &self,
        job: impl FnOnce(&Handle, Time) -> Result<T, CommandError> + 'static,
    ) -> Result<T, CommandError> {
        let (answer, answered) = bounded(1);
        self.0
            .jobs
            .borrow_mut()
            .push_back(Box::new(move |handle, now| {
                if !answer.is_closed() {
                    let _ = answer.try_send(job(handle, now));
                }
            }));
        let _ = self.lost_sender().try_send(Lost::Job);
        let stopped = async {
            self.0.requests.closed().await;
            None
        };
        let result = or(async { answered.recv().await.ok() }, stopped).await;
        result.unwrap_or(Err(CommandError::Stopping))
    }

    pub(super) fn run_next_job(&self, now: Time) {
        let job = self.0.jobs.borrow_mut().pop_front();
        if let Some(job) = job {
            job(self, now);
        }
    }

    pub(super) fn lost_sender(&self) -> Sender<Lost> {
        self.0.lost.0.clone()
    }

    /// Waits until `check` returns a value. Calls it immediately, and again after each change to
    /// the agreed state or a member, and after `Handle::wake`.
    pub async fn until<T>(&self, mut check: impl FnMut(&Node) -> Option<T>) -> T {
        let waiter = Waiter::new(self);
        poll_fn(|context| match self.read(&mut check) {
            Some(found) => Poll::Ready(found),
            None => {
                let mut waiting = self.0.waiting.borrow_mut();
                waiting.wakers.insert(waiter.id, context.waker().clone());
                Poll::Pending
            }
        })
        .await
    }

    /// Wakes the waiting tasks if the agreed state or a member changed. Call it after each drain.
    pub(crate) fn wake_if_changed(&self) {
        if self.0.waiting.borrow().wakers.is_empty() {
            return;
        }
        let state = self.read(|node| {
            let agreement = node.agreement(self.0.clock.now());
            (
                agreement.view,
                agreement.epoch,
                agreement.coordinator,
                agreement.quorum,
                node.lifecycle(),
                node.digest(),
            )
        });
        if self.0.waiting.borrow().seen.as_ref() != Some(&state) {
            self.0.waiting.borrow_mut().seen = Some(state);
            self.wake();
        }
    }

    /// Wakes all tasks that are waiting in [`Handle::until`].
    pub(crate) fn wake(&self) {
        let wakers = std::mem::take(&mut self.0.waiting.borrow_mut().wakers);
        for waker in wakers.into_values() {
            waker.wake();
        }
    }

    /// The number of waiting tasks.
    #[cfg(test)]
    pub(crate) fn waiting(&self) -> usize {
        self.0.waiting.borrow().wakers.len()
    }

    /// The event log, to which the loop publishes.
    pub fn log(&self) -> &Rc<RefCell<EventLog>> {
        &self.0.log
    }

    /// The clock that the node runs on.
    pub fn clock(&self) -> &Clock {
        &self.0.clock
    }

    /// Borrows the node mutably. Only for the loop, and for tests that stand in for it.
    pub(crate) fn change<T>(&self, f: impl FnOnce(&mut Node) -> T) -> T {
        f(&mut self.0.node.borrow_mut())
    }
}

fn is_far_behind(deadline: Option<Time>, now: Time) -> bool {
    deadline.is_some_and(|deadline| deadline + STUCK_AFTER <= now)
}

/// Converts the coordinator's answer to the result of a command.
pub(crate) fn outcome(answer: muster_swim::Answer) -> Result<Outcome, CommandError> {
    match answer {
        muster_swim::Answer::Current(view) | muster_swim::Answer::Removed(view) => {
            Ok(Outcome::View(view))
        }
        muster_swim::Answer::Keys(report) => match report.refused {
            Some(refusal) => Err(refusal.into()),
            None => Ok(Outcome::Keys(report)),
        },
        muster_swim::Answer::Protocols(_) => Ok(Outcome::Done),
        muster_swim::Answer::Failed(error) => Err(error.into()),
    }
}

/// A slot in the table of waiting tasks, freed on drop.
struct Waiter<'a> {
    handle: &'a Handle,
    id: u64,
}

impl Waiter<'_> {
    fn new(handle: &Handle) -> Waiter<'_> {
        let mut waiting = handle.0.waiting.borrow_mut();
        waiting.next += 1;
        let id = waiting.next;
        Waiter { handle, id }
    }
}

impl Drop for Waiter<'_> {
    fn drop(&mut self) {
        self.handle.0.waiting.borrow_mut().wakers.remove(&self.id);
    }
}

/// The channel for the reply to a request.
pub(super) type Answer = Sender<Result<Outcome, CommandError>>;

/// Sends the reply. The channel always has room, but the client may have disconnected.
pub(super) fn reply(answer: &Answer, result: Result<Outcome, CommandError>) {
    let _ = answer.try_send(result);
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_loop_is_stuck_when_it_is_far_behind_its_deadline() {
        let at = |seconds| Time::ZERO + Duration::from_secs(seconds);
        for (deadline, now, expected) in [
            (None, 1000, false),
            (Some(at(100)), 0, false),
            (Some(at(100)), 109, false),
            (Some(at(100)), 110, true),
            (Some(at(100)), 500, true),
        ] {
            let found = is_far_behind(deadline, at(now));
            assert_eq!(found, expected, "{deadline:?} at {now} s");
        }
    }
}
