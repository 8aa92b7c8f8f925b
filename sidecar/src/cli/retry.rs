//! Retries requests while the agent is starting or restarting.

use std::time::{Duration, Instant};

use muster_client::Error;
use smol::Timer;

/// The interval between attempts to reach the agent.
pub(super) const RETRY_INTERVAL: Duration = Duration::from_millis(100);

/// Whether the error may be caused by an agent that is starting or restarting.
pub(super) fn is_transient(error: &Error) -> bool {
    matches!(
        error,
        Error::NoAgent(_) | Error::Broken { .. } | Error::Silent { .. }
    )
}

/// Retries `ask` after transient errors, for up to `wait`.
pub(super) async fn retry_transient<T>(
    wait: Duration,
    ask: impl AsyncFn() -> Result<T, Error>,
) -> Result<T, Error> {
    let since = Instant::now();
    loop {
        match ask().await {
            Err(error) if is_transient(&error) && since.elapsed() < wait => {}
            other => return other,
        }
        Timer::after(RETRY_INTERVAL).await;
    }
}
