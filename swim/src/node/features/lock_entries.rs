//! The public methods for what the voters commit about locks.

use std::time::Duration;

use crate::base::{Time, Token};
use crate::features::locks::{
    LockEntry, LockError, LockSteering, LockTicket, Locks, RunDecision, RunOutcome,
};
use crate::members::Name;
use crate::node::Node;

/// Pauses, moves, revocations and cron runs.
impl Node {
    /// Pauses, moves or revokes a lock for a local user. [`Node::poll_lock_answer`] answers when
    /// that is committed. [`LockError::TooManyLocks`] means that there is no room for the entry.
    ///
    /// ```
    /// # use muster_swim::doctest::*;
    /// # let (mut node, mut now) = founder()?;
    /// use muster_swim::{LockError, LockSteering};
    ///
    /// let (name, user) = (Name::new("db")?, Some("root".to_owned()));
    /// let ticket = node.steer_lock(name.clone(), LockSteering::Revoke(None), user, now);
    /// drain(&mut node);
    /// assert_eq!(node.poll_lock_answer(), Some((ticket, Err(LockError::Free(name)))));
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    pub fn steer_lock(
        &mut self,
        name: Name,
        steering: LockSteering,
        user: Option<String>,
        now: Time,
    ) -> LockTicket {
        self.on_leases(now, |locks: &mut Locks, cx| {
            locks.operations.steer(name, steering, user, cx)
        })
    }

    /// Asks whether the holder of a lock may start its cron job, and commits the run. Answered by
    /// [`Node::poll_run`]. It may be repeated with the same token.
    ///
    /// The job became due at most `age` ago. It is skipped if that was before the `min_hold` of the
    /// last run ended. Without an age, it always starts.
    ///
    /// ```
    /// # use muster_swim::doctest::*;
    /// # let (mut node, mut now) = founder()?;
    /// use std::time::Duration;
    ///
    /// use muster_swim::{LockEntryKind, LockUpdate, NewLock, RunDecision, RunOutcome};
    ///
    /// let (name, value, min_hold) = (Name::new("bill")?, String::new(), Duration::from_secs(30));
    /// node.lock(NewLock { name: name.clone(), app: None, value, timeout: None }, now)?;
    /// drain(&mut node);
    /// let Some(LockUpdate::Held { token, .. }) = node.poll_lock() else { panic!() };
    /// let held = (name.clone(), token);
    /// let ticket = node.begin_run(held.clone(), min_hold, Some(Duration::ZERO), None, now);
    /// drain(&mut node);
    /// assert_eq!(node.poll_run(), Some((ticket, Ok(RunDecision::Start))));
    ///
    /// let entry = node.poll_committed_entry().ok_or("no entry")?;
    /// assert_eq!(entry.kind, LockEntryKind::Run { min_hold, outcome: None });
    /// let ticket = node.list_lock_entries(name, now);
    /// drain(&mut node);
    /// assert_eq!(node.poll_lock_entries(), Some((ticket, Ok(vec![entry]))));
    /// node.end_run(held, RunOutcome::Exited(0), now);
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    pub fn begin_run(
        &mut self,
        held: (Name, Token),
        min_hold: Duration,
        age: Option<Duration>,
        user: Option<String>,
        now: Time,
    ) -> LockTicket {
        self.on_leases(now, |locks: &mut Locks, cx| {
            locks.operations.begin_run(held, (min_hold, age), user, cx)
        })
    }

    /// The next decision about a cron job. See the example of [`Node::begin_run`].
    #[must_use]
    pub fn poll_run(&mut self) -> Option<(LockTicket, Result<RunDecision, LockError>)> {
        self.features.get_mut::<Locks>().operations.runs.pop_front()
    }

    /// Records how a run has ended, even if its lock is lost. Answered by
    /// [`Node::poll_lock_answer`]. See the example of [`Node::begin_run`].
    pub fn end_run(&mut self, held: (Name, Token), outcome: RunOutcome, now: Time) -> LockTicket {
        self.on_leases(now, |locks: &mut Locks, cx| {
            locks.operations.end_run(held, outcome, cx)
        })
    }

    /// Lists a lock's last pause, move, revocation and run. See the example of [`Node::begin_run`].
    pub fn list_lock_entries(&mut self, name: Name, now: Time) -> LockTicket {
        self.on_leases(now, |locks: &mut Locks, cx| {
            locks.operations.list_entries(name, cx)
        })
    }

    /// The next list of entries. See the example of [`Node::begin_run`].
    #[must_use]
    pub fn poll_lock_entries(&mut self) -> Option<(LockTicket, Result<Vec<LockEntry>, LockError>)> {
        self.features
            .get_mut::<Locks>()
            .operations
            .entries
            .pop_front()
    }

    /// On a voter, the next entry that was committed. The same one may be returned again. See the
    /// example of [`Node::begin_run`].
    #[must_use]
    pub fn poll_committed_entry(&mut self) -> Option<LockEntry> {
        self.features.get_mut::<Locks>().committed.pop_front()
    }
}
