//! Decides whether a failing command gives up its lock. The coordinator defers that while the
//! failover is paused, or backs off because every candidate has failed.

use std::time::{Duration, Instant};

use humantime::format_duration;
use muster_client::shapes::Failure;
use muster_client::{AsyncClient, Error};
use muster_swim::limits;
use smol::Timer;
use smol::future::or;

use crate::cli::output::notice;
use crate::cli::output::table::printable;
use crate::cli::support::retry::RETRY_INTERVAL;
use crate::cli::wrapper::health::Monitor;

/// How often the question is repeated while the failover is deferred.
const ASK_INTERVAL: Duration = Duration::from_millis(500);

pub(super) struct Failover<'a> {
    pub(super) client: &'a AsyncClient,
    pub(super) lock: &'a str,
    pub(super) token: u64,
    /// The app of the holder's endpoint, which is unlisted while a failure is deferred.
    pub(super) app: Option<&'a str>,
}

impl Failover<'_> {
    /// Returns the failure for which the command must stop, and whether it is already recorded.
    pub(super) async fn until_due(&self, monitor: &Monitor<'_>) -> (Failure, bool) {
        loop {
            let failure = monitor.next_failure().await;
            if let Some(is_recorded) = self.ask_while_failing(&failure, monitor).await {
                return (failure, is_recorded);
            }
            notice!(
                "the command is healthy again, and keeps the lock {}",
                printable(self.lock)
            );
            while !self.set_health("passing", "").await {
                Timer::after(RETRY_INTERVAL).await;
            }
        }
    }

    /// Returns `None` if the command recovers first.
    async fn ask_while_failing(&self, failure: &Failure, monitor: &Monitor<'_>) -> Option<bool> {
        let (since, mut reported, mut is_unlisted) = (Instant::now(), None, false);
        loop {
            let lasted = since.elapsed().min(limits::LOCK_PAUSE);
            let pause = match self
                .client
                .propose_failover(self.lock, self.token, failure, lasted)
                .await
            {
                Ok(answer) => {
                    let Some(why) = answer.deferred else {
                        return Some(true);
                    };
                    if reported.replace(why.clone()).as_ref() != Some(&why) {
                        self.explain(failure, &why, answer.left_ms.unwrap_or_default());
                    }
                    is_unlisted = is_unlisted || self.set_health("failing", &failure.detail).await;
                    ASK_INTERVAL
                }
                // If this lasts, the lease ends.
                Err(error) if is_passing(&error) => RETRY_INTERVAL,
                // Only the agent can defer a failover, so it goes ahead.
                Err(_) => return Some(false),
            };
            let recovers = async {
                monitor.recovery().await;
                true
            };
            let lasts = async {
                Timer::after(pause).await;
                false
            };
            if or(recovers, lasts).await {
                return None;
            }
        }
    }

    fn explain(&self, failure: &Failure, why: &str, left_ms: u64) {
        let (detail, name) = (printable(&failure.detail), printable(self.lock));
        let left = format_duration(Duration::from_secs(left_ms.div_ceil(1000)));
        match why {
            "paused" => notice!(
                "{detail}; keeping the lock {name}, because its failover is paused for another {left}"
            ),
            _ => notice!(
                "{detail}; every candidate has failed recently, so the lock {name} is kept unless this lasts another {left}"
            ),
        }
    }

    /// Returns false if it should be tried again.
    pub(super) async fn set_health(&self, health: &str, note: &str) -> bool {
        let Some(app) = self.app else {
            return true;
        };
        let fits = |(at, one): &(usize, char)| at + one.len_utf8() <= limits::APP_NOTE_BYTES;
        let note: String = note
            .char_indices()
            .take_while(fits)
            .map(|(_, one)| one)
            .collect();
        let result = self.client.report_app(app, health, &note).await;
        !result.is_err_and(|error| is_passing(&error))
    }
}

fn is_passing(error: &Error) -> bool {
    error.is_transient() || error.is_problem("no-coordinator")
}
