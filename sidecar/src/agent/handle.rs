//! The API's access to the running node: it reads directly, and sends changes to the loop.

use std::any::Any;
use std::cell::{Cell, OnceCell, RefCell, RefMut};
use std::collections::BTreeMap;
use std::future::poll_fn;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::rc::{Rc, Weak};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::task::{Poll, Waker};
use std::time::Duration;

use muster_swim::{Epoch, Lifecycle, Name, Node, Quorum, Time, View};
use smol::channel::{Receiver, Sender, bounded, unbounded};
use smol::future::or;
use smol::lock::Mutex;
use smol::{LocalExecutor, Task};

use super::blocking;
use super::command::{Command, CommandError, Outcome, ReloadAnswer, ReloadError, Request};
use super::features::Runs;
use super::recorder::Recorder;
use super::states::States;
use super::storage::StoreMetrics;
use super::trigger::{JobId, Trigger};
use crate::access::CurrentRules;
use crate::agent::EventLog;
use crate::catalog::SharedCatalog;
use crate::clock::Clock;
use crate::settings::RestartPolicy;

/// The capacity of the command queue. Senders wait while it is full.
const COMMAND_QUEUE: usize = 64;

/// How long after large work its response has usually been sent.
const CLEANUP: Duration = Duration::from_secs(1);

/// How far the loop may be behind its deadline before it counts as stuck.
const STUCK_AFTER: Duration = Duration::from_secs(10);

/// The first format of the data directory that only agents open which sign their secrets.
const SIGNING_FORMAT: u64 = 4;

/// A handle to the running node. It is cheap to clone, and cannot be sent to another thread.
#[derive(Clone)]
pub(crate) struct Handle(Rc<Shared>);

/// The local clients of one feature of the node.
pub(super) trait Feature: Any {
    /// Passes the node's pending output to the clients that wait for it.
    fn deliver(&mut self, handle: &Handle);
}

type Job = Box<dyn FnOnce(&Handle, Time)>;

struct Shared {
    node: RefCell<Node>,
    log: Rc<RefCell<EventLog>>,
    recorder: RefCell<Recorder>,
    runs: RefCell<Runs>,
    states: RefCell<States>,
    /// Held during [`Handle::run_large`].
    large_work: Mutex<()>,
    cleanup: RefCell<Option<Task<()>>>,
    clock: Clock,
    requests: Sender<Request>,
    /// Unbounded, so that a destructor can always send.
    due: (Sender<JobId>, Receiver<JobId>),
    jobs: RefCell<BTreeMap<JobId, Job>>,
    last_job: Cell<u64>,
    /// The features that have been used.
    features: RefCell<Vec<Box<dyn Feature>>>,
    waiting: RefCell<Waiting>,
    /// The app that must attach before this member joins.
    waits_for: RefCell<Option<String>>,
    /// Unset without a data directory.
    store: OnceCell<StoreMetrics>,
    paths: RefCell<Paths>,
    /// Where reload requests go, once the loop runs.
    reloads: RefCell<Option<Sender<ReloadAnswer>>>,
    catalog: Arc<SharedCatalog>,
    /// Weak, because its tasks have handles.
    executor: RefCell<Weak<LocalExecutor<'static>>>,
    listeners: Cell<Listeners>,
    restart_policy: Cell<Option<RestartPolicy>>,
    rules: CurrentRules,
    /// The format of the data directory at the start, if there is one.
    found_format: Cell<Option<u64>>,
}

/// The bound addresses of the optional listeners.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Listeners {
    pub(crate) http: Option<SocketAddr>,
    pub(crate) dns: Option<SocketAddr>,
    pub(crate) consul_http: Option<SocketAddr>,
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
type WatchedState = (View, Epoch, Option<Name>, Quorum, Lifecycle, bool, u64);

impl Handle {
    /// Wraps a node. The owner of the returned receiver must execute the commands.
    pub(crate) fn new(
        node: Node,
        log: Rc<RefCell<EventLog>>,
        clock: Clock,
    ) -> (Handle, Receiver<Request>) {
        let (requests, receiver) = bounded(COMMAND_QUEUE);
        let shared = Shared {
            catalog: Arc::new(SharedCatalog::new(node.identity().instance.0)),
            recorder: RefCell::new(Recorder::new(node.identity().instance)),
            runs: RefCell::default(),
            states: RefCell::default(),
            large_work: Mutex::new(()),
            cleanup: RefCell::default(),
            executor: RefCell::default(),
            listeners: Cell::default(),
            restart_policy: Cell::default(),
            rules: CurrentRules::default(),
            found_format: Cell::default(),
            node: RefCell::new(node),
            log,
            clock,
            requests,
            due: unbounded(),
            last_job: Cell::new(0),
            features: RefCell::default(),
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
    pub(crate) fn read<T>(&self, f: impl FnOnce(&Node) -> T) -> T {
        f(&self.0.node.borrow())
    }

    /// Sends a command to the loop and waits for its result. `Leave` returns once the member has
    /// left.
    pub(crate) async fn command(&self, command: Command) -> Result<Outcome, CommandError> {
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
            self.services_applied().await;
            self.tags_stored().await;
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
    pub(crate) fn waits_for(&self) -> Option<String> {
        self.0.waits_for.borrow().clone()
    }

    pub(crate) fn catalog(&self) -> &Arc<SharedCatalog> {
        &self.0.catalog
    }

    pub(crate) fn listeners(&self) -> Listeners {
        self.0.listeners.get()
    }

    pub(crate) fn set_restart_policy(&self, policy: Option<RestartPolicy>) {
        self.0.restart_policy.set(policy);
    }

    pub(crate) fn restart_policy(&self) -> Option<RestartPolicy> {
        self.0.restart_policy.get()
    }

    pub(crate) fn set_listeners(&self, listeners: Listeners) {
        self.0.listeners.set(listeners);
    }

    /// Sets where the features run their tasks.
    pub(crate) fn set_executor(&self, executor: &Rc<LocalExecutor<'static>>) {
        self.0.executor.replace(Rc::downgrade(executor));
    }

    /// Starts a task on the agent's thread. `None` if there is no executor.
    pub(super) fn spawn<T: 'static>(
        &self,
        task: impl Future<Output = T> + 'static,
    ) -> Option<Task<T>> {
        let executor = self.0.executor.borrow().upgrade()?;
        Some(executor.spawn(task))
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
    pub(crate) fn is_stuck(&self) -> bool {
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

    pub(crate) fn rules(&self) -> &CurrentRules {
        &self.0.rules
    }

    pub(crate) fn set_found_format(&self, format: Option<u64>) {
        self.0.found_format.set(format);
    }

    /// Whether a client may still come from an agent of release 0.6, which signed nothing. The
    /// leases of that agent end soon after this one has joined.
    pub(crate) fn may_follow_unsigning_release(&self) -> bool {
        let lease = self.read(|node| node.effective_settings().lease);
        let is_recent = |admitted| self.clock().now().since(admitted) < lease;
        self.0
            .found_format
            .get()
            .is_none_or(|format| format < SIGNING_FORMAT)
            && self.recorder().admitted().is_none_or(is_recent)
    }

    pub(super) fn runs(&self) -> RefMut<'_, Runs> {
        self.0.runs.borrow_mut()
    }

    pub(super) fn states(&self) -> RefMut<'_, States> {
        self.0.states.borrow_mut()
    }

    /// The state of a feature, which is created on first use.
    pub(super) fn feature<F: Feature + Default>(&self) -> RefMut<'_, F> {
        RefMut::map(self.0.features.borrow_mut(), |features| {
            let known = features
                .iter()
                .position(|known| (&**known as &dyn Any).is::<F>());
            let at = known.unwrap_or_else(|| {
                features.push(Box::new(F::default()));
                features.len() - 1
            });
            let feature: &mut dyn Any = &mut *features[at];
            feature.downcast_mut().expect("it was found by its type")
        })
    }

    /// Lets all features deliver the node's output. Call it after each change of the node.
    pub(crate) fn deliver(&self) {
        for feature in self.0.features.borrow_mut().iter_mut() {
            feature.deliver(self);
        }
    }

    /// Has the loop run `job` once the last clone of the trigger is dropped.
    pub(super) fn on_drop(&self, job: impl FnOnce(&Handle, Time) + 'static) -> Arc<Trigger> {
        let id = JobId(self.0.last_job.get() + 1);
        self.0.last_job.set(id.0);
        self.0.jobs.borrow_mut().insert(id, Box::new(job));
        Arc::new(Trigger {
            job: id,
            due: self.0.due.0.clone(),
            is_cancelled: AtomicBool::new(false),
        })
    }

    /// Discards the job of a trigger, which saves the loop a turn.
    pub(super) fn cancel_job(&self, trigger: &Trigger) {
        trigger.is_cancelled.store(true, Ordering::Relaxed);
        let _job = self.0.jobs.borrow_mut().remove(&trigger.job);
    }

    /// Queues a change for the loop, ahead of any later request.
    pub(super) fn change_soon(&self, change: impl FnOnce(&mut Node, Time) + 'static) {
        drop(self.on_drop(|handle, now| handle.change(|node| change(node, now))));
    }

    /// The jobs that are due. The code that drains the node must [run](Handle::run_job) them.
    pub(crate) fn due_jobs(&self) -> Receiver<JobId> {
        self.0.due.1.clone()
    }

    pub(crate) fn run_job(&self, id: JobId, now: Time) {
        let job = self.0.jobs.borrow_mut().remove(&id);
        if let Some(job) = job {
            job(self, now);
        }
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
        // It runs after the jobs of earlier drops, which may free a name that it needs.
        drop(self.on_drop(move |handle, now| {
            if !answer.is_closed() {
                let _ = answer.try_send(job(handle, now));
            }
        }));
        let stopped = async {
            self.0.requests.closed().await;
            None
        };
        let result = or(async { answered.recv().await.ok() }, stopped).await;
        result.unwrap_or(Err(CommandError::Stopping))
    }

    /// Waits until `check` returns a value. Calls it immediately, and again after each change to
    /// the agreed state or a member, and after `Handle::wake`.
    pub(crate) async fn until<T>(&self, mut check: impl FnMut(&Node) -> Option<T>) -> T {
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
                node.is_starting_watch(),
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
    pub(crate) fn log(&self) -> &Rc<RefCell<EventLog>> {
        &self.0.log
    }

    pub(super) fn recorder(&self) -> RefMut<'_, Recorder> {
        self.0.recorder.borrow_mut()
    }

    /// Runs work that needs megabytes on another thread, one at a time, and returns that memory to
    /// the system afterwards.
    pub(crate) async fn run_large<T: Send + 'static>(
        &self,
        work: impl FnOnce() -> T + Send + 'static,
    ) -> T {
        let _turn = self.0.large_work.lock().await;
        let result = blocking::run(work).await;
        self.0.cleanup.replace(self.spawn(async {
            smol::Timer::after(CLEANUP).await;
            blocking::run(muster_peer::release_free_memory).await;
        }));
        result
    }

    /// The clock that the node runs on.
    pub(crate) fn clock(&self) -> &Clock {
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
