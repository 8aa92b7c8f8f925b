//! The errors of requests to the event loop.

use muster_swim::{
    AppError, AskError, CallError, KeyRefusal, LedgerError, LockError, OfferError, RecoverError,
    SeedError, TagError,
};

/// Why a command failed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum CommandError {
    /// The tag is invalid.
    #[error(transparent)]
    Tag(#[from] TagError),
    /// The call was not sent.
    #[error(transparent)]
    Call(#[from] CallError),
    /// The offered call could not be begun or answered.
    #[error(transparent)]
    Offer(#[from] OfferError),
    /// The ledger command failed.
    #[error(transparent)]
    Ledger(#[from] LedgerError),
    /// The lock command failed.
    #[error(transparent)]
    Lock(#[from] LockError),
    /// The app command was rejected.
    #[error(transparent)]
    App(#[from] AppError),
    /// The seed is invalid.
    #[error(transparent)]
    Seed(#[from] SeedError),
    /// There is no tag with this key.
    #[error("this member has no tag {0:?}")]
    NoSuchTag(String),
    /// The coordinator is unavailable, or rejected the request.
    #[error(transparent)]
    Ask(#[from] AskError),
    /// The keys were not changed.
    #[error(transparent)]
    Keys(#[from] KeyRefusal),
    /// The recovery was rejected.
    #[error(transparent)]
    Recover(#[from] RecoverError),
    /// Too many requests to the coordinator are pending.
    #[error("too many requests are waiting for the coordinator; try again in a moment")]
    Busy,
    /// The member has not joined yet, because its required app is not attached.
    #[error(
        "this member is waiting for its app {0:?} before it joins: attach the app first, with \
         `muster attach --name {0}`"
    )]
    WaitsForApp(String),
    /// The agent is stopping.
    #[error("this agent is stopping and no longer accepts commands")]
    Stopping,
    /// Another member has taken this member's name. This member waits for it to become free.
    #[error(
        "another member is using this member's name: stop it (`muster status` shows its address), \
         or restart this agent with a different --name"
    )]
    NameLost,
}
