//! The state of a member as clients see it, with its verdict taken into account.

use super::{Replica, Surroundings};
use crate::history::Verdict;
use crate::members::MemberId;
use crate::state::State;

/// A member's state and verdict as local clients see them.
#[derive(Clone, Copy, Debug)]
pub(crate) struct VisibleState {
    pub(crate) id: MemberId,
    pub(crate) state: State,
    pub(crate) verdict: Option<Verdict>,
}

impl Replica {
    /// Captures what clients see of a member, before a cut or a roster changes it.
    pub(crate) fn visible_state(&self, id: MemberId, cx: &Surroundings<'_>) -> VisibleState {
        let member = cx.members.member(id);
        let held = &member.statement.record;
        let (name, instance) = (held.name.as_str(), held.instance);
        let agreed = self
            .roster()
            .and_then(|roster| roster.agreed_on(name, instance));
        let state = member.state();
        VisibleState {
            id,
            state: agreed.map_or(state, |(verdict, _, degraded)| {
                state_with_verdict(verdict, degraded, state)
            }),
            verdict: agreed.map(|(verdict, ..)| verdict),
        }
    }
}

/// The state to report for a member that has a verdict.
pub(crate) fn state_with_verdict(verdict: Verdict, degraded: bool, state: State) -> State {
    match verdict {
        Verdict::Up if degraded && state == State::Alive => State::Degraded,
        Verdict::Up => state,
        Verdict::Dead => State::Dead,
        Verdict::Left => State::Left,
    }
}
