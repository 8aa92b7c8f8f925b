//! The public methods for locks.

use std::time::Duration;

use crate::base::{Time, Token};
use crate::features::locks::{
    LockChange, LockEnding, LockError, LockId, LockOperation, LockOptions, LockOutput,
    LockResumption, LockSecret, LockTicket, Locks, LostCause, NewLock,
};
use crate::members::Name;
use crate::node::Node;

/// A change to this member's own requests for locks, or to its watch. It has no answer.
///
/// ```
/// # use muster_swim::doctest::*;
/// # let (mut node, mut now) = founder()?;
/// # use muster_swim::{LockOptions, LockResumption, NewLock};
/// # let (name, value) = (Name::new("scheduler")?, String::new());
/// # let new = NewLock { name, app: None, value, timeout: None };
/// use muster_swim::{LockOutput, LockRequest, LockUpdate};
///
/// node.request_lock(LockRequest::Watch(Some(std::time::Duration::ZERO)), now);
/// drain(&mut node);
/// assert!(!node.locks().is_starting_watch(), "this member is the coordinator");
/// node.lock(new, LockOptions::default(), LockResumption::Never, now)?;
/// drain(&mut node);
/// let mut changes = Vec::new();
/// while let Some(output) = node.poll_lock() {
///     if let LockOutput::Update(LockUpdate::Changed(change)) = output {
///         changes.push(change);
///     }
/// }
/// assert!(changes[0].is_held);
/// # Ok::<(), Box<dyn std::error::Error>>(())
/// ```
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum LockRequest {
    /// The program has read the latest notification about its lock. This causes no output.
    NoteRead(LockId),
    /// Whether a waiting program has stopped reading. It is passed over meanwhile. This causes no
    /// output.
    SetStalled(LockId, bool),
    /// Sends the stalled waiters to the coordinator, which otherwise learns of them within five
    /// seconds.
    ReportWaiters,
    /// Releases a lock, or withdraws the request for it.
    Release(LockId),
    /// Reports the changes of lock holders, or with `None` stops that.
    ///
    /// The watch waits this long after each batch, so that a busy lock costs little traffic. If the
    /// pause is shortened, the changes that it has held back are not reported.
    Watch(Option<Duration>),
}

/// Locks.
impl Node {
    /// Requests an exclusive lock for a local program. [`Node::poll_lock`] reports the progress.
    ///
    /// ```
    /// # use muster_swim::doctest::*;
    /// # let (mut node, mut now) = founder()?;
    /// use muster_swim::{LockOptions, LockOutput, LockRequest, LockResumption};
    /// use muster_swim::{LockUpdate, NewLock};
    ///
    /// let (name, value) = (Name::new("scheduler")?, "10.0.0.1:80".to_owned());
    /// let new = NewLock { name, app: None, value, timeout: None };
    /// let lock = node.lock(new, LockOptions::default(), LockResumption::Never, now)?;
    /// drain(&mut node);
    /// let Some(LockOutput::Update(LockUpdate::Held { until, .. })) = node.poll_lock() else {
    ///     return Err("not held".into());
    /// };
    /// assert!(until > now);
    /// // The lock is renewed only while the program reads its notifications.
    /// node.request_lock(LockRequest::NoteRead(lock), now);
    /// node.request_lock(LockRequest::Release(lock), now);
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    pub fn lock(
        &mut self,
        lock: NewLock,
        options: LockOptions,
        resumption: LockResumption,
        now: Time,
    ) -> Result<LockId, LockError> {
        self.on_leases(now, |locks: &mut Locks, cx| match resumption {
            LockResumption::Never => locks.holder.want((lock, options), None, cx),
            LockResumption::Later { nonce } => locks.holder.want((lock, options), Some(nonce), cx),
            LockResumption::Now { secret, until } => {
                locks.holder.resume((lock, options), secret, until, cx)
            }
        })
    }

    /// Applies a request; see the example of [`LockRequest`].
    pub fn request_lock(&mut self, request: LockRequest, now: Time) {
        match request {
            LockRequest::NoteRead(lock) => self.features.get_mut::<Locks>().holder.note_read(lock),
            LockRequest::SetStalled(lock, is_stalled) => {
                let locks = self.features.get_mut::<Locks>();
                locks.holder.set_stalled(lock, is_stalled);
            }
            LockRequest::ReportWaiters => {
                self.on_leases(now, |locks: &mut Locks, cx| locks.holder.send_requests(cx));
            }
            LockRequest::Release(lock) => {
                self.on_leases(now, |locks: &mut Locks, cx| locks.holder.free(lock, cx));
            }
            LockRequest::Watch(pause) => {
                self.on_leases(now, |locks: &mut Locks, cx| locks.watcher.watch(pause, cx));
            }
        }
    }

    /// Sends an operation to the coordinator. [`LockOutput::Answer`] carries the same ticket. See
    /// the example of [`LockOperation`].
    pub fn operate_on_lock(
        &mut self,
        operation: LockOperation,
        now: Time,
    ) -> Result<LockTicket, LockError> {
        self.on_leases(now, |locks: &mut Locks, cx| {
            locks.operations.begin(operation, cx)
        })
    }

    /// The next output about locks. There is none unless locks are used. See the example of
    /// [`Node::lock`].
    #[must_use]
    pub fn poll_lock(&mut self) -> Option<LockOutput> {
        let locks = self.features.get_mut::<Locks>();
        locks.poll(&mut self.shared.stats)
    }

    /// What this node knows about locks; see the example of [`LockView`].
    pub fn locks(&self) -> LockView<'_> {
        LockView {
            node: self,
            locks: self.features.get(),
        }
    }
}

/// What a node knows about locks.
///
/// ```
/// # use muster_swim::doctest::*;
/// # let (node, now) = founder()?;
/// assert!(node.locks().vacant(now).is_empty());
/// assert_eq!(node.locks().token(&Name::new("db")?), None);
/// # Ok::<(), Box<dyn std::error::Error>>(())
/// ```
#[derive(Clone, Copy, Debug)]
pub struct LockView<'a> {
    node: &'a Node,
    locks: &'a Locks,
}

/// This member's requests.
impl LockView<'_> {
    /// The secret of a [resumable](LockResumption) lock while it is held. It changes when the
    /// published value does, and may change with any renewal.
    pub fn secret(self, lock: LockId) -> Option<LockSecret> {
        let me = &self.node.membership.me().name;
        self.locks.holder.secret(lock, me)
    }

    /// Whether the lock of this request is among the [paused](Self::paused) ones.
    pub fn is_paused(self, lock: LockId, now: Time) -> bool {
        self.locks.is_paused(lock, now)
    }

    /// Whether this request is [ineligible](LockOptions::ineligible).
    pub fn is_ineligible(self, lock: LockId) -> bool {
        self.locks.holder.is_ineligible(lock)
    }

    /// Whether the program should release this lock, because it is being moved.
    pub fn is_moving(self, lock: LockId) -> bool {
        self.locks.holder.is_moving(lock)
    }

    /// Whether this member's locks are [drained](crate::Drain::WithLocks).
    pub fn is_draining(self) -> bool {
        self.locks.holder.is_drained()
    }
}

/// The locks of all members.
impl<'a> LockView<'a> {
    /// The paused locks that this member knows of, each with the time that is left. A voter has
    /// all, and any member can [fetch](LockOperation::FetchPauses) them.
    pub fn paused(self, now: Time) -> Vec<(Name, Duration)> {
        self.locks.pauses.active(&self.node.replica, now)
    }

    /// The failure or move that ended the holder with this token. It is known for the holders that
    /// a recent [change](LockChange), or the listing of a single lock, has named.
    pub fn ending(self, token: Token) -> Option<&'a LockEnding> {
        self.locks.ending(token)
    }

    /// The held locks as the [watch](LockRequest::Watch) knows them, once it has its initial state.
    pub fn watched(self) -> Option<impl Iterator<Item = LockChange> + 'a> {
        self.locks.watcher.watched()
    }

    /// Whether the watch still waits for the coordinator's initial state. Until that has arrived, a
    /// change may go unreported.
    pub fn is_starting_watch(self) -> bool {
        self.locks.watcher.is_starting_watch()
    }
}

/// What only the coordinator knows.
impl LockView<'_> {
    /// The locks that have waiters and no holder, with the number of those waiters, sorted by name.
    /// Waiters on drained members do not count, and neither does a lock that had a holder within
    /// the last second.
    pub fn vacant(self, now: Time) -> Vec<(Name, usize)> {
        self.locks.coordinator.vacant(now)
    }

    /// The held locks that have waiters, none of which is eligible, each with the member of each
    /// waiter. Waiters on drained members do not count.
    pub fn without_eligible_waiter(self, now: Time) -> Vec<(Name, Vec<Name>)> {
        self.locks.coordinator.without_eligible_waiter(now)
    }

    /// How the holder with this token has ended. `None` if it has not reported to this coordinator,
    /// or ended long ago.
    pub fn cause(self, name: &Name, token: Token) -> Option<LostCause> {
        self.locks.coordinator.cause(name, token)
    }

    /// Whether a lock has a holder or is just changing hands.
    pub fn is_in_use(self, name: &Name, now: Time) -> bool {
        self.locks.coordinator.is_in_use(name, now)
    }

    /// The fencing token of a lock's holder.
    pub fn token(self, name: &Name) -> Option<Token> {
        self.locks.coordinator.token(name)
    }
}
