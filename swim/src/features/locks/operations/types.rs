//! The operations that a coordinator answers, and their results.

use std::time::Duration;

use crate::features::leases::Failure;
use crate::features::locks::{
    Deferral, LockEntry, LockInfo, LockSteering, LockSuccession, RunDecision, RunOutcome, Token,
};
use crate::members::Name;

/// Identifies a [`LockOperation`], which has an example. A node never reuses a ticket.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct LockTicket(pub u64);

/// A request that is repeated until a coordinator answers it. Unless stated otherwise, the answer
/// is [`LockAnswer::Done`].
///
/// ```
/// # use muster_swim::doctest::*;
/// # let (mut node, mut now) = founder()?;
/// use muster_swim::{LockError, LockOperation, LockOutput, LockSteering};
///
/// let name = Name::new("scheduler")?;
/// node.operate_on_lock(LockOperation::List(Some(name.clone())), now)?;
/// drain(&mut node);
/// let Some(LockOutput::Answer(_, answer)) = node.poll_lock() else { panic!() };
/// assert_eq!(answer?.into_locks()[0].holder, None);
///
/// let steering = LockSteering::Revoke(None);
/// let revoke = LockOperation::Steer { name: name.clone(), steering, user: None };
/// let ticket = node.operate_on_lock(revoke, now)?;
/// drain(&mut node);
/// assert_eq!(node.poll_lock(), Some(LockOutput::Answer(ticket, Err(LockError::Free(name)))));
/// # Ok::<(), Box<dyn std::error::Error>>(())
/// ```
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum LockOperation {
    /// Looks up one lock, or all known locks. Answered by [`LockAnswer::Locks`].
    List(Option<Name>),
    /// Lists the first waiters of a lock. Answered by [`LockAnswer::Succession`].
    ListWaiters(Name),
    /// Lists a lock's last pause, move, revocation and run. Answered by [`LockAnswer::Entries`].
    ListEntries(Name),
    /// Updates the [paused](crate::LockView::paused) locks that this member knows of.
    FetchPauses,
    /// Sets the value that the holder publishes.
    Publish {
        /// The name of the lock.
        name: Name,
        /// The holder's token.
        token: Token,
        /// At most [`LOCK_VALUE_BYTES`](crate::limits::LOCK_VALUE_BYTES).
        value: String,
    },
    /// Records why the holder is about to give up its lock. For ten minutes, the waiters on its
    /// member then yield to all others.
    Fail {
        /// The name of the lock.
        name: Name,
        /// The holder's token.
        token: Token,
        /// What has failed.
        failure: Failure,
    },
    /// The same for a failure that may still pass. After [`LockAnswer::Deferred`], nothing is
    /// recorded, and the holder should keep its lock and ask again.
    ProposeFailover {
        /// The name of the lock.
        name: Name,
        /// The holder's token.
        token: Token,
        /// What is failing.
        failure: Failure,
        /// For how long it has been failing.
        lasted: Duration,
    },
    /// Pauses, moves or revokes a lock, and is answered once that is committed.
    /// [`TooManyLocks`](crate::LockError::TooManyLocks) means that there is no room for the entry.
    Steer {
        /// The name of the lock.
        name: Name,
        /// What to do.
        steering: LockSteering,
        /// The local user that asks.
        user: Option<String>,
    },
    /// Asks whether the holder may start its cron job, and commits the run. It may be repeated with
    /// the same token. Answered by [`LockAnswer::Run`].
    BeginRun {
        /// The name of the lock.
        name: Name,
        /// The holder's token.
        token: Token,
        /// Jobs that become due within this time of the run's start are skipped.
        min_hold: Duration,
        /// The job became due at most this long ago. Without an age, it always starts.
        age: Option<Duration>,
        /// The local user that asks.
        user: Option<String>,
    },
    /// Records how a run has ended, even if its lock is lost.
    EndRun {
        /// The name of the lock.
        name: Name,
        /// The token with which the run began.
        token: Token,
        /// How it has ended.
        outcome: RunOutcome,
    },
}

/// The result of a [`LockOperation`], which has an example.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum LockAnswer {
    /// The operation succeeded.
    Done,
    /// The locks that are held or awaited, sorted by name. A lock that was requested by name is
    /// always included.
    Locks(Vec<LockInfo>),
    /// How a lock would pass on.
    Succession(LockSuccession),
    /// What the voters have committed about a lock.
    Entries(Vec<LockEntry>),
    /// Why a failing holder should keep its lock.
    Deferred(Deferral),
    /// Whether a cron job starts.
    Run(RunDecision),
}

impl LockAnswer {
    /// The locks that it lists, if any.
    pub fn into_locks(self) -> Vec<LockInfo> {
        let LockAnswer::Locks(locks) = self else {
            return Vec::new();
        };
        locks
    }

    /// The waiters that it lists, if any.
    pub fn into_succession(self) -> LockSuccession {
        let LockAnswer::Succession(succession) = self else {
            return LockSuccession::default();
        };
        succession
    }

    /// The entries that it lists, if any.
    pub fn into_entries(self) -> Vec<LockEntry> {
        let LockAnswer::Entries(entries) = self else {
            return Vec::new();
        };
        entries
    }

    /// Why it defers a failover, if it does.
    pub fn into_deferral(self) -> Option<Deferral> {
        let LockAnswer::Deferred(deferral) = self else {
            return None;
        };
        Some(deferral)
    }

    /// What it decides about a cron job. Without a decision, the job must not start.
    pub fn into_run_decision(self) -> RunDecision {
        let LockAnswer::Run(decision) = self else {
            return RunDecision::Undecided;
        };
        decision
    }
}
