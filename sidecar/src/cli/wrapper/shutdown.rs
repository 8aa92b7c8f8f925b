//! `muster await-clients`, which the agent's unit runs when its host shuts down.
//!
//! systemd stops units in parallel unless they are ordered. Without the agent, a server could not
//! unlist its endpoint, and a job would lose its lock while it cleans up.

use std::time::{Duration, Instant};

use muster_client::AsyncClient;
use smol::Timer;

use crate::cli::Failure;
use crate::cli::output::notice;
use crate::cli::support::retry::RETRY_INTERVAL;
use crate::service_manager::notify;

/// A little longer than systemd's default limit for the stop of a unit.
const LIMIT: Duration = Duration::from_secs(95);

/// Returns when no program on this host has a lock, a shard, an app or an inbox.
pub(crate) async fn await_clients(client: &AsyncClient) -> Result<(), Failure> {
    let (since, mut reported) = (Instant::now(), 0);
    let _ = notify(
        &format!("EXTEND_TIMEOUT_USEC={}\n", (LIMIT * 2).as_micros()),
        &[],
    );
    loop {
        let sessions = client.status().await?.sessions;
        if sessions == 0 || since.elapsed() >= LIMIT {
            return Ok(());
        }
        if std::mem::replace(&mut reported, sessions) != sessions {
            notice!("waiting for programs that use the agent to stop; open requests: {sessions}");
        }
        Timer::after(RETRY_INTERVAL).await;
    }
}
