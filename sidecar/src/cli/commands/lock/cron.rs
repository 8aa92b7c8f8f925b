//! `--min-hold`: has the run of a cron job committed before it starts, and reports its outcome.

use std::cell::Cell;
use std::path::Path;
use std::time::Duration;

use muster_client::operations::{self, Operation};
use muster_client::shapes::Status;
use muster_client::{AsyncClient, Error};
use smol::Timer;
use smol::future::or;

use super::LockArgs;
use super::outcome::{Acquired, NotAcquired};
use crate::cli::output::table::printable;
use crate::cli::output::{messages, notice};
use crate::cli::support::retry::RETRY_INTERVAL;
use crate::cli::wrapper::supervisor::REPORT_TIMEOUT;
use crate::clock::since_boot;
use crate::history;

/// How long a job retries while no coordinator answers, in addition to the times that follow from
/// the cluster's settings.
pub(super) const UNDECIDED: Duration = Duration::from_secs(15);

/// The most time that a job adds for a run of its own whose command has not started.
const LONGEST_RETRY: Duration = Duration::from_secs(300);

pub(super) struct Cron<'a> {
    name: &'a str,
    pub(super) min_hold: Duration,
    /// When this process began, by `CLOCK_BOOTTIME`. `None` with a positive `--timeout`, with which
    /// a job runs whenever it gets the lock.
    due: Option<Duration>,
    patience: Cell<Duration>,
    /// The token of a run that may be committed, and whose command has not started.
    unstarted: Cell<Option<u64>>,
    /// An earlier such run, which stays the last one until the next is committed.
    withdrawn: Cell<Option<u64>>,
}

impl Cron<'_> {
    pub(super) fn of(args: &LockArgs) -> Option<Cron<'_>> {
        Some(Cron {
            name: &args.name,
            min_hold: args.min_hold?,
            due: args.timeout.unwrap_or_default().is_zero().then(since_boot),
            patience: Cell::new(UNDECIDED),
            unstarted: Cell::new(None),
            withdrawn: Cell::new(None),
        })
    }

    /// How long an outage and the leases of the previous coordinator can delay an answer. A job
    /// whose run may be committed tries for longer, because no other host would start it.
    pub(super) fn patience(&self) -> Duration {
        let extra = self
            .unstarted
            .get()
            .map(|_| self.min_hold.min(LONGEST_RETRY));
        self.patience.get() + extra.unwrap_or_default()
    }

    pub(super) fn note_settings(&self, status: &Status) {
        let delay = Duration::from_millis(status.outage_tolerance_ms + status.longest_lease_ms);
        self.patience
            .set(self.patience.get().max(UNDECIDED + delay));
    }

    /// Decides whether the command starts. Returns `None` if the lock is lost first.
    pub(super) async fn begin(&self, lock: &mut Acquired) -> Option<Result<(), NotAcquired>> {
        let (client, token) = (lock.client.clone(), lock.held.token.unwrap_or_default());
        let decided = async {
            let mut obstacle = "no coordinator answers".to_owned();
            let decided = within(self.patience(), self.commit(&client, token, &mut obstacle)).await;
            let why = format!("its run could not be committed: {obstacle}");
            Some(decided.unwrap_or(Err(NotAcquired::Refused(why))))
        };
        or(lock.until_lost(), decided).await
    }

    async fn commit(
        &self,
        client: &AsyncClient,
        token: u64,
        obstacle: &mut String,
    ) -> Result<(), NotAcquired> {
        let held = (self.name, token);
        let is_last_run_own = self.withdraw(client).await;
        let earlier = self.unstarted.replace(Some(token));
        // Only this process could have started that run, and it has not.
        let due = self.due.filter(|_| !is_last_run_own);
        let request = operations::begin_run(held, self.min_hold, due);
        let answer = loop {
            match client.ask(&request).await {
                Ok(answer) => break answer,
                // Even a refusal can pass: a restarted agent may not have resumed the lock yet.
                Err(error) => *obstacle = messages::describe(&error),
            }
            Timer::after(RETRY_INTERVAL).await;
        };
        if answer.decision == "start" {
            return Ok(());
        }
        self.unstarted.set(earlier);
        Err(match answer.member {
            Some(member) => NotAcquired::has_run_on(&member),
            None => NotAcquired::undecided(),
        })
    }

    /// Reports a run that was committed in vain, and returns whether the last run is one.
    async fn withdraw(&self, client: &AsyncClient) -> bool {
        for token in [self.unstarted.get(), self.withdrawn.get()]
            .into_iter()
            .flatten()
        {
            let request = operations::end_run((self.name, token), "not-started", None);
            if retry(client, request).await.is_ok() {
                self.withdrawn.set(Some(token));
                return true;
            }
        }
        false
    }

    pub(super) fn has_unstarted_run(&self) -> bool {
        self.unstarted.get().is_some()
    }

    pub(super) fn note_start(&self) {
        self.unstarted.set(None);
    }

    /// Reports the command's exit status. Keep the lock renewed meanwhile.
    pub(super) async fn report_exit(&self, client: &AsyncClient, token: u64, status: u8) {
        let request = operations::end_run((self.name, token), "exited", Some(status));
        if !matches!(
            within(self.patience(), retry(client, request)).await,
            Some(Ok(()))
        ) {
            notice!("the exit status was not recorded, so the run may be shown as interrupted");
        }
    }

    /// If this report is lost, the coordinator comes to the same conclusion.
    pub(super) async fn report_interruption(&self, client: &AsyncClient, token: u64) {
        let request = operations::end_run((self.name, token), "interrupted", None);
        within(REPORT_TIMEOUT, client.ask(&request)).await;
    }

    /// Waits for the rest of `--min-hold`.
    pub(super) async fn linger(&self, ran_for: Duration) {
        Timer::after(self.min_hold.saturating_sub(ran_for)).await;
    }

    /// Records a skipped run as missed if the lock had been held for longer than `--min-hold` when
    /// it was due. Within that time, the holder is the same run on another host.
    pub(super) async fn report_skip(&self, socket: Option<&Path>) -> Option<()> {
        let (due, client) = (self.due?, AsyncClient::find(socket).ok()?);
        let report = async {
            let request = operations::held_lock(self.name);
            let lock = retry(&client, request).await.ok()?;
            let since = humantime::parse_rfc3339(&lock.since?).ok()?;
            let held_for = since.elapsed().ok()?;
            if held_for.saturating_sub(since_boot().saturating_sub(due)) <= self.min_hold {
                return None;
            }
            let why = format!(
                "the lock has been held on {} for {}, which is longer than --min-hold",
                printable(&lock.holder?.member),
                history::duration(u64::try_from(held_for.as_millis()).ok()?)
            );
            notice!("the run counts as missed: {why}");
            let request = operations::report_blocked_run(self.name, &why, lock.token?);
            client.ask(&request).await.ok()
        };
        within(REPORT_TIMEOUT, report).await?
    }

    /// Records that this process gives up without having started its command.
    pub(super) async fn report_miss(&self, socket: Option<&Path>, why: &str, passed_over: bool) {
        let Ok(client) = AsyncClient::find(socket) else {
            return;
        };
        if within(REPORT_TIMEOUT, self.withdraw(&client)).await != Some(true) {
            let request = operations::report_missed_run(self.name, why, passed_over);
            within(REPORT_TIMEOUT, client.ask(&request)).await;
        }
    }
}

/// Repeats a request while the agent or the coordinator is absent or busy.
async fn retry<T>(client: &AsyncClient, request: Operation<'_, T>) -> Result<T, Error> {
    loop {
        match client.ask(&request).await {
            Err(error) if error.is_transient() || error.is_problem("locks-full") => {}
            result => return result,
        }
        Timer::after(RETRY_INTERVAL).await;
    }
}

pub(super) async fn within<T>(limit: Duration, work: impl Future<Output = T>) -> Option<T> {
    let expiry = async {
        Timer::after(limit).await;
        None
    };
    or(async { Some(work.await) }, expiry).await
}
