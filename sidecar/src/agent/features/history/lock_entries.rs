//! Records the pauses, moves and revocations of locks, and the runs of cron jobs.

use std::collections::BTreeMap;

use muster_client::shapes::{LockAction, LockRun, MissedRun};
use muster_swim::{
    Failure, FailureKind, LockEntry, LockEntryKind, Name, RunOutcome, Token, limits,
};

use super::HistoryKeeper;
use crate::agent::command_error::CommandError;
use crate::agent::recorder::{own_record, own_report};
use crate::history::{Action, Cause, Kind, Record, Run};
use crate::shapes;

#[derive(Default)]
pub(super) struct LockEntries {
    /// The runs that this voter has seen unfinished. Only of those does it know when they end.
    running: BTreeMap<Name, Token>,
}

impl LockEntries {
    pub(super) fn record(&mut self, entry: LockEntry, keeper: &HistoryKeeper) {
        let Some(kind) = kind_of(&entry.kind) else {
            return;
        };
        let record = match shapes::lock_run(&entry) {
            Some(run) => Some(self.of_run(kind, run, &entry)),
            None => shapes::lock_action(&entry).and_then(|of| of_action(kind, of, &entry)),
        };
        if let Some(mut record) = record {
            (record.lock, record.user) = (Some(entry.lock.to_string()), entry.user);
            keeper.recorder().add(&record);
        }
    }

    fn of_run(&mut self, kind: Kind, run: LockRun, entry: &LockEntry) -> Record {
        let is_running = kind == Kind::Run(Run::Started);
        let was_running = self.running.remove(&entry.lock) == Some(entry.token);
        if is_running {
            if self.running.len() >= limits::LOCK_ENTRIES {
                self.running.pop_first();
            }
            self.running.insert(entry.lock.clone(), entry.token);
        }
        let mut record = own_record(kind, &run.member);
        if is_running || !was_running {
            record.time = record.time.min(run.time);
        }
        (record.token, record.status) = (Some(run.token), run.status);
        record
    }
}

fn kind_of(entry: &LockEntryKind) -> Option<Kind> {
    Some(match entry {
        LockEntryKind::Paused { .. } => Kind::Action(Action::Paused),
        LockEntryKind::Resumed => Kind::Action(Action::Resumed),
        LockEntryKind::Moved { .. } => Kind::Action(Action::Moved),
        LockEntryKind::Revoked => Kind::Action(Action::Revoked),
        LockEntryKind::Run { outcome, .. } => Kind::Run(match outcome {
            None => Run::Started,
            Some(RunOutcome::Exited(_)) => Run::Exited,
            Some(RunOutcome::NotStarted) => Run::Missed,
            Some(_) => Run::Interrupted,
        }),
        _ => return None,
    })
}

/// `None` if it is unknown who asked.
fn of_action(kind: Kind, action: LockAction, entry: &LockEntry) -> Option<Record> {
    let mut record = own_record(kind, &action.member?);
    // An entry can be delivered long after its time, and the coordinator's clock may be ahead.
    record.time = record.time.min(action.time);
    record.id = action.token.is_none().then_some(entry.token.0);
    (record.token, record.to, record.pause_ms) = (action.token, action.to, action.pause_ms);
    Some(record)
}

/// What a command was to run for.
pub(crate) enum RunOf {
    Lock(Name),
    Group(Name),
}

impl HistoryKeeper {
    /// Records that a local wrapper gave up before it started its command.
    pub(crate) async fn record_missed_run(
        &self,
        of: RunOf,
        missed: MissedRun,
        user: Option<String>,
    ) -> Result<(), CommandError> {
        let mut record = own_report(
            Kind::Run(Run::Missed),
            &self.handle.read(|node| node.identity().name),
        );
        match of {
            RunOf::Lock(name) => record.lock = Some(name.to_string()),
            RunOf::Group(name) => record.group = Some(name.to_string()),
        }
        record.user = user;
        record.token = missed.held_token.filter(|_| record.lock.is_some());
        record.cause = match record.token {
            Some(_) => Some(Cause::LockHeld),
            None => missed.passed_over.then_some(Cause::PassedOver),
        };
        let shortened = Failure::new(FailureKind::Error, &missed.detail).detail;
        record.note = Some(shortened).filter(|note| !note.is_empty());
        // The loop then sends it to the voters.
        let keeper = self.clone();
        self.handle
            .run_in_loop(move |_, _| {
                keeper.recorder().add(&record);
                Ok(())
            })
            .await
    }
}
