//! Decides which removed members are not expected back (design: Retirement).

use super::ActiveTerm;
use crate::agreed_state::Change;
use crate::agreement::NodeState;
use crate::base::limits;
use crate::members::{Instance, Intent, Name};

impl ActiveTerm<'_> {
    /// Retires a member that was removed earlier. The coordinator of that time may have lacked its
    /// record.
    pub(super) fn review_retirement(&mut self, name: &Name, cx: &NodeState<'_>) {
        let roster = self.learner.roster();
        let removal = roster.and_then(|roster| roster.removal(name.as_str()));
        if let Some(removal) = removal
            && !removal.is_retired
            && never_returns(name, removal.instance, cx)
        {
            self.term.retiring.insert(name.clone());
        }
    }

    /// The members that a cut with these changes retires. Those that do not fit follow in the next.
    pub(super) fn next_retirements(&mut self, changes: &[Change], cx: &NodeState<'_>) -> Vec<Name> {
        for change in changes {
            if let Change::Dead { name, instance, .. } | Change::Left { name, instance } = change
                && never_returns(name, *instance, cx)
            {
                self.term.retiring.insert(name.clone());
            }
        }
        std::iter::from_fn(|| self.term.retiring.pop_first())
            .take(limits::CUT_RETIREMENTS)
            .collect()
    }
}

/// Whether this instance, or a later one, has published that its member will not be back.
fn never_returns(name: &Name, instance: Instance, cx: &NodeState<'_>) -> bool {
    cx.record(name.as_str()).is_some_and(|record| {
        let intent = record.fields.profile().map(|profile| profile.intent);
        record.instance >= instance
            && (record.fields.is_ephemeral() || intent == Some(Intent::Retires))
    })
}
