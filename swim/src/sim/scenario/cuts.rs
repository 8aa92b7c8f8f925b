//! Cuts between two groups of members. Several can be active at a time.

use std::net::IpAddr;
use std::time::Duration;

use super::faults::ActiveFault;
use super::run::{Due, Run};
use super::{Fault, Whom};

/// An active cut, and the step that caused it.
#[derive(Clone, Debug)]
pub(super) struct ActiveCut {
    step: usize,
    these: Vec<usize>,
    others: Vec<usize>,
    both_ways: bool,
}

/// The members that a step affects, and the other side if it has one.
#[derive(Clone, Debug, Default)]
pub(super) struct Sides {
    pub(super) these: Vec<usize>,
    pub(super) others: Vec<usize>,
}

impl Run {
    /// Chooses two disjoint sides. Named members are assigned first, so that a random choice cannot
    /// take them.
    pub(super) fn sides(&mut self, whom: &Whom, others: Option<&Whom>) -> Sides {
        let Some(others) = others else {
            let these = self.chosen(whom, &[]);
            return Sides {
                these,
                others: Vec::new(),
            };
        };
        if let Whom::Named(_) = others {
            let others = self.chosen(others, &[]);
            let these = self.chosen(whom, &others);
            return Sides { these, others };
        }
        let these = self.chosen(whom, &[]);
        let others = self.chosen(others, &these);
        Sides { these, others }
    }

    /// Begins a step's cut.
    pub(super) fn begin_cut(&mut self, step: usize, sides: &Sides, lasts: Option<Duration>) {
        let now = self.cluster.now();
        let fault = self.scenario.steps[step].what.clone();
        // If some members are cut off from all others, the others still count as healthy.
        let all = fault.others() == Some(&Whom::All);
        let others = sides.others.iter().filter(|_| !all);
        for member in sides.these.iter().chain(others) {
            self.measure.fault_began(*member, fault.as_str(), now);
            self.lasting[*member].push(ActiveFault::of(step, fault.clone()));
        }
        self.cuts.push(ActiveCut {
            step,
            these: sides.these.clone(),
            others: sides.others.clone(),
            both_ways: matches!(fault, Fault::PartialPartition(_)),
        });
        self.apply_cuts();
        if let Some(lasts) = lasts {
            self.plan(now + lasts, Due::End(step, 0));
        }
    }

    /// Ends a step's cut.
    pub(super) fn end_cut(&mut self, step: usize) {
        self.cuts.retain(|cuts| cuts.step != step);
        self.apply_cuts();
        for member in 0..self.members.len() {
            self.clear_fault(member, step);
        }
    }

    fn apply_cuts(&mut self) {
        let host = |member: &usize| self.cluster.host(self.members[*member]);
        let mut pairs: Vec<(IpAddr, IpAddr)> = Vec::new();
        for cuts in &self.cuts {
            for one in cuts.these.iter().map(host) {
                for other in cuts.others.iter().map(host) {
                    pairs.push((one, other));
                    if cuts.both_ways {
                        pairs.push((other, one));
                    }
                }
            }
        }
        self.cluster.network().set_cuts(pairs);
    }
}
