//! The public methods of calls, and of the features that are built on them.

use std::time::Duration;

use super::Node;
use crate::base::{Binding, OfferId, Time, Token};
use crate::features::calls::{
    self, CallError, CallId, CallUpdate, Calls, ConsumerId, NewCall, OfferError,
};
use crate::features::feature::{self, Feature};
use crate::features::latency::{Latency, LatencyRow, LatencyTicket};
use crate::features::leases::{Failure, LeaseContext};
use crate::features::ledgers::{
    LedgerAnswer, LedgerError, LedgerHistory, LedgerPick, LedgerTicket, Ledgers, NewLedger,
};
use crate::features::locks::{
    LockAnswer, LockEnding, LockError, LockId, LockSecret, LockTicket, LockUpdate, LockWaiter,
    Locks, NewLock,
};
use crate::features::records::{RecordsExchange, RecordsMessage};
use crate::features::services::{CatalogState, Listing, Services};
use crate::features::shards::{
    NewWorker, ShardAnswer, ShardChange, ShardError, ShardQuery, ShardStats, ShardTicket, Shards,
    WorkerId, WorkerSecret, WorkerUpdate,
};
use crate::members::{AppError, AppHealth, Attachment, Name, ServiceError};
use crate::protocol::membership::{CheckResult, Registration};

impl Node {
    fn on_calls<T>(
        &mut self,
        now: Time,
        command: impl FnOnce(&mut Calls, &mut calls::CallContext<'_>) -> T,
    ) -> T {
        self.enter(now);
        step!(self.features.calls(command))
    }

    fn on_leases<F: Feature, T>(
        &mut self,
        now: Time,
        command: impl FnOnce(&mut F, &mut LeaseContext<'_>) -> T,
    ) -> T {
        self.on_feature(now, |of, cx| command(of, &mut LeaseContext::new(cx)))
    }

    fn on_feature<F: Feature, T>(
        &mut self,
        now: Time,
        command: impl FnOnce(&mut F, &mut feature::FeatureContext<'_>) -> T,
    ) -> T {
        self.enter(now);
        self.run_feature(command)
    }

    /// Continues a command that has already entered the node.
    fn run_feature<F: Feature, T>(
        &mut self,
        command: impl FnOnce(&mut F, &mut feature::FeatureContext<'_>) -> T,
    ) -> T {
        step!(self.features.command(command, &self.versions))
    }
}

/// Calls.
impl Node {
    /// Calls one or more members. [`Node::poll_call`] returns the outcome, at the latest at the
    /// deadline.
    ///
    /// ```
    /// # use muster_swim::doctest::*;
    /// # let (mut node, mut now) = founder()?;
    /// use muster_swim::{CallUpdate, CallOutcome, NewCall, NotDone, Target};
    ///
    /// let call = NewCall {
    ///     target: Target::Coordinator,
    ///     topic: Name::new("greet")?,
    ///     body: b"hello".to_vec(),
    ///     deadline: std::time::Duration::from_secs(5),
    ///     instance: None,
    ///     key: None,
    ///     redeliver: false,
    ///     answers: true,
    /// };
    /// let id = node.call(call, now)?;
    /// drain(&mut node);
    /// // The topic has no consumer.
    /// let Some(CallUpdate::Told { call, outcome, .. }) = node.poll_call() else { panic!() };
    /// assert_eq!((call, outcome), (id, CallOutcome::NotDone(NotDone::NoConsumer)));
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    pub fn call(&mut self, call: NewCall, now: Time) -> Result<CallId, CallError> {
        self.on_calls(now, |calls, cx| calls.call(call, cx))
    }

    /// Cancels a call. Where it has not begun yet, it never will.
    ///
    /// ```
    /// # use muster_swim::doctest::*;
    /// # let (mut node, mut now) = founder()?;
    /// # use muster_swim::{NewCall, Target};
    /// # let topic = Name::new("greet")?;
    /// # let call = NewCall {
    /// #     target: Target::Coordinator,
    /// #     topic: topic.clone(),
    /// #     body: b"hello".to_vec(),
    /// #     deadline: std::time::Duration::from_secs(5),
    /// #     instance: None,
    /// #     key: None,
    /// #     redeliver: false,
    /// #     answers: true,
    /// # };
    /// use muster_swim::{CallUpdate, OfferError};
    ///
    /// node.attend(&topic, 1, now);
    /// drain(&mut node);
    /// let id = node.call(call, now)?;
    /// drain(&mut node);
    /// let Some(CallUpdate::Offered { offer, .. }) = node.poll_call() else { panic!() };
    /// node.give_up_call(id, now);
    /// drain(&mut node);
    /// assert_eq!(node.begin_call(offer.id, now), Err(OfferError::Gone));
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    pub fn give_up_call(&mut self, call: CallId, now: Time) {
        self.on_calls(now, |calls, cx| calls.give_up(call, cx));
    }

    /// Registers a local consumer for a topic, which handles up to `room` calls at a time.
    ///
    /// In this example a member calls itself, so it sees both sides:
    ///
    /// ```
    /// # use muster_swim::doctest::*;
    /// # let (mut node, mut now) = founder()?;
    /// # use muster_swim::{CallUpdate, CallOutcome, NewCall, Target};
    /// # let topic = Name::new("greet")?;
    /// node.attend(&topic, 1, now);
    /// drain(&mut node);
    /// # let call = NewCall {
    /// #     target: Target::Coordinator,
    /// #     topic,
    /// #     body: b"hello".to_vec(),
    /// #     deadline: std::time::Duration::from_secs(5),
    /// #     instance: None,
    /// #     key: None,
    /// #     redeliver: false,
    /// #     answers: true,
    /// # };
    /// node.call(call, now)?;
    /// drain(&mut node);
    /// # let mut told = None;
    /// while let Some(news) = node.poll_call() {
    ///     match news {
    ///         CallUpdate::Offered { offer, .. } => node.begin_call(offer.id, now)?,
    ///         CallUpdate::Begun { offer, may: true } => node.answer_call(offer, 0, vec![], now)?,
    ///         CallUpdate::Told { outcome, .. } => told = Some(outcome),
    ///         CallUpdate::Begun { .. } | CallUpdate::Over { .. } => {}
    ///     }
    ///     drain(&mut node);
    /// }
    /// assert_eq!(told, Some(CallOutcome::Answered { status: 0, body: vec![] }));
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    pub fn attend(&mut self, topic: &Name, room: usize, now: Time) -> ConsumerId {
        self.on_calls(now, |calls, cx| {
            calls.attend((topic, Binding::Member), room, cx)
        })
    }

    /// Removes a consumer. The calls that it had begun get an unknown outcome.
    ///
    /// ```
    /// # use muster_swim::doctest::*;
    /// # let (mut node, mut now) = founder()?;
    /// # use muster_swim::{NewCall, Target};
    /// # let topic = Name::new("greet")?;
    /// # let call = NewCall {
    /// #     target: Target::Coordinator,
    /// #     topic: topic.clone(),
    /// #     body: b"hello".to_vec(),
    /// #     deadline: std::time::Duration::from_secs(5),
    /// #     instance: None,
    /// #     key: None,
    /// #     redeliver: false,
    /// #     answers: true,
    /// # };
    /// use muster_swim::{CallUpdate, CallOutcome, Unknown};
    ///
    /// let consumer = node.attend(&topic, 1, now);
    /// drain(&mut node);
    /// node.call(call, now)?;
    /// drain(&mut node);
    /// let mut told = None;
    /// while let Some(news) = node.poll_call() {
    ///     match news {
    ///         CallUpdate::Offered { offer, .. } => node.begin_call(offer.id, now)?,
    ///         // The consumer dies before it answers.
    ///         CallUpdate::Begun { .. } => node.dismiss(consumer, now),
    ///         CallUpdate::Told { outcome, .. } => told = Some(outcome),
    ///         CallUpdate::Over { .. } => {}
    ///     }
    ///     drain(&mut node);
    /// }
    /// assert_eq!(told, Some(CallOutcome::Unknown(Unknown::ConsumerGone)));
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    pub fn dismiss(&mut self, consumer: ConsumerId, now: Time) {
        self.on_calls(now, |calls, cx| calls.dismiss(consumer, cx));
    }

    /// Asks to begin an offered call. The consumer may act once [`CallUpdate::Begun`] allows it.
    /// See the example of [`Node::attend`].
    pub fn begin_call(&mut self, offer: OfferId, now: Time) -> Result<(), OfferError> {
        self.on_calls(now, |calls, cx| calls.begin_offer(offer, cx))
    }

    /// Undoes [`Node::begin_call`], so that the call is only offered again. It must be certain that
    /// the consumer has not acted on it, and that it will not without another `begin_call`.
    pub fn undo_begin_call(&mut self, offer: OfferId, now: Time) {
        self.on_calls(now, |calls, cx| calls.undo_begin(offer, cx));
    }

    /// Answers a call that has begun. Status 0 means success. See the example of [`Node::attend`].
    pub fn answer_call(
        &mut self,
        offer: OfferId,
        status: u8,
        body: Vec<u8>,
        now: Time,
    ) -> Result<(), OfferError> {
        self.on_calls(now, |calls, cx| calls.answer_offer(offer, status, body, cx))
    }

    /// The next notification for local callers and consumers. There are none unless calls are used.
    /// See the example of [`Node::attend`].
    #[must_use]
    pub fn poll_call(&mut self) -> Option<CallUpdate> {
        deliver!(self.features.poll_call())
    }
}

/// Ledgers.
impl Node {
    /// Writes a local program's work in progress, so that it can be read after the program dies.
    /// The write is complete when [`Node::poll_ledger`] answers it: the requested number of other
    /// members then hold a copy.
    ///
    /// ```
    /// # use muster_swim::doctest::*;
    /// # let (mut node, mut now) = founder()?;
    /// use muster_swim::{LedgerAnswer, NewLedger};
    ///
    /// let ledger = NewLedger {
    ///     name: Name::new("web")?,
    ///     body: b"jobs 4711 4712".to_vec(),
    ///     copies: 2,
    ///     instance: None,
    ///     attachment: None,
    /// };
    /// let ticket = node.write_ledger(ledger, now)?;
    /// drain(&mut node);
    /// // There is no other member to hold a copy.
    /// let (answered, answer) = node.poll_ledger().ok_or("no answer")?;
    /// assert_eq!(answered, ticket);
    /// assert!(matches!(answer?, LedgerAnswer::Written { copies: 0, .. }));
    /// assert!(node.has_ledger_without_app("web"));
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    pub fn write_ledger(
        &mut self,
        ledger: NewLedger,
        now: Time,
    ) -> Result<LedgerTicket, LedgerError> {
        self.on_feature(now, |ledgers: &mut Ledgers, cx| ledgers.write(ledger, cx))
    }

    /// Lists all orphaned ledgers.
    pub fn list_ledgers(&mut self, now: Time) -> LedgerTicket {
        self.on_feature(now, |ledgers: &mut Ledgers, cx| ledgers.list(cx))
    }

    /// Reads a member's last write. If the writer is gone, this closes the ledger.
    ///
    /// ```
    /// # use muster_swim::doctest::*;
    /// # let (mut node, mut now) = founder()?;
    /// use muster_swim::{LedgerError, LedgerPick};
    ///
    /// let (member, name) = (Name::new("anna")?, Name::new("web")?);
    /// let pick = LedgerPick { member, name, instance: None, attachment: None };
    /// node.read_ledger(pick, now);
    /// drain(&mut node);
    /// let (_, answer) = node.poll_ledger().ok_or("no answer")?;
    /// assert!(matches!(answer, Err(LedgerError::None { .. })));
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    pub fn read_ledger(&mut self, pick: LedgerPick, now: Time) -> LedgerTicket {
        self.on_feature(now, |ledgers: &mut Ledgers, cx| ledgers.read(pick, cx))
    }

    /// Deletes a ledger from all its holders, after its work has been taken over.
    pub fn drop_ledger(&mut self, pick: LedgerPick, now: Time) -> LedgerTicket {
        self.on_feature(now, |ledgers: &mut Ledgers, cx| ledgers.delete(pick, cx))
    }

    /// Attaches an app that was attached before the agent restarted, with the health that it had.
    /// It keeps its ledger unless a taker was first; then its writes fail with
    /// [`LedgerError::Closed`]. `history` is the last one from [`Node::ledger_history`].
    ///
    /// ```
    /// # use muster_swim::doctest::*;
    /// # let (mut node, mut now) = founder()?;
    /// use muster_swim::{AppHealth, LedgerHistory};
    ///
    /// let mut history = LedgerHistory::default();
    /// history.is_closed = true;
    /// node.resume_app("web", AppHealth::Failing, "no database", history, now)?;
    /// drain(&mut node);
    /// assert!(node.ledger_history("web").is_some_and(|history| history.is_closed));
    /// node.reserve_ledgers(std::time::Duration::from_secs(10), now);
    /// drain(&mut node);
    /// node.leave(now);
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    pub fn resume_app(
        &mut self,
        app: &str,
        health: AppHealth,
        note: &str,
        history: LedgerHistory,
        now: Time,
    ) -> Result<Attachment, AppError> {
        self.enter(now);
        let attachment = step!(self.membership.attach(app, health, note))?;
        self.run_feature(|ledgers: &mut Ledgers, cx| ledgers.resume(app, history, cx));
        Ok(attachment)
    }

    /// What an attached app must present to [`Node::resume_app`], which has an example. It changes
    /// while the app runs.
    pub fn ledger_history(&self, app: &str) -> Option<LedgerHistory> {
        self.features
            .get::<Ledgers>()
            .history(self.membership.me(), app)
    }

    /// Whether this instance has a ledger with this name that belongs to no app. That is so from
    /// its first write until it is deleted; see the example of [`Node::write_ledger`].
    pub fn has_ledger_without_app(&self, name: &str) -> bool {
        self.features.get::<Ledgers>().has_own_without_app(name)
    }

    /// Withholds the ledgers of the attached apps from takers until `grace` after this instance has
    /// ended. Call it before [`Node::leave`]; see the example of [`Node::resume_app`].
    pub fn reserve_ledgers(&mut self, grace: Duration, now: Time) {
        self.on_feature(now, |ledgers: &mut Ledgers, cx| {
            ledgers.reserve_own(grace, cx)
        });
    }

    /// The next answer to a ledger request. There are none unless ledgers are used.
    #[must_use]
    pub fn poll_ledger(&mut self) -> Option<(LedgerTicket, Result<LedgerAnswer, LedgerError>)> {
        self.features
            .get_mut::<Ledgers>()
            .poll_answer(&mut self.shared.stats)
    }
}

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
    /// node.note_lock_read(lock);
    /// node.unlock(lock, now);
    /// # drain(&mut node);
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    pub fn lock(&mut self, lock: NewLock, now: Time) -> Result<LockId, LockError> {
        self.on_leases(now, |locks: &mut Locks, cx| locks.want(lock, None, cx))
    }

    /// Like [`Node::lock`], for a program that will [resume](Node::resume_lock) the lock if this
    /// node restarts. [`Node::leave`] does not release it. `nonce` must be unpredictable.
    pub fn lock_resumably(
        &mut self,
        lock: NewLock,
        nonce: u64,
        now: Time,
    ) -> Result<LockId, LockError> {
        self.on_leases(now, |locks: &mut Locks, cx| {
            locks.want(lock, Some(nonce), cx)
        })
    }

    /// The secret of a [resumable](Node::lock_resumably) lock while it is held. It changes when the
    /// published value does.
    pub fn lock_secret(&self, lock: LockId) -> Option<LockSecret> {
        self.features
            .get::<Locks>()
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
        self.on_leases(now, |locks: &mut Locks, cx| {
            locks.resume(lock, secret, until, cx)
        })
    }

    /// Records that the program has read the latest notification about its lock. See the example of
    /// [`Node::lock`].
    pub fn note_lock_read(&mut self, lock: LockId) {
        self.features.get_mut::<Locks>().note_read(lock);
    }

    /// Releases a lock, or withdraws the request for it. See the example of [`Node::lock`].
    pub fn unlock(&mut self, lock: LockId, now: Time) {
        self.on_leases(now, |locks: &mut Locks, cx| locks.free(lock, cx));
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
        self.on_leases(now, |locks: &mut Locks, cx| locks.list(name, cx))
    }

    /// Lists the first waiters of a lock, in order. Answered by [`Node::poll_waiters`].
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
        self.on_leases(now, |locks: &mut Locks, cx| locks.list_waiters(name, cx))
    }

    /// The next list of waiters. See the example of [`Node::list_waiters`].
    #[must_use]
    pub fn poll_waiters(&mut self) -> Option<(LockTicket, Result<Vec<LockWaiter>, LockError>)> {
        self.features.get_mut::<Locks>().poll_waiters()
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
            locks.publish(name, token, value, cx)
        })
    }

    /// Revokes a lock; with `token`, only from that holder. The next waiter acquires the lock once
    /// the holder has closed its request. See the example of [`Node::list_locks`].
    pub fn take_lock(&mut self, name: Name, token: Option<Token>, now: Time) -> LockTicket {
        self.on_leases(now, |locks: &mut Locks, cx| locks.take(name, token, cx))
    }

    /// Records why the holder with this token is about to give up its lock. For ten minutes, the
    /// waiters on its member then yield to all others. It requires a coordinator of release 0.4.
    pub fn fail_lock(
        &mut self,
        name: Name,
        token: Token,
        failure: Failure,
        now: Time,
    ) -> LockTicket {
        self.on_leases(now, |locks: &mut Locks, cx| {
            locks.fail((name, token), failure, cx)
        })
    }

    /// Asks the holder with this token to release its lock, and revokes it after `timeout`. The
    /// next holder is a waiter on `to`, or by default preferably on another member.
    ///
    /// It fails with [`LockError::Stale`] also if there is no such waiter, and requires a
    /// coordinator of release 0.4.
    pub fn move_lock(
        &mut self,
        (name, token): (Name, Token),
        to: Option<Name>,
        timeout: Duration,
        now: Time,
    ) -> LockTicket {
        self.on_leases(now, |locks: &mut Locks, cx| {
            locks.move_lock((name, token), (to, timeout), cx)
        })
    }

    /// Whether the program should release this lock, because it is [moved](Node::move_lock).
    pub fn is_lock_moving(&self, lock: LockId) -> bool {
        self.features.get::<Locks>().is_moving(lock)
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
        self.features.get::<Locks>().vacant(now)
    }

    /// The failure or move that ended the holder with this token. It is known for the holders that
    /// a recent [change](LockUpdate::Changed), or the listing of a single lock, has named.
    pub fn lock_ending(&self, token: Token) -> Option<&LockEnding> {
        self.features.get::<Locks>().ending(token)
    }

    /// [Drains](Node::set_draining) this member. Until that is undone, its locks also move to the
    /// waiters on other members, and its own waiters are passed over. A coordinator of a release
    /// before 0.4 ignores that.
    pub fn drain_locks(&mut self, now: Time) {
        self.set_draining(true, now);
        self.run_feature(|locks: &mut Locks, cx| {
            locks.set_drained(true, &mut LeaseContext::new(cx))
        });
    }

    /// Whether this member's locks are [drained](Node::drain_locks).
    pub fn is_draining_locks(&self) -> bool {
        self.features.get::<Locks>().is_drained()
    }

    /// This member or the coordinator, if it is too old for failures, moves and drained locks.
    pub fn member_without_moves(&mut self, now: Time) -> Option<Name> {
        self.on_leases(now, |_: &mut Locks, cx| cx.member_before_failures())
    }

    /// The next answer to a list, publish or revoke request. See the example of
    /// [`Node::list_locks`].
    #[must_use]
    pub fn poll_lock_answer(&mut self) -> Option<(LockTicket, Result<LockAnswer, LockError>)> {
        self.features.get_mut::<Locks>().poll_answer()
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
        self.on_leases(now, |locks: &mut Locks, cx| locks.watch(is_wanted, cx));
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
        self.features.get_mut::<Locks>().pace_watch(pause);
    }
}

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
    /// that keeps failing goes to another worker, unless the coordinator's release is before 0.4.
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
        self.features.get::<Locks>().is_starting_watch()
            || self.features.get::<Shards>().is_starting_watch()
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

/// Latency.
impl Node {
    /// Has these members measure their round-trip times to each other. Only the first
    /// [`LATENCY_MEMBERS`](crate::limits::LATENCY_MEMBERS) are used. [`Node::poll_latency`] returns
    /// one row for each, within three seconds.
    ///
    /// ```
    /// # use muster_swim::doctest::*;
    /// # let (mut node, mut now) = founder()?;
    /// use muster_swim::LatencyRow;
    ///
    /// let ticket = node.measure_latency(&[Name::new("anna")?], now);
    /// drain(&mut node);
    /// assert_eq!(node.poll_latency(), Some((ticket, vec![LatencyRow::Measured(vec![None])])));
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    pub fn measure_latency(&mut self, members: &[Name], now: Time) -> LatencyTicket {
        self.on_feature(now, |latency: &mut Latency, cx| {
            latency.collect(members, cx)
        })
    }

    /// The next finished measurement. See the example of [`Node::measure_latency`].
    #[must_use]
    pub fn poll_latency(&mut self) -> Option<(LatencyTicket, Vec<LatencyRow>)> {
        self.features.get_mut::<Latency>().poll_result()
    }
}

/// This member's services.
impl Node {
    /// Attaches an app that is an endpoint of a service. It ends like any other app. `ledger` is
    /// set if the app ran before this agent restarted, as for [`Node::resume_app`].
    ///
    /// ```
    /// # use muster_swim::doctest::*;
    /// # let (mut node, mut now) = founder()?;
    /// use muster_swim::{CheckResult, Registration, Service, Thresholds};
    ///
    /// let mut registration = Registration::new(Service::new("web", 8080));
    /// registration.check = Some(Thresholds { failures: 1, successes: 1 });
    /// let attachment = node.attach_service("web-1", &registration, None, now)?;
    /// drain(&mut node);
    /// let is_listed =
    ///     |node: &Node| node.service("web").is_some_and(|web| web.endpoints[0].is_listed);
    /// assert!(!is_listed(&node));
    /// node.report_check("web-1", attachment, &CheckResult::Passed, now)?;
    /// assert!(is_listed(&node));
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    pub fn attach_service(
        &mut self,
        app: &str,
        registration: &Registration,
        ledger: Option<LedgerHistory>,
        now: Time,
    ) -> Result<Attachment, ServiceError> {
        self.enter(now);
        let attachment = step!(self.membership.attach_service(app, registration))?;
        if let Some(history) = ledger {
            self.run_feature(|ledgers: &mut Ledgers, cx| ledgers.resume(app, history, cx));
        }
        Ok(attachment)
    }

    /// Replaces the definition and the thresholds of a service. It keeps its health, unless its
    /// address or port changes.
    pub fn update_service(
        &mut self,
        app: &str,
        registration: &Registration,
        now: Time,
    ) -> Result<(), ServiceError> {
        self.enter(now);
        step!(self.membership.update_service(app, registration))
    }

    /// The registration of one of this member's services, with its current report and drain state.
    pub fn registration(&self, app: &str) -> Option<Registration> {
        self.membership.registration(app)
    }

    /// The health and note that one of this member's services has reported itself, and whether it
    /// is being drained. Its app is shown with the combination of these and its check.
    pub fn own_report(&self, app: &str) -> Option<(AppHealth, &str, bool)> {
        self.membership.own_report(app)
    }

    /// Records one result of a service's check. Nothing is sent unless its state changes.
    pub fn report_check(
        &mut self,
        app: &str,
        attachment: Attachment,
        result: &CheckResult,
        now: Time,
    ) -> Result<(), ServiceError> {
        self.enter(now);
        step!(self.membership.report_check(app, attachment, result))
    }

    /// Unlists one of this member's endpoints, or lists it again.
    pub fn drain_app(
        &mut self,
        app: &str,
        is_draining: bool,
        now: Time,
    ) -> Result<(), ServiceError> {
        self.enter(now);
        step!(self.membership.drain_app(app, is_draining))
    }

    /// Unlists all present and future endpoints of this member and moves its workers' shards away,
    /// or undoes that.
    pub fn set_draining(&mut self, is_draining: bool, now: Time) {
        self.enter(now);
        step!(self.membership.set_draining(is_draining));
        self.run_feature(|shards: &mut Shards, cx| {
            shards.set_drained(is_draining, &mut LeaseContext::new(cx));
        });
        if !is_draining {
            self.run_feature(|of: &mut Locks, cx| {
                of.set_drained(false, &mut LeaseContext::new(cx))
            });
        }
    }

    /// Whether this member is being drained.
    pub fn is_draining(&self) -> bool {
        self.membership.is_draining()
    }

    /// Sets how long this member's endpoints keep their state if this instance ends while its host
    /// stays up. The default is zero. [`Node::retire`] always unlists them immediately.
    pub fn set_restart_grace(&mut self, grace: Duration, now: Time) {
        self.enter(now);
        step!(self.membership.set_grace(grace));
    }
}

/// The services of all members.
impl Node {
    /// Starts to synchronize the catalog, and to report its changes. An empty answer is not trusted
    /// for `grace` after the cluster forms or regains its quorum. Call it again to change that.
    pub fn open_catalog(&mut self, grace: Duration, now: Time) {
        self.enter(now);
        self.run_feature(|services: &mut Services, cx| services.open(grace, cx));
    }

    /// Whether [`Node::service`] can be trusted.
    pub fn catalog_state(&self) -> CatalogState {
        self.features.get::<Services>().state()
    }

    /// The known services, sorted. One stays known for an hour after its last endpoint.
    pub fn service_names(&self) -> impl Iterator<Item = &str> {
        self.features.get::<Services>().names()
    }

    /// The endpoints of a known service, from the local copy.
    pub fn service(&self, name: &str) -> Option<Listing> {
        self.features.get::<Services>().listing(name)
    }

    /// The next service that has changed or was forgotten. Each is queued at most once, so the
    /// draining rule does not apply.
    #[must_use]
    pub fn poll_service_change(&mut self) -> Option<String> {
        self.features.get_mut::<Services>().poll_change()
    }
}

/// The exchange of stored history between agents.
impl Node {
    /// Sends a request for stored history to a member. [`Node::poll_records`] returns its response.
    ///
    /// ```
    /// # use muster_swim::doctest::*;
    /// # let (mut node, mut now) = founder()?;
    /// use muster_swim::RecordsMessage;
    ///
    /// let anna = Name::new("anna")?;
    /// node.request_records(&anna, b"all".to_vec(), now);
    /// drain(&mut node);
    /// let Some(RecordsMessage::Request(from, _)) = node.poll_records() else {
    ///     return Err("no request".into());
    /// };
    /// node.send_records(from, b"none".to_vec(), now);
    /// drain(&mut node);
    /// let response = RecordsMessage::Response(anna, Some(b"none".to_vec()));
    /// assert_eq!(node.poll_records(), Some(response));
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    pub fn request_records(&mut self, to: &Name, body: Vec<u8>, now: Time) {
        self.on_feature(now, |of: &mut RecordsExchange, cx| of.request(to, body, cx));
    }

    /// Responds to a request; see the example of [`Node::request_records`].
    pub fn send_records(&mut self, to: OfferId, body: Vec<u8>, now: Time) {
        self.on_feature(now, |_: &mut RecordsExchange, cx| cx.respond(to, body));
    }

    /// The next request or response; see the example of [`Node::request_records`].
    #[must_use]
    pub fn poll_records(&mut self) -> Option<RecordsMessage> {
        self.features.get_mut::<RecordsExchange>().poll()
    }
}
