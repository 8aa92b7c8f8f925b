//! Holds convictions so that they are removed together, and requires the voters' confirmation
//! before more than a minority of the view is removed.
//!
//! Rapid (Suresh et al., USENIX ATC 2018, section 4.2) holds members with more than H reports while
//! any member has between L and H. Here L is two observers, and the weighted tally takes the place
//! of H. The hold is also bounded: a member that stays in between is disputed, and nothing waits
//! for it.
//!
//! Hosts that are cut off together are detected one by one, as their pings become due. For them L
//! is one observer, even if it has only missed an ack so far.

use std::collections::BTreeMap;
use std::time::Duration;

use super::case::{Case, Stage};
use super::weights::{self, FailureKind};
use super::{Arbitration, Order, Ruling, inquiry};
use crate::agreed_state::Reason;
use crate::base::{Time, limits};
use crate::members::{Instance, Name};

/// The longest hold for a failure that was already confirmed: a refusal by the host, and a stall or
/// an outage by an earlier inquiry.
const CERTAIN: Duration = Duration::from_millis(300);

/// The longest hold for any conviction.
pub(super) const LONGEST: Duration = Duration::from_secs(1);

/// A hold also ends this long after the first report. An inquiry whose witnesses failed too has
/// already been slow.
const FROM_REPORT: Duration = Duration::from_secs(2);

/// Removals this recent count towards the limit of a minority.
const TOGETHER: Duration = Duration::from_secs(60);

/// When the hold ends for a case that was convicted at `since`.
pub(super) fn held_until(case: &Case, since: Time) -> Time {
    match is_certain(case) {
        true => since + CERTAIN,
        false => (since + LONGEST).min(case.opened + FROM_REPORT),
    }
}

fn is_certain(case: &Case) -> bool {
    let is_cut_off =
        matches!(case.stage, Stage::Convicted { kind, .. } if kind == FailureKind::CutOff);
    !is_cut_off || case.is_marked_unreachable()
}

/// Members that were removed in the last minute and have not returned.
#[derive(Clone, Debug, Default)]
pub(super) struct Removed {
    /// The removed instance, and the time of its removal.
    instances: BTreeMap<Name, (Instance, Time)>,
    /// The size that the view would have without these removals.
    view: usize,
}

impl Removed {
    pub(super) fn add(&mut self, name: &Name, instance: Instance, now: Time) {
        if self.instances.len() < limits::MEMBERS {
            self.instances.insert(name.clone(), (instance, now));
        }
    }

    pub(super) fn remove(&mut self, name: &Name) {
        self.instances.remove(name);
    }

    pub(super) fn contains(&self, name: &Name) -> bool {
        self.instances.contains_key(name)
    }

    /// Whether this instance, or a newer one of the same name, was removed.
    pub(super) fn includes(&self, name: &Name, instance: Instance) -> bool {
        self.instances
            .get(name)
            .is_some_and(|(of, _)| *of >= instance)
    }

    pub(super) fn expire(&mut self, now: Time) {
        self.instances
            .retain(|_, (_, at)| now.since(*at) < TOGETHER);
    }

    /// Records the current size of the view.
    pub(super) fn note_view(&mut self, members: usize) {
        self.view = members.saturating_add(self.instances.len());
    }

    pub(super) fn check_invariants(&self) {
        assert!(self.instances.len() <= limits::MEMBERS);
    }
}

impl Arbitration {
    /// Runs at the end of every call, and releases the convictions that need no longer be held.
    pub(super) fn finish(&mut self, now: Time) {
        if std::mem::take(&mut self.needs_recheck) {
            self.settle_all(now);
        }
        let guarded = self.needs_voters();
        if guarded {
            self.ask_voters(now);
        }
        if self.may_release(now) {
            self.release(guarded, now);
        }
        while !self.rulings.is_empty() {
            let most = self.rulings.len().min(limits::CUT_CHANGES);
            let cut: Vec<Ruling> = self.rulings.drain(..most).collect();
            self.orders.push_back(Order::Decide(cut));
        }
    }

    /// Whether likely, decided and recent removals add up to more than a minority of the view.
    fn needs_voters(&self) -> bool {
        let removing = self
            .cases
            .values()
            .filter(|case| is_being_removed(case))
            .count();
        removing > 0
            && weights::needs_voters(removing + self.removed.instances.len(), self.removed.view)
    }

    /// Asks the voters to probe every member that may be removed.
    fn ask_voters(&mut self, now: Time) {
        let until = now + self.witness_timeout;
        for (subject, case) in &mut self.cases {
            let going = is_being_removed(case);
            let heard = match case.stage {
                Stage::Inquiry { since, .. } => since.is_some(),
                Stage::Convicted { .. } => true,
                Stage::Doubted { .. } | Stage::Recess { .. } | Stage::Decided { .. } => false,
            };
            if !going || !heard {
                continue;
            }
            let asked = case.ask_voters();
            if !asked.is_empty() {
                case.postpone(until);
            }
            let asked = asked.iter();
            let asked = asked.map(|voter| inquiry::ask(voter, subject, case.instance));
            self.orders.extend(asked);
        }
    }

    /// Whether no further conviction is expected, or the hold has timed out.
    fn may_release(&self, now: Time) -> bool {
        let mut end: Option<Time> = None;
        // A confirmed failure waits only for `others`, a new one for `any` inquiry.
        let mut others = false;
        let mut any = !self.early.is_empty();
        let mut certain = false;
        for case in self.cases.values() {
            match &case.stage {
                Stage::Convicted { since, .. } => {
                    let ends = held_until(case, *since);
                    end = Some(end.map_or(ends, |end| end.min(ends)));
                    certain |= is_certain(case);
                }
                Stage::Inquiry { .. } if case.mark.is_none() || case.last_inquiry_at.is_some() => {
                    any = true;
                    others |= case.in_flux || case.is_refused();
                }
                Stage::Inquiry { .. }
                | Stage::Doubted { .. }
                | Stage::Recess { .. }
                | Stage::Decided { .. } => {}
            }
        }
        let waits = if certain { others } else { any };
        end.is_some_and(|end| !waits || now >= end)
    }

    fn release(&mut self, guarded: bool, now: Time) {
        let mut removed: Vec<(Name, Reason)> = Vec::new();
        let mut unreachable = Vec::new();
        for (name, case) in &self.cases {
            if let Stage::Convicted { reason, .. } = &case.stage
                && (!guarded || voters_agree(case))
            {
                match reason {
                    Some(reason) => removed.push((name.clone(), reason.clone())),
                    None => unreachable.push(name.clone()),
                }
            }
        }
        for (name, reason) in removed {
            self.decide(&name, reason, now);
        }
        self.mark_unreachable(&unreachable, now);
    }
}

/// Whether the subject is likely to be removed, or is being removed.
fn is_being_removed(case: &Case) -> bool {
    match case.stage {
        Stage::Doubted { .. } => false,
        Stage::Inquiry { .. } | Stage::Recess { .. } => case.in_flux,
        Stage::Convicted { .. } | Stage::Decided { .. } => true,
    }
}

/// Whether a majority of the voters failed to reach the subject themselves.
pub(super) fn voters_agree(case: &Case) -> bool {
    let unreached = case.voters.iter().filter(|voter| case.unreached_for(voter));
    weights::voters_agree(unreached.count(), case.voters.len())
}
