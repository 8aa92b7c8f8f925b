//! Decides when the command under a lock or on a shard has failed: its `check` keeps failing, or
//! it stops feeding its `watchdog`.

mod args;
mod check;
mod countdown;
pub(super) mod manager;
mod notify_socket;
mod watchdog;

use std::ffi::{OsStr, OsString};
use std::io;
use std::net::IpAddr;
use std::time::Duration;

use muster_client::shapes::Failure;
use smol::future::{or, pending};

pub(super) use self::args::HealthArgs;
use self::notify_socket::NotifySocket;
use crate::service::Check;

/// What counts as healthy.
pub(super) struct Health {
    check: Option<Check>,
    watchdog: Option<Duration>,
    start_timeout: Duration,
}

/// Monitors one run of a command.
pub(super) struct Monitor<'a> {
    health: &'a Health,
    socket: Option<NotifySocket>,
}

/// The running command, as its monitor needs it.
pub(super) struct Subject<'a> {
    /// Where a check connects, unless it names an address.
    pub(super) address: IpAddr,
    /// The variables of a check command.
    pub(super) variables: &'a [(&'a str, &'a OsStr)],
    /// A command that has been asked to stop need not be healthy.
    pub(super) is_stopping: &'a dyn Fn() -> bool,
    /// Called when the check first passes, or immediately if there is none.
    pub(super) on_passing: &'a dyn Fn(),
    /// Whether the command's notifications are those of this process's unit.
    pub(super) speaks_for_unit: bool,
}

impl Health {
    pub(super) fn has_watchdog(&self) -> bool {
        self.watchdog.is_some()
    }

    pub(super) fn monitor(&self) -> io::Result<Monitor<'_>> {
        let socket = self.watchdog.map(|_| NotifySocket::bind()).transpose()?;
        let health = self;
        Ok(Monitor { health, socket })
    }
}

impl Monitor<'_> {
    /// What the command needs in its environment. An empty value removes the variable.
    pub(super) fn variables(&self) -> Vec<(&'static str, OsString)> {
        let Some((socket, period)) = self.socket.as_ref().zip(self.health.watchdog) else {
            return Vec::new();
        };
        vec![
            ("NOTIFY_SOCKET", socket.address().to_owned()),
            ("WATCHDOG_USEC", period.as_micros().to_string().into()),
            // That of the wrapper's unit would disable the watchdog in the command.
            ("WATCHDOG_PID", OsString::new()),
        ]
    }

    pub(super) async fn until_failed(&self, subject: &Subject<'_>) -> Failure {
        let start_timeout = self.health.start_timeout;
        let checks = async {
            match &self.health.check {
                Some(check) => check::until_failed(check, start_timeout, subject).await,
                None => {
                    (subject.on_passing)();
                    pending().await
                }
            }
        };
        let watchdog = async {
            match self.socket.as_ref().zip(self.health.watchdog) {
                Some((socket, period)) => {
                    watchdog::until_failed(socket, (start_timeout, period), subject).await
                }
                None => pending().await,
            }
        };
        or(checks, watchdog).await
    }
}
