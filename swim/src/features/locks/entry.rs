//! The entries of locks in the agreed table. The order of variants and fields is the format on the
//! wire and on disk: append, never reorder.

use std::time::Duration;

use serde::{Deserialize, Serialize};

use super::Token;
use super::message::{OperationId, Pause, decode};
use crate::agreed_state::Row;
use crate::members::Name;

/// A pause, move, revocation or cron run that the voters have committed; see
/// [`LockOperation::BeginRun`](crate::LockOperation::BeginRun).
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct LockEntry {
    /// The name of the lock.
    pub lock: Name,
    /// The holder's token. A pause or its end has a token of its own.
    pub token: Token,
    /// The member that asked. It is unknown if the cluster had release 0.5 then.
    pub member: Option<Name>,
    /// The user that asked on that member, if one did.
    pub user: Option<String>,
    /// When it began, as Unix time on the coordinator's clock.
    pub time: Duration,
    /// What was asked.
    pub kind: LockEntryKind,
}

/// What a [`LockEntry`] records; see [`LockOperation::BeginRun`](crate::LockOperation::BeginRun).
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub enum LockEntryKind {
    /// The lock's failover was paused.
    Paused {
        /// The length of the pause.
        time: Duration,
    },
    /// A pause was ended early.
    Resumed,
    /// The holder was asked to release the lock.
    Moved {
        /// The member of the chosen waiter.
        to: Name,
    },
    /// The lock was revoked.
    Revoked,
    /// The holder was allowed to start its cron job.
    Run {
        /// Requests that begin within this time are skipped.
        min_hold: Duration,
        /// How it has ended.
        outcome: Option<RunOutcome>,
    },
}

/// How a cron run has ended; see [`LockOperation::BeginRun`](crate::LockOperation::BeginRun).
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub enum RunOutcome {
    /// The command has exited with this status.
    Exited(u8),
    /// The command was stopped, or its holder has ended without a report.
    Interrupted,
    /// The command was never started.
    NotStarted,
}

/// Whether a cron job starts; see [`LockOperation::BeginRun`](crate::LockOperation::BeginRun).
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub enum RunDecision {
    /// The run is committed.
    Start,
    /// The job has run on this member.
    Skip(Name),
    /// The job may have run, and must not start.
    Undecided,
}

/// What an operator asks of a lock; see the example of
/// [`LockOperation`](crate::LockOperation).
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum LockSteering {
    /// Defers every proposed failover for this time, whoever holds the lock. Zero ends the pause.
    /// It fails with [`Free`](super::LockError::Free) if the lock is neither held nor awaited.
    Pause(Duration),
    /// Asks the holder to release its lock. It fails with [`Stale`](super::LockError::Stale) also
    /// if there is no suitable waiter.
    Move {
        /// The holder's token.
        token: Token,
        /// The member of the next holder. By default, another member is preferred.
        to: Option<Name>,
        /// The time after which the lock is revoked.
        timeout: Duration,
    },
    /// Revokes the lock; with a token, only from that holder. The next waiter acquires the lock
    /// once the holder has closed its request.
    Revoke(Option<Token>),
}

/// The kind of a row. A lock has at most one row of each.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Kind {
    Pause,
    Move,
    Revocation,
    Run,
}

impl Kind {
    pub(crate) const ALL: [Kind; 4] = [Kind::Pause, Kind::Move, Kind::Revocation, Kind::Run];
}

/// The value of a row.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Stored {
    pub(crate) entry: LockEntry,
    pub(crate) operation: Option<OperationId>,
    /// On the table's clock: the end of a pause or of `min_hold`, or when the lock is revoked.
    pub(crate) until: Duration,
    /// Set for a move until the lock has its next holder.
    pub(crate) open_move: Option<OpenMove>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct OpenMove {
    /// The queue position of the chosen waiter.
    pub(crate) place: u64,
    /// The timeout, until the holder's member has acknowledged the notice.
    pub(crate) undelivered: Option<Duration>,
}

impl Stored {
    /// `None` for a deletion, and for another kind of row.
    pub(crate) fn of(row: &Row) -> Option<Stored> {
        decode(&row.value).filter(|of: &Stored| of.kind() as u8 == row.key.0)
    }

    pub(crate) fn kind(&self) -> Kind {
        match self.entry.kind {
            LockEntryKind::Paused { .. } | LockEntryKind::Resumed => Kind::Pause,
            LockEntryKind::Moved { .. } => Kind::Move,
            LockEntryKind::Revoked => Kind::Revocation,
            LockEntryKind::Run { .. } => Kind::Run,
        }
    }

    pub(crate) fn is_running(&self) -> bool {
        matches!(self.entry.kind, LockEntryKind::Run { outcome: None, .. })
    }

    pub(crate) fn target(&self) -> Option<&Name> {
        let LockEntryKind::Moved { to } = &self.entry.kind else {
            return None;
        };
        Some(to)
    }

    pub(crate) fn as_pause(&self, clock: Duration) -> Pause {
        Pause::new(
            &self.entry.lock,
            self.entry.token,
            self.until.saturating_sub(clock),
        )
    }
}
