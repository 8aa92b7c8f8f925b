//! The capacity of the member table, and the choice of a member to evict.

use std::net::IpAddr;

use super::{Kind, Member, Name, Statement, Table, filled, kind, limits};

impl Table {
    /// Whether the member is already in the table, or can be added.
    pub(crate) fn has_room_for(&self, name: &Name, at: IpAddr) -> bool {
        let room = self.index.len() < limits::MEMBERS && !self.is_crowded(at);
        room || self.id(name.as_str()).is_some()
    }

    /// If the table is full, returns the member that has been unreachable or departed for the
    /// longest time, among those that `may_go` accepts.
    pub(crate) fn eviction_candidate(&self, may_go: impl Fn(&Statement) -> bool) -> Option<Name> {
        if self.index.len() < limits::MEMBERS {
            return None;
        }
        let gone = self.iter().filter(|member| {
            let held = &member.statement;
            kind(held.status) != Kind::Present && held.record.name != self.me && may_go(held)
        });
        let longest = gone.min_by_key(|member| member.since)?;
        Some(longest.statement.record.name.clone())
    }

    /// False if no other member that is present has this IP address.
    pub(crate) fn may_have_member_at(&self, at: IpAddr) -> bool {
        self.addresses.at_most(at) > 0
    }

    /// Whether any member is unreachable or has left.
    pub(crate) fn has_absent(&self) -> bool {
        self.index.len() > self.present.len() + 1
    }

    /// The members that are unreachable.
    pub(crate) fn lost(&self) -> impl Iterator<Item = &Member> {
        self.lost.iter().map(|id| filled(&self.slots, id))
    }

    /// The numbers of members that are unreachable, and that have left.
    pub(crate) fn absent(&self) -> (usize, usize) {
        (self.lost.len(), self.len() - self.counted())
    }

    pub(super) fn is_crowded(&self, at: IpAddr) -> bool {
        self.addresses.at_most(at) >= limits::MEMBERS_AT_ADDRESS
    }
}
