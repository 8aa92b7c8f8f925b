//! The commands that programs send to the event loop, and their results.

mod apps;
mod calls;
mod keys;
mod ledgers;
mod locks;

use muster_swim::{
    AppError, AskError, CallError, KeyRefusal, KeyReport, LedgerAnswer, LedgerError, LockAnswer,
    LockError, Name, OfferError, RecoverError, SeedError, TagError, View,
};
use smol::channel::Sender;

pub(crate) use apps::{AppCommand, Attached};
pub(crate) use calls::{Attending, CallCommand, Calling};
pub(crate) use keys::KeyCommand;
pub(crate) use ledgers::LedgerCommand;
pub(crate) use locks::{LockCommand, Locking, Watching};

/// A request for the agent's event loop.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Command {
    /// Set a tag on this member.
    SetTag {
        /// The tag's key.
        key: String,
        /// Its new value.
        value: String,
    },
    /// Remove a tag from this member.
    RemoveTag {
        /// The tag's key.
        key: String,
    },
    /// Add seeds and contact them immediately.
    Join {
        /// The seeds, as `host:port`.
        seeds: Vec<String>,
    },
    /// Leave the cluster and stop.
    Leave,
    /// Ask the coordinator for the latest view, and wait until this member has it.
    ConfirmView,
    /// Ask the coordinator to remove a member.
    Remove {
        /// The member's name.
        name: String,
        /// Remove it even if it is reachable.
        force: bool,
    },
    /// Attach or end an app, or report its health.
    App(AppCommand),
    /// Make or serve calls.
    Calls(CallCommand),
    /// Write, list, read or delete ledgers.
    Ledgers(LedgerCommand),
    /// Acquire, list, update, revoke or watch locks.
    Locks(LockCommand),
    /// Ask which protocol versions the voters support. The node stores the answer.
    Protocols,
    /// Change the cluster's keys, or list each member's keys.
    Keys(KeyCommand),
    /// Recover from a permanent loss of quorum.
    Recover {
        /// All surviving members.
        survivors: Vec<Name>,
    },
}

/// The result of a successful command.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Outcome {
    /// The command succeeded and has no result.
    Done,
    /// The confirmed view, or the view that contains the removal. This member has received it.
    View(View),
    /// The app stays attached until this is dropped.
    Attached(Attached),
    /// Dropping this abandons the call.
    Calling(Calling),
    /// The consumer receives calls until this is dropped.
    Attending(Attending),
    /// The keys that each member now has.
    Keys(KeyReport),
    /// The result of a ledger command.
    Ledger(LedgerAnswer),
    /// The lock is requested or held until this is dropped.
    Locking(Locking),
    /// The result of listing, updating or revoking locks.
    Locks(LockAnswer),
    /// Lock events are published until this is dropped.
    Watching(Watching),
}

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

/// A command and the channel for its reply.
#[derive(Debug)]
pub(crate) struct Request {
    /// The command.
    pub(crate) command: Command,
    /// Has room for exactly one reply, so sending never blocks.
    pub(crate) answer: Sender<Result<Outcome, CommandError>>,
}

/// The channel for the reply to a request.
pub(crate) type Answer = Sender<Result<Outcome, CommandError>>;

/// Sends the reply. The channel always has room, but the client may have disconnected.
pub(super) fn reply(answer: &Answer, result: Result<Outcome, CommandError>) {
    let _ = answer.try_send(result);
}

/// Converts the coordinator's answer to the result of a command.
pub(crate) fn outcome(answer: muster_swim::Answer) -> Result<Outcome, CommandError> {
    match answer {
        muster_swim::Answer::Current(view) | muster_swim::Answer::Removed(view) => {
            Ok(Outcome::View(view))
        }
        muster_swim::Answer::Keys(report) => match report.refused {
            Some(refusal) => Err(refusal.into()),
            None => Ok(Outcome::Keys(report)),
        },
        muster_swim::Answer::Protocols(_) => Ok(Outcome::Done),
        muster_swim::Answer::Failed(error) => Err(error.into()),
    }
}

/// Receives the outcome of a reload: the changed settings that need a restart, or the error.
pub(crate) type ReloadAnswer = Sender<Result<Vec<&'static str>, ReloadError>>;

/// Why a reload changed nothing.
#[derive(Clone, Debug)]
pub(crate) enum ReloadError {
    /// The settings file or the key file has these errors.
    Refused(Vec<String>),
    /// The loop is not running.
    Unavailable(CommandError),
}
