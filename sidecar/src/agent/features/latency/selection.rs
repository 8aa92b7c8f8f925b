//! Chooses the members whose round-trip times are measured.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::time::Duration;

use muster_swim::{Name, limits};

/// Every fourth member of a zone's sample is one of its slowest. The others keep the median honest.
const SLOW_SHARE: usize = 4;

/// Which members a client wants. Nothing selects all.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Selection {
    /// `None` selects the members without a zone.
    pub(crate) zones: BTreeSet<Option<String>>,
    /// A single one is measured against a sample of the others.
    pub(crate) members: BTreeSet<Name>,
}

pub(super) struct Candidate {
    pub(super) name: Name,
    pub(super) zone: Option<String>,
    /// This agent's own estimate, from its probes.
    pub(super) rtt: Option<Duration>,
    pub(super) is_running: bool,
}

impl Selection {
    /// The number of matching members, and the sample of them, sorted by zone and name.
    pub(super) fn sample(&self, all: Vec<Candidate>) -> (usize, Vec<(Name, Option<String>)>) {
        let (mut chosen, others): (Vec<_>, Vec<_>) = all
            .into_iter()
            .partition(|of| self.members.contains(&of.name));
        let is_match = |of: &Candidate| {
            let is_in_zone = self.zones.is_empty() || self.zones.contains(&of.zone);
            self.members.len() < 2 && of.is_running && is_in_zone
        };
        let mut zones: BTreeMap<Option<String>, Vec<Candidate>> = BTreeMap::new();
        let mut total = chosen.len();
        for candidate in others.into_iter().filter(is_match) {
            total += 1;
            zones
                .entry(candidate.zone.clone())
                .or_default()
                .push(candidate);
        }
        let mut zones: VecDeque<_> = zones.into_values().map(in_order).collect();
        while chosen.len() < limits::LATENCY_MEMBERS
            && let Some(mut zone) = zones.pop_front()
        {
            if let Some(next) = zone.next() {
                chosen.push(next);
                zones.push_back(zone);
            }
        }
        chosen.sort_by(|one, other| (&one.zone, &one.name).cmp(&(&other.zone, &other.name)));
        let sample = chosen.into_iter().map(|of| (of.name, of.zone));
        (total, sample.collect())
    }
}

/// The members of a zone, in the order in which they enter the sample.
fn in_order(mut members: Vec<Candidate>) -> impl Iterator<Item = Candidate> {
    members.sort_by(|one, other| one.name.cmp(&other.name));
    (1..).map_while(move |turn: usize| {
        let slowest = (0..members.len()).min_by_key(|at| Reverse(members[*at].rtt))?;
        Some(members.remove(if turn % SLOW_SHARE == 2 { slowest } else { 0 }))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Zone `a` has 500 members, of which `a400` is slow and `a000` is dead. Zone `b` has two.
    fn sample(zones: &[&str], members: &[&str]) -> (usize, Vec<String>) {
        let candidate = |zone: &str, number| Candidate {
            name: Name::new(&format!("{zone}{number:03}")).unwrap(),
            zone: Some(zone.to_owned()),
            rtt: Some(Duration::from_millis(if number == 400 { 90 } else { 1 })),
            is_running: (zone, number) != ("a", 0),
        };
        let large = (0..500).map(|number| candidate("a", number));
        let all = large
            .chain([candidate("b", 0), candidate("b", 1)])
            .collect();
        let selection = Selection {
            zones: zones.iter().map(|zone| Some((*zone).to_owned())).collect(),
            members: members.iter().map(|of| Name::new(of).unwrap()).collect(),
        };
        let (total, sample) = selection.sample(all);
        (
            total,
            sample.iter().map(|(name, _)| name.to_string()).collect(),
        )
    }

    #[test]
    fn a_sample_has_every_zone_and_the_slowest_member() {
        let (total, names) = sample(&[], &[]);
        assert_eq!((total, names.len()), (501, 32));
        assert_eq!(names[0], "a001");
        assert_eq!(names[29..], ["a400", "b000", "b001"]);
    }

    #[test]
    fn named_members_are_always_measured() {
        assert_eq!(sample(&[], &["b001", "a000"]).1, ["a000", "b001"]);
        assert_eq!(sample(&["b"], &["a300"]).1, ["a300", "b000", "b001"]);
        assert_eq!(sample(&["c"], &[]), (0, vec![]));
    }
}
