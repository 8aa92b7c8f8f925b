//! When too few voters remain for a quorum, one of them continues alone. The roster remembers two
//! of the others, so that a restart ends with three slots again (design: Voters).

use super::ActiveTerm;
use super::voter_choice::{Candidate, Presence};
use crate::agreement::NodeState;
use crate::history::{ReservedSlots, ShortName, Voter, Voters};

impl ActiveTerm<'_> {
    /// The slots that stay reserved outside this next configuration, if they change.
    pub(super) fn next_reserved_slots(
        &self,
        next: &Voters,
        cx: &NodeState<'_>,
    ) -> Option<ReservedSlots> {
        let roster = self.learner.roster()?;
        let mut slots = ReservedSlots::default();
        if next.voters.len() == 1 {
            let all = self
                .reserved_voters()
                .chain(roster.head.voters.voters.iter().cloned());
            let had_three =
                roster.head.voters.voters.len() > 1 || roster.state.reserved_slots[1].is_some();
            let mut absent =
                all.filter(|of| had_three && !next.voters.contains(of) && self.may_return(of, cx));
            slots.fill_with(|| absent.next().map(|of| (ShortName::of(&of.name), of.id)));
        }
        (slots != roster.state.reserved_slots).then_some(slots)
    }

    /// The third voter, if one of the two has returned.
    pub(super) fn restored_slot(
        &self,
        here: &[Candidate],
        cx: &NodeState<'_>,
    ) -> Option<Candidate> {
        let roster = self.learner.roster()?;
        let is_pair = here.len() == 2
            && here.iter().all(|of| of.steady)
            && roster.state.reserved_slots[1].is_some();
        let voter = self
            .reserved_voters()
            .find(|of| is_pair && self.may_return(of, cx))?;
        Some(Candidate {
            voter,
            zone: None,
            since: roster.head.view,
            votes: true,
            steady: false,
            is_degraded: false,
            leads: false,
            presence: Presence::Gone,
        })
    }

    /// The owners of the reserved slots that are not in the view.
    fn reserved_voters(&self) -> impl Iterator<Item = Voter> {
        self.learner.roster().into_iter().flat_map(|roster| {
            roster
                .state
                .reserved_slots
                .iter()
                .flatten()
                .filter_map(|&(hash, id)| {
                    let name = &roster
                        .removed()
                        .find(|of| ShortName::of(&of.name) == hash)?
                        .name;
                    roster.entry(name.as_str()).is_none().then(|| Voter {
                        name: name.clone(),
                        id,
                    })
                })
        })
    }
}
