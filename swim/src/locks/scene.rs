//! What the locks of a member see of it: above all, who decides.

use std::ops::Deref;

use crate::agreement::{Epoch, Lends, Surroundings};
use crate::members::{Instance, Name};

pub(crate) struct Scene<'a> {
    pub(crate) around: Surroundings<'a>,
    /// Who decides, as far as this member knows: in which life, since which epoch.
    pub(crate) leader: Option<(Name, Instance, Epoch)>,
    /// Of which history that is so.
    pub(crate) family: Option<u64>,
    /// This member, if it decides at this moment.
    pub(crate) leading: Option<Leading>,
}

/// A coordinator at work.
#[derive(Clone, Debug)]
pub(crate) struct Leading {
    pub(crate) epoch: Epoch,
    pub(crate) lends: Lends,
    /// A voter that knows no locks.
    pub(crate) old_voter: Option<Name>,
    /// Whether no voter is known to be too old for resumed locks.
    pub(crate) allows_resume: bool,
    /// Whether some voters were not asked yet what they know.
    pub(crate) has_new_voters: bool,
}

impl<'a> Deref for Scene<'a> {
    type Target = Surroundings<'a>;

    fn deref(&self) -> &Surroundings<'a> {
        &self.around
    }
}
