//! Sends the agent what only a wrapper knows, for the history. Errors are ignored, because the
//! agent may be gone.

use std::path::Path;
use std::time::Duration;

use muster_client::AsyncClient;
use muster_client::operations::Operation;

use super::supervisor::{Lease, REPORT_TIMEOUT};
use crate::clock::since_boot;

/// The shortest and the longest wait for an agent to record a loss.
const LOSS_TIMEOUT: (Duration, Duration) = (Duration::from_millis(250), Duration::from_secs(5));

/// Call this before the release. Once the lease is over, the agent infers the loss by itself.
pub(crate) async fn report_loss(client: &AsyncClient, report: Operation<'_, ()>, lease: Lease) {
    let left = lease.until().saturating_sub(since_boot());
    let timeout = left.clamp(LOSS_TIMEOUT.0, LOSS_TIMEOUT.1);
    let _ = client.clone().with_timeout(timeout).ask(&report).await;
}

/// Reports that the command was not started.
pub(crate) async fn report_miss(socket: Option<&Path>, report: Operation<'_, ()>) {
    if let Ok(client) = AsyncClient::find(socket) {
        let _ = client.with_timeout(REPORT_TIMEOUT).ask(&report).await;
    }
}
