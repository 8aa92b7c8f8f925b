//! What `--min-hold` needs, so that a job runs once although its start is delayed.

use std::path::Path;
use std::time::{Duration, SystemTime};

use humantime::parse_rfc3339;
use muster_client::AsyncClient;
use muster_client::shapes::{Lock, PastLock};

use super::acquire::NotAcquired;
use crate::cli::output::table::printable;

/// A member that is connected hears from a new coordinator within this time.
const CONTACT: Duration = Duration::from_secs(3);

/// A holder that does not run the job releases the lock sooner than this.
const SETTLED: Duration = Duration::from_millis(500);

/// The number of tokens in an epoch.
const TOKENS: u64 = 1_000_000;

/// A job for which it was unknown at first whether its lock is free.
pub(super) struct Delayed {
    due: SystemTime,
    /// How long an outage and the leases of the previous coordinator can delay it.
    pub(super) longest: Duration,
    /// When a coordinator first answered.
    contact: Option<SystemTime>,
}

impl Delayed {
    pub(super) fn by(delay: Duration) -> Delayed {
        Delayed {
            due: SystemTime::now() - delay,
            longest: Duration::ZERO,
            contact: None,
        }
    }

    pub(super) async fn update(&mut self, name: &str, client: &AsyncClient) {
        if let Ok(report) = client.status_report().await {
            let tolerance = report.outage_tolerance_ms.unwrap_or_default();
            let longest =
                Duration::from_millis(tolerance + report.longest_lease_ms.unwrap_or(tolerance));
            self.longest = self.longest.max(longest);
        }
        if self.contact.is_none() && client.held_lock(name).await.is_ok() {
            self.contact = Some(SystemTime::now());
        }
    }

    /// Whether the lock's holder runs the job. When a wait ends, the lock may first pass through
    /// requests that are being withdrawn.
    pub(super) async fn is_running(name: &str, socket: Option<&Path>) -> bool {
        let held_for = async {
            let lock = AsyncClient::find(socket).ok()?.held_lock(name).await.ok()?;
            parse_rfc3339(&lock.since?).ok()?.elapsed().ok()
        };
        held_for.await >= Some(SETTLED)
    }

    /// Why the job must not run now that it has the lock, if it must not.
    pub(super) fn objection(&self, lock: &Lock, min_hold: Duration) -> Option<NotAcquired> {
        // A request that has just timed out, or a job that is skipped, holds the lock for a moment.
        let is_run = |past: &&PastLock| match [&past.since, &past.until].map(|at| parse_rfc3339(at))
        {
            [Ok(since), Ok(until)] => {
                // A restart of both its agent and the coordinator hides when a holder began.
                let is_inherited = lock
                    .token
                    .is_some_and(|own| past.token / TOKENS < own / TOKENS);
                let is_long = is_inherited || until >= since + min_hold / 10 * 9;
                until > self.due && (past.reason != "freed" || is_long)
            }
            _ => false,
        };
        if let Some(last) = lock.past.iter().find(is_run) {
            return Some(NotAcquired::TimedOut(format!(
                "it has run on {} meanwhile",
                printable(&last.member)
            )));
        }
        // A holder stays until a coordinator has renewed its lock after `min_hold`. So a run is
        // missing from the records only if the cluster has worked without this member.
        let known_since = parse_rfc3339(&lock.known_since).ok()?;
        let was_cut_off = known_since + CONTACT < self.contact.unwrap_or_else(SystemTime::now);
        let gap = known_since.duration_since(self.due).ok()?;
        let why = "this member was cut off, and the new coordinator does not know whether the job \
                   has run meanwhile; a --min-hold above outage_tolerance avoids that";
        (was_cut_off && gap > min_hold).then(|| NotAcquired::Refused(why.to_owned()))
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_delayed_job_runs_unless_another_host_may_have_run_it() {
        let at = |seconds| SystemTime::UNIX_EPOCH + Duration::from_secs(seconds);
        let text = |seconds| humantime::format_rfc3339_millis(at(seconds)).to_string();
        let delayed = Delayed {
            due: at(100),
            longest: Duration::ZERO,
            contact: Some(at(125)),
        };
        let objection = |known_since, until| {
            let past = json!({"member": "n1", "token": 1, "since": text(u64::min(until, 100)), "until": text(until), "reason": "freed"});
            let lock = json!({"name": "job", "state": "held", "value": "", "waiting": 0, "past": [past], "known_since": text(known_since)});
            delayed.objection(
                &serde_json::from_value(lock).unwrap(),
                Duration::from_secs(5),
            )
        };
        assert!(
            [0, 102, 124]
                .into_iter()
                .all(|since| objection(since, 50).is_none())
        );
        assert!(objection(0, 101).is_none());
        let past = json!({"member": "n1", "token": 1, "since": text(104), "until": text(105), "reason": "freed"});
        let lock = json!({"name": "job", "state": "held", "token": TOKENS + 1, "value": "", "waiting": 0, "past": [past], "known_since": text(104)});
        let resumed = serde_json::from_value(lock).unwrap();
        assert!(
            delayed
                .objection(&resumed, Duration::from_secs(5))
                .is_some()
        );
        assert!(matches!(objection(0, 105), Some(NotAcquired::TimedOut(_))));
        assert!(matches!(objection(110, 50), Some(NotAcquired::Refused(_))));
    }
}
