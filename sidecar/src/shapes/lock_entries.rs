//! Converts the committed pauses, moves, revocations and runs of locks.

use std::time::{Duration, SystemTime};

use muster_client::shapes::{self, LockAction, LockRun};
use muster_swim::{LockEntry, LockEntryKind, RunDecision, RunOutcome};

use super::{millis, rfc3339};

/// The last time that RFC 3339 can express.
const LATEST: Duration = Duration::from_secs(253_402_300_799);

fn time_of(entry: &LockEntry) -> String {
    rfc3339(SystemTime::UNIX_EPOCH + entry.time.min(LATEST))
}

/// `None` unless the entry is a run.
pub(crate) fn lock_run(entry: &LockEntry) -> Option<LockRun> {
    let LockEntryKind::Run { outcome, .. } = &entry.kind else {
        return None;
    };
    let (state, status) = match outcome {
        None => ("running", None),
        Some(RunOutcome::Exited(status)) => ("exited", Some(*status)),
        Some(RunOutcome::NotStarted) => ("not-started", None),
        Some(_) => ("interrupted", None),
    };
    let mut run = LockRun::default();
    (run.time, run.token) = (time_of(entry), entry.token.0);
    (run.member, run.user) = (entry.member.as_ref()?.to_string(), entry.user.clone());
    (run.state, run.status) = (state.into(), status);
    Some(run)
}

/// `None` if the entry is a run.
pub(crate) fn lock_action(entry: &LockEntry) -> Option<LockAction> {
    let (mut action, token) = (LockAction::default(), Some(entry.token.0));
    match &entry.kind {
        LockEntryKind::Paused { time, .. } => {
            (action.kind, action.pause_ms) = ("paused".into(), Some(millis(*time)));
        }
        LockEntryKind::Resumed => action.kind = "resumed".into(),
        LockEntryKind::Moved { to, .. } => {
            (action.kind, action.token, action.to) = ("moved".into(), token, Some(to.to_string()));
        }
        LockEntryKind::Revoked => (action.kind, action.token) = ("revoked".into(), token),
        LockEntryKind::Run { .. } | _ => return None,
    }
    (action.time, action.user) = (time_of(entry), entry.user.clone());
    action.member = entry.member.as_ref().map(ToString::to_string);
    Some(action)
}

pub(crate) fn run_decision(decision: &RunDecision) -> shapes::RunDecision {
    let mut shown = shapes::RunDecision::default();
    (shown.decision, shown.member) = match decision {
        RunDecision::Start => ("start".into(), None),
        RunDecision::Skip(member) => ("skip".into(), Some(member.to_string())),
        RunDecision::Undecided | _ => ("undecided".into(), None),
    };
    shown
}
