//! The state of a member as clients see it, with its verdict taken into account.

use super::Learner;
use crate::agreed_state::{History, Impairment, Verdict};
use crate::agreement::{NodeState, VisibleState};
use crate::base::State;
use crate::members::{Instance, Member, MemberId};

impl Learner {
    /// Captures what clients see of a member, before a cut or a roster changes it.
    pub(crate) fn visible_state(&self, id: MemberId, cx: &NodeState<'_>) -> VisibleState {
        let member = cx.members.member(id);
        let (state, verdict) = self.state_of(member, member.statement.record.name == cx.me.name);
        VisibleState { id, state, verdict }
    }

    pub(crate) fn state_of(&self, member: &Member, is_self: bool) -> (State, Option<Verdict>) {
        let held = &member.statement.record;
        let (name, instance) = (held.name.as_str(), held.instance);
        let agreed = self
            .roster()
            .and_then(|roster| roster.agreed_on(name, instance))
            .or(member
                .end
                .map(|end| (Verdict::of_end(end), end.view, false)));
        let state = member.state();
        let is_unreachable = !is_self && self.is_unreachable(name, instance);
        let state = agreed.map_or(state, |(verdict, _, degraded)| {
            state_with_verdict(verdict, (degraded, is_unreachable), state)
        });
        (state, agreed.map(|(verdict, ..)| verdict))
    }

    /// Why the view marks this instance as degraded, if it does and the reason is known.
    pub(crate) fn impairment(&self, name: &str, instance: Instance) -> Option<Impairment> {
        self.history.as_ref()?.impairment(name, instance)
    }

    /// Whether the voters have agreed that nobody reaches this instance (design: Outages). Without
    /// a quorum they could not take that back, so it does not count then.
    pub(crate) fn is_unreachable(&self, name: &str, instance: Instance) -> bool {
        !self.announced_lost && self.impairment(name, instance) == Some(Impairment::Unreachable)
    }

    /// The states that depend on whether there is a quorum.
    pub(super) fn states_of_unreachable(&self, cx: &NodeState<'_>) -> Vec<VisibleState> {
        let names = self.history.iter().flat_map(History::unreachable);
        let ids = names.filter_map(|name| cx.members.id(name.as_str()));
        ids.map(|id| self.visible_state(id, cx)).collect()
    }
}

/// The state to report for a member that has a verdict.
pub(crate) fn state_with_verdict(
    verdict: Verdict,
    (is_degraded, is_unreachable): (bool, bool),
    state: State,
) -> State {
    match verdict {
        Verdict::Up if is_unreachable && state != State::Left => State::Unreachable,
        Verdict::Up if is_degraded && state == State::Alive => State::Degraded,
        Verdict::Up => state,
        Verdict::Dead => State::Dead,
        Verdict::Left => State::Left,
    }
}
