//! Tables of a simulation, of which there are thousands.

use std::sync::Arc;

use super::{MemberId, Name, Rings, Status, Table, named, spread};

impl Table {
    /// Makes room for so many members at once instead of little by little.
    pub(crate) fn reserve(&mut self, members: usize) {
        self.slots.reserve(members);
        Arc::make_mut(&mut self.index).reserve(members, |known| spread(known.hash));
        self.present.reserve(members);
    }

    /// From now on copies of this table share what it holds.
    pub(crate) fn share(&mut self) {
        self.slots.share();
        self.present.share();
    }

    /// The same members, all alive, as one of them holds them.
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
