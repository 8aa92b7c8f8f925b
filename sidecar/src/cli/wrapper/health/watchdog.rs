//! The service manager's side of the watchdog in sd_notify(3).

use std::time::Duration;

use humantime::format_duration;
use muster_client::shapes::Failure;
use smol::future::{or, pending};

use super::countdown::Countdown;
use super::{Health, Report, Subject};
use crate::cli::support::unit::{self, Enforcer, Message, NotifySocket};

pub(super) async fn run<T>(
    socket: &NotifySocket,
    health: &Health,
    subject: &Subject<'_>,
    report: Report<'_>,
) -> T {
    let relay = |message: &Message| {
        if subject.speaks_for_unit {
            unit::relay(message, Enforcer::Wrapper);
        }
    };
    let Some(mut period) = health.watchdog else {
        loop {
            relay(&socket.receive().await);
        }
    };
    let start_timeout = health.start_timeout;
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
            report(Some(Failure::stalled(match has_started {
                true => format!("no WATCHDOG=1 for {}", format_duration(period)),
                false => format!(
                    "no READY=1 or WATCHDOG=1 within {} of the start",
                    format_duration(start_timeout)
                ),
            })));
            continue;
        };
        relay(&message);
        for (key, value) in message.text.lines().filter_map(|line| line.split_once('=')) {
            let time = value.parse().ok().map(Duration::from_micros);
            match (key, value, time) {
                ("WATCHDOG", "trigger", _) => {
                    report(Some(Failure::stalled("the command sent WATCHDOG=trigger")));
                    loop {
                        relay(&socket.receive().await);
                    }
                }
                ("WATCHDOG" | "READY", "1", _) => {
                    let is_first_sign = key == "WATCHDOG" && !has_started;
                    if is_first_sign && health.is_ready_when_alive && subject.speaks_for_unit {
                        unit::ready();
                    }
                    (countdown, has_started) = (Some(Countdown::new(period)), true);
                    report(None);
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
