//! Reports readiness, liveness and shutdown to the service manager (sd_notify). Does nothing unless
//! `NOTIFY_SOCKET` is set.

use std::time::Duration;

use smol::{LocalExecutor, Task, Timer};

use crate::service_manager;

/// The API is available, so dependent services may start.
pub(crate) fn ready() {
    notify("READY=1\n");
}

/// The agent is leaving the cluster, which takes a moment.
pub(crate) fn stopping() {
    notify("STOPPING=1\n");
}

/// Pings the watchdog twice per timeout, unless the loop is stuck. Dropping the task stops the
/// pings.
pub(crate) fn watchdog(
    executor: &LocalExecutor<'static>,
    is_stuck: impl Fn() -> bool + 'static,
) -> Option<Task<()>> {
    let interval = service_manager::watchdog()? / 2;
    let ping = || notify("WATCHDOG=1\n");
    Some(executor.spawn(ping_unless(is_stuck, interval, ping)))
}

async fn ping_unless(is_stuck: impl Fn() -> bool, interval: Duration, ping: impl Fn()) {
    loop {
        if !is_stuck() {
            ping();
        }
        Timer::after(interval).await;
    }
}

/// Errors are only logged, because the service manager may be gone.
fn notify(message: &str) {
    if let Err(error) = service_manager::notify(message, &[]) {
        tracing::debug!(%error, "supervisor-not-told");
    }
}

#[cfg(test)]
mod tests {
    use std::cell::{Cell, RefCell};

    use smol::future::{or, yield_now};

    use super::*;

    #[test]
    fn a_stuck_loop_sends_no_watchdog_notification() {
        let (round, pinged) = (Cell::new(0), RefCell::new(Vec::new()));
        let is_stuck = || {
            round.set(round.get() + 1);
            !matches!(round.get(), 1 | 4)
        };
        let ping = || pinged.borrow_mut().push(round.get());
        let five_rounds = async {
            while round.get() < 5 {
                yield_now().await;
            }
        };
        let interval = Duration::from_millis(1);
        smol::block_on(or(five_rounds, ping_unless(is_stuck, interval, ping)));
        assert_eq!(*pinged.borrow(), [1, 4]);
    }
}
