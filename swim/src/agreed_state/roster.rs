//! The agreed membership at one view, and how a cut changes it. This is pure, so all members that
//! apply the same cuts have the same roster.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};
use xxhash_rust::xxh3::xxh3_64_with_seed;

use super::Epoch;
use super::cut::{Change, Cut, Leader, Lineage, Verdict, Voter, Voters};
use super::index::Index;
use super::migrations::is_note;
use super::state::{AgreedState, AgreedTiming, RETIREMENTS, ShortName, Version};
use crate::base::{Fields, View, limits};
use crate::members::{Instance, Name};

/// A member of the view.
///
/// ```
/// # use muster_swim::doctest::*;
/// # let (mut node, mut now) = founder()?;
/// for entry in node.standings() {
///     assert_eq!(entry.name.as_str(), "anna");
///     assert!(!entry.is_marked);
/// }
/// # Ok::<(), Box<dyn std::error::Error>>(())
/// ```
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RosterEntry {
    /// The member's name.
    pub name: Name,
    /// The instance that is in the view.
    pub instance: Instance,
    /// The view that admitted it.
    pub since: View,
    /// Whether the voters have marked it as unreachable.
    pub is_marked: bool,
    /// How often the name was removed recently. The count restarts after an hour in the view.
    pub removals: u8,
}

/// An instance that was removed from the view. Only the latest [`limits::REMOVALS`] are kept.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Removal {
    pub(crate) name: Name,
    pub(crate) instance: Instance,
    /// The view that removed it.
    pub(crate) view: View,
    /// `Dead` or `Left`.
    pub(crate) verdict: Verdict,
    pub(crate) removals: u8,
    /// Whether the member is not expected back (design: Retirement). It is encoded in a field of
    /// the roster.
    #[serde(skip)]
    pub(crate) is_retired: bool,
}

/// The part of a roster other than its lists of members.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct RosterHead {
    pub(crate) lineage: Lineage,
    pub(crate) view: View,
    /// The latest coordinator, or `None` before the first.
    pub(crate) leader: Option<Leader>,
    pub(crate) voters: Voters,
    /// The view in which the current voter configuration started.
    pub(crate) base: View,
    /// The hash of all cuts so far, which is equal for equal histories.
    pub(crate) chain: u64,
}

impl RosterHead {
    /// Whether its numbers are consistent, and far enough from overflow.
    fn is_possible(&self) -> bool {
        let epoch = self.leader.as_ref().map_or(Epoch(0), |leader| leader.epoch);
        let highest = self.lineage.generation.max(self.voters.configuration);
        self.base <= self.view
            && self.view.0.max(epoch.0) <= limits::VIEWS
            && highest <= limits::CONFIGURATIONS
            && (1..=limits::VOTERS).contains(&self.voters.voters.len())
    }
}

/// The agreed membership at one view.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Roster {
    pub(crate) head: RosterHead,
    /// Sorted by name.
    entries: Vec<RosterEntry>,
    pub(super) removed: BTreeMap<Name, Removal>,
    /// The removals in order of their views, so that the oldest can be forgotten first.
    pub(super) removed_order: BTreeSet<(View, Name)>,
    pub(crate) state: AgreedState,
    /// Cleared by every change.
    index: Index,
}

/// The effect of a cut on one member.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Transition {
    /// The instance entered the view.
    Up(Name, Instance),
    /// A newer instance replaced this one.
    Replaced(Name, Instance),
    /// The instance was removed from the view.
    Gone(Name, Instance, Verdict),
    /// The instance was marked as unreachable.
    Marked(Name, Instance),
    /// The instance is no longer marked.
    Restored(Name, Instance),
}

impl Transition {
    /// The affected member.
    pub(crate) fn name(&self) -> &Name {
        match self {
            Transition::Up(name, _)
            | Transition::Replaced(name, _)
            | Transition::Gone(name, ..)
            | Transition::Marked(name, _)
            | Transition::Restored(name, _) => name,
        }
    }
}

impl Roster {
    /// The roster at view 0: no members, and the founder as the only voter.
    pub(crate) fn genesis(lineage: Lineage, founder: Voter) -> Roster {
        Roster {
            head: RosterHead {
                lineage,
                view: View(0),
                leader: None,
                voters: Voters {
                    configuration: 1,
                    voters: vec![founder],
                },
                base: View(0),
                chain: lineage.family ^ u64::from(lineage.generation),
            },
            entries: Vec::new(),
            removed: BTreeMap::new(),
            removed_order: BTreeSet::new(),
            state: AgreedState {
                version: Version::OLDEST,
                ..AgreedState::default()
            },
            index: Index::default(),
        }
    }

    /// Builds a roster from parts that another member sent, or that were read from disk. Returns
    /// `None` if they are inconsistent.
    pub(crate) fn from_parts(
        head: RosterHead,
        entries: Vec<RosterEntry>,
        removed: Vec<Removal>,
        fields: &Fields,
    ) -> Option<Roster> {
        let ordered = entries.windows(2).all(|pair| pair[0].name < pair[1].name);
        let few = entries.len() <= limits::MEMBERS && removed.len() <= limits::REMOVALS;
        let past = entries.iter().all(|held| held.since <= head.view);
        if !ordered || !few || !past || !head.is_possible() {
            return None;
        }
        let mut roster = Roster {
            head,
            entries,
            removed: BTreeMap::new(),
            removed_order: BTreeSet::new(),
            state: AgreedState::default(),
            index: Index::default(),
        };
        for removal in removed {
            let again = roster.removed.contains_key(&removal.name);
            // Only a newer instance of a removed name may be in the view.
            let entry = roster.entry(removal.name.as_str());
            let stays = again || entry.is_some_and(|held| held.instance <= removal.instance);
            if stays || removal.verdict == Verdict::Up || removal.view > roster.head.view {
                return None;
            }
            roster.remember(removal);
        }
        roster.state.apply(fields);
        let bits = fields.get(RETIREMENTS).unwrap_or_default();
        for (at, removal) in roster.removed.values_mut().enumerate() {
            removal.is_retired = bits
                .get(at / 8)
                .is_some_and(|byte| byte >> (at % 8) & 1 == 1);
        }
        if roster.state.version.has_notes() {
            roster.read_notes();
        }
        Some(roster)
    }

    /// The removals and the fields, as [`Roster::from_parts`] takes them.
    pub(crate) fn parts(&self) -> (Vec<Removal>, Fields) {
        let removed: Vec<Removal> = self.removed.values().cloned().collect();
        if self.state.version.has_notes() {
            return (removed, Fields::default());
        }
        let byte = |eight: &[Removal]| {
            eight
                .iter()
                .rfold(0, |byte, of| byte << 1 | u8::from(of.is_retired))
        };
        let bits = removed.chunks(8).map(byte).collect();
        (removed, self.state.fields().with(RETIREMENTS, Some(&bits)))
    }

    /// The members, sorted by name.
    pub(crate) fn entries(&self) -> &[RosterEntry] {
        &self.entries
    }

    /// The remembered removals, sorted by name. A newer instance of a name may be in the view.
    pub(crate) fn removed(&self) -> impl Iterator<Item = &Removal> {
        self.removed.values().filter(|of| !is_note(&of.name))
    }

    pub(crate) fn timing(&self) -> Option<AgreedTiming> {
        self.state.timing
    }

    /// The members that have died or stopped, and are not retired.
    pub(crate) fn absent(&self) -> impl Iterator<Item = &Name> {
        let is_out = |of: &&Removal| self.entry(of.name.as_str()).is_none() && !of.is_retired;
        self.removed().filter(is_out).map(|of| &of.name)
    }

    /// Sets the timing without a cut, in a roster that begins a generation.
    pub(crate) fn restart_with(&mut self, timing: AgreedTiming) {
        (self.state.timing, self.state.silent_voters) = (Some(timing), 0);
        self.state.reserved_slots = Default::default();
        if let Some(version) = self.state.version.raised() {
            self.state.version = version;
            self.delete_notes();
        }
    }

    pub(crate) fn epoch(&self) -> Epoch {
        self.head
            .leader
            .as_ref()
            .map_or(Epoch::default(), |leader| leader.epoch)
    }

    pub(crate) fn entry(&self, name: &str) -> Option<&RosterEntry> {
        let at = self.index.place(name, &self.entries)?;
        Some(&self.entries[at])
    }

    /// Speeds up lookups until the next change. Worthwhile for a roster that many nodes share.
    #[cfg(feature = "sim")]
    pub(crate) fn make_index(&mut self) {
        self.index = Index::of(&self.entries);
    }

    /// The last removal of this name, unless a newer instance is in the view.
    pub(crate) fn removal(&self, name: &str) -> Option<&Removal> {
        let removal = self.removed.get(name)?;
        self.entry(name).is_none().then_some(removal)
    }

    /// The verdict on an instance, and the view that contains it.
    pub(crate) fn verdict(&self, name: &str, instance: Instance) -> Option<(Verdict, View)> {
        let (verdict, view, _) = self.agreed_on(name, instance)?;
        Some((verdict, view))
    }

    /// The verdict on an instance, its view, and whether the instance is marked. One lookup
    /// returns all three, because they are needed every time a member is reported.
    pub(crate) fn agreed_on(
        &self,
        name: &str,
        instance: Instance,
    ) -> Option<(Verdict, View, bool)> {
        let entry = self.entry(name);
        if let Some(entry) = entry
            && entry.instance == instance
        {
            return Some((Verdict::Up, entry.since, entry.is_marked));
        }
        // A verdict is final, even if a newer instance has been admitted since.
        if let Some(removal) = self.removed.get(name)
            && removal.instance >= instance
        {
            return Some((removal.verdict, removal.view, false));
        }
        // An instance older than the one in the view counts as dead.
        let entry = entry.filter(|entry| entry.instance > instance)?;
        Some((Verdict::Dead, entry.since, false))
    }

    /// Whether this instance was removed or replaced, and so can never be in the view again.
    pub(crate) fn is_condemned(&self, name: &str, instance: Instance) -> bool {
        matches!(
            self.verdict(name, instance),
            Some((Verdict::Dead | Verdict::Left, _))
        )
    }

    pub(crate) fn is_voter(&self, name: &str) -> bool {
        let mut voters = self.head.voters.voters.iter();
        voters.any(|voter| voter.name.as_str() == name)
    }

    /// Applies the next cut, whose encoding is `bytes`. The view always advances by one. A change
    /// that does not apply, such as removing an instance that is not in the view, is ignored by all
    /// members alike.
    pub(crate) fn apply_encoded(&mut self, cut: &Cut, bytes: &[u8]) -> Vec<Transition> {
        self.index = Index::default();
        self.head.view = self.head.view.next();
        self.head.chain = xxh3_64_with_seed(bytes, self.head.chain);
        if let Some(leader) = &cut.leader {
            self.head.leader = Some(leader.clone());
        }
        if let Some(voters) = &cut.voters {
            self.head.voters = voters.clone();
            self.head.base = self.head.view;
        }
        let mut transitions = Vec::with_capacity(cut.changes.len());
        for change in &cut.changes {
            self.change(change, &mut transitions);
        }
        self.update_state(cut);
        transitions.retain(|of| !is_note(of.name()));
        transitions
    }

    fn update_state(&mut self, cut: &Cut) {
        if cut.leader.is_some() || cut.voters.is_some() {
            self.state.silent_voters = 0;
        }
        let before = self.state.version;
        self.state.apply(&cut.fields);
        let retired = cut.retired();
        if !retired.is_empty() {
            for removal in self.removed.values_mut() {
                removal.is_retired |= retired.contains(&ShortName::of(&removal.name));
            }
        }
        self.migrate_from(before);
    }

    #[cfg(test)]
    pub(crate) fn apply(&mut self, cut: &Cut) -> Vec<Transition> {
        self.apply_encoded(cut, &cut.encoded())
    }

    /// Whether a received cut can be the next one. Epochs and configuration numbers advance by one,
    /// so a cut in which they jump was never committed.
    pub(crate) fn can_follow(&self, cut: &Cut) -> bool {
        let next = self.head.voters.configuration.checked_add(1);
        let leader = cut.leader.as_ref();
        let voters = cut.voters.as_ref();
        let before = self.head.leader.as_ref();
        let last = |leader: &Leader| match before {
            Some(before) => before.epoch.next().max(Epoch(limits::EPOCHS)),
            None => Epoch::first(leader.instance),
        };
        leader.is_none_or(|leader| leader.epoch <= last(leader))
            && voters.is_none_or(|voters| Some(voters.configuration) == next)
    }

    fn change(&mut self, change: &Change, transitions: &mut Vec<Transition>) {
        match change {
            Change::Up {
                name,
                instance,
                removals,
            } => self.admit(name, *instance, *removals, transitions),
            Change::Dead {
                name,
                instance,
                removals,
                ..
            } => self.remove(name, *instance, Verdict::Dead, *removals, transitions),
            Change::Left { name, instance } => {
                self.remove(name, *instance, Verdict::Left, 0, transitions);
            }
            Change::Marked { name, instance, .. } => {
                if self.set_marked(name, *instance, true) {
                    transitions.push(Transition::Marked(name.clone(), *instance));
                }
            }
            Change::Restored { name, instance } => {
                if self.set_marked(name, *instance, false) {
                    transitions.push(Transition::Restored(name.clone(), *instance));
                }
            }
        }
    }

    fn admit(
        &mut self,
        name: &Name,
        instance: Instance,
        removals: u8,
        transitions: &mut Vec<Transition>,
    ) {
        if self.verdict(name.as_str(), instance).is_some() {
            return;
        }
        let entry = RosterEntry {
            name: name.clone(),
            instance,
            since: self.head.view,
            is_marked: false,
            removals,
        };
        match self.place(name.as_str()) {
            Ok(at) => {
                let old = std::mem::replace(&mut self.entries[at], entry);
                transitions.push(Transition::Replaced(old.name, old.instance));
            }
            Err(_) if self.entries.len() >= limits::MEMBERS => return,
            Err(at) => self.entries.insert(at, entry),
        }
        transitions.push(Transition::Up(name.clone(), instance));
    }

    fn remove(
        &mut self,
        name: &Name,
        instance: Instance,
        verdict: Verdict,
        removals: u8,
        transitions: &mut Vec<Transition>,
    ) {
        let Ok(at) = self.place(name.as_str()) else {
            return;
        };
        if self.entries[at].instance != instance {
            return;
        }
        self.entries.remove(at);
        self.remember(Removal {
            name: name.clone(),
            instance,
            view: self.head.view,
            verdict,
            removals,
            is_retired: false,
        });
        transitions.push(Transition::Gone(name.clone(), instance, verdict));
    }

    pub(super) fn remember(&mut self, removal: Removal) {
        let (name, view) = (removal.name.clone(), removal.view);

        if let Some(old) = self.removed.insert(name.clone(), removal) {
            self.removed_order.remove(&(old.view, name.clone()));
        }
        self.removed_order.insert((view, name));
        if self.removed.len() > limits::REMOVALS
            && let Some((_, first)) = self.removed_order.pop_first()
        {
            self.removed.remove(&first);
        }
    }

    fn set_marked(&mut self, name: &Name, instance: Instance, is_marked: bool) -> bool {
        let Ok(at) = self.place(name.as_str()) else {
            return false;
        };
        let entry = &mut self.entries[at];
        if entry.instance != instance || entry.is_marked == is_marked {
            return false;
        }
        entry.is_marked = is_marked;
        true
    }

    fn place(&self, name: &str) -> Result<usize, usize> {
        self.entries
            .binary_search_by(|entry| entry.name.as_str().cmp(name))
    }

    /// Asserts that the lists are consistent. For the simulator and tests.
    pub(crate) fn check_invariants(&self) {
        let names = self.entries.windows(2);
        assert!(
            names.into_iter().all(|pair| pair[0].name < pair[1].name),
            "the members are not sorted by name"
        );
        for (at, entry) in self.entries.iter().enumerate() {
            let found = self.entry(entry.name.as_str());
            assert!(
                found.is_some_and(|found| std::ptr::eq(found, &self.entries[at])),
                "the index does not find {}",
                entry.name
            );
        }
        assert_eq!(self.removed.len(), self.removed_order.len());
        for removal in self.removed.values() {
            assert!(
                self.removed_order
                    .contains(&(removal.view, removal.name.clone())),
                "a removal is missing from the removal order"
            );
            let newer = |entry: &RosterEntry| entry.instance > removal.instance;
            assert!(
                self.entry(removal.name.as_str()).is_none_or(newer),
                "a removed instance of {} is in the view",
                removal.name
            );
        }
        assert!(self.removed.len() <= limits::REMOVALS);
        assert!(self.head.base <= self.head.view);
    }
}
