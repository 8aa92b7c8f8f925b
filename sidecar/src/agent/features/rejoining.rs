//! Finds the members that await readmission, without a pass over all members.

use std::cell::RefCell;
use std::collections::BTreeSet;

use muster_swim::{MemberInfo, Name, Node, Verdict};

use crate::agent::handle::Handle;

/// Slack in the number of names that are tracked before pruning.
const SPARE: usize = 64;

pub(crate) struct Rejoining {
    handle: Handle,
    /// The other members that were outside the view at their last event.
    outside_view: RefCell<BTreeSet<Name>>,
}

impl Rejoining {
    pub(super) fn new(handle: Handle) -> Rejoining {
        let outside_view = RefCell::default();
        Rejoining {
            handle,
            outside_view,
        }
    }

    /// Call this for the member of each event.
    pub(in crate::agent) fn note_verdict(&self, member: &MemberInfo) {
        let names = &mut self.outside_view.borrow_mut();
        if member.is_self || member.verdict == Some(Verdict::Up) {
            names.remove(&member.name);
            return;
        }
        names.insert(member.name.clone());
        if names.len() > 2 * self.handle.read(Node::remembered) + SPARE {
            self.handle
                .read(|node| names.retain(|name| node.member(name.as_str()).is_some()));
        }
    }

    /// The other members that were removed, run again, and are not back in the view yet.
    pub(crate) fn members(&self) -> Vec<MemberInfo> {
        let names = self.outside_view.borrow();
        self.handle.read(|node| {
            (names.iter().map(Name::as_str))
                .filter(|name| node.awaits_readmission(name))
                .filter_map(|name| node.member(name))
                .collect()
        })
    }
}
