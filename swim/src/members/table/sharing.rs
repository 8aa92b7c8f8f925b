//! Sharing memory between the thousands of member tables of a simulation.

use std::sync::Arc;

use super::{MemberId, Name, Rings, Status, Table, named, spread};

impl Table {
    /// Reserves capacity for this many more members.
    pub(crate) fn reserve(&mut self, members: usize) {
        self.slots.reserve(members);
        Arc::make_mut(&mut self.index).reserve(members, |known| spread(known.hash));
        self.present.reserve(members);
    }

    /// Makes later clones of this table share its current contents.
    pub(crate) fn share(&mut self) {
        self.slots.share();
        self.present.share();
    }

    /// Returns the same table from the point of view of `me`. All members must be alive.
    pub(crate) fn seen_by(&self, me: &Name) -> Table {
        let mut table = self.clone();
        let id @ MemberId(own) = self.id(me.as_str()).expect("it is one of the members");
        table.delist(
            own,
            Status::Alive,
            self.member(id).statement.record.addr.ip(),
        );
        (table.me, table.own) = (me.clone(), own);
        table.rings = Rings::new(self.rings.ring_count(), me);
        for other in self.present.iter().filter(|other| *other != own) {
            table.rings.insert(named(&self.slots, other));
        }
        table.enlist(self.own, Status::Alive);
        table
    }
}
