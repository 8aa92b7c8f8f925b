//! Access to the running node. A task reads it directly, and passes changes to the loop as jobs.
//! Only the loop may change the node, because it must drain the node after each change.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::future::poll_fn;
use std::rc::{Rc, Weak};
use std::task::{Poll, Waker};
use std::time::Duration;

use muster_swim::{Epoch, Lifecycle, Name, Node, Quorum, Time, View};
use smol::{LocalExecutor, Task};

use super::command_error::CommandError;
use super::events::EventLog;
use super::jobs::{self, JobQueue, JobSender, Reply, Trigger};
use crate::clock::Clock;

/// How far the loop may be behind its deadline before it counts as stuck.
const STUCK_AFTER: Duration = Duration::from_secs(10);

/// A handle to the running node. It is cheap to clone, and cannot be sent to another thread.
#[derive(Clone)]
pub(crate) struct Handle(Rc<Shared>);

struct Shared {
    node: RefCell<Node>,
    log: RefCell<EventLog>,
    clock: Clock,
    jobs: JobSender,
    /// Weak, because its tasks have handles.
    executor: Weak<LocalExecutor<'static>>,
    waiting: RefCell<Waiting>,
    /// The app that must attach before this member joins.
    waits_for: RefCell<Option<String>>,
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
    /// Wraps a node. The owner of the queue must run its jobs. The features run their tasks on
    /// `executor`.
    pub(crate) fn new(
        node: Node,
        log: EventLog,
        clock: Clock,
        executor: &Rc<LocalExecutor<'static>>,
    ) -> (Handle, JobQueue) {
        let (jobs, queue) = jobs::queue();
        let shared = Shared {
            node: RefCell::new(node),
            log: RefCell::new(log),
            clock,
            jobs,
            executor: Rc::downgrade(executor),
            waiting: RefCell::default(),
            waits_for: RefCell::default(),
        };
        (Handle(Rc::new(shared)), queue)
    }

    /// Borrows the node for reading. `f` must not change the node through this handle.
    pub(crate) fn read<T>(&self, f: impl FnOnce(&Node) -> T) -> T {
        f(&self.0.node.borrow())
    }

    /// Borrows the node mutably. Only for the loop and its jobs.
    pub(crate) fn change<T>(&self, f: impl FnOnce(&mut Node) -> T) -> T {
        f(&mut self.0.node.borrow_mut())
    }

    /// The clock that the node runs on.
    pub(crate) fn clock(&self) -> &Clock {
        &self.0.clock
    }

    /// The event log, to which the loop publishes.
    pub(crate) fn log(&self) -> &RefCell<EventLog> {
        &self.0.log
    }

    /// Runs `job` in the loop and returns its result. The job is skipped if the caller has stopped
    /// waiting by then.
    pub(super) async fn run_in_loop<T: 'static>(
        &self,
        job: impl FnOnce(&Handle, Time) -> Result<T, CommandError> + 'static,
    ) -> Result<T, CommandError> {
        let run = |handle: &Handle, reply: Reply<T>, now| {
            if !reply.is_abandoned() {
                reply.send(job(handle, now));
            }
            Ok(())
        };
        self.start_in_loop(run).await
    }

    /// Runs `start` in the loop, even if the caller has stopped waiting. Unless it fails, it sends
    /// the reply, or keeps it until the node has the result.
    pub(super) async fn start_in_loop<T: 'static>(
        &self,
        start: impl FnOnce(&Handle, Reply<T>, Time) -> Result<(), CommandError> + 'static,
    ) -> Result<T, CommandError> {
        let handle = self.clone();
        let start = move |reply, now| start(&handle, reply, now);
        self.0.jobs.request(start).await
    }

    /// Has the loop run `job` once the trigger is dropped.
    pub(super) fn on_drop(&self, job: impl FnOnce(&Handle, Time) + 'static) -> Trigger {
        let handle = self.clone();
        self.0.jobs.on_drop(Box::new(move |now| job(&handle, now)))
    }

    /// Has the loop run `job` soon, ahead of any request.
    pub(super) fn defer(&self, job: impl FnOnce(&Handle, Time) + 'static) {
        drop(self.on_drop(job));
    }

    /// Defers a job that only changes the node.
    pub(super) fn change_soon(&self, change: impl FnOnce(&mut Node, Time) + 'static) {
        self.defer(|handle, now| handle.change(|node| change(node, now)));
    }

    /// Starts a task on the agent's thread. `None` once the executor is gone.
    pub(super) fn spawn<T: 'static>(
        &self,
        task: impl Future<Output = T> + 'static,
    ) -> Option<Task<T>> {
        Some(self.0.executor.upgrade()?.spawn(task))
    }

    /// Fails unless the member is joining or has joined.
    pub(super) fn check_running(&self) -> Result<(), CommandError> {
        match (self.waits_for(), self.read(Node::lifecycle)) {
            _ if self.0.jobs.is_closed() => Err(CommandError::Stopping),
            (Some(app), _) => Err(CommandError::WaitsForApp(app)),
            (None, Lifecycle::Joining | Lifecycle::Member) => Ok(()),
            (None, Lifecycle::Removed) => Err(CommandError::NameLost),
            (None, Lifecycle::Leaving | Lifecycle::Left) => Err(CommandError::Stopping),
        }
    }

    /// The app that this member waits for before it joins, if it does.
    pub(crate) fn waits_for(&self) -> Option<String> {
        self.0.waits_for.borrow().clone()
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
                node.locks().is_starting_watch() || node.shards().is_starting_watch(),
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
