//! Tracks partitions, because a death reported across one is neither a true nor a false positive.

use std::collections::BTreeSet;
use std::time::Duration;

use crate::agreed_state::{Evidence, Finding};
use crate::base::Time;

/// The members that a partition separates from all others.
#[derive(Debug, Default)]
pub(super) struct PartitionTracker {
    members: BTreeSet<usize>,
    until: Option<Time>,
}

impl PartitionTracker {
    pub(super) fn begin(members: &[usize]) -> PartitionTracker {
        PartitionTracker {
            members: members.iter().copied().collect(),
            until: None,
        }
    }

    /// Ends the partition. Its effects are still expected for the `recovery` time.
    pub(super) fn end(&mut self, now: Time, recovery: Duration) {
        self.until = Some(now + recovery);
    }

    /// Whether a partition is active or has ended recently.
    pub(super) fn is_any(&self, at: Time) -> bool {
        !self.members.is_empty() && self.until.is_none_or(|until| at <= until)
    }

    /// Whether an active or recent partition separates two members.
    pub(super) fn is_between(&self, one: usize, other: usize, at: Time) -> bool {
        self.members.contains(&one) != self.members.contains(&other) && self.is_any(at)
    }

    /// Whether an active or recent partition separates `subject` from every witness that failed to
    /// reach it. The removed side only learns of its own verdicts after the partition ends.
    pub(super) fn explains(
        &self,
        evidence: &Evidence,
        subject: usize,
        at: Time,
        number: impl Fn(&str) -> Option<usize>,
    ) -> bool {
        let words = evidence.testimonies.iter();
        let mut against = words
            .filter(|word| matches!(word.finding, Finding::Unreached(_)))
            .peekable();
        against.peek().is_some()
            && against.all(|word| {
                let by = number(word.by.as_str());
                by.is_some_and(|by| self.is_between(by, subject, at))
            })
    }
}
