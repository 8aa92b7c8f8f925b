//! A member's copy of the agreed views: the current roster, and recent cuts for members that are
//! behind.

use std::collections::{BTreeSet, VecDeque};
use std::sync::Arc;

use super::Epoch;
use super::cut::{Change, Cut, Lineage};
use super::evidence::{Evidence, Reason};
use super::roster::{Roster, RosterEntry, Transition};
use super::roster_cache::RosterCache;
use super::signatures::Signature;
use crate::base::{Time, View, limits};
use crate::members::{Instance, Name};

/// The agreed views as one member knows them.
#[derive(Clone, Debug)]
pub(crate) struct History {
    roster: Arc<Roster>,
    rosters: RosterCache,
    /// Recent cuts with their encoded sizes, oldest first. The last one produced the roster.
    cuts: VecDeque<(Signed, usize)>,
    bytes: usize,
    /// Recently decided cases, oldest first. They outlive the members that they are about.
    files: VecDeque<DecidedCase>,
    /// The members that are marked because no observer reaches them (design: Outages). Only a cut
    /// gives the reason of a mark, so those of a whole roster are missing.
    unreachable: BTreeSet<Name>,
    /// The last epoch before the current leader took over, if this member has seen that happen.
    previous_epoch: Option<Epoch>,
}

/// The record of a decided case.
#[derive(Clone, Debug)]
pub(crate) struct DecidedCase {
    pub(crate) name: Name,
    pub(crate) instance: Instance,
    pub(crate) view: View,
    /// When this member learned of it.
    pub(crate) at: Time,
    pub(crate) removed: bool,
    pub(crate) evidence: Arc<Evidence>,
}

/// A committed cut, with the signature of a voter that vouches for it.
pub(crate) type Signed = (Arc<Cut>, Signature);

/// What another member needs in order to catch up.
#[derive(Clone, Debug)]
pub(crate) enum CatchUp {
    /// It is not behind.
    Nothing,
    /// The cuts that follow its view.
    Cuts(Vec<Signed>),
    /// The whole roster, because it is too far behind or has another lineage.
    Roster,
}

impl History {
    pub(crate) fn new(roster: impl Into<Arc<Roster>>) -> History {
        History {
            roster: roster.into(),
            rosters: RosterCache::default(),
            cuts: VecDeque::new(),
            bytes: 0,
            files: VecDeque::new(),
            unreachable: BTreeSet::new(),
            previous_epoch: None,
        }
    }

    /// Uses the same cache as other histories.
    pub(crate) fn share(&mut self, rosters: &RosterCache) {
        self.rosters = rosters.clone();
        self.rosters.share(&mut self.roster);
    }

    /// Replaces the roster and discards the cuts. Decided cases are kept.
    pub(crate) fn replace(&mut self, roster: Roster) {
        self.roster = Arc::new(roster);
        self.rosters.share(&mut self.roster);
        self.cuts.clear();
        self.unreachable.clear();
        self.previous_epoch = None;
        self.bytes = 0;
    }

    pub(crate) fn roster(&self) -> &Roster {
        &self.roster
    }

    pub(crate) fn lineage(&self) -> Lineage {
        self.roster.head.lineage
    }

    pub(crate) fn view(&self) -> View {
        self.roster.head.view
    }

    /// An epoch after which only the current leader has begun epochs. It is the last one of the
    /// leader before it, if that is known.
    pub(crate) fn previous_epoch(&self) -> Epoch {
        self.previous_epoch
            .unwrap_or_else(|| self.roster.epoch().previous())
    }

    /// The recently decided cases about a member, newest first.
    pub(crate) fn files<'a>(&'a self, name: &'a str) -> impl Iterator<Item = &'a DecidedCase> {
        let files = self.files.iter().rev();
        files.filter(move |file| file.name.as_str() == name)
    }

    /// Whether this instance is known to be marked as unreachable.
    pub(crate) fn is_unreachable(&self, name: &str, instance: Instance) -> bool {
        let is_in_view = |entry: &RosterEntry| entry.instance == instance;
        self.unreachable.contains(name) && self.roster.entry(name).is_some_and(is_in_view)
    }

    /// The members that are known to be marked as unreachable.
    pub(crate) fn unreachable(&self) -> impl Iterator<Item = &Name> {
        self.unreachable.iter()
    }

    fn note_mark(&mut self, change: &Change) {
        let (name, instance) = change.subject();
        let marked_instance = || {
            let entry = self.roster.entry(name.as_str())?;
            entry.is_marked.then_some(entry.instance)
        };
        if let Change::Marked { evidence, .. } = change
            && marked_instance() == Some(instance)
        {
            // A stored log may have marks for other reasons.
            if evidence.reason == Reason::Unreached {
                self.unreachable.insert(name.clone());
            } else {
                self.unreachable.remove(name);
            }
        } else if self.unreachable.contains(name) && marked_instance().is_none() {
            self.unreachable.remove(name);
        }
    }

    /// Must be called before the cut is applied.
    fn note_leader(&mut self, cut: &Cut) {
        let Some((old, new)) = self.roster.head.leader.as_ref().zip(cut.leader.as_ref()) else {
            return;
        };
        let stays = (&old.coordinator, old.instance) == (&new.coordinator, new.instance);
        self.previous_epoch = Some(if stays {
            self.previous_epoch()
        } else {
            old.epoch
        });
    }

    /// A snapshot of the current roster, which later changes do not affect.
    pub(crate) fn snapshot(&self) -> Arc<Roster> {
        Arc::clone(&self.roster)
    }

    /// Applies the next cut. `bytes` is its encoding.
    pub(crate) fn apply(
        &mut self,
        (cut, signature): Signed,
        bytes: &Arc<[u8]>,
        now: Time,
    ) -> Arc<[Transition]> {
        self.note_leader(&cut);
        let (cut, transitions) = self.rosters.apply(&mut self.roster, cut, bytes);
        let view = self.view();
        for change in &cut.changes {
            self.note_mark(change);
            let (evidence, removed) = match change {
                Change::Dead { evidence, .. } => (evidence, true),
                // It repeats an earlier decision for new members.
                Change::Marked { evidence, .. }
                    if evidence.reason == Reason::Unreached && evidence.testimonies.is_empty() =>
                {
                    continue;
                }
                Change::Marked { evidence, .. } => (evidence, false),
                Change::Up { .. } | Change::Left { .. } | Change::Restored { .. } => continue,
            };
            let (name, instance) = change.subject();
            self.files.push_back(DecidedCase {
                name: name.clone(),
                instance,
                view,
                at: now,
                removed,
                evidence: Arc::clone(evidence),
            });
            if self.files.len() > limits::FILES {
                self.files.pop_front();
            }
        }
        self.bytes += bytes.len();
        self.cuts.push_back(((cut, signature), bytes.len()));
        while self.cuts.len() > limits::CUTS || self.bytes > limits::CUTS_BYTES {
            let Some((_, bytes)) = self.cuts.pop_front() else {
                break;
            };
            self.bytes -= bytes;
        }
        transitions
    }

    /// What a member at `view` of `lineage` needs in order to catch up.
    pub(crate) fn catch_up(&self, lineage: Option<Lineage>, view: View) -> CatchUp {
        if lineage != Some(self.lineage()) {
            return CatchUp::Roster;
        }
        let behind = self.view().0.saturating_sub(view.0);
        let Ok(behind) = usize::try_from(behind) else {
            return CatchUp::Roster;
        };
        match behind {
            0 => CatchUp::Nothing,
            _ if behind > self.cuts.len() => CatchUp::Roster,
            _ => {
                let first = self.cuts.len() - behind;
                let missing = self.cuts.iter().skip(first).map(|(signed, _)| signed);
                // If the version rose and fell again, the peer may run the previous release.
                let present = self.roster.state.version.number;
                let mut versions = missing.clone().filter_map(|(cut, _)| cut.version());
                if versions.any(|version| version.number > present) {
                    return CatchUp::Roster;
                }
                CatchUp::Cuts(missing.cloned().collect())
            }
        }
    }

    pub(crate) fn check_invariants(&self) {
        self.roster.check_invariants();
        let bytes: usize = self.cuts.iter().map(|(_, bytes)| bytes).sum();
        assert_eq!(bytes, self.bytes, "the size of the retained cuts is stale");
        assert!(self.cuts.len() <= limits::CUTS && self.files.len() <= limits::FILES);
    }
}
