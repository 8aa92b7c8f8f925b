//! Records the pauses, moves and revocations of locks, and the runs of cron jobs.

use std::collections::BTreeMap;

use muster_client::shapes::{LockAction, LockRun, MissedRun};
use muster_swim::{Failure, FailureKind, LockEntry, Name, Node, Token, limits};

use crate::agent::command::CommandError;
use crate::agent::handle::{Feature, Handle};
use crate::agent::recorder::{own_record, own_report};
use crate::history::Record;
use crate::shapes;

#[derive(Default)]
pub(super) struct LockEntries {
    /// The runs that this voter has seen unfinished. Only of those does it know when they end.
    running: BTreeMap<Name, Token>,
}

impl Feature for LockEntries {
    fn deliver(&mut self, handle: &Handle) {
        while let Some(entry) = handle.change(Node::poll_committed_entry) {
            let record = match shapes::lock_run(&entry) {
                Some(run) => Some(self.of_run(run, &entry)),
                None => shapes::lock_action(&entry).and_then(|action| of_action(action, &entry)),
            };
            if let Some(mut record) = record {
                (record.lock, record.user) = (Some(entry.lock.to_string()), entry.user);
                handle.recorder().add(&record);
            }
        }
    }
}

impl LockEntries {
    fn of_run(&mut self, run: LockRun, entry: &LockEntry) -> Record {
        let kind = match &*run.state {
            "running" => "run-started",
            "exited" => "run-exited",
            "not-started" => "run-missed",
            _ => "run-interrupted",
        };
        let is_running = run.state == "running";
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

/// `None` if it is unknown who asked.
fn of_action(action: LockAction, entry: &LockEntry) -> Option<Record> {
    let mut record = own_record("", &action.member?);
    record.kind = format!("lock-{}", action.kind).into();
    // An entry can be delivered long after its time, and the coordinator's clock may be ahead.
    record.time = record.time.min(action.time);
    record.id = action.token.is_none().then_some(entry.token.0);
    (record.token, record.to, record.pause_ms) = (action.token, action.to, action.pause_ms);
    Some(record)
}

impl Handle {
    /// Records that a local cron job gave up before any run was committed.
    pub(crate) async fn record_missed_run(
        &self,
        lock: Name,
        missed: MissedRun,
        user: Option<String>,
    ) -> Result<(), CommandError> {
        let mut record = own_report("run-missed", &self.read(|node| node.identity().name));
        (record.lock, record.user) = (Some(lock.to_string()), user);
        record.cause = missed.passed_over.then(|| "passed-over".into());
        let shortened = Failure::new(FailureKind::Error, &missed.detail).detail;
        record.note = Some(shortened).filter(|note| !note.is_empty());
        // The loop then sends it to the voters.
        self.run_in_loop(move |handle, _| {
            handle.recorder().add(&record);
            Ok(())
        })
        .await
    }
}
