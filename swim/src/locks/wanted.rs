//! What a member knows of the locks that programs beside it want, or have.

use std::collections::BTreeSet;
use std::time::Duration;

use super::{LockId, NewLock, Token};
use crate::members::Name;
use crate::time::Time;

/// A lock that one program wants, or has.
#[derive(Debug)]
pub(super) struct Wanted {
    pub(super) name: Name,
    /// Its number at the coordinator, which is random if it is resumable.
    pub(super) request: u64,
    /// Whether its program resumes it after a restart of this member.
    pub(super) is_resumable: bool,
    pub(super) app: Option<Name>,
    pub(super) value: String,
    pub(super) place: Option<u64>,
    pub(super) stage: Stage,
    /// Whether any coordinator may know of it.
    pub(super) is_said: bool,
    /// Whether the coordinator of this epoch knows of it.
    pub(super) is_known: bool,
    /// What the program has heard.
    pub(super) told: Told,
    /// Whether its time to wait is over, but for the first answer.
    pub(super) is_late: bool,
}

/// What a program that waits has heard last.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Told {
    Nothing,
    /// That no coordinator answers: what it heard before may be so no more.
    NobodyAnswers,
    /// How it stands.
    Stand,
}

#[derive(Debug)]
pub(super) enum Stage {
    Waits {
        holder: Option<Name>,
        ahead: Option<u16>,
    },
    /// It is its turn, and it has the lock once that is renewed.
    Offered(Token),
    Held(Hold),
    /// It had the lock. The coordinator hears so once the program has closed its request: until
    /// then it may not have read that.
    Lost,
}

#[derive(Debug)]
pub(super) struct Hold {
    pub(super) token: Token,
    pub(super) since: Time,
    pub(super) until: Time,
    /// Whether the program has read that.
    pub(super) is_read: bool,
    /// Until a coordinator has accepted that it is resumed: the family in which it was granted.
    pub(super) resumes_in: Option<u64>,
}

impl Wanted {
    pub(super) fn new(new: NewLock, request: u64, is_resumable: bool) -> Wanted {
        Wanted {
            name: new.name,
            request,
            is_resumable,
            app: new.app,
            value: new.value,
            place: None,
            stage: WAITS,
            is_said: false,
            is_known: false,
            told: Told::Nothing,
            // A program that does not wait gets the first answer, whatever it is.
            is_late: new.timeout == Some(Duration::ZERO),
        }
    }

    /// Whether it stays held while this member restarts.
    pub(super) fn is_kept(&self) -> bool {
        self.is_resumable && matches!(self.stage, Stage::Held(_))
    }

    pub(super) fn resumes_in(&self) -> Option<u64> {
        match &self.stage {
            Stage::Held(hold) => hold.resumes_in,
            Stage::Waits { .. } | Stage::Offered(_) | Stage::Lost => None,
        }
    }

    pub(super) fn token(&self) -> Option<Token> {
        match &self.stage {
            Stage::Waits { .. } | Stage::Lost => None,
            Stage::Offered(token) => Some(*token),
            Stage::Held(hold) => Some(hold.token),
        }
    }

    /// Whether the lock is to be renewed: who does not read is not alive.
    pub(super) fn is_renewed(&self) -> bool {
        match &self.stage {
            Stage::Waits { .. } | Stage::Lost => false,
            Stage::Offered(_) => true,
            Stage::Held(hold) => hold.is_read,
        }
    }
}

#[derive(Debug)]
pub(super) struct Freed {
    pub(super) name: Name,
    pub(super) request: u64,
    pub(super) at: Time,
    pub(super) is_asked: bool,
}

/// What the coordinator was told, and when.
#[derive(Clone, Debug)]
pub(super) enum Sent {
    Wants(Vec<LockId>, Time),
    Renewal(BTreeSet<Token>, Time),
    Free(LockId),
}

/// Nothing is known of it.
pub(super) const WAITS: Stage = Stage::Waits {
    holder: None,
    ahead: None,
};
