//! A wrapper as the main process of a systemd unit.
//!
//! systemd listens only to the main process. So the command gets a socket of its own, and the
//! wrapper repeats what arrives there. While no command runs, the wrapper speaks for itself. Errors
//! are ignored, because the service manager may be gone.

pub(crate) mod socket;

use std::cell::Cell;
use std::env;
use std::os::fd::AsFd;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use rustix::process::Signal;
use rustix::time::{ClockId, clock_gettime};
use smol::Timer;
use smol::future::pending;

pub(crate) use self::socket::{Message, NotifySocket};
use crate::service_manager::{self, NOTIFY_SOCKET, names_this_process};

/// The variable with the id of the process that systemd has started, from version 248 on.
pub(crate) const EXEC_PID: &str = "SYSTEMD_EXEC_PID";

/// What is left for a start after the wrapper has waited. It is systemd's default limit.
const START_TIMEOUT: Duration = Duration::from_secs(90);

/// A wait that takes little of the time until the first `WATCHDOG=1`.
const SHORT_WAIT: Duration = Duration::from_secs(1);

/// Notifications that concern the sender itself. With another main process, for example, systemd
/// would no longer signal the wrapper or wait for it.
const NOT_RELAYED: [&str; 3] = ["MAINPID", "BARRIER", "NOTIFYACCESS"];

/// The signals with which units ask their programs to reload.
pub(crate) const RELOAD_SIGNALS: [Signal; 3] = [Signal::HUP, Signal::USR1, Signal::USR2];

/// Whether the wrapper has completed the unit's start itself.
static IS_READY: AtomicBool = AtomicBool::new(false);

/// Who acts when the command stops feeding the watchdog.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Enforcer {
    ServiceManager,
    Wrapper,
}

/// Whether systemd, or an enclosing wrapper, has started this very process.
pub(crate) fn is_main_process() -> bool {
    names_this_process(EXEC_PID) == Some(true)
}

/// Whether a service manager expects notifications from this process. A wrapper that a script of a
/// unit runs has the same variables, but its start is not that of the unit.
pub(crate) fn is_notifying() -> bool {
    let is_other = |variable| names_this_process(variable) == Some(false);
    env::var_os(NOTIFY_SOCKET).is_some() && !is_other(EXEC_PID) && !is_other("WATCHDOG_PID")
}

/// The unit's `WatchdogSec=`.
pub(crate) fn watchdog() -> Option<Duration> {
    service_manager::watchdog().filter(|_| is_notifying())
}

fn notify(message: &str) {
    if is_notifying() {
        let _ = service_manager::notify(message, &[]);
    }
}

/// Sets the line that `systemctl status` shows. It must have no line break.
pub(crate) fn set_status(status: &str) {
    notify(&format!("STATUS={status}\n"));
}

/// Completes the unit's start.
pub(crate) fn ready() {
    IS_READY.store(true, Ordering::Relaxed);
    notify("READY=1\n");
}

/// Whether systemd may ask for a reload although the command has not said that it is ready.
pub(crate) fn is_ready_without_command() -> bool {
    IS_READY.load(Ordering::Relaxed) && is_notifying() && is_main_process()
}

/// Completes a reload that no command answers, which `Type=notify-reload` would wait for.
pub(crate) fn reloaded() {
    if is_ready_without_command() {
        let now = Duration::try_from(clock_gettime(ClockId::Monotonic)).unwrap_or_default();
        notify(&format!(
            "RELOADING=1\nMONOTONIC_USEC={}\n",
            now.as_micros()
        ));
        ready();
    }
}

/// Keeps a wait of up to `time` from using up the unit's start timeout.
pub(crate) fn delay_start(time: Duration) {
    let micros = time
        .saturating_add(START_TIMEOUT)
        .as_micros()
        .min(i64::MAX as u128);
    notify(&format!("EXTEND_TIMEOUT_USEC={micros}\n"));
}

/// Makes the unit end with the result `watchdog`.
pub(crate) fn trigger_watchdog() {
    notify("WATCHDOG=trigger\n");
}

/// Feeds the unit's watchdog until the future is dropped.
pub(crate) async fn feed_watchdog<T>() -> T {
    let Some(period) = watchdog() else {
        return pending().await;
    };
    loop {
        notify("WATCHDOG=1\n");
        Timer::after(period / 2).await;
    }
}

/// Feeds the unit's watchdog during a wait before the command starts, unless the wait is short. The
/// first `WATCHDOG=1` arms the watchdog, which `Type=notify` otherwise does only after the start.
pub(crate) async fn feed_watchdog_if_late<T>(has_fed: &Cell<bool>) -> T {
    Timer::after(watchdog().map_or(SHORT_WAIT, |period| SHORT_WAIT.min(period / 4))).await;
    has_fed.set(true);
    feed_watchdog().await
}

/// Repeats a message of the command as one of this process.
pub(crate) fn relay(message: &Message, enforcer: Enforcer) {
    let is_relayed = |line: &&str| {
        !(NOT_RELAYED.iter().any(|key| line.starts_with(key))
            || enforcer == Enforcer::Wrapper && line.starts_with("WATCHDOG"))
    };
    let lines = message.text.lines().filter(is_relayed);
    let text: String = lines.flat_map(|line| [line, "\n"]).collect();
    let descriptors: Vec<_> = message.descriptors.iter().map(AsFd::as_fd).collect();
    if !text.is_empty() {
        let _ = service_manager::notify(&text, &descriptors);
    }
}
