//! Who votes: how many, and which members (design: Voters). Pure.

use super::cut::{View, Voter};

/// Whether somebody with a seat is there.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Presence {
    /// It is.
    Here,
    /// It stopped a moment ago, and may be restarting: its slot is kept.
    Expected,
    /// It is not: its seat goes to another member, and waits for it as long as there is none.
    Gone,
}

/// A member that may vote, or one that votes and is away.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Candidate {
    pub(crate) voter: Voter,
    /// Its tag `zone`.
    pub(crate) zone: Option<String>,
    /// The view in which it became a member.
    pub(crate) since: View,
    /// Whether it votes now.
    pub(crate) votes: bool,
    /// Whether it answers, and has for a while: only then it is taken anew.
    pub(crate) steady: bool,
    /// Whether it is to lead the others.
    pub(crate) leads: bool,
    pub(crate) presence: Presence,
}

/// How many vote among so many members, where the settings leave that open.
pub(crate) fn suitable(members: usize) -> usize {
    match members {
        0..=2 => 1,
        3..=4 => 3,
        _ => 5,
    }
}

/// Chooses up to `target` voters, an odd number: those that vote now stay, others come from zones
/// that are not yet there, the longest members first. Where a swap makes the zones more even, it
/// is made. They stand in order of their names, the one that leads last: at equal ballots the
/// highest number does.
pub(crate) fn choose(target: usize, mut candidates: Vec<Candidate>) -> Vec<Voter> {
    candidates.sort_by(|one, other| order(one).cmp(&order(other)));
    let (mut chosen, mut rest): (Vec<Candidate>, Vec<Candidate>) = candidates
        .into_iter()
        .partition(|candidate| candidate.votes);
    chosen.truncate(target);
    rest.retain(|candidate| candidate.steady);
    while chosen.len() < target
        && let Some(next) = take_next(&chosen, &mut rest)
    {
        chosen.push(next);
    }
    while let Some(gone) = chosen
        .iter()
        .position(|seat| seat.presence == Presence::Gone)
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
        let last = chosen.iter().rposition(|candidate| !candidate.leads);
        if let Some(last) = last {
            chosen.remove(last);
        }
    }
    chosen.sort_by(|one, other| {
        let key = |candidate: &Candidate| (candidate.leads, candidate.voter.clone());
        key(one).cmp(&key(other))
    });
    chosen.into_iter().map(|chosen| chosen.voter).collect()
}

/// The best of the rest beside those that are chosen.
fn take_next(chosen: &[Candidate], rest: &mut Vec<Candidate>) -> Option<Candidate> {
    let among = |candidate: &Candidate| in_zone(chosen, &candidate.zone);
    let places = rest.iter().enumerate();
    let next = places.min_by_key(|(at, candidate)| (among(candidate), *at));
    let (at, _) = next?;
    Some(rest.remove(at))
}

/// Swaps a voter of a crowded zone for a member of one that has at least two voters fewer.
fn even_out(chosen: &mut [Candidate], rest: &mut Vec<Candidate>) {
    for _ in 0..chosen.len() {
        let swap = rest.iter().enumerate().find_map(|(new, candidate)| {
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

/// Of those that are there: where somebody is who is away is not known.
fn in_zone(chosen: &[Candidate], zone: &Option<String>) -> usize {
    let here = chosen
        .iter()
        .filter(|voter| voter.presence == Presence::Here);
    here.filter(|voter| voter.zone == *zone).count()
}

/// The one that leads first, then those that are there and answer, the longest members first.
fn order(candidate: &Candidate) -> (bool, Presence, bool, View, &Voter) {
    (
        !candidate.leads,
        candidate.presence,
        !candidate.steady,
        candidate.since,
        &candidate.voter,
    )
}
