//! Runs the health check of one service, and reports each result to the node.

use std::future::poll_fn;
use std::io::Read;
use std::net::IpAddr;
use std::path::Path;
use std::time::{Duration, Instant};

use muster_swim::{AppHealth, Attachment, CheckResult};
use rustix::process::Pid;
use smol::Timer;
use smol::future::or;

use super::super::apps::fit_note;
use crate::agent::blocking;
use crate::agent::handle::Handle;
use crate::agent::process_watch::ProcessWatch;
use crate::probe::{self, FIRST_PAUSE, Finding};
use crate::service::ServiceSpec;

/// Runs until the attachment ends. `address` is where to connect.
pub(super) async fn run(
    handle: Handle,
    spec: ServiceSpec,
    attachment: Attachment,
    address: IpAddr,
) {
    let mut process: Option<ProcessWatch> = None;
    let (mut starting_since, mut passes) = (Some(Instant::now()), 0);
    let mut pause = Duration::ZERO;
    loop {
        let began = Instant::now();
        let due = Timer::after(pause);
        let check = async {
            due.await;
            Some(probe::run(&spec.check, address, &[]).await)
        };
        let result = match (&mut process, &spec.pid_file) {
            (Some(watch), _) => or(
                async {
                    poll_fn(|context| watch.poll_exit(context)).await;
                    None
                },
                check,
            )
            .await
            .map(result_of),
            (None, None) => check.await.map(result_of),
            (None, Some(path)) => {
                Timer::after(pause).await;
                match watch_process(path).await {
                    Ok(watch) => {
                        (process, pause) = (Some(watch), Duration::ZERO);
                        continue;
                    }
                    Err(why) => Some((
                        AppHealth::Failing,
                        CheckResult::Exited(fit_note(&why).into_owned()),
                    )),
                }
            }
        };
        let Some((health, result)) = result else {
            // The file may already name a successor, as after an upgrade of nginx.
            (process, pause, starting_since) = (None, Duration::ZERO, Some(Instant::now()));
            continue;
        };
        let took = began.elapsed().saturating_sub(pause);
        handle.directory().counters.checks[health as usize].increment();
        let app = spec.app.clone();
        let reported = handle
            .change_service(move |node, now| node.report_check(&app, attachment, &result, now));
        if reported.await.is_err() {
            return;
        }
        passes = if health == AppHealth::Failing {
            0
        } else {
            passes + 1
        };
        starting_since.take_if(|_| passes >= spec.check.thresholds.successes);
        let interval = spec.check.interval;
        let interval = starting_since.map_or(interval, |since| {
            (since.elapsed() / 10).clamp(FIRST_PAUSE, interval)
        });
        pause = interval.saturating_sub(took).max(FIRST_PAUSE);
    }
}

fn result_of((health, note): Finding) -> (AppHealth, CheckResult) {
    let note = fit_note(&note).into_owned();
    let result = match health {
        AppHealth::Passing => CheckResult::Passed,
        AppHealth::Warning => CheckResult::Warned(note),
        AppHealth::Failing => CheckResult::Failed(note),
    };
    (health, result)
}

/// Starts to watch the running process that a PID file names in its first line.
async fn watch_process(path: &Path) -> Result<ProcessWatch, String> {
    let file = path.to_owned();
    let read = blocking::run(move || {
        let mut text = String::new();
        std::fs::File::open(file)?
            .take(32)
            .read_to_string(&mut text)
            .map(|_| text)
    });
    let path = path.display();
    let text = read
        .await
        .map_err(|error| format!("cannot read the PID file: {path}: {error}"))?;
    let number = text
        .split_whitespace()
        .next()
        .and_then(|word| word.parse().ok());
    let pid = number.filter(|number| *number > 0).and_then(Pid::from_raw);
    let pid = pid.ok_or_else(|| format!("no process ID in the PID file: {path}"))?;
    let watch = ProcessWatch::new(pid)
        .ok()
        .and_then(ProcessWatch::if_running);
    watch.ok_or_else(|| {
        format!(
            "the process is not running: {} from {path}",
            pid.as_raw_nonzero()
        )
    })
}
