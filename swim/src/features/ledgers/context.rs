//! What ledgers read from the context of a feature: the members of the view, and their order as
//! holders.

use xxhash_rust::xxh3::xxh3_64_with_seed;

use super::search::NEAREST;
use super::{Holder, LedgerId};
use crate::agreed_state::RosterEntry;
use crate::agreement::Attendance;
use crate::features::feature::FeatureContext;
use crate::members::{Instance, Name, Status};

impl FeatureContext<'_> {
    /// This member's current instance.
    pub(super) fn myself(&self) -> Holder {
        Holder {
            name: self.me.name.clone(),
            instance: self.me.instance,
        }
    }

    /// The instance of `name` that is in the view.
    pub(super) fn instance_of(&self, name: &Name) -> Option<Instance> {
        let standing = self.agreed.roster()?.entry(name.as_str());
        standing.map(|standing| standing.instance)
    }

    pub(super) fn is_in_view(&self, holder: &Holder) -> bool {
        self.instance_of(&holder.name) == Some(holder.instance)
    }

    /// Whether this instance has neither left nor become unreachable, as far as gossip shows.
    pub(super) fn is_running(&self, holder: &Holder) -> bool {
        let member = self.members.get(holder.name.as_str());
        member.is_some_and(|member| {
            let held = &member.statement;
            held.status.is_present() && held.record.instance == holder.instance
        })
    }

    /// Whether this instance has sent its leave message.
    pub(super) fn has_left(&self, holder: &Holder) -> bool {
        let member = self.members.get(holder.name.as_str());
        member.is_some_and(|member| {
            let held = &member.statement;
            held.status == Status::Left && held.record.instance == holder.instance
        })
    }

    /// Whether a verdict has removed the instance that wrote a ledger.
    pub(super) fn is_over(&self, id: &LedgerId) -> bool {
        let roster = self.agreed.roster();
        roster.is_some_and(|roster| roster.is_condemned(id.member.as_str(), id.instance))
    }

    /// Whether a verdict has removed this instance.
    pub(super) fn has_ended(&self, holder: &Holder) -> bool {
        let (name, roster) = (holder.name.as_str(), self.agreed.roster());
        roster.is_some_and(|roster| roster.is_condemned(name, holder.instance))
    }

    /// The highest instance number of `name` that is known to have ended.
    pub(super) fn last_gone(&self, name: &Name) -> Option<Instance> {
        let roster = self.agreed.roster()?;
        let before = |standing: &RosterEntry| Instance(standing.instance.0.saturating_sub(1));
        let removed = roster
            .removal(name.as_str())
            .map(|removal| removal.instance);
        roster.entry(name.as_str()).map(before).or(removed)
    }

    /// The number of other members in the view.
    pub(super) fn others_count(&self) -> usize {
        let entries = self
            .agreed
            .roster()
            .map_or(0, |roster| roster.entries().len());
        entries - usize::from(self.instance_of(&self.me.name).is_some())
    }

    /// Whether a removed member answers again, and waits for its readmission.
    pub(super) fn is_any_member_returning(&self) -> bool {
        let mut standings = self
            .members
            .iter()
            .map(|it| self.agreed.standing_of(&it.statement));
        standings.any(|standing| standing.attendance == Attendance::Returning)
    }

    /// All other members, nearest to `of` first. This includes a newer instance of `of` itself.
    /// Every member computes the same order, so a search starts where the copies are.
    pub(super) fn others(&self, of: &Name) -> Vec<Holder> {
        let entries = self
            .agreed
            .roster()
            .map_or(&[][..], |roster| roster.entries());
        let others = entries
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

    /// The same in the order in which they become holders. Standing reorders only those that a
    /// search asks first.
    pub(super) fn prospective_holders(&self, writer: &Name) -> Vec<Holder> {
        let mut others = self.others(writer);
        let nearest = others.len().min(NEAREST - 1);
        others[..nearest].sort_by_key(|other| self.standing(&other.name));
        others
    }
}

/// A pseudo-random distance between two members, which is the same on every member.
pub(super) fn distance(of: &Name, to: &Name) -> u64 {
    let seed = xxh3_64_with_seed(of.as_str().as_bytes(), 0);
    xxh3_64_with_seed(to.as_str().as_bytes(), seed)
}
