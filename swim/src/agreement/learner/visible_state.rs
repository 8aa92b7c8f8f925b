//! The state of a member as clients see it, with its verdict taken into account.

use super::Learner;
use crate::agreed_state::{History, Verdict};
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
        let state = agreed.map_or(state, |(verdict, _, is_marked)| {
            state_with_verdict(verdict, (is_marked, is_unreachable), state)
        });
        (state, agreed.map(|(verdict, ..)| verdict))
    }

    /// Whether this member has seen a cut mark the instance as unreachable, and none restore it.
    pub(crate) fn is_marked_unreachable(&self, name: &str, instance: Instance) -> bool {
        let history = self.history.as_ref();
        history.is_some_and(|history| history.is_unreachable(name, instance))
    }

    /// Whether the voters have agreed that nobody reaches this instance (design: Outages). Without
    /// a quorum they could not take that back, so it does not count then.
    pub(crate) fn is_unreachable(&self, name: &str, instance: Instance) -> bool {
        !self.announced_lost && self.is_marked_unreachable(name, instance)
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
    (is_marked, is_unreachable): (bool, bool),
    state: State,
) -> State {
    match verdict {
        Verdict::Up if is_unreachable && state != State::Left => State::Unreachable,
        // The mark came with a whole roster, or there is no quorum that could clear it.
        Verdict::Up if is_marked && state == State::Alive => State::Degraded,
        Verdict::Up => state,
        Verdict::Dead => State::Dead,
        Verdict::Left => State::Left,
    }
}
