//! The public methods for shards.

use std::time::Duration;

use crate::base::{Time, Token};
use crate::features::leases::Failure;
use crate::features::shards::{
    NewWorker, ShardCause, ShardChange, ShardDetail, ShardError, ShardOutput, ShardQuery,
    ShardStats, ShardTicket, Shards, WorkerId, WorkerStart,
};
use crate::members::Name;
use crate::node::Node;

/// A change to a local worker, or to this member's watch; see the example of [`Node::join_group`].
#[derive(Clone, Debug)]
pub enum ShardRequest<'a> {
    /// The worker has read all its notifications. This never fails.
    NoteRead(WorkerId),
    /// The worker has stopped working on these shards. Repeating it is harmless.
    Release(WorkerId, &'a [(u32, Token)]),
    /// The same for shards whose work has failed. One that keeps failing goes to another worker.
    Fail(WorkerId, Vec<(u32, Token, Failure)>),
    /// Revokes all shards of the worker, which gets no more.
    Leave(WorkerId),
    /// Removes a worker that has stopped all work. Its shards move immediately. This never fails.
    Close(WorkerId),
    /// As [for locks](crate::LockRequest::Watch). This never fails.
    Watch(Option<Duration>),
}

/// Shards.
impl Node {
    /// Adds a local worker to a group. [`Node::poll_shards`] reports its shards.
    ///
    /// ```
    /// # use muster_swim::doctest::*;
    /// # let (mut node, mut now) = founder()?;
    /// use muster_swim::{NewWorker, ShardOutput, ShardRequest, WorkerStart, WorkerUpdate};
    ///
    /// let new = NewWorker::new(Name::new("orders")?, 16);
    /// let worker = node.join_group(new, WorkerStart::New { nonce: 0x5eed }, now)?;
    /// drain(&mut node);
    /// let Some(ShardOutput::Update(_, update)) = node.poll_shards() else { panic!() };
    /// assert!(matches!(update, WorkerUpdate::Held { acquired, .. } if acquired.len() == 16));
    /// // The lease is renewed only while the program reads its notifications.
    /// node.request_shards(ShardRequest::NoteRead(worker), now)?;
    /// # drain(&mut node);
    /// node.request_shards(ShardRequest::Leave(worker), now)?;
    /// drain(&mut node);
    /// let Some(ShardOutput::Update(_, update)) = node.poll_shards() else { panic!() };
    /// let WorkerUpdate::Revoked { shards, .. } = update else { panic!() };
    /// # while node.poll_shards().is_some() {}
    /// node.request_shards(ShardRequest::Release(worker, &shards), now)?;
    /// drain(&mut node);
    /// assert_eq!(node.poll_shards(), Some(ShardOutput::Update(worker, WorkerUpdate::Left)));
    /// node.request_shards(ShardRequest::Close(worker), now)?;
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    pub fn join_group(
        &mut self,
        worker: NewWorker,
        start: WorkerStart<'_>,
        now: Time,
    ) -> Result<WorkerId, ShardError> {
        self.on_leases(now, |shards: &mut Shards, cx| match start {
            WorkerStart::New { nonce } => shards.join(worker, WorkerId(nonce), cx),
            WorkerStart::Resumed {
                secret,
                until,
                owned,
            } => shards.resume(worker, (secret, until), owned, cx),
        })
    }

    /// Applies a request; see the example of [`Node::join_group`].
    pub fn request_shards(
        &mut self,
        request: ShardRequest<'_>,
        now: Time,
    ) -> Result<(), ShardError> {
        self.on_leases(now, |shards: &mut Shards, cx| {
            match request {
                ShardRequest::NoteRead(worker) => shards.note_read(worker, cx),
                ShardRequest::Release(worker, released) => shards.release(worker, released, cx)?,
                ShardRequest::Fail(worker, failed) => shards.fail(worker, failed, cx)?,
                ShardRequest::Leave(worker) => shards.leave(worker, cx)?,
                ShardRequest::Close(worker) => shards.close(worker, cx),
                ShardRequest::Watch(pause) => shards.watch(pause, cx),
            }
            Ok(())
        })
    }

    /// Asks the coordinator about groups or shards. [`ShardOutput::Answer`] has the same ticket.
    ///
    /// ```
    /// # use muster_swim::doctest::*;
    /// # let (mut node, mut now) = founder()?;
    /// use muster_swim::{NewWorker, ShardAnswer, ShardDetail, ShardOutput};
    /// use muster_swim::{ShardQuery, WorkerStart};
    ///
    /// let group = Name::new("orders")?;
    /// node.join_group(NewWorker::new(group.clone(), 16), WorkerStart::New { nonce: 7 }, now)?;
    /// drain(&mut node);
    /// # while node.poll_shards().is_some() {}
    /// node.query_shards(ShardQuery::Shard(group, 7), ShardDetail::Owners, now);
    /// drain(&mut node);
    /// let Some(ShardOutput::Answer(_, answer)) = node.poll_shards() else { panic!() };
    /// let ShardAnswer::Table(table) = answer? else { panic!() };
    /// let owner = table.shards[0].state.owner().ok_or("no owner")?;
    /// assert_eq!((owner.member.as_str(), table.workers[0].shards), ("anna", 16));
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    pub fn query_shards(
        &mut self,
        query: ShardQuery,
        detail: ShardDetail,
        now: Time,
    ) -> ShardTicket {
        self.on_leases(now, |shards: &mut Shards, cx| {
            shards.query(query, detail, cx)
        })
    }

    /// The next output about shards. There is none unless shards are used. See the example of
    /// [`Node::join_group`].
    #[must_use]
    pub fn poll_shards(&mut self) -> Option<ShardOutput> {
        self.features.get_mut::<Shards>().poll()
    }

    /// What this node knows about shards; see the example of [`ShardView`].
    pub fn shards(&self) -> ShardView<'_> {
        ShardView(self.features.get())
    }
}

/// What a node knows about shards.
///
/// ```
/// # use muster_swim::doctest::*;
/// # let (node, _) = founder()?;
/// assert_eq!(node.shards().stats().owned, 0);
/// # Ok::<(), Box<dyn std::error::Error>>(())
/// ```
#[derive(Clone, Copy, Debug)]
pub struct ShardView<'a>(&'a Shards);

impl<'a> ShardView<'a> {
    /// The group of a local worker, and its given or generated name.
    pub fn worker_names(self, worker: WorkerId) -> Option<(&'a Name, &'a Name)> {
        self.0.names(worker)
    }

    /// Whether the watch still waits for the coordinator's initial state. Until that has arrived, a
    /// change may go unreported.
    pub fn is_starting_watch(self) -> bool {
        self.0.is_starting_watch()
    }

    /// On the coordinator, whether the owner that a change names has let its lease expire.
    pub fn has_expired(self, change: &ShardChange) -> bool {
        let first = change.shards.first().filter(|_| !change.is_owned);
        let cause = first.and_then(|shard| self.0.cause(&change.group, *shard, change.owner.token));
        cause.is_some_and(|cause| cause.is_none_or(|cause| cause == ShardCause::NotRenewed))
    }

    /// This member's figures.
    pub fn stats(self) -> ShardStats {
        self.0.stats()
    }
}
