//! `--min-hold` with an agent or a cluster of release 0.5, which commits no runs. Only the lock
//! itself then keeps a job from running twice.

use std::path::Path;
use std::time::{Duration, SystemTime};

use humantime::parse_rfc3339;
use muster_client::shapes::{Lock, PastLock, StatusReport};
use muster_client::{AsyncClient, Error};
use smol::Timer;

use super::outcome::NotAcquired;
use crate::cli::support::retry::RETRY_INTERVAL;

/// A holder that does not run the job releases the lock sooner than this.
const SETTLED: Duration = Duration::from_millis(500);

/// Whether the agent knows the requests of cron jobs.
pub(super) fn has_runs(report: &StatusReport) -> bool {
    report.longest_lease_ms.is_some() && !report.status.version.starts_with("0.5.")
}

/// Whether the agent has refused a job because it is drained. It has no code for that.
pub(super) fn is_drained(error: &Error) -> bool {
    matches!(error, Error::Refused(problem) if problem.detail.starts_with("this member is drained"))
}

/// Whether the lock's holder keeps it. After a wait, the lock may first pass through requests that
/// are being withdrawn.
pub(super) async fn is_settled(name: &str, socket: Option<&Path>) -> bool {
    let held_for = async {
        let lock = AsyncClient::find(socket).ok()?.held_lock(name).await.ok()?;
        parse_rfc3339(&lock.since?).ok()?.elapsed().ok()
    };
    held_for.await >= Some(SETTLED)
}

/// Whether a run was refused for that reason.
pub(super) fn lacks_runs(error: &Error) -> bool {
    error.is_problem("earlier-release")
        || matches!(
            error,
            Error::OtherVersion {
                problem: Some(_),
                ..
            }
        )
}

/// Returns the lock once a working coordinator has seen this holder.
pub(super) async fn until_known((name, token): (&str, u64), client: &AsyncClient) -> Lock {
    loop {
        match client.held_lock(name).await {
            Ok(lock) if lock.token == Some(token) => return lock,
            Ok(_) | Err(_) => Timer::after(RETRY_INTERVAL).await,
        };
    }
}

/// A job that got its lock late starts only if the coordinator rules out a run in the meantime.
pub(super) async fn check_delay(
    held: (&str, u64),
    (age, min_hold): (Duration, Duration),
    client: &AsyncClient,
) -> Result<(), NotAcquired> {
    if age <= min_hold / 2 {
        return Ok(());
    }
    let due = SystemTime::now() - age;
    let lock = until_known(held, client).await;
    let time = |text: &str| parse_rfc3339(text).unwrap_or(due);
    let known_since = time(&lock.known_since);
    // A job that is skipped holds the lock for a moment.
    let is_run = |past: &&PastLock| {
        let (since, until) = (time(&past.since), time(&past.until));
        until > due && (past.reason != "freed" || until >= since + min_hold / 2)
    };
    match lock.past.iter().find(is_run) {
        Some(run) => Err(NotAcquired::has_run_on(&run.member)),
        None if known_since > due + min_hold / 10 * 9 => Err(NotAcquired::undecided()),
        None => Ok(()),
    }
}
