//! Chooses the voters, as a pure function of the candidates and the setting (design: Voter slots).
//! `agreement/tests/voter_model.rs` checks its rules in every order of events.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use crate::agreed_state::{View, Voter};
use crate::members::Name;

/// The number of slots that failures never reduce.
const FEWEST_SLOTS: usize = 3;

/// The most slots without a setting.
const MOST_SLOTS: usize = 5;

/// How many former voters the roster can remember.
const RESERVED_SLOTS: usize = 2;

/// What the coordinator knows of a candidate, from the best to the worst.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(crate) enum Presence {
    /// It is alive, and has been in the view for a moment.
    Steady,
    /// It is in the view, but is new there or is suspected.
    Unsteady,
    /// It answers, and waits to be admitted. A voter votes meanwhile.
    Returning,
    /// It has just stopped gracefully. Its slot goes to no spare yet.
    Restarting,
    /// It has stopped gracefully, or is handing over its vote.
    Stopped,
    /// It is dead, or its disk has failed or was wiped.
    Failed,
    /// It is no longer expected: it stopped long ago, or an operator has removed it.
    Abandoned,
    /// It has left permanently, or has become non-voting.
    Retired,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(crate) enum Slot {
    /// It is one of the present voters.
    Held,
    /// It lost its slot while it was away, because the number of slots fell.
    Reserved,
    None,
}

/// A member that can vote, or the owner of a slot. A wiped host may be both, with two voter ids.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Candidate {
    pub(crate) voter: Voter,
    pub(crate) slot: Slot,
    pub(crate) presence: Presence,
    /// The value of its `zone` tag.
    pub(crate) zone: Option<String>,
    /// The view that admitted it.
    pub(crate) since: View,
    /// Whether it loses packets. Others are preferred to it.
    pub(crate) is_degraded: bool,
    pub(crate) is_coordinator: bool,
}

/// What the `voters` settings of the candidates ask for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct VotersSetting {
    /// The highest number, or 0.
    pub(crate) fixed: usize,
    /// Whether any of them has `auto`.
    pub(crate) is_automatic: bool,
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Choice {
    /// `None` if no member could lead, or if the candidates contradict the coordinator's lease.
    pub(crate) slots: Option<Slots>,
    /// The members whose wait for readmission must end.
    pub(crate) needed: Vec<Name>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Slots {
    /// Sorted by name, except that the leader is last, because the highest voter number wins a tie
    /// between ballots.
    pub(crate) voters: Vec<Voter>,
    pub(crate) reserved: Vec<Voter>,
    /// Whether the present voters have no majority without those that are stopping.
    pub(crate) is_takeover: bool,
}

pub(crate) fn choose_voters(candidates: &[Candidate], setting: VotersSetting) -> Choice {
    let slots = assign_slots(candidates, setting, |new| new == Presence::Steady);
    let returning = candidates
        .iter()
        .filter(|candidate| candidate.presence == Presence::Returning);
    if returning.clone().next().is_none() {
        let needed = Vec::new();
        return Choice { slots, needed };
    }
    let is_appointable = |new| matches!(new, Presence::Steady | Presence::Returning);
    let best = assign_slots(candidates, setting, is_appointable);
    let best = best.map(|slots| slots.voters).unwrap_or_default();
    // A voter votes without being in the view, so its wait ends only if more depends on it.
    let can_wait = has_majority(candidates, Presence::Unsteady);
    let is_needed = |candidate: &&Candidate| match candidate.slot {
        Slot::Held => !can_wait || best.last() == Some(&candidate.voter),
        Slot::Reserved | Slot::None => best.contains(&candidate.voter),
    };
    let needed = returning.filter(is_needed);
    Choice {
        slots,
        needed: needed.map(|member| member.voter.name.clone()).collect(),
    }
}

/// `is_appointable` says which members can become a voter or the leader.
fn assign_slots(
    candidates: &[Candidate],
    setting: VotersSetting,
    is_appointable: fn(Presence) -> bool,
) -> Option<Slots> {
    let is_takeover = !has_majority(candidates, Presence::Returning);
    // The coordinator has a lease, so a majority votes. If none of it is stopping, a voter that
    // counts as failed is in fact back, and the voters must not shrink for that.
    if is_takeover && !owners(candidates, Slot::Held).any(Candidate::is_stopping) {
        return None;
    }
    let worst_voter = if is_takeover {
        Presence::Returning
    } else {
        Presence::Restarting
    };
    let mut sorted: Vec<&Candidate> = candidates.iter().collect();
    sorted.sort_by_key(|&candidate| candidate.rank());
    let (able, mut absent): (Vec<&Candidate>, Vec<&Candidate>) =
        sorted.into_iter().partition(|candidate| {
            is_appointable(candidate.presence)
                || candidate.slot == Slot::Held && candidate.presence <= worst_voter
        });
    absent.retain(|owner| {
        owner.slot != Slot::None
            && owner.presence != Presence::Retired
            && able
                .iter()
                .all(|other| other.voter.name != owner.voter.name)
    });
    let leader = choose_leader(&able, is_appointable)?;
    let present = owners(candidates, Slot::Held).count();
    let count = slot_count(&able, &absent, present, setting);

    let mut chosen = fill_slots(count, leader, &able);
    // A slot that is no longer expected back fills no gap while another one can.
    absent.sort_by_key(|owner| owner.presence == Presence::Abandoned);
    chosen.extend(absent.drain(..count - chosen.len()));
    chosen.sort_by_key(|&voter| (voter.voter == leader.voter, &voter.voter));
    let given_up = (present + owners(candidates, Slot::Reserved).count()).saturating_sub(count);
    absent.truncate(given_up.min(RESERVED_SLOTS));
    let voters = |all: Vec<&Candidate>| all.into_iter().map(|one| one.voter.clone()).collect();
    Some(Slots {
        voters: voters(chosen),
        reserved: voters(absent),
        is_takeover,
    })
}

/// The number of slots that tolerates the most further failures, and the larger one in a tie.
///
/// The tie is what keeps four of five hosts at five slots. With three, the fifth host could return
/// just as two of those three fail, and three running hosts would have no quorum.
fn slot_count(
    able: &[&Candidate],
    absent: &[&Candidate],
    present: usize,
    setting: VotersSetting,
) -> usize {
    let automatic = if has_zone_with_majority(able) {
        FEWEST_SLOTS
    } else {
        MOST_SLOTS
    };
    let most = if setting.is_automatic {
        automatic.max(setting.fixed)
    } else {
        setting.fixed
    };
    let kept = setting.fixed.min(present);
    let has_owners = |count: &usize| {
        let counts = |owner: &&&Candidate| {
            owner.presence != Presence::Abandoned || *count <= kept.max(FEWEST_SLOTS)
        };
        able.len() + absent.iter().filter(counts).count() >= *count
    };
    let tolerance = |count: usize| able.len().min(count).checked_sub(count / 2 + 1);
    (1..=most)
        .step_by(2)
        .filter(has_owners)
        .filter_map(|count| Some((count.min(kept), tolerance(count)?, count)))
        .max()
        .map_or(1, |(.., count)| count)
}

/// Whether there are three zones or more, and one would have a majority of the most slots.
fn has_zone_with_majority(able: &[&Candidate]) -> bool {
    let mut zones: BTreeMap<Option<&str>, usize> = BTreeMap::new();
    for candidate in able {
        *zones.entry(candidate.zone.as_deref()).or_default() += 1;
    }
    let minorities = zones.values().map(|count| (MOST_SLOTS / 2).min(*count));
    zones.keys().flatten().count() >= 3 && minorities.sum::<usize>() < MOST_SLOTS
}

/// The coordinator, unless it is stopping. Its successor is the member that started last, which in
/// a rolling restart is not the next to stop.
fn choose_leader<'a>(
    able: &[&'a Candidate],
    is_appointable: fn(Presence) -> bool,
) -> Option<&'a Candidate> {
    let can_lead = |candidate: &&Candidate| {
        candidate.presence == Presence::Unsteady
            || is_appointable(candidate.presence)
            || candidate.is_coordinator && candidate.presence == Presence::Returning
    };
    able.iter().copied().filter(can_lead).max_by_key(|&next| {
        let flaws = Reverse((next.presence, next.is_degraded, next.slot != Slot::Held));
        (next.is_coordinator, flaws, next.since, &next.voter)
    })
}

/// Up to `count` of the able members. Present voters stay, unless a swap balances the zones.
fn fill_slots<'a>(
    count: usize,
    leader: &'a Candidate,
    able: &[&'a Candidate],
) -> Vec<&'a Candidate> {
    let mut chosen = vec![leader];
    let mut spares = Vec::new();
    for &candidate in able.iter().filter(|other| other.voter != leader.voter) {
        if candidate.slot == Slot::Held && chosen.len() < count {
            chosen.push(candidate);
        } else if candidate.presence != Presence::Restarting {
            spares.push(candidate);
        }
    }
    while chosen.len() < count
        && let Some(best) = (0..spares.len()).min_by_key(|at| {
            let spare = spares[*at];
            (spare.presence, spare.is_degraded, in_zone(&chosen, spare))
        })
    {
        chosen.push(spares.remove(best));
    }
    // A degraded member is needed only if the voters would otherwise lack a third zone.
    let zones: BTreeSet<_> = able
        .iter()
        .filter_map(|member| member.zone.as_ref())
        .collect();
    let has_other_zone = |spare: &Candidate| {
        zones.len() >= 3 && spare.zone.is_some() && in_zone(&chosen, spare) == 0
    };
    spares.retain(|spare| !spare.is_degraded || has_other_zone(spare));
    balance_zones(&mut chosen, spares);
    chosen
}

/// Swaps voters in crowded zones for spares from zones that have at least two voters fewer. The
/// first voter is the leader, and stays.
fn balance_zones<'a>(chosen: &mut [&'a Candidate], mut spares: Vec<&'a Candidate>) {
    while let Some((old, new)) = spares.iter().enumerate().find_map(|(new, spare)| {
        let crowded = in_zone(chosen, spare) + 2;
        let old = (1..chosen.len()).rfind(|at| {
            chosen[*at].presence != Presence::Restarting && in_zone(chosen, chosen[*at]) >= crowded
        })?;
        Some((old, new))
    }) {
        chosen[old] = spares.remove(new);
    }
}

fn in_zone(chosen: &[&Candidate], member: &Candidate) -> usize {
    chosen
        .iter()
        .filter(|voter| voter.zone == member.zone)
        .count()
}

fn owners(candidates: &[Candidate], slot: Slot) -> impl Iterator<Item = &Candidate> {
    candidates.iter().filter(move |owner| owner.slot == slot)
}

/// Whether a majority of the present voters has this presence or a better one.
fn has_majority(candidates: &[Candidate], worst: Presence) -> bool {
    let good = owners(candidates, Slot::Held).filter(|voter| voter.presence <= worst);
    2 * good.count() > owners(candidates, Slot::Held).count()
}

impl Candidate {
    fn is_stopping(&self) -> bool {
        matches!(
            self.presence,
            Presence::Restarting | Presence::Stopped | Presence::Retired
        )
    }

    /// The order in which slots are kept and filled.
    fn rank(&self) -> (bool, Presence, bool, View, &Voter) {
        let is_new = self.slot != Slot::Held;
        (
            is_new,
            self.presence,
            self.is_degraded,
            self.since,
            &self.voter,
        )
    }
}
