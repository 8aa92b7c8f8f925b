//! Runs shard workers, and queries and watches shards, for local clients.

use std::cell::{RefCell, RefMut};
use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;

use muster_swim::{
    Failure, Name, NewWorker, Node, ShardAnswer, ShardCause, ShardChange, ShardDetail, ShardError,
    ShardOutput, ShardQuery, ShardRequest, ShardTicket, Time, Token, WorkerId, WorkerSecret,
    WorkerStart, WorkerUpdate,
};
use smol::channel::{Receiver, Sender, unbounded};

use super::resumption::Resumption;
use super::tenures::{Deadline, Deadlines};
use super::watchers::{Watch, Watchers, Watching};
use crate::agent::command_error::CommandError;
use crate::agent::handle::Handle;
use crate::agent::jobs::{Reply, Trigger};
use crate::agent::recorder::Recorder;
use crate::agent::{recorder, report};
use crate::clock::Clock;
use crate::history::{self, Kind, Lease};
use crate::shapes;

/// The most tokens in the record of a loss.
const TOKENS: usize = 64;

const WATCH: Watch = |node, pause, now| _ = node.request_shards(ShardRequest::Watch(pause), now);

/// Why a request about shards failed.
#[derive(Debug, thiserror::Error)]
pub(crate) enum ShardFailure {
    #[error(transparent)]
    Command(#[from] CommandError),
    #[error(transparent)]
    Shard(#[from] ShardError),
    #[error("cannot generate a session ID: {0}")]
    Random(String),
}

type Result<T> = std::result::Result<T, ShardFailure>;

/// A local worker. Dropping it gives up its shards.
pub(crate) struct Worker {
    _trigger: Trigger,
    pub(crate) id: WorkerId,
    pub(crate) name: String,
    pub(crate) updates: Receiver<WorkerUpdate>,
}

/// Serves the clients that are workers, or that query or watch shards.
#[derive(Clone)]
pub(crate) struct Shards {
    handle: Handle,
    recorder: Rc<RefCell<Recorder>>,
    state: Rc<RefCell<Clients>>,
}

#[derive(Default)]
struct Clients {
    workers: BTreeMap<WorkerId, Client>,
    queries: BTreeMap<ShardTicket, Reply<Result<ShardAnswer>>>,
    watchers: Watchers,
    /// Whether a worker has released shards since [`Shards::take_release`].
    has_release: bool,
}

struct Client {
    updates: Sender<WorkerUpdate>,
    /// The number of updates so far.
    sent: u64,
    /// The shards that it has not released.
    owned: BTreeMap<u32, Token>,
    group: String,
    name: String,
    deadlines: Option<Deadlines>,
    /// Whether its end is recorded. Renewals may still arrive.
    has_ended: bool,
}

impl Client {
    fn lease(&self, clock: &Clock) -> Option<Lease> {
        let deadline = self
            .deadlines
            .filter(|_| !self.has_ended && !self.owned.is_empty())?
            .known;
        let tokens: BTreeSet<u64> = self.owned.values().map(|token| token.0).collect();
        let tokens = tokens.into_iter().take(TOKENS).collect();
        Some(Lease {
            worker: Some(self.name.clone()),
            shards: self.owned.keys().copied().collect(),
            ..deadline.lease(&self.group, tokens, clock)
        })
    }

    /// Records the loss of its shards, unless they were given up on purpose.
    fn end(&mut self, cause: ShardCause, shards: &Shards) {
        let is_fault = !matches!(
            cause,
            ShardCause::Left | ShardCause::Leaving | ShardCause::Drained
        );
        if let Some(lease) = self.lease(shards.handle.clock()) {
            let mut recorder = shards.recorder();
            (lease.tokens.iter()).for_each(|token| recorder.leases.note_end(*token));
            if is_fault {
                recorder.add_loss(lease, cause.as_str().into());
            }
        }
        self.has_ended = true;
    }
}

impl Shards {
    pub(super) fn new(handle: Handle, recorder: Rc<RefCell<Recorder>>) -> Shards {
        Shards {
            handle,
            recorder,
            state: Rc::default(),
        }
    }

    fn state(&self) -> RefMut<'_, Clients> {
        self.state.borrow_mut()
    }

    fn recorder(&self) -> RefMut<'_, Recorder> {
        self.recorder.borrow_mut()
    }

    /// The leases of the shards that local workers own.
    pub(super) fn leases(&self) -> Vec<Lease> {
        let lease = |client: &Client| client.lease(self.handle.clock());
        self.state().workers.values().filter_map(lease).collect()
    }

    /// Whether a worker has released shards since the last call.
    pub(super) fn take_release(&self) -> bool {
        std::mem::take(&mut self.state().has_release)
    }

    pub(super) fn deliver(&self) {
        while let Some(output) = self.handle.change(Node::poll_shards) {
            match output {
                ShardOutput::Update(id, update) => self.notify(id, update),
                ShardOutput::Answer(ticket, answer) => {
                    if let Some(reply) = self.state().queries.remove(&ticket) {
                        reply.send(Ok(answer.map_err(ShardFailure::Shard)));
                    }
                }
                ShardOutput::Changed(change) => self.report_change(change),
            }
        }
    }

    fn notify(&self, id: WorkerId, update: WorkerUpdate) {
        let (handle, mut clients) = (&self.handle, self.state());
        if let WorkerUpdate::Lost(cause) = update {
            handle.read(|node| {
                if let Some((group, worker)) = node.shards().worker_names(id) {
                    report::shards_lost(group, worker, cause);
                }
            });
        }
        if let Some(client) = clients.workers.get_mut(&id) {
            client.sent += 1;
            if let WorkerUpdate::Held {
                acquired,
                until,
                lease,
                ..
            } = &update
            {
                let deadline = Deadline::renewed(*until, *lease, handle, &self.recorder);
                match client
                    .deadlines
                    .as_mut()
                    .filter(|_| !client.owned.is_empty())
                {
                    Some(deadlines) => deadlines.offered = Some(deadline),
                    None => client.deadlines = Some(Deadlines::new(deadline)),
                }
                client.owned.extend(acquired.iter().copied());
            } else if let WorkerUpdate::Lost(cause) = update {
                client.end(cause, self);
            } else if update == WorkerUpdate::Left {
                client.end(ShardCause::Left, self);
            }
            let _ = client.updates.try_send(update);
        }
    }

    fn report_change(&self, change: ShardChange) {
        let handle = &self.handle;
        super::tenures::record_expired_shards(&change, handle, &self.recorder);
        let event = handle.read(|node| shapes::shard_event(change, node, handle.clock()));
        let mut record = history::from_event(&event.event);
        (record.group, record.shards) = (Some(event.group.clone()), event.shards.clone());
        self.recorder().add(&record);
        if self.state().watchers.clients > 0 {
            handle.log().borrow_mut().publish_shards(event);
        }
    }

    /// Adds a worker to its group. `owned` has the shards of a worker that resumes.
    pub(crate) async fn join_group(
        &self,
        mut new: NewWorker,
        resumption: Option<Resumption<WorkerSecret>>,
        owned: Vec<(u32, Token)>,
    ) -> Result<Worker> {
        new.is_resumable = resumption.is_some();
        self.run_job(move |shards, now| {
            shards.handle.check_running()?;
            let resumes_until = resumption.as_ref().and_then(Resumption::until);
            let id = match resumption {
                Some(Resumption::Now { secret, until }) => shards.handle.change(|node| {
                    let start = WorkerStart::Resumed {
                        secret: &secret,
                        until,
                        owned: &owned,
                    };
                    node.join_group(new, start, now)
                }),
                Some(Resumption::Later) | None => {
                    let mut nonce = [0; 8];
                    crate::agent::fill_random(&mut nonce)
                        .map_err(|error| ShardFailure::Random(error.to_string()))?;
                    shards.handle.change(|node| {
                        let nonce = u64::from_le_bytes(nonce);
                        node.join_group(new, WorkerStart::New { nonce }, now)
                    })
                }
            };
            Ok(shards.register_worker(id?, owned, resumes_until))
        })
        .await
    }

    fn register_worker(
        &self,
        id: WorkerId,
        owned: Vec<(u32, Token)>,
        resumes_until: Option<Time>,
    ) -> Worker {
        let (sender, updates) = unbounded();
        let (group, name) = self.handle.read(|node| {
            let names = node.shards().worker_names(id);
            names.map_or_else(Default::default, |of| (of.0.to_string(), of.1.to_string()))
        });
        let deadline = resumes_until.and_then(|until| {
            let earlier = self.recorder().leases.resume(&group, Some(&name))?;
            Some(Deadline::resumed(until, &earlier))
        });
        let client = Client {
            updates: sender,
            sent: 0,
            has_ended: false,
            owned: owned.into_iter().collect(),
            group,
            name: name.clone(),
            deadlines: deadline.map(Deadlines::new),
        };
        self.state().workers.insert(id, client);
        let shards = self.clone();
        Worker {
            _trigger: self.handle.on_drop(move |handle, now| {
                let client = shards.state().workers.remove(&id);
                if let Some(mut client) = client {
                    let cause = match client.deadlines.is_some_and(|of| of.has_run_out(now)) {
                        true => ShardCause::NotRenewed,
                        false if handle.check_running().is_err() => ShardCause::Leaving,
                        false => ShardCause::Closed,
                    };
                    client.end(cause, &shards);
                }
                _ = handle.change(|node| node.request_shards(ShardRequest::Close(id), now));
            }),
            id,
            name,
            updates,
        }
    }

    /// Records that a worker has read its first `count` updates. This has no effect if there is a
    /// later one by the time that the loop runs it.
    pub(crate) fn note_worker_read(&self, id: WorkerId, count: u64) {
        let state = Rc::clone(&self.state);
        self.handle.defer(move |handle, now| {
            let mut shards = state.borrow_mut();
            if let Some(client) = shards.workers.get_mut(&id).filter(|of| of.sent == count) {
                if let Some(deadlines) = &mut client.deadlines {
                    deadlines.note_read();
                }
                _ = handle.change(|node| node.request_shards(ShardRequest::NoteRead(id), now));
            }
        });
    }

    /// Releases shards of a worker. This also works while the member is leaving.
    pub(crate) async fn release(
        &self,
        group: Name,
        id: WorkerId,
        released: Vec<(u32, Token)>,
    ) -> Result<()> {
        self.run_job(move |shards, now| {
            shards.check_group(&group, id)?;
            shards
                .handle
                .change(|node| node.request_shards(ShardRequest::Release(id, &released), now))?;
            shards.note_released(id, &released);
            Ok(())
        })
        .await
    }

    /// Releases shards whose work has failed.
    pub(crate) async fn fail(
        &self,
        group: Name,
        id: WorkerId,
        failed: Vec<(u32, Token, Failure)>,
    ) -> Result<()> {
        self.run_job(move |shards, now| {
            shards.check_group(&group, id)?;
            let (count, first) = (failed.len(), failed.first().cloned());
            let released = Vec::from_iter(failed.iter().map(|of| (of.0, of.1)));
            let numbers = failed.iter().map(|(shard, ..)| *shard).collect();
            shards
                .handle
                .change(|node| node.request_shards(ShardRequest::Fail(id, failed), now))?;
            shards.note_released(id, &released);
            if let Some((shard, _, failure)) = first {
                let me = shards.handle.read(|node| node.identity().name);
                let mut record = recorder::own_report(Kind::ShardFailed, &me);
                (record.group, record.shards) = (Some(group.to_string()), numbers);
                record.tokens = released.iter().map(|(_, token)| token.0).collect();
                record.cause = Some(failure.kind.as_str().into());
                record.note = Some(failure.detail.clone()).filter(|note| !note.is_empty());
                shards.recorder().add(&record);
                report::shards_failed(&group, (shard, count), &failure);
            }
            Ok(())
        })
        .await
    }

    /// Records that a worker has stopped for lack of a renewal, unless its end is known.
    pub(crate) fn record_loss(&self, group: &Name, id: WorkerId) -> Result<()> {
        self.check_group(group, id)?;
        if let Some(client) = self.state().workers.get_mut(&id) {
            client.end(ShardCause::NotRenewed, self);
        }
        Ok(())
    }

    fn note_released(&self, id: WorkerId, released: &[(u32, Token)]) {
        if let Some(client) = self.state().workers.get_mut(&id) {
            for (shard, token) in released {
                if client.owned.get(shard) == Some(token) {
                    client.owned.remove(shard);
                    self.recorder().leases.note_end(token.0);
                }
            }
        }
        self.state().has_release = true;
    }

    /// The shards that a worker has not released.
    pub(crate) fn owned(&self, id: WorkerId) -> BTreeSet<u32> {
        let shards = self.state();
        let owned = shards.workers.get(&id).map(|client| client.owned.keys());
        owned.into_iter().flatten().copied().collect()
    }

    pub(super) fn has_released(&self, id: WorkerId, shard: u32) -> bool {
        let shards = self.state();
        (shards.workers.get(&id)).is_some_and(|client| !client.owned.contains_key(&shard))
    }

    /// Revokes all shards of a worker.
    pub(crate) async fn leave_group(&self, group: Name, id: WorkerId) -> Result<()> {
        self.run_job(move |shards, now| {
            shards.check_group(&group, id)?;
            Ok(shards
                .handle
                .change(|node| node.request_shards(ShardRequest::Leave(id), now))?)
        })
        .await
    }

    fn check_group(&self, group: &Name, id: WorkerId) -> Result<()> {
        match self.handle.read(|node| {
            node.shards()
                .worker_names(id)
                .is_some_and(|(of, _)| of == group)
        }) {
            true => Ok(()),
            false => Err(ShardError::NoSuchWorker.into()),
        }
    }

    /// Sends a query to the coordinator, and waits for the answer.
    pub(crate) async fn query(&self, query: ShardQuery) -> Result<ShardAnswer> {
        self.ask_coordinator(query, ShardDetail::Owners).await
    }

    /// The same, including which shards are failing.
    pub(crate) async fn inspect(&self, query: ShardQuery) -> Result<ShardAnswer> {
        self.ask_coordinator(query, ShardDetail::Failures).await
    }

    async fn ask_coordinator(&self, query: ShardQuery, detail: ShardDetail) -> Result<ShardAnswer> {
        let state = Rc::clone(&self.state);
        let start = move |handle: &Handle, reply, now| {
            handle.check_running()?;
            let ticket = handle.change(|node| node.query_shards(query, detail, now));
            state.borrow_mut().queries.insert(ticket, reply);
            Ok(())
        };
        self.handle.start_in_loop(start).await?
    }

    /// Enables shard events until the returned guard is dropped.
    pub(crate) async fn watch(&self) -> Result<Watching> {
        self.run_job(|shards, now| {
            shards.handle.check_running()?;
            shards.change_watchers(|of| of.clients += 1, now);
            let watched = shards.clone();
            let _trigger = shards.handle.on_drop(move |_, now| {
                watched.change_watchers(|of| of.clients -= 1, now);
            });
            Ok(Watching { _trigger })
        })
        .await
    }

    /// Sets whether shards are watched for the history.
    pub(super) fn record_changes(&self, is_wanted: bool, now: Time) {
        self.change_watchers(|of| of.has_history = is_wanted, now);
    }

    fn change_watchers(&self, change: impl FnOnce(&mut Watchers), now: Time) {
        let watchers = &mut self.state().watchers;
        watchers.change(change, WATCH, (&self.handle, now));
    }

    async fn run_job<T: 'static>(
        &self,
        job: impl FnOnce(&Shards, Time) -> Result<T> + 'static,
    ) -> Result<T> {
        let shards = self.clone();
        self.handle
            .run_in_loop(move |_, now| Ok(job(&shards, now)))
            .await?
    }
}
