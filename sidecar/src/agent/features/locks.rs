//! Acquires, lists and watches locks for local clients.

use std::collections::BTreeMap;
use std::time::Duration;

use muster_swim::{
    Deferral, Failure, LockChange, LockEntry, LockError, LockId, LockOptions, LockSecret,
    LockSuccession, LockTicket, LockUpdate, Name, NewLock, Node, RunDecision, Time, Token,
};
use smol::channel::{Sender, bounded, unbounded};

use super::Resumption;
use super::tenures::Tenures;
use super::watchers::{Watch, Watchers};
use crate::agent::command::{Answer, CommandError, LockCommand, Locking, Outcome, Watching, reply};
use crate::agent::handle::{Feature, Handle};
use crate::agent::report;
use crate::{history, shapes};

const WATCH: Watch = Watch {
    enable: Node::watch_locks,
    pace: Node::pace_lock_watch,
};

/// The clients that request, query or watch locks.
#[derive(Default)]
pub(super) struct Locks {
    requests: BTreeMap<LockId, Sender<LockUpdate>>,
    operations: BTreeMap<LockTicket, Answer>,
    successions: Pending<LockSuccession>,
    deferrals: Pending<Option<Deferral>>,
    runs: Pending<RunDecision>,
    entries: Pending<Vec<LockEntry>>,
    watchers: Watchers,
    pub(super) tenures: Tenures,
}

/// The clients that wait for one kind of answer.
type Pending<T> = BTreeMap<LockTicket, Sender<Result<T, LockError>>>;

impl Locks {
    /// `Want` and `Watch` are answered immediately, the rest later.
    pub(super) fn execute(
        &mut self,
        command: LockCommand,
        answer: Answer,
        handle: &Handle,
        now: Time,
    ) {
        let started = match command {
            LockCommand::Want(lock) => {
                let name = lock.name.clone();
                let id = handle.change(|node| node.lock(lock, now));
                let requested = id.map(|id| Outcome::Locking(self.follow(id, name, handle)));
                return reply(&answer, requested.map_err(CommandError::Lock));
            }
            LockCommand::Watch => {
                self.watchers
                    .change(|of| of.clients += 1, &WATCH, (handle, now));
                let trigger = handle.on_drop(|handle, now| {
                    let locks = &mut *handle.feature::<Locks>();
                    locks
                        .watchers
                        .change(|of| of.clients -= 1, &WATCH, (handle, now));
                });
                return reply(&answer, Ok(Outcome::Watching(Watching(trigger))));
            }
            LockCommand::List(name) => Ok(handle.change(|node| node.list_locks(name, now))),
            LockCommand::Publish { name, token, value } => {
                handle.change(|node| node.publish_lock(name, token, value, now))
            }
            LockCommand::Take { name, token } => {
                Ok(handle.change(|node| node.take_lock(name, token, now)))
            }
        };
        match started {
            Ok(ticket) => drop(self.operations.insert(ticket, answer)),
            Err(error) => reply(&answer, Err(error.into())),
        }
    }

    fn follow(&mut self, id: LockId, name: Name, handle: &Handle) -> Locking {
        self.tenures.open(id, name);
        let (sender, news) = unbounded();
        self.requests.insert(id, sender);
        let trigger = handle.on_drop(move |handle, now| {
            handle.feature::<Locks>().requests.remove(&id);
            handle.feature::<Locks>().tenures.close(id, handle, now);
            handle.change(|node| node.unlock(id, now));
        });
        Locking { trigger, id, news }
    }
}

impl Feature for Locks {
    fn deliver(&mut self, handle: &Handle) {
        while let Some(news) = handle.change(Node::poll_lock) {
            self.tenures.follow(&news, handle);
            match &news {
                LockUpdate::Waits { lock, .. }
                | LockUpdate::Held { lock, .. }
                | LockUpdate::Lost { lock, .. }
                | LockUpdate::Refused { lock, .. } => {
                    if let Some(client) = self.requests.get(lock) {
                        let _ = client.try_send(news);
                    }
                }
                LockUpdate::Changed(change) => publish(change, self.watchers, handle),
            }
        }
        self.tenures.follow_watch(handle);
        answer_all(&mut self.successions, Node::poll_succession, handle);
        answer_all(&mut self.deferrals, Node::poll_deferral, handle);
        answer_all(&mut self.runs, Node::poll_run, handle);
        answer_all(&mut self.entries, Node::poll_lock_entries, handle);
        while let Some((ticket, result)) = handle.change(Node::poll_lock_answer) {
            if let Some(answer) = self.operations.remove(&ticket) {
                reply(
                    &answer,
                    result.map(Outcome::Locks).map_err(CommandError::Lock),
                );
            }
        }
    }
}

impl Handle {
    /// Sets whether locks are watched for the history.
    pub(super) fn record_locks(&self, is_wanted: bool, now: Time) {
        let watchers = &mut self.feature::<Locks>().watchers;
        watchers.change(|of| of.has_history = is_wanted, &WATCH, (self, now));
    }

    /// Records that a holder has read its last line, so that its lease may be renewed.
    pub(crate) fn note_lock_read(&self, id: LockId) {
        self.change(|node| node.note_lock_read(id));
        self.feature::<Locks>().tenures.note_read(id);
    }

    /// Records whether a waiter has stopped reading, so that it is passed over meanwhile.
    pub(crate) fn set_waiter_stalled(&self, id: LockId, is_stalled: bool) {
        self.change(|node| node.set_waiter_stalled(id, is_stalled));
        self.change_soon(Node::report_waiters);
    }

    /// Records that a local holder has stopped for lack of a renewal, unless its end is known.
    pub(crate) fn record_lost_lock(&self, name: &Name, token: Token) {
        self.feature::<Locks>().tenures.lose(name, token, self);
    }

    /// Records that a local holder has failed. The coordinator may not be there to learn of it.
    pub(crate) fn record_failed_holder(&self, token: Token, failure: &Failure) {
        self.feature::<Locks>().tenures.fail(token, failure, self);
    }

    /// The part of a lease in which the holder of a lock or shard stops.
    pub(crate) fn grace_ms(&self, lease_ms: Option<u64>) -> Option<u64> {
        let lease = Duration::from_millis(lease_ms?);
        let grace = self.read(|node| node.grace_of(lease));
        u64::try_from(grace.as_millis()).ok()
    }

    /// The first waiters of a lock.
    pub(crate) async fn lock_succession(&self, name: Name) -> Result<LockSuccession, CommandError> {
        let start = move |node: &mut Node, now| node.list_waiters(name, now);
        self.ask_about_lock(start, |locks| &mut locks.successions)
            .await
    }

    /// Runs [`Node::propose_failover`], and waits for its answer.
    pub(crate) async fn lock_deferral(
        &self,
        propose: impl FnOnce(&mut Node, Time) -> LockTicket + 'static,
    ) -> Result<Option<Deferral>, CommandError> {
        self.ask_about_lock(propose, |locks| &mut locks.deferrals)
            .await
    }

    /// A lock's last pause, move, revocation and run.
    pub(crate) async fn lock_entries(&self, name: Name) -> Result<Vec<LockEntry>, CommandError> {
        let start = move |node: &mut Node, now| node.list_lock_entries(name, now);
        self.ask_about_lock(start, |locks| &mut locks.entries).await
    }

    /// Decides whether a cron job starts. `due` is a reading of `CLOCK_BOOTTIME`, so that no delay
    /// of the request can make the job seem younger.
    pub(crate) async fn begin_run(
        &self,
        held: (Name, Token),
        min_hold: Duration,
        due: Option<Duration>,
        user: Option<String>,
    ) -> Result<RunDecision, CommandError> {
        let clock = self.clock().clone();
        let start = move |node: &mut Node, now| {
            let age = due.map(|due| clock.boot_time(now).saturating_sub(due));
            node.begin_run(held, min_hold, age, user, now)
        };
        self.ask_about_lock(start, |locks| &mut locks.runs).await
    }

    async fn ask_about_lock<T: 'static>(
        &self,
        start: impl FnOnce(&mut Node, Time) -> LockTicket + 'static,
        pending: fn(&mut Locks) -> &mut Pending<T>,
    ) -> Result<T, CommandError> {
        let (sender, answer) = bounded(1);
        let ask = move |handle: &Handle, now| {
            handle.check_running()?;
            let ticket = handle.change(|node| start(node, now));
            pending(&mut handle.feature::<Locks>()).insert(ticket, sender);
            Ok(())
        };
        self.run_in_loop(ask).await?;
        Ok(answer.recv().await.map_err(|_| CommandError::Stopping)??)
    }

    /// Starts an operation that [`LockCommand`] lacks, and waits for its result.
    pub(crate) async fn operate_on_lock(
        &self,
        start: impl FnOnce(&mut Node, Time) -> LockTicket + 'static,
    ) -> Result<(), CommandError> {
        let (answer, result) = bounded(1);
        let ask = move |handle: &Handle, now| {
            handle.check_running()?;
            let ticket = handle.change(|node| start(node, now));
            handle.feature::<Locks>().operations.insert(ticket, answer);
            Ok(())
        };
        self.run_in_loop(ask).await?;
        let outcome = result.recv().await.map_err(|_| CommandError::Stopping)?;
        outcome.map(drop)
    }

    /// Requests a lock. With a resumption, it stays held while the agent restarts.
    pub(crate) async fn request_lock(
        &self,
        lock: (NewLock, LockOptions),
        resumption: Option<Resumption<LockSecret>>,
    ) -> Result<Locking, CommandError> {
        let request = |handle: &Handle, now| handle.begin_lock(lock, resumption, now);
        self.run_in_loop(request).await
    }

    fn begin_lock(
        &self,
        (lock, options): (NewLock, LockOptions),
        resumption: Option<Resumption<LockSecret>>,
        now: Time,
    ) -> Result<Locking, CommandError> {
        self.check_running()?;
        let name = lock.name.clone();
        let resumes_until = resumption.as_ref().and_then(Resumption::until);
        let age = resumes_until.map(|_| self.inherited_age(&name, now));
        let id = self.change(|node| match resumption {
            None => node.lock_with(lock, options, None, now),
            Some(Resumption::Later) => {
                let mut nonce = [0; 8];
                // Without a secret the client knows that it cannot resume.
                let filled = crate::agent::fill_random(&mut nonce).ok();
                node.lock_with(
                    lock,
                    options,
                    filled.map(|()| u64::from_le_bytes(nonce)),
                    now,
                )
            }
            Some(Resumption::Now { secret, until }) => {
                let secret = secret.with_age(age.unwrap_or_default());
                node.resume_lock_with(lock, options, (secret, until), now)
            }
        });
        let id = id.map_err(CommandError::Lock)?;
        let mut locks = self.feature::<Locks>();
        let locking = locks.follow(id, name, self);
        if let Some(until) = resumes_until {
            locks.tenures.resume(id, until, self);
        }
        Ok(locking)
    }
}

/// Passes one kind of answer to the clients that wait for it.
fn answer_all<T>(
    pending: &mut Pending<T>,
    poll: impl Fn(&mut Node) -> Option<(LockTicket, Result<T, LockError>)>,
    handle: &Handle,
) {
    while let Some((ticket, result)) = handle.change(&poll) {
        if let Some(client) = pending.remove(&ticket) {
            let _ = client.try_send(result);
        }
    }
}

/// Records a change of a lock's holder. If a client watches, also publishes and logs it.
fn publish(change: &LockChange, watchers: Watchers, handle: &Handle) {
    let event = handle.read(|node| shapes::lock_event(change, node, handle.clock()));
    handle.recorder().add(&history::from_event(&event));
    if watchers.clients > 0 {
        report::event(handle.log().borrow_mut().publish(event));
    }
}
