//! What `--min-hold` needs, so that a job runs once although its start is delayed.

use std::time::{Duration, SystemTime};

use muster_client::AsyncClient;

/// How long an outage and the leases of the previous coordinator can leave it unknown whether a
/// lock is free. `None` if the agent does not answer.
pub(super) async fn longest_delay(client: &AsyncClient) -> Option<Duration> {
    let report = client.status_report().await.ok()?;
    let tolerance = report.outage_tolerance_ms.unwrap_or_default();
    Some(Duration::from_millis(
        tolerance + report.longest_lease_ms.unwrap_or(tolerance),
    ))
}

/// The member that has held the lock during the last `delay`, if the coordinator knows of one.
pub(super) async fn holder_within(
    delay: Duration,
    name: &str,
    client: &AsyncClient,
) -> Option<String> {
    let began = SystemTime::now() - delay;
    let last = client.held_lock(name).await.ok()?.past.into_iter().next()?;
    let ended = humantime::parse_rfc3339(&last.until).ok()?;
    (ended > began).then_some(last.member)
}
