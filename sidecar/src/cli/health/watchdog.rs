//! The service manager's side of the watchdog in sd_notify(3).

use std::time::Duration;

use humantime::format_duration;
use muster_client::shapes::Failure;
use smol::future::{or, pending};

use super::countdown::Countdown;
use super::notify_socket::NotifySocket;
use super::{Subject, manager};

/// The notifications that are passed on to the wrapper's own service manager.
const RELAYED: [&str; 7] = [
    "READY",
    "RELOADING",
    "STOPPING",
    "STATUS",
    "ERRNO",
    "MONOTONIC_USEC",
    "EXTEND_TIMEOUT_USEC",
];

pub(super) async fn until_failed(
    socket: &NotifySocket,
    (start_timeout, mut period): (Duration, Duration),
    subject: &Subject<'_>,
) -> Failure {
    let (mut countdown, mut has_started) = (Some(Countdown::new(start_timeout)), false);
    loop {
        let expiry = async {
            match &mut countdown {
                Some(countdown) => countdown.expiry().await,
                None => pending().await,
            }
            None
        };
        let Some(message) = or(async { Some(socket.receive().await) }, expiry).await else {
            countdown = None;
            match has_started {
                _ if (subject.is_stopping)() => continue,
                true => {
                    break Failure::stalled(format!(
                        "no WATCHDOG=1 for {}",
                        format_duration(period)
                    ));
                }
                false => {
                    break Failure::stalled(format!(
                        "no READY=1 or WATCHDOG=1 within {} of the start",
                        format_duration(start_timeout)
                    ));
                }
            }
        };
        let is_relayed = |line: &&str| {
            line.split('=')
                .next()
                .is_some_and(|key| RELAYED.contains(&key))
        };
        if subject.speaks_for_unit {
            manager::notify(message.lines().filter(is_relayed));
        }
        for (key, value) in message.lines().filter_map(|line| line.split_once('=')) {
            let time = value.parse().ok().map(Duration::from_micros);
            match (key, value, time) {
                ("WATCHDOG", "trigger", _) if !(subject.is_stopping)() => {
                    return Failure::stalled("the command sent WATCHDOG=trigger");
                }
                ("WATCHDOG" | "READY", "1", _) => {
                    if key == "WATCHDOG" && !has_started && subject.speaks_for_unit {
                        manager::notify(std::iter::once("READY=1"));
                    }
                    (countdown, has_started) = (Some(Countdown::new(period)), true);
                }
                ("WATCHDOG_USEC", _, Some(time)) if !time.is_zero() => {
                    period = time;
                    countdown = countdown.map(|of| {
                        if has_started {
                            Countdown::new(time)
                        } else {
                            of
                        }
                    });
                }
                ("EXTEND_TIMEOUT_USEC", _, Some(time)) => {
                    countdown = countdown.map(|of| Countdown::new(time.max(of.left())));
                }
                _ => {}
            }
        }
    }
}
