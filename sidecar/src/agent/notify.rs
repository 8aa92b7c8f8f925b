//! Reports readiness, liveness and shutdown to the service manager (sd_notify). Does nothing unless
//! `NOTIFY_SOCKET` is set.

use sd_notify::NotifyState;
use smol::{LocalExecutor, Task, Timer};

/// The API is available, so dependent services may start.
pub(crate) fn ready() {
    notify(NotifyState::Ready);
}

/// The agent is leaving the cluster, which takes a moment.
pub(crate) fn stopping() {
    notify(NotifyState::Stopping);
}

/// Pings the watchdog twice per timeout, unless the loop is stuck. Dropping the task stops the
/// pings.
pub(crate) fn watchdog(
    executor: &LocalExecutor<'static>,
    is_stuck: impl Fn() -> bool + 'static,
) -> Option<Task<()>> {
    let interval = sd_notify::watchdog_enabled()? / 2;
    Some(executor.spawn(async move {
        loop {
            if !is_stuck() {
                notify(NotifyState::Watchdog);
            }
            Timer::after(interval).await;
        }
    }))
}

/// Errors are only logged, because the service manager may be gone.
fn notify(state: NotifyState<'_>) {
    if let Err(error) = sd_notify::notify(&[state]) {
        tracing::debug!(%error, "supervisor-not-told");
    }
}
