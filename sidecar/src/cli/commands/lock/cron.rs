//! What `--min-hold` needs, so that a job runs once although its start is delayed.

use std::ops::Range;
use std::path::Path;
use std::time::{Duration, Instant, SystemTime};

use humantime::{format_rfc3339_millis, parse_rfc3339};
use muster_client::AsyncClient;
use muster_client::shapes::{HistoryRecord, Lock, PastLock, StatusReport};
use smol::Timer;
use smol::future::or;

use super::acquire::NotAcquired;
use crate::cli::output::table::printable;
use crate::cli::support::retry::RETRY_INTERVAL;

/// How long a job retries while it is unknown whether the lock is free, in addition to the times
/// that follow from the cluster's settings.
pub(super) const UNDECIDED: Duration = Duration::from_secs(15);

/// A member that is connected hears from a new coordinator within this time.
const CONTACT: Duration = Duration::from_secs(3);

/// A holder that does not run the job releases the lock sooner than this.
const SETTLED: Duration = Duration::from_millis(500);

/// No failed coordinator is replaced sooner than this.
const ELECTION: Duration = Duration::from_millis(200);

/// The number of tokens in an epoch.
const TOKENS: u64 = 1_000_000;

/// How long an outage and the leases of the previous coordinator can delay a job.
pub(super) fn longest_delay(report: &StatusReport) -> Duration {
    let tolerance = report.outage_tolerance_ms.unwrap_or_default();
    UNDECIDED + Duration::from_millis(tolerance + report.longest_lease_ms.unwrap_or(tolerance))
}

/// Waits until a working coordinator has seen this holder, or the delayed hosts have given up. A
/// coordinator with a slow link may only renew locks, and then nobody records the run.
pub(super) async fn until_known(name: &str, started: Instant, client: &AsyncClient) {
    let Ok(report) = client.status_report().await else {
        return;
    };
    let given_up = async { _ = Timer::at(started + longest_delay(&report)).await };
    or(given_up, async { _ = look_up(name, client).await }).await;
}

async fn look_up(name: &str, client: &AsyncClient) -> Lock {
    loop {
        match client.held_lock(name).await {
            Ok(lock) => return lock,
            Err(_) => Timer::after(RETRY_INTERVAL).await,
        };
    }
}

/// A job for which it was unknown at first whether its lock is free.
pub(super) struct Delayed {
    due: SystemTime,
    /// The periods in which a request went unanswered.
    silences: Vec<Range<SystemTime>>,
    /// When a coordinator first answered.
    contact: Option<SystemTime>,
}

impl Delayed {
    pub(super) fn by(delay: Duration) -> Delayed {
        Delayed {
            due: SystemTime::now() - delay,
            silences: Vec::new(),
            contact: None,
        }
    }

    /// Notes how long the last request took.
    pub(super) fn note_request(&mut self, took: Duration) {
        if took >= ELECTION {
            let now = SystemTime::now();
            // The times in the history are rough.
            self.silences.push(now - took - SETTLED..now);
        }
    }

    pub(super) async fn note_contact(&mut self, name: &str, client: &AsyncClient) {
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

    /// Why the job must not run now that it has the lock, if it must not. It waits for a
    /// coordinator, so the caller must stop it when the lock is lost.
    pub(super) async fn check(
        &self,
        name: &str,
        min_hold: Duration,
        client: &AsyncClient,
    ) -> Option<NotAcquired> {
        let lock = look_up(name, client).await;
        let objection = self.objection(&lock, min_hold);
        let gap = parse_rfc3339(&lock.known_since).map(|since| since.duration_since(self.due));
        let may_have_forgotten = matches!(gap, Ok(Ok(gap)) if gap > min_hold / 10 * 9);
        if !may_have_forgotten || matches!(objection, Some(NotAcquired::TimedOut(_))) {
            return objection;
        }
        // A coordinator knows nothing of a run that ended before its term, but the voters have
        // recorded it.
        let records = self.records(&[("lock", name)], client).await;
        match self.recorded_run(&lock, &records, min_hold).or(objection) {
            None => self.missing_records(client).await,
            objection => objection,
        }
    }

    /// The records of the incidents since the job was due.
    async fn records(&self, filter: &[(&str, &str)], client: &AsyncClient) -> Vec<HistoryRecord> {
        let from = format_rfc3339_millis(self.due).to_string();
        let query = [filter, &[("routine", "true"), ("from", &from)]].concat();
        let incidents = client.history(&query).await.map(|all| all.incidents);
        let incidents = incidents.into_iter().flatten();
        incidents.flat_map(|of| of.records).collect()
    }

    /// A sole voter that stops passes on its vote, but not its records.
    async fn missing_records(&self, client: &AsyncClient) -> Option<NotAcquired> {
        let status = client.status().await.ok()?;
        let [voter] = <[String; 1]>::try_from(status.voters).ok()?;
        let sources = [Some(voter), status.data_dir.and(Some(status.name))];
        let records = self.records(&[], client).await;
        let stopped = records.iter().find(|record| {
            let is_recent = parse_rfc3339(&record.time).is_ok_and(|time| time > self.due);
            let is_asked = sources.iter().flatten().any(|name| *name == record.member);
            record.kind == "member-left" && is_recent && !is_asked
        })?;
        Some(NotAcquired::Refused(format!(
            "{} has stopped meanwhile, and the new coordinator does not know whether the job has run",
            printable(&stopped.member)
        )))
    }

    /// Judges the holders in the history that the coordinator does not know.
    fn recorded_run(
        &self,
        lock: &Lock,
        records: &[HistoryRecord],
        min_hold: Duration,
    ) -> Option<NotAcquired> {
        let is_known =
            |token| lock.token == Some(token) || lock.past.iter().any(|of| of.token == token);
        // A grant to this job's own request was lost with its coordinator.
        let own = lock.holder.as_ref().map(|holder| &holder.member);
        let is_unused = |token| {
            let grants = records.iter().filter(|of| {
                of.kind == "lock-held" && of.token == Some(token) && Some(&of.member) == own
            });
            let mut times = grants.filter_map(|of| parse_rfc3339(&of.time).ok());
            times.any(|time| self.silences.iter().any(|period| period.contains(&time)))
        };
        let forgotten: Vec<_> = records
            .iter()
            .filter(|record| record.lock.as_ref() == Some(&lock.name))
            .filter_map(|record| Some((record, record.token?, parse_rfc3339(&record.time).ok()?)))
            .filter(|(_, token, _)| !is_known(*token) && !is_unused(*token))
            .collect();
        let recent = || forgotten.iter().filter(|(.., time)| *time > self.due);
        // The times are those at which a voter learned of a change, so they are rough.
        let lasted = |(_, token, end): &&(_, u64, SystemTime)| {
            let mut starts = forgotten.iter().filter(|(_, of, _)| of == token);
            starts.any(|(.., start)| *start + min_hold / 4 <= *end)
        };
        if let Some((run, ..)) = recent().find(lasted) {
            return Some(has_run_on(&run.member));
        }
        let member = printable(&recent().next()?.0.member);
        Some(NotAcquired::Refused(format!(
            "{member} has held the lock meanwhile, and the new coordinator does not know whether \
             the job has run there"
        )))
    }

    /// What the coordinator's records have against running the job.
    fn objection(&self, lock: &Lock, min_hold: Duration) -> Option<NotAcquired> {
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
            return Some(has_run_on(&last.member));
        }
        // A holder stays until a working coordinator has seen it after `min_hold`. So a run is
        // missing from the records only if the cluster has worked without this member.
        let known_since = parse_rfc3339(&lock.known_since).ok()?;
        let was_cut_off = known_since + CONTACT < self.contact.unwrap_or_else(SystemTime::now);
        let gap = known_since.duration_since(self.due).ok()?;
        let why = "this member was cut off, and the new coordinator does not know whether the job \
                   has run meanwhile; a --min-hold above outage_tolerance avoids that";
        (was_cut_off && gap > min_hold).then(|| NotAcquired::Refused(why.to_owned()))
    }
}

fn has_run_on(member: &str) -> NotAcquired {
    NotAcquired::TimedOut(format!("it has run on {} meanwhile", printable(member)))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn only_a_grant_to_the_unanswered_request_is_no_run() {
        let at = |seconds| SystemTime::UNIX_EPOCH + Duration::from_secs(seconds);
        let text = |seconds| format_rfc3339_millis(at(seconds)).to_string();
        let delayed = Delayed {
            due: at(100),
            silences: vec![at(100)..at(104)],
            contact: None,
        };
        let lock = json!({"name": "job", "state": "held", "holder": {"member": "n1", "instance": 1}, "token": 2, "value": "", "waiting": 0, "past": [], "known_since": text(120)});
        let lock: Lock = serde_json::from_value(lock).unwrap();
        for (member, granted, has_run) in [
            ("n1", 101, false),
            ("n2", 101, true),
            ("n1", 98, true),
            ("n1", 105, true),
        ] {
            let records = [("lock-held", granted), ("lock-free", 110)].map(|(kind, time)| {
                let mut record = HistoryRecord::default();
                (record.kind, record.member, record.time) =
                    (kind.into(), member.into(), text(time));
                (record.lock, record.token) = (Some("job".into()), Some(1));
                record
            });
            let found = delayed.recorded_run(&lock, &records, Duration::from_secs(5));
            assert_eq!(found.is_some(), has_run, "{member} at {granted}");
        }
    }

    #[test]
    fn a_delayed_job_runs_unless_another_host_may_have_run_it() {
        let at = |seconds| SystemTime::UNIX_EPOCH + Duration::from_secs(seconds);
        let text = |seconds| humantime::format_rfc3339_millis(at(seconds)).to_string();
        let delayed = Delayed {
            due: at(100),
            silences: Vec::new(),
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
