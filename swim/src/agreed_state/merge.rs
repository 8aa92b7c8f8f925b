//! Pure rules for which history yields when members of two histories meet.

use super::roster::Roster;
use crate::members::Name;

/// What happens to this node's history when it meets another.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Meeting {
    /// This history is abandoned for the other.
    Yields,
    /// This history stays, and the other is abandoned.
    Stays,
    /// Both stay, as separate clusters.
    Conflict,
}

/// Compares two histories that formed separately.
///
/// A single-member cluster yields. If both have one member, the younger yields. A cluster also
/// yields if most of its voters are former members of the other, which means that they restarted
/// without their storage.
///
/// A member that is alone only because the others are down keeps their cluster, unless it
/// `is_joining`: its own seeds have just led it to the other.
pub(crate) fn meet(ours: &Roster, theirs: &Roster, is_joining: bool) -> Meeting {
    let may_yield = is_joining || ours.absent().next().is_none() || had_voters(theirs, ours);
    match (is_alone(ours), is_alone(theirs)) {
        (true, false) if !may_yield => Meeting::Conflict,
        (true, true) if theirs.head.lineage < ours.head.lineage => Meeting::Yields,
        (true, false) => Meeting::Yields,
        (_, true) => Meeting::Stays,
        (false, false) if had_voters(theirs, ours) => Meeting::Yields,
        (false, false) if had_voters(ours, theirs) => Meeting::Stays,
        (false, false) => Meeting::Conflict,
    }
}

/// Whether the single member of one history would find its name taken in the other.
pub(crate) fn names_clash(ours: &Roster, theirs: &Roster) -> bool {
    let (single, other) = if is_alone(ours) {
        (ours, theirs)
    } else {
        (theirs, ours)
    };
    let [member] = single.entries() else {
        return false;
    };
    other
        .entry(member.name.as_str())
        .is_some_and(|of| of.instance != member.instance)
}

/// Whether the view has at most one member.
pub(crate) fn is_alone(roster: &Roster) -> bool {
    roster.entries().len() <= 1
}

/// Whether most voters of `other` were removed from `one` as instances that predate `other`, and
/// have not returned to it as other processes. Hosts that only have the same names would have.
fn had_voters(one: &Roster, other: &Roster) -> bool {
    let formed = other.head.lineage.formed();
    let had = |name: &Name| {
        let instance = |of: &Roster| of.entry(name.as_str()).map(|entry| entry.instance);
        one.removed()
            .any(|removal| removal.name == *name && removal.instance.0 < formed.0)
            && (instance(one).is_none() || instance(one) == instance(other))
    };
    let voters = &other.head.voters.voters;
    let known = voters.iter().filter(|voter| had(&voter.name));
    2 * known.count() > voters.len()
}
