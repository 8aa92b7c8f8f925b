//! The node's lock API, and the execution of the outputs of [`Locks`].

use super::releases::Ask;
use super::{Node, Timer};
use crate::agreement::Surroundings;
use crate::calls::{Calls, Service};
use crate::locks::{
    Leading, LockAnswer, LockContext, LockError, LockId, LockNews, LockOutput, LockSecret,
    LockTicket, Locks, NewLock, Token,
};
use crate::members::Name;
use crate::time::Time;

/// The first protocol version that supports locks.
const SINCE: u8 = 4;

/// The first protocol version in which the coordinator checks the secret of a resumed lock.
const RESUME_SINCE: u8 = 5;

impl Node {
    /// Requests an exclusive lock for a local program. [`Node::poll_lock`] reports the progress.
    ///
    /// ```
    /// # use muster_swim::{Config, Identity, Instance, Memory, Name, Node, Tags, Time, VoterKey};
    /// # fn drain(node: &mut Node) {
    /// #     while node.poll_transmit(&mut Vec::new()).is_some() {}
    /// #     while node.poll_action().is_some() {}
    /// #     while node.poll_event().is_some() {}
    /// # }
    /// # let identity = Identity {
    /// #     cluster: Name::new("example")?,
    /// #     name: Name::new("anna")?,
    /// #     addr: "10.0.0.1:7946".parse()?,
    /// #     instance: Instance(1),
    /// #     tags: Tags::default(),
    /// # };
    /// # let memory = Memory::volatile(VoterKey::from_seed(&[7; 32]));
    /// # let mut node = Node::new(Config::lan(), identity, memory, 1, Time::ZERO)?;
    /// # let mut now = Time::ZERO;
    /// # while node.mark().is_none() {
    /// #     now = node.poll_timeout().map_or(now, |deadline| deadline.at);
    /// #     node.handle_timeout(now);
    /// #     drain(&mut node);
    /// # }
    /// use muster_swim::{LockNews, NewLock};
    ///
    /// let name = Name::new("scheduler")?;
    /// let (app, value, timeout) = (None, "10.0.0.1:80".to_owned(), None);
    /// let lock = node.lock(NewLock { name, app, value, timeout }, now)?;
    /// drain(&mut node);
    /// let Some(LockNews::Held { until, .. }) = node.poll_lock() else { panic!() };
    /// assert!(until > now);
    /// // The lock is renewed only while the program reads its notifications.
    /// node.note_lock_read(lock);
    /// node.unlock(lock, now);
    /// # drain(&mut node);
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    pub fn lock(&mut self, lock: NewLock, now: Time) -> Result<LockId, LockError> {
        self.enter(now);
        self.locks_do(|locks, cx| locks.want(lock, None, cx))
    }

    /// Like [`Node::lock`], for a program that will [resume](Node::resume_lock) the lock if this
    /// node restarts. [`Node::leave`] does not release it. `nonce` must be unpredictable.
    pub fn lock_resumably(
        &mut self,
        lock: NewLock,
        nonce: u64,
        now: Time,
    ) -> Result<LockId, LockError> {
        self.enter(now);
        self.locks_do(|locks, cx| locks.want(lock, Some(nonce), cx))
    }

    /// The secret of a [resumable](Node::lock_resumably) lock while it is held. It changes when the
    /// published value does.
    pub fn lock_secret(&self, lock: LockId) -> Option<LockSecret> {
        self.locks.secret(lock, &self.me.name)
    }

    /// Resumes a lock that was held through an earlier node of the same name, with a lease that
    /// expires at `until`. The first notification is [`LockNews::Held`] with the same token, or
    /// [`LockNews::Lost`].
    ///
    /// The program must not have released the lock, or read that it was lost.
    pub fn resume_lock(
        &mut self,
        lock: NewLock,
        secret: LockSecret,
        until: Time,
        now: Time,
    ) -> Result<LockId, LockError> {
        self.enter(now);
        self.locks_do(|locks, cx| locks.resume(lock, secret, until, cx))
    }

    /// Records that the program has read the latest notification about its lock. See the example of
    /// [`Node::lock`].
    pub fn note_lock_read(&mut self, lock: LockId) {
        self.locks.note_read(lock);
    }

    /// Releases a lock, or withdraws the request for it. See the example of [`Node::lock`].
    pub fn unlock(&mut self, lock: LockId, now: Time) {
        self.enter(now);
        self.locks_do(|locks, cx| locks.free(lock, cx));
    }

    /// The next notification for programs that request or watch locks. There are none unless locks
    /// are used. See the example of [`Node::lock`].
    #[must_use]
    pub fn poll_lock(&mut self) -> Option<LockNews> {
        let news = self.locks.poll_news()?;
        match &news {
            LockNews::Lost { .. } => self.stats.locks_lost += 1,
            LockNews::Refused { .. } => self.stats.locks_refused += 1,
            LockNews::Waits { .. } | LockNews::Held { .. } | LockNews::Changed(_) => {}
        }
        Some(news)
    }

    /// Looks up the holder of one lock, or of all known locks. Answered by
    /// [`Node::poll_lock_answer`].
    ///
    /// ```
    /// # use muster_swim::{Config, Identity, Instance, Memory, Name, Node, Tags, Time, VoterKey};
    /// # fn drain(node: &mut Node) {
    /// #     while node.poll_transmit(&mut Vec::new()).is_some() {}
    /// #     while node.poll_action().is_some() {}
    /// #     while node.poll_event().is_some() {}
    /// # }
    /// # let identity = Identity {
    /// #     cluster: Name::new("example")?,
    /// #     name: Name::new("anna")?,
    /// #     addr: "10.0.0.1:7946".parse()?,
    /// #     instance: Instance(1),
    /// #     tags: Tags::default(),
    /// # };
    /// # let memory = Memory::volatile(VoterKey::from_seed(&[7; 32]));
    /// # let mut node = Node::new(Config::lan(), identity, memory, 1, Time::ZERO)?;
    /// # let mut now = Time::ZERO;
    /// # while node.mark().is_none() {
    /// #     now = node.poll_timeout().map_or(now, |deadline| deadline.at);
    /// #     node.handle_timeout(now);
    /// #     drain(&mut node);
    /// # }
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
        self.enter(now);
        self.locks_do(|locks, cx| locks.list(name, cx))
    }

    /// Sets the value that the holder of a lock publishes. See the example of [`Node::list_locks`].
    pub fn publish_lock(
        &mut self,
        name: Name,
        token: Token,
        value: String,
        now: Time,
    ) -> Result<LockTicket, LockError> {
        self.enter(now);
        self.locks_do(|locks, cx| locks.publish(name, token, value, cx))
    }

    /// Revokes a lock; with `token`, only from that holder. The next waiter acquires the lock once
    /// the holder has closed its request. See the example of [`Node::list_locks`].
    pub fn take_lock(&mut self, name: Name, token: Option<Token>, now: Time) -> LockTicket {
        self.enter(now);
        self.locks_do(|locks, cx| locks.take(name, token, cx))
    }

    /// The next answer to a list, publish or revoke request. See the example of
    /// [`Node::list_locks`].
    #[must_use]
    pub fn poll_lock_answer(&mut self) -> Option<(LockTicket, Result<LockAnswer, LockError>)> {
        self.locks.poll_answer()
    }

    /// Enables or disables notifications about changes of lock holders.
    ///
    /// ```
    /// # use muster_swim::{Config, Identity, Instance, Memory, Name, Node, Tags, Time, VoterKey};
    /// # fn drain(node: &mut Node) {
    /// #     while node.poll_transmit(&mut Vec::new()).is_some() {}
    /// #     while node.poll_action().is_some() {}
    /// #     while node.poll_event().is_some() {}
    /// # }
    /// # let identity = Identity {
    /// #     cluster: Name::new("example")?,
    /// #     name: Name::new("anna")?,
    /// #     addr: "10.0.0.1:7946".parse()?,
    /// #     instance: Instance(1),
    /// #     tags: Tags::default(),
    /// # };
    /// # let memory = Memory::volatile(VoterKey::from_seed(&[7; 32]));
    /// # let mut node = Node::new(Config::lan(), identity, memory, 1, Time::ZERO)?;
    /// # let mut now = Time::ZERO;
    /// # while node.mark().is_none() {
    /// #     now = node.poll_timeout().map_or(now, |deadline| deadline.at);
    /// #     node.handle_timeout(now);
    /// #     drain(&mut node);
    /// # }
    /// use muster_swim::{LockNews, NewLock};
    ///
    /// node.watch_locks(true, now);
    /// drain(&mut node);
    /// let (name, value) = (Name::new("scheduler")?, String::new());
    /// node.lock(NewLock { name, app: None, value, timeout: None }, now)?;
    /// drain(&mut node);
    /// let mut changes = Vec::new();
    /// while let Some(news) = node.poll_lock() {
    ///     if let LockNews::Changed(change) = news {
    ///         changes.push(change);
    ///     }
    /// }
    /// assert!(changes[0].is_held);
    /// assert_eq!(changes[0].member.as_str(), "anna");
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    pub fn watch_locks(&mut self, is_wanted: bool, now: Time) {
        self.enter(now);
        self.locks_do(|locks, cx| locks.watch(is_wanted, cx));
    }

    /// Runs `act` on the lock state and executes its outputs.
    pub(super) fn locks_do<T>(&mut self, act: impl FnOnce(&mut Locks, &LockContext<'_>) -> T) -> T {
        let mut locks = std::mem::take(&mut self.locks);
        let result = act(&mut locks, &self.lock_scene());
        self.locks = locks;
        for output in self.locks.take_outputs() {
            match output {
                LockOutput::Call {
                    call_id,
                    to,
                    body,
                    patience,
                } => {
                    let call = |calls: &mut Calls, cx: &Surroundings<'_>| {
                        let service = (Service::Locks, call_id);
                        calls.call_internal(service, (&to, None), (body, patience), cx);
                    };
                    self.calls_do(call);
                }
                LockOutput::Answer { offer, body } => {
                    self.calls_do(|calls, cx| calls.answer_internal(offer, body, cx.now));
                }
                LockOutput::QueryProtocols => self.ask_voters(Ask::Doubtful, self.now),
                LockOutput::NewEpoch => self.agree(|replica, _| replica.begin_epoch()),
            }
        }
        self.calls.set_held(self.locks.held());
        match self.locks.poll_timeout() {
            Some(at) => self.set_timer(Timer::Locks, at.max(self.now)),
            None => self.timers.cancel(&Timer::Locks),
        }
        result
    }

    fn lock_scene(&self) -> LockContext<'_> {
        let around = self.around(self.now);
        let leader = self.replica.roster().and_then(|roster| {
            let leader = roster.head.leader.as_ref()?;
            Some((leader.coordinator.clone(), leader.instance, leader.epoch))
        });
        let lends = self.replica.lock_limits(&around);
        let leading = lends.map(|lends| {
            let speakers = self.speakers();
            let mut protocols = speakers.iter().filter_map(|speaker| speaker.protocol);
            let allows_resume = protocols.all(|protocol| protocol >= RESUME_SINCE);
            let old = |speaks: &u8| *speaks < SINCE;
            let mut old = speakers
                .into_iter()
                .filter(|speaker| speaker.protocol.as_ref().is_some_and(old));
            Leading {
                epoch: self.replica.epoch(),
                lends,
                old_voter: old.next().map(|speaker| speaker.name),
                allows_resume,
                has_new_voters: self.has_new_voters(),
            }
        });
        LockContext {
            around,
            leader,
            family: self
                .replica
                .roster()
                .map(|roster| roster.head.lineage.family),
            leading,
        }
    }

    pub(super) fn on_locks_timeout(&mut self) {
        self.locks_do(Locks::handle_timeout);
    }

    /// Notifies the locks that the coordinator may have changed.
    pub(super) fn tell_locks(&mut self) {
        if !self.locks.is_idle() {
            self.locks_do(Locks::handle_leader);
        }
    }
}
