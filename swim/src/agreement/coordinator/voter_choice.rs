//! Pure rules for the number of voters and the choice among candidates (design: Voters).

use std::collections::BTreeMap;

use crate::history::{View, Voter};

/// Whether a candidate is present.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Presence {
    /// It is present.
    Here,
    /// It stopped a moment ago, and may be restarting: its slot is kept.
    Expected,
    /// It is absent. Its slot goes to a spare member, or stays reserved if there is none.
    Gone,
}

/// A member that can vote, or a current voter that is absent.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Candidate {
    pub(crate) voter: Voter,
    /// The value of its `zone` tag.
    pub(crate) zone: Option<String>,
    /// The view that admitted it.
    pub(crate) since: View,
    /// Whether it is a current voter.
    pub(crate) votes: bool,
    /// Whether it is alive and has been a member for a while. A new voter must be.
    pub(crate) steady: bool,
    /// Whether it loses packets. Others are preferred to it.
    pub(crate) is_degraded: bool,
    /// Whether it is to lead the new configuration.
    pub(crate) leads: bool,
    pub(crate) presence: Presence,
}

/// The default number of voters for a cluster of this size.
pub(crate) fn suitable_voters(members: usize) -> usize {
    match members {
        0..=2 => 1,
        3..=4 => 3,
        _ => 5,
    }
}

/// With three zones or more, the largest number of voters up to `slots` at which the others keep a
/// majority when any zone fails.
pub(crate) fn without_zone_majority(slots: usize, candidates: &[Candidate]) -> usize {
    let mut zones: BTreeMap<Option<&str>, usize> = BTreeMap::new();
    for one in candidates
        .iter()
        .filter(|of| of.presence != Presence::Gone && (of.votes || of.steady))
    {
        *zones.entry(one.zone.as_deref()).or_default() += 1;
    }
    let fits = |slots: &usize| {
        zones
            .values()
            .map(|count| *count.min(&(slots / 2)))
            .sum::<usize>()
            >= *slots
    };
    let has_three = zones.keys().flatten().count() >= 3;
    (3..=slots)
        .rev()
        .step_by(2)
        .find(fits)
        .filter(|_| has_three)
        .unwrap_or(slots)
}

/// Chooses an odd number of voters, up to `target`.
///
/// Current voters stay. New ones come from the least represented zones, longest-serving members
/// first, and voters are swapped if that balances the zones. The result is sorted by name, except
/// that the leader is last, because the highest voter number wins a tie between ballots.
pub(crate) fn choose_voters(target: usize, mut candidates: Vec<Candidate>) -> Vec<Voter> {
    candidates.sort_by(|one, other| order(one).cmp(&order(other)));
    let (mut chosen, mut rest): (Vec<Candidate>, Vec<Candidate>) = candidates
        .into_iter()
        .partition(|candidate| candidate.votes);
    rest.splice(..0, chosen.split_off(target.min(chosen.len())));
    rest.retain(|candidate| candidate.steady);
    while chosen.len() < target
        && let Some(next) = take_next(&chosen, &mut rest)
    {
        chosen.push(next);
    }
    while let Some(gone) = chosen
        .iter()
        .position(|voter| voter.presence == Presence::Gone)
    {
        let mut others = chosen.clone();
        others.remove(gone);
        let Some(next) = take_next(&others, &mut rest) else {
            break;
        };
        chosen[gone] = next;
    }
    even_out(&mut chosen, &mut rest);
    if chosen.len().is_multiple_of(2) {
        // A reserved slot goes first, or it would keep out the spare that was just added.
        let is_gone = |candidate: &Candidate| candidate.presence == Presence::Gone;
        let last = chosen.iter().rposition(|candidate| !candidate.leads);
        if let Some(surplus) = chosen.iter().rposition(is_gone).or(last) {
            chosen.remove(surplus);
        }
    }
    chosen.sort_by(|one, other| {
        let key = |candidate: &Candidate| (candidate.leads, candidate.voter.clone());
        key(one).cmp(&key(other))
    });
    chosen.into_iter().map(|chosen| chosen.voter).collect()
}

/// Takes the best remaining candidate, preferring the zone with the fewest chosen voters.
fn take_next(chosen: &[Candidate], rest: &mut Vec<Candidate>) -> Option<Candidate> {
    let among = |candidate: &Candidate| in_zone(chosen, &candidate.zone);
    let places = rest.iter().enumerate();
    let next = places.min_by_key(|(at, candidate)| (candidate.is_degraded, among(candidate), *at));
    let (at, _) = next?;
    Some(rest.remove(at))
}

/// Swaps voters in crowded zones for members of zones that have at least two voters fewer.
fn even_out(chosen: &mut [Candidate], rest: &mut Vec<Candidate>) {
    for _ in 0..chosen.len() {
        let mut sound = rest.iter().enumerate().filter(|(_, it)| !it.is_degraded);
        let swap = sound.find_map(|(new, candidate)| {
            let there = in_zone(chosen, &candidate.zone);
            let old = chosen.iter().rposition(|voter| {
                let may_go = !voter.leads && voter.presence == Presence::Here;
                may_go && in_zone(chosen, &voter.zone) >= there + 2
            })?;
            Some((old, new))
        });
        let Some((old, new)) = swap else {
            return;
        };
        chosen[old] = rest.remove(new);
    }
}

/// Counts the voters in a zone that are present or restarting.
fn in_zone(chosen: &[Candidate], zone: &Option<String>) -> usize {
    let here = chosen
        .iter()
        .filter(|voter| voter.presence != Presence::Gone);
    here.filter(|voter| voter.zone == *zone).count()
}

/// The sort key: the leader first, then present and steady members, longest-serving first.
fn order(candidate: &Candidate) -> (bool, Presence, bool, View, &Voter) {
    (
        !candidate.leads,
        candidate.presence,
        !candidate.steady,
        candidate.since,
        &candidate.voter,
    )
}
