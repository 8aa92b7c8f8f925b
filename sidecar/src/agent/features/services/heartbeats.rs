//! Runs a TTL check: the app's last heartbeat holds until the TTL has passed.

use std::time::{Duration, Instant};

use muster_swim::AppHealth;
use smol::Timer;
use smol::channel::Receiver;
use smol::future::or;

use super::plan::Plan;
use super::reporter::{Report, Reporter, result_of};
use crate::probe::Finding;

/// A timer that is so late shows that the agent was not running, and could not take a heartbeat.
const LATE: Duration = Duration::from_millis(100);

/// The interval at which a recovery is offered again while the node delays it.
const REPEAT: Duration = Duration::from_secs(1);

enum Step {
    Heartbeat(Report),
    Changed(Duration),
    Due,
}

/// Ends with the attachment.
pub(super) async fn run(
    to: Reporter,
    (mut ttl, changed): (Duration, Receiver<Plan>),
    heartbeats: Receiver<Report>,
    mut last: Option<Finding>,
) -> Option<()> {
    let mut expires = Some(Instant::now() + ttl);
    let mut shown = last.as_ref().map(|(health, _)| *health);
    let mut is_extended = false;
    loop {
        let is_delayed = last
            .as_ref()
            .is_some_and(|(health, _)| Some(*health) != shown);
        let due = expires
            .into_iter()
            .chain(is_delayed.then(|| Instant::now() + REPEAT))
            .min();
        let heartbeat = async { heartbeats.recv().await.ok().map(Step::Heartbeat) };
        let change = async { changed.recv().await.ok()?.check.ttl().map(Step::Changed) };
        let timer = async {
            due.map_or_else(Timer::never, Timer::at).await;
            Some(Step::Due)
        };
        let (step, now) = (or(change, or(heartbeat, timer)).await?, Instant::now());
        let mut taken = None;
        match (step, expires.and_then(|at| now.checked_duration_since(at))) {
            (Step::Heartbeat((finding, waiting)), _) => {
                to.services.catalog().counters.checks[finding.0 as usize].increment();
                (last, taken) = (Some(finding), Some(waiting));
                (expires, is_extended) = (Some(now + ttl), false);
            }
            (Step::Changed(new), _) => (ttl, expires) = (new, expires.map(|_| now + new)),
            (Step::Due, None) => {}
            (Step::Due, Some(late)) if late > LATE && !is_extended => {
                (expires, is_extended) = (Some(now + ttl.min(late.max(REPEAT))), true)
            }
            (Step::Due, Some(_)) => {
                let ttl = humantime::format_duration(ttl);
                let note = format!("TTL expired: no heartbeat for {ttl}");
                (last, expires) = (Some((AppHealth::Failing, note)), None);
            }
        }
        if let Some(finding) = &last {
            let health = to
                .report(result_of(finding.clone()).1, Some(&finding.1))
                .await
                .ok()?;
            if std::mem::replace(&mut shown, health) != health {
                to.services.save_recent();
            }
        }
        drop(taken);
    }
}
