//! Notifications from a wrapper to its own service manager. Nothing is sent unless `NOTIFY_SOCKET`
//! is set.

use sd_notify::NotifyState;
use smol::Timer;
use smol::future::pending;

/// Errors are ignored, because the service manager may be gone.
pub(super) fn notify<'a>(lines: impl Iterator<Item = &'a str>) {
    let states: Vec<NotifyState<'_>> = lines.map(NotifyState::Custom).collect();
    if !states.is_empty() {
        let _ = sd_notify::notify(&states);
    }
}

/// Sets the line that `systemctl status` shows.
pub(in crate::cli) fn set_status(status: &str) {
    let _ = sd_notify::notify(&[NotifyState::Status(status)]);
}

/// Completes the unit's start although no command is ready, because one may never be needed.
pub(in crate::cli) fn stand_by(status: &str) {
    let _ = sd_notify::notify(&[NotifyState::Ready, NotifyState::Status(status)]);
}

/// Feeds the unit's own watchdog, if the wrapper is responsible for that. Never returns.
pub(in crate::cli) async fn feed_watchdog<T>(is_responsible: bool) -> T {
    let Some(period) = sd_notify::watchdog_enabled().filter(|_| is_responsible) else {
        return pending().await;
    };
    loop {
        let _ = sd_notify::notify(&[NotifyState::Watchdog]);
        Timer::after(period / 2).await;
    }
}
