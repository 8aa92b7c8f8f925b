//! A new set of voters needs a majority that has answered since the change became due. Otherwise a
//! host that has just failed could be appointed, and no quorum would be left (design: Voter slots).

use std::collections::BTreeMap;
use std::time::Duration;

use super::history_check::PROBE_INTERVAL;
use crate::agreed_state::Voter;
use crate::agreement::{Output, RoleContext};
use crate::base::Time;
use crate::members::Name;

/// An answer counts for this long, and for the slowest round trip.
const VALID: Duration = Duration::from_secs(1);

/// The members that were asked for the change that is due.
#[derive(Debug, Default)]
pub(super) struct RollCall(BTreeMap<Name, Call>);

#[derive(Debug, Default)]
struct Call {
    next_ping: Time,
    answered: Option<Time>,
}

impl RollCall {
    /// Also pings those that have not answered.
    pub(super) fn has_majority(&mut self, voters: &[Voter], cx: &mut RoleContext<'_>) -> bool {
        self.0
            .retain(|name, _| voters.iter().any(|of| of.name == *name));
        let mut missing = 0;
        for Voter { name, .. } in voters {
            let call = self.0.entry(name.clone()).or_default();
            call.answered
                .take_if(|at| cx.now.since(*at) > VALID + cx.config.slowest_answer());
            if *name == cx.me.name || call.answered.is_some() {
                continue;
            }
            missing += 1;
            if call.next_ping <= cx.now {
                call.next_ping = cx.now + PROBE_INTERVAL;
                cx.emit(Output::Ping { name: name.clone() });
            }
        }
        2 * missing < voters.len()
    }

    /// Returns whether this member was awaited.
    pub(super) fn on_heard(&mut self, from: &str, now: Time) -> bool {
        self.0
            .get_mut(from)
            .is_some_and(|call| call.answered.replace(now).is_none())
    }
}
