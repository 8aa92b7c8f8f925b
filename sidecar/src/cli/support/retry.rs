//! Retries requests while the agent is starting or restarting.

use std::time::{Duration, Instant};

use muster_client::Error;
use smol::Timer;

use crate::cli::support::unit;

/// The interval between attempts to reach the agent.
pub(crate) const RETRY_INTERVAL: Duration = Duration::from_millis(100);

/// How long to wait for an agent that has not answered yet. It may be restarting, and systemd gives
/// up on a unit that fails immediately several times in a row.
pub(crate) const AGENT_START: Duration = Duration::from_secs(5);

/// Retries `ask` for up to `wait`, while the agent is starting or restarting.
pub(crate) async fn wait_for_agent<T>(
    wait: Duration,
    ask: impl AsyncFn() -> Result<T, Error>,
) -> Result<T, Error> {
    let (since, mut is_first) = (Instant::now(), true);
    loop {
        match ask().await {
            Err(error) if error.is_transient() && since.elapsed() < wait => {}
            other => {
                if !is_first {
                    unit::set_status("");
                }
                return other;
            }
        }
        if std::mem::take(&mut is_first) {
            unit::set_status("waiting for the agent");
            unit::delay_start(wait);
        }
        Timer::after(RETRY_INTERVAL).await;
    }
}
