//! Runs a command's health check in its wrapper.

use std::cell::RefCell;
use std::time::{Duration, Instant};

use humantime::format_duration;
use muster_client::shapes::Failure;
use muster_swim::AppHealth;
use smol::Timer;
use smol::future::{or, pending};

use super::Subject;
use super::countdown::Countdown;
use crate::cli::output::notice;
use crate::cli::output::table::printable;
use crate::probe::{self, FIRST_PAUSE};
use crate::service::{Check, Host, Probe};

/// After this time, the user is told why the check has not passed yet.
const QUIET_START: Duration = Duration::from_secs(5);

pub(super) async fn until_failed(
    check: &Check,
    start_timeout: Duration,
    subject: &Subject<'_>,
) -> Failure {
    let last = RefCell::new("no result yet".to_owned());
    let too_late = async {
        let (mut countdown, limit) = (
            Countdown::new(start_timeout),
            format_duration(start_timeout),
        );
        let report = async {
            Timer::after(QUIET_START).await;
            let why = printable(&last.borrow());
            notice!("waiting up to {limit} for the first check to pass: {why}");
            pending().await
        };
        or(countdown.expiry(), report).await;
        false
    };
    let how = if or(until_passing(check, subject, &last), too_late).await {
        (subject.on_passing)();
        until_failing(check, subject, &last).await;
        match check.thresholds.failures {
            1 => "failed".to_owned(),
            count => format!("failed {count} times in a row"),
        }
    } else {
        let limit = format_duration(start_timeout);
        format!("did not pass within {limit} of the start")
    };
    if (subject.is_stopping)() {
        return pending().await;
    }
    let kind = match check.probe {
        Some(Probe::Http(_)) => "the HTTP check",
        Some(Probe::Exec(_)) => "the check command",
        Some(Probe::Tcp) | None => "the TCP check",
    };
    Failure::check_failed(format!("{kind} {how}: {}", last.borrow()))
}

async fn until_passing(check: &Check, subject: &Subject<'_>, last: &RefCell<String>) -> bool {
    let (since, mut passes) = (Instant::now(), 0);
    while passes < check.thresholds.successes {
        Timer::after((since.elapsed() / 10).clamp(FIRST_PAUSE, check.interval)).await;
        passes = if run(check, subject, last).await {
            last.replace(format!("only {} in a row passed", passes + 1));
            passes + 1
        } else {
            0
        };
    }
    true
}

async fn until_failing(check: &Check, subject: &Subject<'_>, last: &RefCell<String>) {
    let (mut began, mut failures) = (Instant::now(), 0);
    while failures < check.thresholds.failures {
        Timer::at(began + check.interval).await;
        began = Instant::now();
        failures = if run(check, subject, last).await {
            0
        } else {
            failures + 1
        };
    }
}

/// Whether the check passes. Otherwise `last` is set to the reason.
async fn run(check: &Check, subject: &Subject<'_>, last: &RefCell<String>) -> bool {
    if (subject.is_stopping)() {
        return pending().await;
    }
    let host = check.host.clone().unwrap_or(Host::Ip(subject.address));
    let (health, note) = probe::run(check, &host, subject.variables).await;
    // Most commands report any failure with status 1, which a service's check takes as a warning.
    let is_command = matches!(check.probe, Some(Probe::Exec(_)));
    let has_failed = health == AppHealth::Failing || health == AppHealth::Warning && is_command;
    if has_failed {
        last.replace(note);
    }
    !has_failed
}
