//! When each member entered its state.
//!
//! The core dates only what gossip changes. A verdict, a mark of the voters or a member's loss
//! changes its state later than that.

use std::cell::RefCell;
use std::collections::BTreeMap;

use muster_swim::{Event, EventKind, Instance, MemberInfo, Name, Node, State, Time};

use crate::agent::handle::Handle;
use crate::shapes::rfc3339;

/// Slack in the number of names that are tracked before pruning.
const SPARE: usize = 64;

pub(crate) struct MemberStates {
    handle: Handle,
    /// The last change of each member that has had one.
    changes: RefCell<BTreeMap<Name, (Instance, State, Time)>>,
}

impl MemberStates {
    pub(super) fn new(handle: Handle) -> MemberStates {
        let changes = RefCell::default();
        MemberStates { handle, changes }
    }

    /// Call this for each event that is news.
    pub(in crate::agent) fn note(&self, event: &Event) {
        let (member, known) = (&event.member, &mut self.changes.borrow_mut());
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
        if known.len() > 2 * self.handle.read(Node::remembered) + SPARE {
            self.handle
                .read(|node| known.retain(|name, _| node.member(name.as_str()).is_some()));
        }
    }

    /// `None` unless this agent has seen the member enter its state.
    pub(crate) fn time_of_state(&self, member: &MemberInfo) -> Option<String> {
        let &(instance, state, time) = self.changes.borrow().get(&member.name)?;
        let is_current = (instance, state) == (member.instance, member.state);
        is_current.then(|| rfc3339(self.handle.clock().wall(time.max(member.since))))
    }
}
