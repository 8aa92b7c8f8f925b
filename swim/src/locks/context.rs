//! The context of a feature, with what locks need to know about the coordinator.

use std::ops::{Deref, DerefMut};

use crate::agreement::LockLimits;
use crate::feature::Context;
use crate::history::Epoch;
use crate::members::{Instance, Name};

/// The first protocol version that has locks.
const SINCE: u8 = 4;

/// The first one whose coordinators check the secret of a resumed lock.
const RESUME_SINCE: u8 = 5;

pub(crate) struct LockContext<'a> {
    feature: Context<'a>,
    /// The coordinator that this member knows of, with its instance and epoch.
    pub(super) leader: Option<(Name, Instance, Epoch)>,
    /// Identifies the history that this member belongs to.
    pub(super) family: Option<u64>,
    /// Set while this member is the coordinator and may make decisions.
    pub(super) leading: Option<Leading>,
}

/// This member's state as the coordinator.
#[derive(Clone, Debug)]
pub(super) struct Leading {
    pub(super) epoch: Epoch,
    pub(super) limits: LockLimits,
    /// A voter that does not support locks.
    pub(super) old_voter: Option<Name>,
    /// Whether no voter is known to be too old for resumed locks.
    pub(super) allows_resume: bool,
    /// Whether the protocol version of some voter is still unknown.
    pub(super) has_new_voters: bool,
}

impl LockContext<'_> {
    pub(crate) fn new<'a>(cx: &'a mut Context<'_>) -> LockContext<'a> {
        let leader = cx.coordinator();
        let leading = cx.agreed.lock_limits(&cx.around()).map(|limits| Leading {
            epoch: cx.agreed.epoch(),
            limits,
            old_voter: cx.voter_before(SINCE).cloned(),
            allows_resume: cx.voter_before(RESUME_SINCE).is_none(),
            has_new_voters: cx.has_new_voters(),
        });
        LockContext {
            leader: leader
                .map(|leader| (leader.coordinator.clone(), leader.instance, leader.epoch)),
            family: cx.family(),
            leading,
            feature: cx.reborrow(),
        }
    }
}

impl<'a> Deref for LockContext<'a> {
    type Target = Context<'a>;

    fn deref(&self) -> &Context<'a> {
        &self.feature
    }
}

impl DerefMut for LockContext<'_> {
    fn deref_mut(&mut self) -> &mut Self::Target {
        &mut self.feature
    }
}
