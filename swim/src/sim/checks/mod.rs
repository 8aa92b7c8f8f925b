//! The safety and liveness properties that the simulator checks.
//!
//! The cluster checks per-step properties by itself while [`Options::watch`](super::Options) is
//! set. Whole-run properties are functions of a [`Cluster`](super::Cluster). Their caller passes in
//! which members had faults, when, and how much time the cluster has to react.

mod agreement;
mod apps;
mod epochs;
mod isolation;
mod liveness;
#[cfg(test)]
mod tests;
mod voter_logs;
mod watch;
mod whole_run;

use std::fmt;

use strum::{Display, IntoStaticStr, VariantArray};

use crate::base::Time;

pub(super) use agreement::AgreementCheck;
pub(super) use isolation::KeyGroups;
pub(super) use liveness::LivenessCheck;
pub(super) use watch::Watch;
pub use whole_run::{
    Budget, Gone, accuracy, completeness, constant_cost, disagreements, healing, one_view,
    refutation, removed,
};

/// A property that a run can violate. [`Property::about`] returns its definition.
#[derive(
    Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Display, IntoStaticStr, VariantArray,
)]
#[strum(serialize_all = "kebab-case")]
pub enum Property {
    /// Checked across all processes at every step (design: One decider).
    OneDecider,
    /// Checked across all processes at every step (design: Agreed order).
    AgreedOrder,
    /// Checked across all processes at every step (design: One decider).
    EpochsNeverRepeat,
    /// Checked across all processes at every step (design: Agreed order).
    NothingForgotten,
    /// Checked across all processes at every event (design: Agreed order).
    VerdictsAreFinal,
    /// Checked at every step of a coordinator (design: No split brain).
    NoBusyMinority,
    /// Checked across all processes four times a second (design: Liveness).
    SomebodyDecides,
    /// Checked at every step (design: Refutation).
    SelfRemoved,
    /// Checked at every consistent read (design: Local clients).
    ReadsNeverGoBack,
    /// Checked at every step (design: Local clients).
    EventsTellTheTable,
    /// Checked at every step (design: Local clients).
    NoNewsTwice,
    /// Checked at every step (design: Agreed order).
    InstanceNeverGoesBack,
    /// Checked at every step (design: Refutation).
    NoSelfReport,
    /// Checked across all processes at every event (design: Closed by default).
    Closed,
    /// Checked at every wakeup.
    NoBusyLoop,
    /// Checked at every wakeup and event.
    NothingInThePast,
    /// Checked for a whole run (design: Completeness).
    Completeness,
    /// Checked for a whole run (design: Accuracy).
    Accuracy,
    /// Checked for a whole run (design: Refutation).
    Refutation,
    /// Checked for a whole run (design: Healing).
    Healing,
    /// Checked for a whole run (design: Constant cost).
    ConstantCost,
}

impl Property {
    /// All properties, in declaration order.
    pub const ALL: &[Property] = Property::VARIANTS;

    /// The name used in reports and listings.
    pub fn name(self) -> &'static str {
        self.into()
    }

    /// The position of the corresponding guarantee in the design's list, counted from 1. `None` for
    /// properties that only concern how a node uses its timer.
    pub fn guarantee(self) -> Option<u8> {
        match self {
            Property::OneDecider | Property::EpochsNeverRepeat => Some(1),
            Property::AgreedOrder
            | Property::NothingForgotten
            | Property::VerdictsAreFinal
            | Property::InstanceNeverGoesBack => Some(2),
            Property::NoBusyMinority => Some(3),
            Property::SomebodyDecides => Some(4),
            Property::Completeness => Some(5),
            Property::Accuracy => Some(6),
            Property::NoSelfReport | Property::Refutation | Property::SelfRemoved => Some(7),
            Property::Healing => Some(9),
            Property::ConstantCost => Some(10),
            Property::EventsTellTheTable | Property::NoNewsTwice | Property::ReadsNeverGoBack => {
                Some(11)
            }
            Property::Closed => Some(12),
            Property::NoBusyLoop | Property::NothingInThePast => None,
        }
    }

    /// A one-sentence definition.
    pub fn about(self) -> &'static str {
        match self {
            Property::OneDecider => {
                "At most one process acts as coordinator at any time, and each epoch has one \
                 coordinator."
            }
            Property::AgreedOrder => {
                "All members see the same views with the same numbers, and the numbers never \
                 decrease."
            }
            Property::EpochsNeverRepeat => {
                "A later view never has an earlier epoch, and neither does a later history."
            }
            Property::NothingForgotten => {
                "The coordinator knows every view that any member has seen, and a majority of the \
                 voters stores it."
            }
            Property::VerdictsAreFinal => {
                "An instance that is dead or has left never comes up again."
            }
            Property::NoBusyMinority => {
                "The coordinator could reach a majority of the voters within the last lease."
            }
            Property::SomebodyDecides => {
                "While a majority of the voters are healthy and can reach each other, a \
                 coordinator is elected within 10 s, whatever the other voters do."
            }
            Property::SelfRemoved => {
                "A running member reports its own removal when it learns of it, and at no other \
                 time."
            }
            Property::ReadsNeverGoBack => {
                "A consistent read returns a view at least as new as any that was seen before the \
                 read began."
            }
            Property::EventsTellTheTable => {
                "A node's events are always enough to reconstruct its member table, and whether \
                 it is the coordinator."
            }
            Property::NoNewsTwice => "No event repeats what an earlier event reported.",
            Property::InstanceNeverGoesBack => {
                "Events about a member never go back to an older instance or incarnation."
            }
            Property::NoSelfReport => {
                "No node reports itself as suspect, unreachable or reachable."
            }
            Property::Closed => {
                "A process without a cluster's key and the members of that cluster never learn of \
                 each other."
            }
            Property::NoBusyLoop => "No node keeps requesting wakeups without time passing.",
            Property::NothingInThePast => {
                "No node requests a wakeup in the past, and every event carries the current time."
            }
            Property::Completeness => "All members detect a failed member in bounded time.",
            Property::Accuracy => {
                "One faulty observer cannot make other members report a healthy member as dead."
            }
            Property::Refutation => {
                "A live member that is wrongly considered unreachable is considered alive again \
                 in bounded time after the faults end."
            }
            Property::Healing => {
                "All running members agree on the membership in bounded time after the faults end."
            }
            Property::ConstantCost => {
                "An idle member's packets and bytes stay within a budget that does not depend on \
                 the size of the cluster."
            }
        }
    }
}

/// A violation of a property.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Violation {
    /// The violated property.
    pub property: Property,
    /// When the violation was detected.
    pub at: Time,
    /// The name of the member at which it was detected. Empty if it concerns the whole cluster.
    pub process: String,
    /// A description of the violation.
    pub text: String,
}

impl fmt::Display for Violation {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Violation {
            property,
            at,
            process,
            text,
        } = self;
        write!(formatter, "{property} was violated at {at:?}")?;
        if !process.is_empty() {
            write!(formatter, " on {process}")?;
        }
        write!(formatter, ": {text}")
    }
}

/// Collects violations, or panics at the first one if `fail_fast` is set.
#[derive(Debug)]
pub(super) struct Findings {
    fail_fast: bool,
    every_step: bool,
    kept: Vec<Violation>,
}

/// The most violations that a cluster keeps. Later ones are usually consequences of the first.
const VIOLATIONS_KEPT: usize = 1000;

impl Findings {
    pub(super) fn new(fail_fast: bool, every_step: bool) -> Findings {
        Findings {
            fail_fast,
            every_step,
            kept: Vec::new(),
        }
    }

    pub(super) fn fail_fast(&self) -> bool {
        self.fail_fast
    }

    /// Whether a node's invariants are checked at every step.
    pub(super) fn every_step(&self) -> bool {
        self.every_step
    }

    pub(super) fn kept(&self) -> &[Violation] {
        &self.kept
    }

    pub(super) fn push(&mut self, violation: Violation) {
        assert!(!self.fail_fast, "{violation}");
        if self.kept.len() < VIOLATIONS_KEPT {
            self.kept.push(violation);
        }
    }
}
