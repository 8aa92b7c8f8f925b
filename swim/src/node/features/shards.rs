//! The public methods for shards.

use std::time::Duration;

use crate::base::{Binding, OfferId, Time, Token};
use crate::features::calls::ConsumerId;
use crate::features::leases::Failure;
use crate::features::locks::Locks;
use crate::features::shards::{
    NewWorker, ShardAnswer, ShardChange, ShardError, ShardQuery, ShardStats, ShardTicket, Shards,
    WorkerId, WorkerSecret, WorkerUpdate,
};
use crate::members::Name;
use crate::node::Node;

/// Shards.
impl Node {
    /// Adds a local worker to a group. [`Node::poll_worker`] reports its shards. `nonce` becomes
    /// its id, and must be unpredictable.
    ///
    /// ```
    /// # use muster_swim::doctest::*;
    /// # let (mut node, mut now) = founder()?;
    /// use muster_swim::{NewWorker, WorkerUpdate};
    ///
    /// let worker = node.join_group(NewWorker::new(Name::new("orders")?, 16), 0x5eed, now)?;
    /// drain(&mut node);
    /// let Some((_, WorkerUpdate::Held { acquired, .. })) = node.poll_worker() else { panic!() };
    /// assert_eq!(acquired.len(), 16);
    /// // The lease is renewed only while the program reads its notifications.
    /// node.note_worker_read(worker, now);
    /// # drain(&mut node);
    /// node.leave_group(worker, now)?;
    /// drain(&mut node);
    /// let Some((_, WorkerUpdate::Revoked { shards, .. })) = node.poll_worker() else { panic!() };
    /// # while node.poll_worker().is_some() {}
    /// node.release_shards(worker, &shards, now)?;
    /// drain(&mut node);
    /// assert_eq!(node.poll_worker(), Some((worker, WorkerUpdate::Left)));
    /// node.close_worker(worker, now);
    /// # drain(&mut node);
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    pub fn join_group(
        &mut self,
        worker: NewWorker,
        nonce: u64,
        now: Time,
    ) -> Result<WorkerId, ShardError> {
        self.on_leases(now, |shards: &mut Shards, cx| {
            shards.join(worker, WorkerId(nonce), cx)
        })
    }

    /// Resumes a worker of an earlier node of the same name, with its last secret, the end of its
    /// lease, and the shards that it has not released.
    ///
    /// The program must not have closed its request, or read a last notification.
    pub fn resume_worker(
        &mut self,
        worker: NewWorker,
        (secret, until): (&WorkerSecret, Time),
        owned: &[(u32, Token)],
        now: Time,
    ) -> Result<WorkerId, ShardError> {
        self.on_leases(now, |shards: &mut Shards, cx| {
            shards.resume(worker, (secret, until), owned, cx)
        })
    }

    /// The group of a local worker, and its given or generated name.
    pub fn worker_names(&self, worker: WorkerId) -> Option<(&Name, &Name)> {
        self.features.get::<Shards>().names(worker)
    }

    /// Records that a worker has read all its notifications. See the example of
    /// [`Node::join_group`].
    pub fn note_worker_read(&mut self, worker: WorkerId, now: Time) {
        self.on_leases(now, |shards: &mut Shards, cx| shards.note_read(worker, cx));
    }

    /// Records that a worker has stopped working on these shards. Repeating it is harmless. See the
    /// example of [`Node::join_group`].
    pub fn release_shards(
        &mut self,
        worker: WorkerId,
        released: &[(u32, Token)],
        now: Time,
    ) -> Result<(), ShardError> {
        self.on_leases(now, |shards: &mut Shards, cx| {
            shards.release(worker, released, cx)
        })
    }

    /// Like [`release_shards`](Node::release_shards), for shards whose work has failed. A shard
    /// that keeps failing goes to another worker.
    pub fn fail_shards(
        &mut self,
        worker: WorkerId,
        failed: Vec<(u32, Token, Failure)>,
        now: Time,
    ) -> Result<(), ShardError> {
        self.on_leases(now, |shards: &mut Shards, cx| {
            shards.fail(worker, failed, cx)
        })
    }

    /// Revokes all shards of a worker, which gets no more. See the example of [`Node::join_group`].
    pub fn leave_group(&mut self, worker: WorkerId, now: Time) -> Result<(), ShardError> {
        self.on_leases(now, |shards: &mut Shards, cx| shards.leave(worker, cx))
    }

    /// Removes a worker that has stopped all work. Its shards move immediately. See the example of
    /// [`Node::join_group`].
    pub fn close_worker(&mut self, worker: WorkerId, now: Time) {
        self.on_leases(now, |shards: &mut Shards, cx| shards.close(worker, cx));
    }

    /// The next notification for a local worker. There are none unless shards are used. See the
    /// example of [`Node::join_group`].
    #[must_use]
    pub fn poll_worker(&mut self) -> Option<(WorkerId, WorkerUpdate)> {
        self.features.get_mut::<Shards>().poll_update()
    }

    /// Like [`Node::attend`], for the calls to a worker's shards, or to one of them.
    pub fn attend_shards(
        &mut self,
        topic: &Name,
        (worker, shard): (WorkerId, Option<u32>),
        room: usize,
        now: Time,
    ) -> ConsumerId {
        let whole = Binding::Worker(worker.0);
        let binding = shard.map_or(whole, |shard| Binding::Shard(worker.0, shard));
        self.on_calls(now, |calls, cx| calls.attend((topic, binding), room, cx))
    }

    /// The shard to which an offered call is addressed.
    pub fn called_shard(&self, offer: OfferId) -> Option<u32> {
        self.features.called_shard(offer)
    }

    /// Asks the coordinator about groups or shards. Answered by [`Node::poll_shard_answer`].
    ///
    /// ```
    /// # use muster_swim::doctest::*;
    /// # let (mut node, mut now) = founder()?;
    /// use muster_swim::{NewWorker, ShardAnswer, ShardQuery};
    ///
    /// let group = Name::new("orders")?;
    /// node.join_group(NewWorker::new(group.clone(), 16), 0x5eed, now)?;
    /// drain(&mut node);
    /// node.query_shards(ShardQuery::Shard(group, 7), now);
    /// drain(&mut node);
    /// let (_, answer) = node.poll_shard_answer().ok_or("no answer")?;
    /// let ShardAnswer::Table(table) = answer? else { panic!() };
    /// let owner = table.shards[0].state.owner().ok_or("no owner")?;
    /// assert_eq!((owner.member.as_str(), table.workers[0].shards), ("anna", 16));
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    pub fn query_shards(&mut self, query: ShardQuery, now: Time) -> ShardTicket {
        self.on_leases(now, |shards: &mut Shards, cx| {
            shards.query(query, false, cx)
        })
    }

    /// Like [`query_shards`](Node::query_shards), but also asks which shards are failing.
    pub fn inspect_shards(&mut self, query: ShardQuery, now: Time) -> ShardTicket {
        self.on_leases(now, |shards: &mut Shards, cx| shards.query(query, true, cx))
    }

    /// The next answer to a query. See the example of [`Node::query_shards`].
    #[must_use]
    pub fn poll_shard_answer(&mut self) -> Option<(ShardTicket, Result<ShardAnswer, ShardError>)> {
        self.features.get_mut::<Shards>().poll_answer()
    }

    /// Enables or disables notifications about changes of shard owners.
    ///
    /// ```
    /// # use muster_swim::doctest::*;
    /// # let (mut node, mut now) = founder()?;
    /// node.watch_shards(true, now);
    /// drain(&mut node);
    /// node.join_group(muster_swim::NewWorker::new(Name::new("orders")?, 3), 0x5eed, now)?;
    /// drain(&mut node);
    /// let change = node.poll_shard_change().ok_or("no change")?;
    /// assert_eq!((change.is_owned, change.shards), (true, vec![0, 1, 2]));
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    pub fn watch_shards(&mut self, is_wanted: bool, now: Time) {
        self.on_leases(now, |shards: &mut Shards, cx| shards.watch(is_wanted, cx));
    }

    /// The same for shards; see the example of [`Node::pace_lock_watch`].
    pub fn pace_shard_watch(&mut self, pause: Duration) {
        self.features.get_mut::<Shards>().pace_watch(pause);
    }

    /// Whether [`Node::watch_locks`] or [`Node::watch_shards`] still waits for the coordinator's
    /// initial state. Until that has arrived, a change may go unreported.
    ///
    /// ```
    /// # use muster_swim::doctest::*;
    /// # let (mut node, mut now) = founder()?;
    /// node.watch_locks(true, now);
    /// drain(&mut node);
    /// assert!(!node.is_starting_watch(), "this member is the coordinator");
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    pub fn is_starting_watch(&self) -> bool {
        self.features.get::<Locks>().watcher.is_starting_watch()
            || self.features.get::<Shards>().is_starting_watch()
    }

    /// On the coordinator, whether the owner that a change names has let its lease expire.
    pub fn has_shard_expired(&self, change: &ShardChange) -> bool {
        let first = change.shards.first().filter(|_| !change.is_owned);
        let shards = self.features.get::<Shards>();
        let cause = first.and_then(|shard| shards.cause(&change.group, *shard, change.owner.token));
        cause.is_some_and(|cause| cause.is_none_or(|cause| cause == crate::ShardCause::NotRenewed))
    }

    /// The next change of shard owners. See the example of [`Node::watch_shards`].
    #[must_use]
    pub fn poll_shard_change(&mut self) -> Option<ShardChange> {
        self.features.get_mut::<Shards>().poll_change()
    }

    /// This member's figures about shards.
    ///
    /// ```
    /// # use muster_swim::doctest::*;
    /// # let (node, _) = founder()?;
    /// assert_eq!(node.shard_stats().owned, 0);
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    pub fn shard_stats(&self) -> ShardStats {
        self.features.get::<Shards>().stats()
    }
}
