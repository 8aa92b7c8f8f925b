//! Spreads small groups over the members. It has no part in safety.
//!
//! If a group's shards do not divide evenly, some workers get one *extra* shard. In a group with
//! more workers than shards, every shard is an extra one. They go to the members that have fewest.

use std::collections::BTreeMap;

use super::group::{Group, Holder, Serial, Session};
use super::table::Table;
use crate::members::Name;

/// The number of extra shards that are planned for each member.
#[derive(Debug, Default)]
pub(super) struct Extras(BTreeMap<Name, usize>);

impl Extras {
    pub(super) fn of<'a>(groups: impl IntoIterator<Item = &'a Group>) -> Extras {
        let mut extras = Extras::default();
        groups.into_iter().for_each(|group| extras.add(group));
        extras
    }

    pub(super) fn on(&self, member: &Name) -> usize {
        self.0.get(member).copied().unwrap_or_default()
    }

    pub(super) fn add(&mut self, group: &Group) {
        for member in group.members_with_extras() {
            *self.0.entry(member.clone()).or_default() += 1;
        }
    }

    pub(super) fn subtract(&mut self, group: &Group) {
        for member in group.members_with_extras() {
            self.0.entry(member.clone()).and_modify(|count| *count -= 1);
        }
    }
}

impl Table {
    /// Reassigns extra shards for as long as that improves the balance between the members.
    pub(super) fn spread(&mut self) {
        // The shards of a worker that is being replaced will return to its member.
        if self.groups.values().any(Group::awaits_a_worker) {
            return;
        }
        let mut extras = Extras::of(self.groups.values());
        let busiest = |groups: &BTreeMap<Name, Group>, extras: &Extras| {
            let moves = groups.values().filter_map(|group| group.best_move(extras));
            moves.map(|one| one.total).max()
        };
        // The busiest members give first, so that none gives a shard and later gets one back.
        while let Some(level) = busiest(&self.groups, &extras) {
            for (name, group) in &mut self.groups {
                while let Some(one) = group.best_move(&extras).filter(|one| one.total >= level) {
                    extras.subtract(group);
                    let quota = group.sessions[&one.from].quota;
                    let exchanged = std::mem::replace(&mut group.session_mut(one.to).quota, quota);
                    group.session_mut(one.from).quota = exchanged;
                    extras.add(group);
                    self.unplanned.insert(name.clone());
                }
            }
        }
    }
}

/// The move of an extra shard between two workers.
struct Move {
    from: Serial,
    to: Serial,
    /// The number of extra shards on the member that gives it.
    total: usize,
}

impl Group {
    fn members_with_extras(&self) -> impl Iterator<Item = &Name> {
        let has_extra = |session: &&Session| session.quota.is_some_and(|quota| quota.has_extra);
        let sessions = self.sessions.values().filter(has_extra);
        sessions.map(|session| &session.identity.member)
    }

    fn awaits_a_worker(&self) -> bool {
        let mut holders = self.slots.iter().map(|slot| &slot.holder);
        holders.any(|holder| matches!(holder, Holder::Reserved { .. }))
    }

    /// Each such move lowers the sum of the squares of the members' totals, so the moves end.
    fn best_move(&self, extras: &Extras) -> Option<Move> {
        let workers = |has_extra: bool| {
            let is_such = move |of: &Session| of.quota.is_some_and(|of| of.has_extra == has_extra);
            let sessions = self.sessions.iter().filter(move |(_, of)| is_such(of));
            sessions.map(|(serial, session)| (extras.on(&session.identity.member), *serial))
        };
        let ((total, from), (least, to)) = workers(true).max().zip(workers(false).min())?;
        let own = |worker: Serial| {
            let member = &self.sessions[&worker].identity.member;
            self.members_with_extras()
                .filter(|of| *of == member)
                .count()
        };
        // A group by itself is balanced between its workers, wherever they run.
        let is_better = total > least + 1 && total - own(from) > least - own(to);
        is_better.then_some(Move { from, to, total })
    }
}
