//! The public methods for locks.

use std::time::Duration;

use crate::base::{Time, Token};
use crate::features::leases::{Failure, LeaseContext};
use crate::features::locks::{
    Deferral, LockAnswer, LockEnding, LockError, LockId, LockOptions, LockSecret, LockSteering,
    LockSuccession, LockTicket, LockUpdate, LockWaiter, Locks, LostCause, NewLock,
};
use crate::members::Name;
use crate::node::Node;

/// Locks.
impl Node {
    /// Requests an exclusive lock for a local program. [`Node::poll_lock`] reports the progress.
    ///
    /// ```
    /// # use muster_swim::doctest::*;
    /// # let (mut node, mut now) = founder()?;
    /// use muster_swim::{LockUpdate, NewLock};
    ///
    /// let name = Name::new("scheduler")?;
    /// let (app, value, timeout) = (None, "10.0.0.1:80".to_owned(), None);
    /// let lock = node.lock(NewLock { name, app, value, timeout }, now)?;
    /// drain(&mut node);
    /// let Some(LockUpdate::Held { until, .. }) = node.poll_lock() else { panic!() };
    /// assert!(until > now);
    /// // The lock is renewed only while the program reads its notifications.
    /// node.set_waiter_stalled(lock, false);
    /// node.note_lock_read(lock);
    /// node.unlock(lock, now);
    /// # drain(&mut node);
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    pub fn lock(&mut self, lock: NewLock, now: Time) -> Result<LockId, LockError> {
        self.lock_with(lock, LockOptions::default(), None, now)
    }

    /// Like [`Node::lock`], for a program that will [resume](Node::resume_lock) the lock if this
    /// node restarts. [`Node::leave`] does not release it. `nonce` must be unpredictable.
    pub fn lock_resumably(
        &mut self,
        lock: NewLock,
        nonce: u64,
        now: Time,
    ) -> Result<LockId, LockError> {
        self.lock_with(lock, LockOptions::default(), Some(nonce), now)
    }

    /// Like [`Node::lock`], or with a `nonce` like [`Node::lock_resumably`], with options.
    pub fn lock_with(
        &mut self,
        lock: NewLock,
        options: LockOptions,
        nonce: Option<u64>,
        now: Time,
    ) -> Result<LockId, LockError> {
        self.on_leases(now, |locks: &mut Locks, cx| {
            locks.holder.want((lock, options), nonce, cx)
        })
    }

    /// The secret of a [resumable](Node::lock_resumably) lock while it is held. It changes when the
    /// published value does, and may change with any renewal.
    pub fn lock_secret(&self, lock: LockId) -> Option<LockSecret> {
        self.features
            .get::<Locks>()
            .holder
            .secret(lock, &self.membership.me().name)
    }

    /// Resumes a lock that was held through an earlier node of the same name, with a lease that
    /// expires at `until`. The first notification is [`LockUpdate::Held`] with the same token, or
    /// [`LockUpdate::Lost`].
    ///
    /// The program must not have released the lock, or read that it was lost.
    pub fn resume_lock(
        &mut self,
        lock: NewLock,
        secret: LockSecret,
        until: Time,
        now: Time,
    ) -> Result<LockId, LockError> {
        self.resume_lock_with(lock, LockOptions::default(), (secret, until), now)
    }

    /// Like [`Node::resume_lock`], with the options of the first request.
    pub fn resume_lock_with(
        &mut self,
        lock: NewLock,
        options: LockOptions,
        (secret, until): (LockSecret, Time),
        now: Time,
    ) -> Result<LockId, LockError> {
        self.on_leases(now, |locks: &mut Locks, cx| {
            locks.holder.resume((lock, options), secret, until, cx)
        })
    }

    /// Records that the program has read the latest notification about its lock. See the example of
    /// [`Node::lock`].
    pub fn note_lock_read(&mut self, lock: LockId) {
        self.features.get_mut::<Locks>().holder.note_read(lock);
    }

    /// Records whether a waiting program has stopped reading. It is passed over meanwhile. See
    /// the example of [`Node::lock`].
    pub fn set_waiter_stalled(&mut self, lock: LockId, is_stalled: bool) {
        self.features
            .get_mut::<Locks>()
            .holder
            .set_stalled(lock, is_stalled);
    }

    /// Sends the changes of [`Node::set_waiter_stalled`] to the coordinator, which otherwise learns
    /// of them within five seconds.
    pub fn report_waiters(&mut self, now: Time) {
        self.on_leases(now, |locks: &mut Locks, cx| locks.holder.send_requests(cx));
    }

    /// Releases a lock, or withdraws the request for it. See the example of [`Node::lock`].
    pub fn unlock(&mut self, lock: LockId, now: Time) {
        self.on_leases(now, |locks: &mut Locks, cx| locks.holder.free(lock, cx));
    }

    /// The next notification for programs that request or watch locks. There are none unless locks
    /// are used. See the example of [`Node::lock`].
    #[must_use]
    pub fn poll_lock(&mut self) -> Option<LockUpdate> {
        self.features
            .get_mut::<Locks>()
            .poll_news(&mut self.shared.stats)
    }

    /// Looks up the holder of one lock, or of all known locks. Answered by
    /// [`Node::poll_lock_answer`].
    ///
    /// ```
    /// # use muster_swim::doctest::*;
    /// # let (mut node, mut now) = founder()?;
    /// use muster_swim::{LockAnswer, LockError, Token};
    ///
    /// let name = Name::new("scheduler")?;
    /// node.list_locks(Some(name.clone()), now);
    /// drain(&mut node);
    /// let (_, answer) = node.poll_lock_answer().ok_or("no answer")?;
    /// let LockAnswer::Locks(locks) = answer? else { panic!() };
    /// assert_eq!(locks[0].holder, None);
    ///
    /// node.publish_lock(name.clone(), Token(7), "10.0.0.1:80".to_owned(), now)?;
    /// drain(&mut node);
    /// let (_, answer) = node.poll_lock_answer().ok_or("no answer")?;
    /// assert_eq!(answer, Err(LockError::Stale(name.clone())));
    ///
    /// node.take_lock(name.clone(), None, now);
    /// drain(&mut node);
    /// let (_, answer) = node.poll_lock_answer().ok_or("no answer")?;
    /// assert_eq!(answer, Err(LockError::Free(name)));
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    pub fn list_locks(&mut self, name: Option<Name>, now: Time) -> LockTicket {
        self.on_leases(now, |locks: &mut Locks, cx| locks.operations.list(name, cx))
    }

    /// Lists the first waiters of a lock, in order. Answered by [`Node::poll_waiters`], or by
    /// [`Node::poll_succession`].
    ///
    /// ```
    /// # use muster_swim::doctest::*;
    /// # let (mut node, mut now) = founder()?;
    /// let ticket = node.list_waiters(Name::new("scheduler")?, now);
    /// drain(&mut node);
    /// assert_eq!(node.poll_waiters(), Some((ticket, Ok(vec![]))));
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    pub fn list_waiters(&mut self, name: Name, now: Time) -> LockTicket {
        self.on_leases(now, |locks: &mut Locks, cx| {
            locks.operations.list_waiters(name, cx)
        })
    }

    /// The next list of waiters. See the example of [`Node::list_waiters`].
    #[must_use]
    pub fn poll_waiters(&mut self) -> Option<(LockTicket, Result<Vec<LockWaiter>, LockError>)> {
        let (ticket, result) = self.poll_succession()?;
        Some((ticket, result.map(|of| of.waiters)))
    }

    /// Like [`Node::poll_waiters`], with the time that the holder needs to stop.
    #[must_use]
    pub fn poll_succession(&mut self) -> Option<(LockTicket, Result<LockSuccession, LockError>)> {
        self.features
            .get_mut::<Locks>()
            .operations
            .successions
            .pop_front()
    }

    /// Sets the value that the holder of a lock publishes. See the example of [`Node::list_locks`].
    pub fn publish_lock(
        &mut self,
        name: Name,
        token: Token,
        value: String,
        now: Time,
    ) -> Result<LockTicket, LockError> {
        self.on_leases(now, |locks: &mut Locks, cx| {
            locks.operations.publish(name, token, value, cx)
        })
    }

    /// Revokes a lock; with `token`, only from that holder. The next waiter acquires the lock once
    /// the holder has closed its request. See the example of [`Node::list_locks`].
    pub fn take_lock(&mut self, name: Name, token: Option<Token>, now: Time) -> LockTicket {
        self.steer_lock(name, LockSteering::Revoke(token), None, now)
    }

    /// Records why the holder with this token is about to give up its lock. For ten minutes, the
    /// waiters on its member then yield to all others.
    pub fn fail_lock(
        &mut self,
        name: Name,
        token: Token,
        failure: Failure,
        now: Time,
    ) -> LockTicket {
        self.on_leases(now, |locks: &mut Locks, cx| {
            locks.operations.fail((name, token), failure, cx)
        })
    }

    /// Like [`Node::fail_lock`], for a failure that has `lasted` this long and may still pass. If
    /// [`Node::poll_deferral`] answers with a reason, nothing is recorded, and the holder should
    /// keep its lock and ask again.
    pub fn propose_failover(
        &mut self,
        held: (Name, Token),
        failure: Failure,
        lasted: Duration,
        now: Time,
    ) -> LockTicket {
        self.on_leases(now, |locks: &mut Locks, cx| {
            locks
                .operations
                .propose_failover(held, (failure, lasted), cx)
        })
    }

    /// The next answer to [`Node::propose_failover`].
    #[must_use]
    pub fn poll_deferral(&mut self) -> Option<(LockTicket, Result<Option<Deferral>, LockError>)> {
        self.features
            .get_mut::<Locks>()
            .operations
            .deferrals
            .pop_front()
    }

    /// Defers every [proposed failover](Node::propose_failover) of a lock for this time, whoever
    /// holds it. Zero ends the pause. It fails with [`LockError::Free`] if the lock is neither held
    /// nor awaited.
    ///
    /// ```
    /// # use muster_swim::doctest::*;
    /// # let (mut node, mut now) = founder()?;
    /// let (name, hour) = (Name::new("db")?, std::time::Duration::from_secs(3600));
    /// let value = String::new();
    /// node.lock(muster_swim::NewLock { name: name.clone(), app: None, value, timeout: None },
    /// now)?; drain(&mut node); node.pause_lock(name.clone(), hour, now); drain(&mut node);
    /// assert_eq!(node.paused_locks(now), [(name, hour)]);
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    pub fn pause_lock(&mut self, name: Name, time: Duration, now: Time) -> LockTicket {
        self.steer_lock(name, LockSteering::Pause(time), None, now)
    }

    /// The [paused](Node::pause_lock) locks that this member knows of, each with the time that is
    /// left. A voter has all, and any member can [fetch](Node::fetch_pauses) them.
    pub fn paused_locks(&self, now: Time) -> Vec<(Name, Duration)> {
        self.features
            .get::<Locks>()
            .pauses
            .active(&self.replica, now)
    }

    /// Updates [`Node::paused_locks`] from the coordinator. Answered by [`Node::poll_lock_answer`].
    pub fn fetch_pauses(&mut self, now: Time) -> LockTicket {
        self.on_leases(now, |locks: &mut Locks, cx| {
            locks.operations.fetch_pauses(cx)
        })
    }

    /// Whether the lock of this request is among the [paused](Node::paused_locks) ones.
    pub fn is_lock_paused(&self, lock: LockId, now: Time) -> bool {
        self.features.get::<Locks>().is_paused(lock, now)
    }

    /// Whether this request is [ineligible](LockOptions::ineligible).
    pub fn is_lock_ineligible(&self, lock: LockId) -> bool {
        self.features.get::<Locks>().holder.is_ineligible(lock)
    }

    /// Asks the holder with this token to release its lock, and revokes it after `timeout`. The
    /// next holder is a waiter on `to`, or by default preferably on another member.
    ///
    /// It fails with [`LockError::Stale`] also if there is no such waiter.
    pub fn move_lock(
        &mut self,
        (name, token): (Name, Token),
        to: Option<Name>,
        timeout: Duration,
        now: Time,
    ) -> LockTicket {
        self.steer_lock(name, LockSteering::Move { token, to, timeout }, None, now)
    }

    /// Whether the program should release this lock, because it is [moved](Node::move_lock).
    pub fn is_lock_moving(&self, lock: LockId) -> bool {
        self.features.get::<Locks>().holder.is_moving(lock)
    }

    /// On the coordinator, the locks that have waiters and no holder, with the number of those
    /// waiters, sorted by name. Waiters on [drained](Node::drain_locks) members do not count, and
    /// neither does a lock that had a holder within the last second.
    ///
    /// ```
    /// # use muster_swim::doctest::*;
    /// # let (node, now) = founder()?;
    /// assert!(node.vacant_locks(now).is_empty());
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    pub fn vacant_locks(&self, now: Time) -> Vec<(Name, usize)> {
        self.features.get::<Locks>().coordinator.vacant(now)
    }

    /// On the coordinator, the held locks that have waiters, none of which is eligible, each with
    /// the member of each waiter. Waiters on drained members do not count.
    ///
    /// ```
    /// # use muster_swim::doctest::*;
    /// # let (node, now) = founder()?;
    /// assert!(node.locks_without_eligible_waiter(now).is_empty());
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    pub fn locks_without_eligible_waiter(&self, now: Time) -> Vec<(Name, Vec<Name>)> {
        self.features
            .get::<Locks>()
            .coordinator
            .without_eligible_waiter(now)
    }

    /// The failure or move that ended the holder with this token. It is known for the holders that
    /// a recent [change](LockUpdate::Changed), or the listing of a single lock, has named.
    pub fn lock_ending(&self, token: Token) -> Option<&LockEnding> {
        self.features.get::<Locks>().ending(token)
    }

    /// On the coordinator, how it has seen the holder with this token end. `None` if that holder
    /// has not reported to it, or ended long ago.
    ///
    /// ```
    /// # use muster_swim::doctest::*;
    /// # let (node, _) = founder()?;
    /// assert_eq!(node.lock_cause(&muster_swim::Name::new("db")?, muster_swim::Token(1)), None);
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    pub fn lock_cause(&self, name: &Name, token: Token) -> Option<LostCause> {
        self.features.get::<Locks>().coordinator.cause(name, token)
    }

    /// On the coordinator, whether a lock has a holder or is just changing hands.
    pub fn is_lock_in_use(&self, name: &Name, now: Time) -> bool {
        self.features
            .get::<Locks>()
            .coordinator
            .is_in_use(name, now)
    }

    /// On the coordinator, the fencing token of a lock's holder.
    pub fn lock_token(&self, name: &Name) -> Option<Token> {
        self.features.get::<Locks>().coordinator.token(name)
    }

    /// The held locks as the [watch](Node::watch_locks) knows them, once it has its initial state.
    pub fn watched_locks(&self) -> Option<impl Iterator<Item = crate::LockChange>> {
        self.features.get::<Locks>().watcher.watched()
    }

    /// [Drains](Node::set_draining) this member. Until that is undone, its locks also move to the
    /// waiters on other members, and its own waiters are passed over. A coordinator of a release
    /// before 0.4 ignores that.
    pub fn drain_locks(&mut self, now: Time) {
        self.set_draining(true, now);
        self.run_feature(|locks: &mut Locks, cx| {
            locks.holder.set_drained(true, &mut LeaseContext::new(cx))
        });
    }

    /// Whether this member's locks are [drained](Node::drain_locks).
    pub fn is_draining_locks(&self) -> bool {
        self.features.get::<Locks>().holder.is_drained()
    }

    /// Always `None`, because all supported releases know failures, moves and drained locks.
    pub fn member_without_moves(&mut self, _now: Time) -> Option<Name> {
        None
    }

    /// The next answer to a list, publish or revoke request. See the example of
    /// [`Node::list_locks`].
    #[must_use]
    pub fn poll_lock_answer(&mut self) -> Option<(LockTicket, Result<LockAnswer, LockError>)> {
        self.features
            .get_mut::<Locks>()
            .operations
            .answers
            .pop_front()
    }

    /// Enables or disables notifications about changes of lock holders.
    ///
    /// ```
    /// # use muster_swim::doctest::*;
    /// # let (mut node, mut now) = founder()?;
    /// use muster_swim::{LockUpdate, NewLock};
    ///
    /// node.watch_locks(true, now);
    /// drain(&mut node);
    /// let (name, value) = (Name::new("scheduler")?, String::new());
    /// node.lock(NewLock { name, app: None, value, timeout: None }, now)?;
    /// drain(&mut node);
    /// let mut changes = Vec::new();
    /// while let Some(news) = node.poll_lock() {
    ///     if let LockUpdate::Changed(change) = news {
    ///         changes.push(change);
    ///     }
    /// }
    /// assert!(changes[0].is_held);
    /// assert_eq!(changes[0].member.as_str(), "anna");
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    pub fn watch_locks(&mut self, is_wanted: bool, now: Time) {
        self.on_leases(now, |locks: &mut Locks, cx| {
            locks.watcher.watch(is_wanted, cx)
        });
    }

    /// Makes [`Node::watch_locks`] wait this long after each batch of changes, so that a busy lock
    /// costs little traffic. The coordinator keeps a limited number of changes meanwhile.
    ///
    /// Call [`Node::watch_locks`] afterwards. Changes that a pause has held back are then not
    /// reported, because they are no longer new.
    ///
    /// ```
    /// # use muster_swim::doctest::*;
    /// # let (mut node, mut now) = founder()?;
    /// node.pace_lock_watch(std::time::Duration::from_millis(250));
    /// node.watch_locks(true, now);
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    pub fn pace_lock_watch(&mut self, pause: Duration) {
        self.features.get_mut::<Locks>().watcher.pace_watch(pause);
    }
}
