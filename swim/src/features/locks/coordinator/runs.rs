//! Decides whether a cron job starts, and records how its run ends (design: Cron runs).

use std::time::Duration;

use super::entries::Asker;
use super::table::Table;
use super::{Coordinator, Timer};
use crate::base::Time;
use crate::features::leases::LeaseContext;
use crate::features::locks::entry::{Kind, Stored};
use crate::features::locks::message::{Due, Refusal};
use crate::features::locks::{LockEntryKind, RunDecision, RunOutcome, Token};
use crate::members::Name;

impl Coordinator {
    /// Returns `None` if it needs to know when the job was due.
    pub(super) fn begin_run(
        &mut self,
        (name, token): (Name, Token),
        (min_hold, due): (Duration, Due),
        asker: &Asker,
        cx: &LeaseContext<'_>,
    ) -> Result<Option<RunDecision>, Refusal> {
        let table = self.table();
        match table
            .holder(&name)
            .map(|of| of.token == token && !of.is_taken)
        {
            Some(true) => {}
            None if table.tenure.accepts_claims(cx.now) => return Err(Refusal::NotLeading),
            Some(false) | None => return Err(Refusal::Stale),
        }
        let last = table.entries.get(Kind::Run, &name);
        if let Some(last) = last.filter(|of| of.entry.token >= token) {
            let is_repeated = last.entry.token == token && last.is_running();
            return is_repeated
                .then_some(Some(RunDecision::Start))
                .ok_or(Refusal::Stale);
        }
        let until = last.map_or(table.entries.horizon, |of| of.until);
        match due {
            Due::Unknown if !until.is_zero() => return Ok(None),
            Due::At(due) if due < until => {
                return Ok(Some(
                    last.and_then(|of| skipped_for(of, due, cx))
                        .map_or(RunDecision::Undecided, RunDecision::Skip),
                ));
            }
            Due::Always | Due::Unknown | Due::At(_) => {}
        }
        table.interrupt_run(&name);
        let run = LockEntryKind::Run {
            min_hold,
            outcome: None,
        };
        table.add_entry(asker.entry((name.clone(), token), run, min_hold, cx), cx)?;
        self.timers.set(Timer::HoldEnds(name), cx.now + min_hold);
        Ok(Some(RunDecision::Start))
    }
}

/// The member of the last run, if the wall clock agrees that the job was due within its `min_hold`.
/// Otherwise that clock is wrong, or the table's clock has stood still.
fn skipped_for(last: &Stored, due: Duration, cx: &LeaseContext<'_>) -> Option<Name> {
    let LockEntryKind::Run { min_hold, outcome } = last.entry.kind else {
        return None;
    };
    let age = cx.table_clock().saturating_sub(due);
    let due = cx
        .agreed
        .coordinator()
        .unix_time(&cx.around())
        .saturating_sub(age);
    let is_covered =
        due.saturating_sub(last.entry.time) <= min_hold && outcome != Some(RunOutcome::NotStarted);
    last.entry.member.clone().filter(|_| is_covered)
}

impl Table {
    /// Whether a lock is held for a cron job that may still be skipped or fail to start, or for one
    /// that is over. The release of that may be late, if its agent restarts.
    pub(super) fn awaits_run(&self, name: &Name, clock: Duration) -> bool {
        let Some(holder) = self.locks.get(name).and_then(|lock| lock.holder.as_ref()) else {
            return false;
        };
        match self
            .entries
            .in_effect(Kind::Run, name)
            .filter(|of| of.entry.token == holder.token)
        {
            Some(run) => !run.is_running() && run.until <= clock,
            None => holder.by.terms.is_cron,
        }
    }

    /// The holder's report may come after the coordinator has given up on it.
    pub(super) fn end_run(
        &mut self,
        name: &Name,
        token: Token,
        reported: RunOutcome,
    ) -> Result<(), Refusal> {
        let run = self
            .entries
            .get(Kind::Run, name)
            .filter(|of| of.entry.token == token);
        let mut run = run.cloned().ok_or(Refusal::Stale)?;
        if let LockEntryKind::Run {
            outcome: outcome @ (None | Some(RunOutcome::Interrupted)),
            ..
        } = &mut run.entry.kind
            && outcome.replace(reported) != Some(reported)
        {
            self.entries.amend(run);
        }
        Ok(())
    }

    /// Ends the run of a holder that has gone without a report.
    pub(super) fn interrupt_run(&mut self, name: &Name) {
        if let Some(run) = self.entries.get(Kind::Run, name) {
            _ = self.end_run(name, run.entry.token, RunOutcome::Interrupted);
        }
    }

    /// The same for the holders that have not reported to this coordinator.
    pub(super) fn interrupt_runs(&mut self, now: Time) {
        let ended = self
            .entries
            .all(Kind::Run)
            .filter(|of| of.is_running() && self.has_ended(&of.entry.lock, of.entry.token, now));
        for name in ended.map(|of| of.entry.lock.clone()).collect::<Vec<_>>() {
            self.interrupt_run(&name);
        }
    }
}
