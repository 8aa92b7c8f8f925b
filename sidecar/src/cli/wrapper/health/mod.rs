//! Decides when the command under a lock or on a shard has failed: its `check` keeps failing, or
//! it stops feeding its `watchdog`.

mod args;
mod check;
mod countdown;
mod watchdog;

use std::ffi::{OsStr, OsString};
use std::io;
use std::net::IpAddr;
use std::time::Duration;

use muster_client::shapes::Failure;
use smol::future::{or, pending};

pub(crate) use self::args::HealthArgs;
use crate::cli::support::unit::{self, Enforcer, NotifySocket};
use crate::service::Check;

/// What counts as healthy.
pub(crate) struct Health {
    check: Option<Check>,
    /// That of `--watchdog`, or else that of the unit.
    watchdog: Option<Duration>,
    /// A program that is written for `--watchdog` need not send `READY=1`.
    is_ready_when_alive: bool,
    start_timeout: Duration,
}

/// Monitors one run of a command.
pub(crate) struct Monitor<'a> {
    health: &'a Health,
    socket: Option<NotifySocket>,
}

/// The running command, as its monitor needs it.
pub(crate) struct Subject<'a> {
    /// Where a check connects, unless it names an address.
    pub(crate) address: IpAddr,
    /// The variables of a check command.
    pub(crate) variables: &'a [(&'a str, &'a OsStr)],
    /// A command that has been asked to stop need not be healthy.
    pub(crate) is_stopping: &'a dyn Fn() -> bool,
    /// Called when the check first passes, or immediately if there is none.
    pub(crate) on_passing: &'a dyn Fn(),
    /// Whether the command's notifications are those of this process's unit.
    pub(crate) speaks_for_unit: bool,
}

impl Health {
    pub(crate) fn monitor(&self) -> io::Result<Monitor<'_>> {
        let is_needed = self.watchdog.is_some() || unit::is_notifying();
        let socket = is_needed.then(NotifySocket::bind).transpose()?;
        let health = self;
        Ok(Monitor { health, socket })
    }
}

impl Monitor<'_> {
    /// What the command needs in its environment. An empty value removes the variable.
    pub(crate) fn variables(&self) -> Vec<(&'static str, OsString)> {
        let socket = self.socket.iter().flat_map(NotifySocket::variables);
        let socket = socket.map(|(name, value)| (name, value.to_owned()));
        let micros = |period: Duration| period.as_micros().to_string().into();
        let period = self.health.watchdog.map(micros);
        socket
            .chain(period.map(|period| ("WATCHDOG_USEC", period)))
            .collect()
    }

    /// Passes on what the command has sent just before it exited.
    pub(crate) fn relay_remaining(&self) {
        for message in self.socket.iter().flat_map(NotifySocket::remaining) {
            unit::relay(&message, Enforcer::Wrapper);
        }
    }

    pub(crate) async fn until_failed(&self, subject: &Subject<'_>) -> Failure {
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
            match &self.socket {
                Some(socket) => watchdog::until_failed(socket, self.health, subject).await,
                None => pending().await,
            }
        };
        or(checks, watchdog).await
    }
}
