//! Acquires, lists and watches locks for local clients.

use std::cell::{RefCell, RefMut};
use std::collections::BTreeMap;
use std::rc::Rc;
use std::time::Duration;

use muster_swim::{
    Failure, LockAnswer, LockChange, LockEntry, LockId, LockInfo, LockOperation, LockOptions,
    LockOutput, LockRequest, LockResumption, LockSecret, LockSuccession, LockTicket, LockUpdate,
    Name, NewLock, Node, RunDecision, Time, Token,
};
use smol::channel::{Receiver, Sender, unbounded};

use super::resumption::Resumption;
use super::tenures::Tenures;
use super::watchers::{Watch, Watchers, Watching};
use crate::agent::command_error::CommandError;
use crate::agent::handle::Handle;
use crate::agent::jobs::{Reply, Trigger};
use crate::agent::recorder::Recorder;
use crate::agent::report;
use crate::history::Lease;
use crate::{history, shapes};

const WATCH: Watch = |node, pause, now| node.request_lock(LockRequest::Watch(pause), now);

/// Serves the clients that request, query or watch locks.
#[derive(Clone)]
pub(crate) struct Locks {
    handle: Handle,
    recorder: Rc<RefCell<Recorder>>,
    state: Rc<RefCell<Clients>>,
    tenures: Rc<RefCell<Tenures>>,
}

/// A requested or held lock. Dropping it releases the lock or cancels the request.
#[derive(Debug)]
pub(crate) struct Locking {
    _trigger: Trigger,
    id: LockId,
    news: Receiver<LockUpdate>,
}

#[derive(Default)]
struct Clients {
    requests: BTreeMap<LockId, Sender<LockUpdate>>,
    operations: BTreeMap<LockTicket, Reply<LockAnswer>>,
    watchers: Watchers,
}

impl Locking {
    /// Updates on the state of the request.
    pub(crate) fn news(&self) -> Receiver<LockUpdate> {
        self.news.clone()
    }

    /// The node's ID for the request.
    pub(crate) fn id(&self) -> LockId {
        self.id
    }
}

impl Locks {
    pub(super) fn new(handle: Handle, recorder: Rc<RefCell<Recorder>>) -> Locks {
        let tenures = Tenures::new(handle.clone(), Rc::clone(&recorder));
        Locks {
            handle,
            recorder,
            state: Rc::default(),
            tenures: Rc::new(RefCell::new(tenures)),
        }
    }

    fn state(&self) -> RefMut<'_, Clients> {
        self.state.borrow_mut()
    }

    fn tenures(&self) -> RefMut<'_, Tenures> {
        self.tenures.borrow_mut()
    }

    /// Passes the entries that this voter has seen committed to `on_committed`.
    pub(super) fn deliver(&self, on_committed: impl Fn(LockEntry)) {
        while let Some(output) = self.handle.change(Node::poll_lock) {
            match output {
                LockOutput::Update(news) => self.notify(news),
                LockOutput::Answer(ticket, result) => {
                    if let Some(reply) = self.state().operations.remove(&ticket) {
                        reply.send(result.map_err(CommandError::Lock));
                    }
                }
                LockOutput::Committed(entry) => on_committed(entry),
            }
        }
        self.tenures().follow_watch();
    }

    fn notify(&self, news: LockUpdate) {
        self.tenures().follow(&news);
        let clients = self.state();
        match &news {
            LockUpdate::Waits { lock, .. }
            | LockUpdate::Held { lock, .. }
            | LockUpdate::Lost { lock, .. }
            | LockUpdate::Refused { lock, .. } => {
                if let Some(client) = clients.requests.get(lock) {
                    let _ = client.try_send(news);
                }
            }
            LockUpdate::Changed(change) => self.report_change(change, clients.watchers),
        }
    }

    /// Records a change of a lock's holder. If a client watches, also publishes and logs it.
    fn report_change(&self, change: &LockChange, watchers: Watchers) {
        let event = self
            .handle
            .read(|node| shapes::lock_event(change, node, self.handle.clock()));
        self.recorder.borrow_mut().add(&history::from_event(&event));
        if watchers.clients > 0 {
            report::event(self.handle.log().borrow_mut().publish(event));
        }
    }

    /// The leases of the locks that local clients hold.
    pub(super) fn leases(&self) -> Vec<Lease> {
        self.tenures().leases(self.handle.clock()).collect()
    }

    /// Enables lock events until the returned guard is dropped.
    pub(crate) async fn watch(&self) -> Result<Watching, CommandError> {
        let locks = self.clone();
        let watch = move |handle: &Handle, now| {
            handle.check_running()?;
            locks.change_watchers(|watchers| watchers.clients += 1, now);
            let _trigger = handle.on_drop(move |_, now| {
                locks.change_watchers(|watchers| watchers.clients -= 1, now);
            });
            Ok(Watching { _trigger })
        };
        self.handle.run_in_loop(watch).await
    }

    /// Sets whether locks are watched for the history.
    pub(super) fn record_changes(&self, is_wanted: bool, now: Time) {
        self.change_watchers(|watchers| watchers.has_history = is_wanted, now);
    }

    fn change_watchers(&self, change: impl FnOnce(&mut Watchers), now: Time) {
        let watchers = &mut self.state().watchers;
        watchers.change(change, WATCH, (&self.handle, now));
    }

    /// The holder of one lock, or of all locks.
    pub(crate) async fn list(&self, name: Option<Name>) -> Result<Vec<LockInfo>, CommandError> {
        Ok(self.operate(LockOperation::List(name)).await?.into_locks())
    }

    /// Sets the value that the holder with this token publishes.
    pub(crate) async fn publish(
        &self,
        name: Name,
        token: Token,
        value: String,
    ) -> Result<(), CommandError> {
        let publish = LockOperation::Publish { name, token, value };
        self.operate(publish).await.map(drop)
    }

    /// Records that a holder has read its last line, so that its lease may be renewed.
    pub(crate) fn note_read(&self, id: LockId) {
        let now = self.handle.clock().now();
        self.handle
            .change(|node| node.request_lock(LockRequest::NoteRead(id), now));
        self.tenures().note_read(id);
    }

    /// Records whether a waiter has stopped reading, so that it is passed over meanwhile.
    pub(crate) fn set_waiter_stalled(&self, id: LockId, is_stalled: bool) {
        let now = self.handle.clock().now();
        self.handle
            .change(|node| node.request_lock(LockRequest::SetStalled(id, is_stalled), now));
        self.handle
            .change_soon(|node, now| node.request_lock(LockRequest::ReportWaiters, now));
    }

    /// Records that a local holder has stopped for lack of a renewal, unless its end is known.
    pub(crate) fn record_loss(&self, name: &Name, token: Token) {
        self.tenures().lose(name, token);
    }

    /// Records that a local holder has failed. The coordinator may not be there to learn of it.
    pub(crate) fn record_failed_holder(&self, token: Token, failure: &Failure) {
        self.tenures().fail(token, failure);
    }

    /// The first waiters of a lock.
    pub(crate) async fn succession(&self, name: Name) -> Result<LockSuccession, CommandError> {
        let answer = self.operate(LockOperation::ListWaiters(name)).await?;
        Ok(answer.into_succession())
    }

    /// A lock's last pause, move, revocation and run.
    pub(crate) async fn entries(&self, name: Name) -> Result<Vec<LockEntry>, CommandError> {
        let answer = self.operate(LockOperation::ListEntries(name)).await?;
        Ok(answer.into_entries())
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
        let (clock, (name, token)) = (self.handle.clock().clone(), held);
        let run = move |now| {
            let age = due.map(|due| clock.boot_time(now).saturating_sub(due));
            LockOperation::BeginRun {
                name,
                token,
                min_hold,
                age,
                user,
            }
        };
        Ok(self.ask(run).await?.into_run_decision())
    }

    /// Sends an operation to the coordinator, and waits for the answer.
    pub(crate) async fn operate(
        &self,
        operation: LockOperation,
    ) -> Result<LockAnswer, CommandError> {
        self.ask(move |_| operation).await
    }

    /// `operation` gets the time at which the loop starts it.
    async fn ask(
        &self,
        operation: impl FnOnce(Time) -> LockOperation + 'static,
    ) -> Result<LockAnswer, CommandError> {
        let state = Rc::clone(&self.state);
        let ask = move |handle: &Handle, reply, now| {
            handle.check_running()?;
            let ticket = handle.change(|node| node.operate_on_lock(operation(now), now))?;
            state.borrow_mut().operations.insert(ticket, reply);
            Ok(())
        };
        self.handle.start_in_loop(ask).await
    }

    /// Requests a lock. With a resumption, it stays held while the agent restarts.
    pub(crate) async fn request(
        &self,
        lock: (NewLock, LockOptions),
        resumption: Option<Resumption<LockSecret>>,
    ) -> Result<Locking, CommandError> {
        let locks = self.clone();
        let request = move |_: &Handle, now| locks.begin(lock, resumption, now);
        self.handle.run_in_loop(request).await
    }

    fn begin(
        &self,
        (lock, options): (NewLock, LockOptions),
        resumption: Option<Resumption<LockSecret>>,
        now: Time,
    ) -> Result<Locking, CommandError> {
        self.handle.check_running()?;
        let name = lock.name.clone();
        let resumes_until = resumption.as_ref().and_then(Resumption::until);
        let age = resumes_until.map(|_| self.tenures().inherited_age(&name, now));
        let resumption = match resumption {
            None => LockResumption::Never,
            Some(Resumption::Later) => {
                let mut nonce = [0; 8];
                match crate::agent::fill_random(&mut nonce) {
                    Ok(()) => LockResumption::Later {
                        nonce: u64::from_le_bytes(nonce),
                    },
                    // Without a secret the client knows that it cannot resume.
                    Err(_) => LockResumption::Never,
                }
            }
            Some(Resumption::Now { secret, until }) => {
                let secret = secret.with_age(age.unwrap_or_default());
                LockResumption::Now { secret, until }
            }
        };
        let id = self
            .handle
            .change(|node| node.lock(lock, options, resumption, now));
        let id = id.map_err(CommandError::Lock)?;
        let locking = self.follow(id, name);
        if let Some(until) = resumes_until {
            self.tenures().resume(id, until);
        }
        Ok(locking)
    }

    fn follow(&self, id: LockId, name: Name) -> Locking {
        self.tenures().open(id, name);
        let ((sender, news), locks) = (unbounded(), self.clone());
        self.state().requests.insert(id, sender);
        let _trigger = self.handle.on_drop(move |handle, now| {
            locks.state().requests.remove(&id);
            locks.tenures().close(id, now);
            handle.change(|node| node.request_lock(LockRequest::Release(id), now));
        });
        Locking { _trigger, id, news }
    }
}
