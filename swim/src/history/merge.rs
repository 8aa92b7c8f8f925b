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
pub(crate) fn meet(ours: &Roster, theirs: &Roster) -> Meeting {
    match (is_alone(ours), is_alone(theirs)) {
        (true, true) if theirs.head.lineage < ours.head.lineage => Meeting::Yields,
        (true, false) => Meeting::Yields,
        (_, true) => Meeting::Stays,
        (false, false) if had_voters(theirs, ours) => Meeting::Yields,
        (false, false) if had_voters(ours, theirs) => Meeting::Stays,
        (false, false) => Meeting::Conflict,
    }
}

/// Whether the view has at most one member.
pub(crate) fn is_alone(roster: &Roster) -> bool {
    roster.entries().len() <= 1
}

/// Whether most voters of `other` were removed from `one` as instances that predate `other`.
fn had_voters(one: &Roster, other: &Roster) -> bool {
    let formed = other.head.lineage.formed();
    let had = |name: &Name| {
        let mut removed = one.removed();
        removed.any(|removal| removal.name == *name && removal.instance.0 < formed.0)
    };
    let voters = &other.head.voters.voters;
    let known = voters.iter().filter(|voter| had(&voter.name));
    2 * known.count() > voters.len()
}
