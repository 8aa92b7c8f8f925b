//! Finds the members that await readmission, without a pass over all members.

use std::collections::BTreeSet;

use muster_swim::{MemberInfo, Name, Node, Verdict};

use crate::agent::handle::{Feature, Handle};

/// Slack in the number of names that are tracked before pruning.
const SPARE: usize = 64;

/// The other members that were outside the view at their last event.
#[derive(Default)]
struct OutsideView(BTreeSet<Name>);

impl Feature for OutsideView {
    fn deliver(&mut self, _: &Handle) {}
}

impl Handle {
    /// Call this for the member of each event.
    pub(in crate::agent) fn note_verdict(&self, member: &MemberInfo) {
        let names = &mut self.feature::<OutsideView>().0;
        if member.is_self || member.verdict == Some(Verdict::Up) {
            names.remove(&member.name);
            return;
        }
        names.insert(member.name.clone());
        if names.len() > 2 * self.read(Node::remembered) + SPARE {
            self.read(|node| names.retain(|name| node.member(name.as_str()).is_some()));
        }
    }

    /// The other members that were removed, run again, and are not back in the view yet.
    pub(crate) fn rejoining_members(&self) -> Vec<MemberInfo> {
        let names = &self.feature::<OutsideView>().0;
        self.read(|node| {
            (names.iter().map(Name::as_str))
                .filter(|name| node.awaits_readmission(name))
                .filter_map(|name| node.member(name))
                .collect()
        })
    }
}
