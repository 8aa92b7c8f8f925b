//! `muster lock`: runs a command while holding a lock.

mod acquire;

use std::ffi::{OsStr, OsString};
use std::path::Path;
use std::time::{Duration, Instant};

use clap::Args;
use clap::builder::NonEmptyStringValueParser;
use humantime::parse_duration;
use muster_client::AsyncLockLines;
use rustix::process::Signal;
use smol::Timer;
use smol::future::{or, pending};

use self::acquire::{Acquired, NotAcquired};
use super::output::notice;
use super::supervisor::{Lease, Outcome, Process, Program, Role, SharedLease, Signals, Supervised};
use super::table::printable;
use super::{Failure, messages};

/// The exit status when the lock was lost and the command would otherwise report success.
const LOST: u8 = 123;

/// The exit status when the lock was not acquired in time.
const TIMED_OUT: u8 = 124;

/// The exit status when the command was not started for another reason.
const NOT_STARTED: u8 = 125;

const EXAMPLES: &str = "\
Waits for the lock, runs the command while holding it, and stops the command if the lock is lost.
The command's environment has MUSTER_LOCK, MUSTER_SOCKET and the fencing token MUSTER_TOKEN. Your
storage should reject older tokens: that is the only protection against a host that was frozen.

The lock survives an outage, or a restart of the agent, that is shorter than the agent's
outage_tolerance. If it cannot be renewed, the command and all its descendants get TERM when the
agent's termination_grace is left, and KILL before the lease expires, even if `muster lock` itself
is killed or suspended. Processes that the command leaves running are terminated before the lock is
released.

Examples:
  muster lock broker -- ./broker --port 5672
  muster lock migration --timeout 0s -- ./migrate     fail if the lock is held
  muster lock report --min-hold 30s -- ./report       in the crontab of every host
  muster lock restart --keep-daemons -- ./restart.sh  one host at a time
  muster lock broker --value 10.0.0.1:5672 -- ./broker
  muster locks                                        list the holders
  muster explain --lock broker                        show earlier holders

Exit status: that of the command, or 128 plus the number of the signal that killed it. Otherwise 123
if the lock was lost and the command exited with 0, 124 if the lock was not acquired in time, 125 if
the request failed, 126 if the command cannot be run, 127 if it was not found.";

#[derive(Debug, Args)]
#[command(after_help = EXAMPLES)]
pub(super) struct LockArgs {
    /// Name of the lock
    #[arg(value_name = "NAME", value_parser = NonEmptyStringValueParser::new())]
    name: String,

    /// How long to wait for the lock [default: no limit, or 0s with --min-hold]
    #[arg(long, value_name = "DURATION", value_parser = parse_duration)]
    timeout: Option<Duration>,

    /// Hold the lock until this long after the command started, even if it exits sooner. Hosts
    /// that start the same job within that time skip it
    #[arg(long, value_name = "DURATION", value_parser = parse_duration)]
    min_hold: Option<Duration>,

    /// Release the lock when the command exits, and let the processes that it started keep running
    #[arg(long)]
    keep_daemons: bool,

    /// Text to publish while holding the lock, such as an address; at most 256 bytes
    #[arg(long, value_name = "TEXT", default_value = "")]
    value: String,

    /// The command and its arguments
    #[arg(last = true, required = true, value_name = "CMD")]
    command: Vec<OsString>,
}

pub(super) fn run(socket: Option<&Path>, args: &LockArgs) -> Result<(), Failure> {
    let program = Program::find(&args.command)?;
    let mut signals = Signals::install().map_err(|error| program.unsupervised(&error))?;
    smol::block_on(async {
        let since = Instant::now();
        loop {
            let acquired = signals.unless_terminated(acquire::wait_for(socket, args, since));
            let acquired = acquired.await.map_err(Failure::Signalled)?;
            let mut lock = acquired.map_err(not_started)?;
            let status = hold(&mut lock, args, &program, &mut signals).await;
            // Closing would not do: a daemon may have inherited the descriptor.
            lock.lines.get_mut().release();
            if let Some(status) = status? {
                return Failure::unless_zero(status);
            }
        }
    })
}

fn not_started(failure: NotAcquired) -> Failure {
    let (status, why) = match failure {
        NotAcquired::TimedOut(why) => (TIMED_OUT, why),
        NotAcquired::Refused(why) => (NOT_STARTED, why),
    };
    notice!("the command was not started: {why}");
    Failure::Ended(status)
}

/// Runs the command and returns the exit status; `None` if the lease ran out before it started.
async fn hold(
    lock: &mut Acquired,
    args: &LockArgs,
    program: &Program,
    signals: &mut Signals,
) -> Result<Option<u8>, Failure> {
    let token = lock.held.token.unwrap_or_default().to_string();
    let variables = [
        ("MUSTER_SOCKET", lock.client.socket().as_os_str()),
        ("MUSTER_LOCK", OsStr::new(&args.name)),
        ("MUSTER_TOKEN", OsStr::new(&token)),
    ];
    let lease = Lease::of_lock(&lock.held, lock.lines.get_mut());
    let lease = SharedLease::new(lease, lock.lines.get_mut().connection());
    let lease = lease.map_err(|error| program.unsupervised(&error))?;
    lock.lines.get_mut().on_reconnect(lease.connection_keeper());
    let role = Role::Locked {
        lease: &lease,
        keep_daemons: args.keep_daemons,
    };
    let Some(command) = Supervised::start(program, &variables, role).await? else {
        return Ok(None);
    };
    let started = Instant::now();
    let name = printable(&args.name);
    let mut is_lost = false;
    let renewals = async {
        let why = until_lost(&mut lock.lines, |renewed| lease.renew(renewed)).await;
        is_lost = true;
        command.abort();
        notice!("the lock {name} is lost: {why}; stopping the command");
        pending().await
    };
    let outcome = or(command.wait(Some(signals)), renewals).await;
    report(&outcome, &name, is_lost);
    if outcome.was_interrupted {
        return Err(Failure::Signalled(Signal::INT));
    }
    let left = args.min_hold.unwrap_or_default();
    let left = left.saturating_sub(started.elapsed());
    if !(left.is_zero() || is_lost || outcome.was_aborted || outcome.was_asked_to_stop) {
        let lost = async {
            let why = until_lost(&mut lock.lines, |_| ()).await;
            notice!("the command finished, but the lock {name} was lost during --min-hold: {why}");
        };
        let held = or(lost, async {
            Timer::after(left).await;
        });
        if signals.unless_terminated(held).await == Err(Signal::INT) {
            return Err(Failure::Signalled(Signal::INT));
        }
    }
    Ok(Some(match outcome.end.code() {
        0 if outcome.was_aborted => LOST,
        status => status,
    }))
}

/// Reads the lock's lines, which is what keeps it renewed, and returns why it was lost.
async fn until_lost(lines: &mut AsyncLockLines, mut renewed: impl FnMut(Lease)) -> String {
    loop {
        match lines.next().await {
            Ok(Some(line)) if line.state == "held" => {
                renewed(Lease::of_lock(&line, lines.get_mut()))
            }
            Ok(line) => return line.and_then(|line| line.detail).unwrap_or_default(),
            Err(error) => return messages::describe(&error),
        }
    }
}

fn report(outcome: &Outcome, name: &str, is_lost: bool) {
    if outcome.was_aborted && !is_lost {
        notice!(
            "the lock {name} is lost: it was not renewed in time, because the agent or this process \
             was paused or a majority of the voters is unreachable; the command was stopped"
        );
    }
    if !outcome.terminated.is_empty() {
        notice!(
            "terminated {}, which the command left running; use --keep-daemons if it is meant to \
             start a daemon",
            Process::listed(&outcome.terminated)
        );
    }
}
