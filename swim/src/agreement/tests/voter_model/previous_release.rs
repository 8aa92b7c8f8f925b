//! How release 0.6 chooses voters while hosts only fail and return, without zones or settings. It
//! shows that the search can find faults.

use crate::agreement::coordinator::{Candidate, Choice, Presence, Slot, Slots, VotersSetting};

pub(super) fn choose_voters(candidates: &[Candidate], _: VotersSetting) -> Choice {
    let is_voter = |candidate: &&Candidate| candidate.slot == Slot::Held;
    // A member that awaits its readmission counts as absent.
    let is_here = |candidate: &&Candidate| candidate.presence <= Presence::Unsteady;
    let voters = candidates.iter().filter(is_voter);
    let (mut chosen, absent): (Vec<_>, Vec<_>) = voters.clone().partition(is_here);
    let (present, live) = (voters.count(), candidates.iter().filter(is_here).count());
    let is_few = 2 * chosen.len() <= present;
    let absent = if is_few { Vec::new() } else { absent };

    let suitable = match live.max((live + absent.len()).min(3)) {
        0..=2 => 1,
        3..=4 => 3,
        _ => 5,
    };
    let tolerance = |slots: usize| live.min(slots).checked_sub(slots / 2 + 1);
    let is_surplus_harmless = present > suitable && tolerance(present) >= tolerance(suitable);
    let target = if is_surplus_harmless {
        present
    } else {
        suitable
    };

    chosen.sort_by_key(|voter| !voter.is_coordinator);
    let spares = candidates.iter().filter(|spare| !is_voter(spare));
    chosen.extend(spares.filter(|spare| spare.presence == Presence::Steady));
    chosen.extend(absent);
    chosen.truncate(target);
    if chosen.len().is_multiple_of(2) {
        chosen.pop();
    }
    chosen.sort_by_key(|voter| voter.is_coordinator);
    let can_lead = chosen.last().is_some_and(|last| last.is_coordinator);
    let slots = Slots {
        voters: chosen.iter().map(|one| one.voter.clone()).collect(),
        reserved: Vec::new(),
        is_takeover: is_few,
    };
    Choice {
        slots: can_lead.then_some(slots),
        needed: Vec::new(),
    }
}
