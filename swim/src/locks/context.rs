//! The context that the node lends to [`Locks`](super::Locks), chiefly who the coordinator is.

use std::ops::Deref;

use crate::agreement::{Epoch, LockLimits, Surroundings};
use crate::members::{Instance, Name};

pub(crate) struct LockContext<'a> {
    pub(crate) around: Surroundings<'a>,
    /// The coordinator that this member knows of, with its instance and epoch.
    pub(crate) leader: Option<(Name, Instance, Epoch)>,
    /// Identifies the history that this member belongs to.
    pub(crate) family: Option<u64>,
    /// Set while this member is the coordinator and may make decisions.
    pub(crate) leading: Option<Leading>,
}

/// This member's state as the coordinator.
#[derive(Clone, Debug)]
pub(crate) struct Leading {
    pub(crate) epoch: Epoch,
    pub(crate) lends: LockLimits,
    /// A voter that does not support locks.
    pub(crate) old_voter: Option<Name>,
    /// Whether no voter is known to be too old for resumed locks.
    pub(crate) allows_resume: bool,
    /// Whether the protocol version of some voter is still unknown.
    pub(crate) has_new_voters: bool,
}

impl<'a> Deref for LockContext<'a> {
    type Target = Surroundings<'a>;

    fn deref(&self) -> &Surroundings<'a> {
        &self.around
    }
}
