//! Applies committed cuts and whole rosters, and lists what they change.

use std::sync::Arc;

use super::Learner;
use super::quorum::VoteStatus;
use crate::agreed_state::{History, Roster, Signed, SignedHash, Transition, Verdict};
use crate::agreement::{Adopted, Applied, NodeState, RoleContext, VisibleState};

impl Learner {
    /// The encoding of a cut that another member sent. `None` if it cannot be the next cut, or if
    /// no current voter signed it.
    pub(crate) fn verify_cut(
        &self,
        signed: &Signed,
        cx: &mut RoleContext<'_>,
    ) -> Option<Arc<[u8]>> {
        let (cut, signature) = signed;
        let Some(roster) = self
            .roster()
            .filter(|roster| roster.can_follow(cut) && !self.is_rolled_back)
        else {
            cx.stats.dropped.malformed += 1;
            return None;
        };
        let (lineage, view) = (roster.head.lineage, roster.head.view.next());
        let bytes = self.rosters.encoding(cut);
        let is_voters = signature.is_from(&roster.head.voters.voters);
        let signed_hash = SignedHash::cut(lineage, view, &bytes);
        if !is_voters || !self.rosters.verify(signature, signed_hash) {
            cx.stats.dropped.forged += 1;
            return None;
        }
        Some(bytes)
    }

    /// Applies the next cut. The caller has checked or created its signature.
    pub(crate) fn apply(
        &mut self,
        signed: &Signed,
        bytes: &Arc<[u8]>,
        cx: &NodeState<'_>,
    ) -> Option<Applied> {
        let (cut, signature) = signed;
        let subjects = cut.changes.iter();
        let ids = subjects.map(|change| change.subject().0.as_str());
        let ids = cx.members.ids(ids);
        let before = ids
            .iter()
            .flatten()
            .map(|id| self.visible_state(*id, cx))
            .collect();
        (self.view_since, self.later_version) = (cx.now, None);
        let history = self.history.as_mut()?;
        let transitions = history.apply((Arc::clone(cut), *signature), bytes, cx.now);
        if cut.voters.is_some() {
            // The absence of the previous voters no longer matters.
            self.catch_up_state.voters_missing_since = None;
        }
        Some(Applied {
            is_handover: false,
            cut: Arc::clone(cut),
            signature: *signature,
            bytes: Arc::clone(bytes),
            transitions,
            subjects: ids.to_vec(),
            before,
        })
    }

    /// Replaces the agreed state with a whole roster.
    pub(crate) fn adopt(
        &mut self,
        roster: Roster,
        vote: VoteStatus,
        cx: &mut RoleContext<'_>,
    ) -> Adopted {
        let recovered = self.history.as_ref().is_some_and(|history| {
            history.lineage().family == roster.head.lineage.family
                && history.lineage().generation < roster.head.lineage.generation
        });
        let members = cx.members.with_ids();
        let stands: Vec<VisibleState> = members.map(|(id, _)| self.visible_state(id, cx)).collect();
        let before = self.history.as_ref().map(History::snapshot);
        (self.view_since, self.later_version) = (cx.now, None);
        let new_lineage = std::mem::take(&mut self.is_rolled_back)
            || before.as_ref().map(|old| old.head.lineage) != Some(roster.head.lineage);
        if before.as_ref().map(|old| old.head.lineage.family) != Some(roster.head.lineage.family) {
            self.is_newcomer = cx.config.expect > 1;
        }
        self.stored_view = None;
        if new_lineage {
            (self.quorum_heard, self.doubt) = (None, None);
            self.since = cx.now;
            self.others = Default::default();
            self.catch_up_state.forget_advertised();
        }
        match &mut self.history {
            Some(history) => history.replace(roster),
            None => self.begin_history(roster),
        }
        self.catch_up_state.voters_missing_since = None;
        if recovered {
            self.announced_lost = false;
        }
        if new_lineage {
            self.expect_quorum(vote, cx);
        }
        let transitions = self.transitions_since(before.as_deref(), cx);
        let leader = self.roster().and_then(|new| new.head.leader.clone());
        let old_leader = before.and_then(|old| old.head.leader.clone());
        let leader = leader.filter(|leader| Some(leader) != old_leader.as_ref());
        Adopted {
            recovered,
            new_lineage,
            transitions,
            leader,
            before: stands,
        }
    }

    /// The changes between an older roster and the current one.
    fn transitions_since(&self, before: Option<&Roster>, cx: &NodeState<'_>) -> Vec<Transition> {
        let Some(roster) = self.roster() else {
            return Vec::new();
        };
        let same_family =
            before.is_some_and(|old| old.head.lineage.family == roster.head.lineage.family);
        let mut transitions = Vec::new();
        for old in before.into_iter().flat_map(Roster::entries) {
            let (name, instance) = (&old.name, old.instance);
            match roster.entry(name.as_str()) {
                Some(new) if new.instance == instance => {
                    if new.is_marked != old.is_marked {
                        let transition = if new.is_marked {
                            Transition::Marked
                        } else {
                            Transition::Restored
                        };
                        transitions.push(transition(name.clone(), instance));
                    }
                }
                Some(new) if new.instance < instance => {}
                new => {
                    let verdict = roster.verdict(name.as_str(), instance);
                    let verdict = verdict.map(|(verdict, _)| verdict);
                    let transition = match (verdict, new) {
                        (Some(Verdict::Left), _) => {
                            Transition::Gone(name.clone(), instance, Verdict::Left)
                        }
                        (Some(Verdict::Dead | Verdict::Up) | None, Some(_)) => {
                            Transition::Replaced(name.clone(), instance)
                        }
                        (Some(verdict), None) => Transition::Gone(name.clone(), instance, verdict),
                        // The new history has no verdict on an instance that was never in it.
                        (None, None) if !same_family => continue,
                        (None, None) => Transition::Gone(name.clone(), instance, Verdict::Dead),
                    };
                    transitions.push(transition);
                }
            }
        }
        for removal in roster.removed() {
            let known = before.and_then(|old| old.verdict(removal.name.as_str(), removal.instance));
            // Skip a removal if a newer instance is already known: this node learns of the removal
            // and the return together, and never saw the removed instance.
            let held = cx.members.get(removal.name.as_str());
            let newer = held.is_some_and(|held| {
                removal.name != cx.me.name && held.statement.record.instance > removal.instance
            });
            if known.is_none() && !newer {
                let (name, instance) = (removal.name.clone(), removal.instance);
                transitions.push(Transition::Gone(name, instance, removal.verdict));
            }
        }
        for new in roster.entries() {
            let old = before.and_then(|old| old.entry(new.name.as_str()));
            if old.is_none_or(|old| old.instance != new.instance) {
                transitions.push(Transition::Up(new.name.clone(), new.instance));
            }
        }
        transitions
    }
}
