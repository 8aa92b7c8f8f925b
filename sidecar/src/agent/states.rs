//! When each member entered its state.
//!
//! The core dates only what gossip changes. A verdict, a mark of the voters or a member's loss
//! changes its state later than that.

use std::collections::BTreeMap;

use muster_swim::{Event, EventKind, Instance, MemberInfo, Name, Node, State, Time};

use crate::agent::handle::Handle;
use crate::shapes::rfc3339;

/// Slack in the number of names that are tracked before pruning.
const SPARE: usize = 64;

/// The last change of each member that has had one.
#[derive(Default)]
pub(super) struct States(BTreeMap<Name, (Instance, State, Time)>);

impl Handle {
    /// Call this for each event that is news.
    pub(super) fn note_state(&self, event: &Event) {
        let (member, known) = (&event.member, &mut self.states().0);
        let is_change = match known.get(&member.name) {
            Some(&(instance, state, _)) if instance == member.instance => state != member.state,
            // The verdict on an instance may follow the start of the next.
            Some(&(instance, ..)) if instance > member.instance => false,
            Some(_) | None => member.state != State::Alive || event.kind == EventKind::Reachable,
        };
        if is_change {
            known.insert(
                member.name.clone(),
                (member.instance, member.state, event.time),
            );
        }
        if known.len() > 2 * self.read(Node::remembered) + SPARE {
            self.read(|node| known.retain(|name, _| node.member(name.as_str()).is_some()));
        }
    }

    /// `None` unless this agent has seen the member enter its state.
    pub(crate) fn time_of_state(&self, member: &MemberInfo) -> Option<String> {
        let &(instance, state, time) = self.states().0.get(&member.name)?;
        let is_current = (instance, state) == (member.instance, member.state);
        is_current.then(|| rfc3339(self.clock().wall(time.max(member.since))))
    }
}
