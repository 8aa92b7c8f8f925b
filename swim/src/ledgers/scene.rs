//! What the ledgers of a member see of it: who is a member, and who comes next to whom.

use std::ops::Deref;

use xxhash_rust::xxh3::xxh3_64_with_seed;

use super::{Holder, LedgerId};
use crate::agreement::{Roster, Standing, Surroundings};
use crate::members::{Instance, Name};

pub(crate) struct Scene<'a> {
    pub(crate) around: Surroundings<'a>,
    /// `None` while this member is in no cluster.
    pub(crate) roster: Option<&'a Roster>,
}

impl<'a> Deref for Scene<'a> {
    type Target = Surroundings<'a>;

    fn deref(&self) -> &Surroundings<'a> {
        &self.around
    }
}

impl Scene<'_> {
    /// This life of this member.
    pub(super) fn myself(&self) -> Holder {
        Holder {
            name: self.me.name.clone(),
            instance: self.me.instance,
        }
    }

    /// The life of a name that is a member.
    pub(super) fn life(&self, name: &Name) -> Option<Instance> {
        let standing = self.roster?.standing(name.as_str());
        standing.map(|standing| standing.instance)
    }

    pub(super) fn stands(&self, holder: &Holder) -> bool {
        self.life(&holder.name) == Some(holder.instance)
    }

    /// Whether the life that wrote a ledger is a member no more.
    pub(super) fn is_over(&self, id: &LedgerId) -> bool {
        let roster = self.roster;
        roster.is_some_and(|roster| roster.is_condemned(id.member.as_str(), id.instance))
    }

    /// Whether a verdict has removed this instance.
    pub(super) fn has_ended(&self, holder: &Holder) -> bool {
        let (name, roster) = (holder.name.as_str(), self.roster);
        roster.is_some_and(|roster| roster.is_condemned(name, holder.instance))
    }

    /// The last life of a name that is over.
    pub(super) fn last_gone(&self, name: &Name) -> Option<Instance> {
        let roster = self.roster?;
        let before = |standing: &Standing| Instance(standing.instance.0.saturating_sub(1));
        let removed = roster
            .removal(name.as_str())
            .map(|removal| removal.instance);
        roster.standing(name.as_str()).map(before).or(removed)
    }

    /// How many members there are beside this one.
    pub(super) fn others_count(&self) -> usize {
        let standings = self.roster.map_or(0, |roster| roster.standings().len());
        standings - usize::from(self.life(&self.me.name).is_some())
    }

    /// All other members, nearest to `of` first; a newer life of that one is one of them. Every
    /// member finds the same order, so who looks for a ledger begins where it is.
    pub(super) fn others(&self, of: &Name) -> Vec<Holder> {
        let standings = self.roster.map_or(&[][..], |roster| roster.standings());
        let others = standings
            .iter()
            .filter(|standing| standing.name != self.me.name);
        let mut ranked: Vec<(u64, Holder)> = others
            .map(|standing| {
                let holder = Holder {
                    name: standing.name.clone(),
                    instance: standing.instance,
                };
                (distance(of, &holder.name), holder)
            })
            .collect();
        ranked.sort();
        ranked.into_iter().map(|(_, holder)| holder).collect()
    }
}

/// How far a member is from another one: as good as random, and the same for all.
pub(super) fn distance(of: &Name, to: &Name) -> u64 {
    let seed = xxh3_64_with_seed(of.as_str().as_bytes(), 0);
    xxh3_64_with_seed(to.as_str().as_bytes(), seed)
}
