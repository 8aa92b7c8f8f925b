//! Runs the commands that `lock`, `attach` and `answer` wrap.
//!
//! ```text
//! muster lock          talks to the agent, and receives the caller's signals
//! ├─ signal-witness    only notes signals that were sent to the whole process group
//! └─ command-guard     a subreaper in its own session; enforces the lease
//!    └─ the command    in the caller's process group and session, as under `flock`
//! ```
//!
//! Every process that the command starts stays a descendant of the guard, whatever it does to its
//! session, name or environment. So the guard knows that all have exited when it has no child left.
//! Job control and signals to the process group do not reach it, so it also acts when the wrapper
//! is stopped or killed. If the guard itself fails, the wrapper does its work.

mod channel;
mod descendants;
mod guard;
mod init;
mod lease;
mod program;
mod signals;
mod witness;

use std::cell::Cell;
use std::ffi::{OsStr, OsString};
use std::io::{self, ErrorKind};
use std::os::fd::{AsFd, BorrowedFd, OwnedFd};
use std::os::unix::net::UnixStream;
use std::os::unix::process::CommandExt;
use std::process::{self, Stdio};
use std::time::Duration;

use muster_peer::SignalState;
use rustix::process::{Pid, Signal, getpid, kill_process, set_child_subreaper};
use smol::Timer;
use smol::future::{or, pending};
use smol::process::{Child, Command};

use self::channel::{AsyncChannel, Order, Policy, Report, Start};
pub(super) use self::descendants::Process;
pub(super) use self::init::{Termination, run_as_init};
pub(super) use self::lease::Lease;
pub(super) use self::program::{End, Problem, Program};
pub(super) use self::signals::{Signals, die_by};
use self::witness::Witness;
use super::output::notice;
use crate::clock::since_boot;

/// How often `/proc` is read again while processes are expected to exit.
const RESCAN: Duration = Duration::from_millis(10);

/// A process that survives KILL for this long is reported.
pub(super) const UNKILLABLE: Duration = Duration::from_secs(2);

/// systemd signals the main process of a unit first and the others right after it. A signal is
/// forwarded only after this delay, when it is known whether the command received it too.
const BROADCAST: Duration = Duration::from_millis(50);

/// Runs the guard or the witness, if this process was started as one of them.
pub(super) fn run_helper() -> Option<io::Result<()>> {
    match std::env::args_os().next()?.to_str()? {
        guard::NAME => Some(guard::run()),
        witness::NAME => Some(witness::run()),
        _ => None,
    }
}

/// What a command runs for, which decides what happens to its processes.
pub(super) enum Role<'a> {
    /// It runs under a lock, and none of its processes may outlive that.
    Locked {
        lease: Lease,
        /// The request that holds the lock. It stays open until the last process has exited.
        connection: BorrowedFd<'a>,
        /// Processes that are left when the command exits keep running.
        keep_daemons: bool,
    },
    /// It is an app, and keeps running whatever happens to the wrapper.
    Attached,
    /// It answers one call, in a process group of its own.
    Job {
        stdin: BorrowedFd<'a>,
        stdout: BorrowedFd<'a>,
        /// The other end of `stdout`. The guard keeps reading it for background processes.
        output: BorrowedFd<'a>,
    },
}

/// How a command and its descendants ended.
#[derive(Debug)]
pub(super) struct Outcome {
    pub(super) end: End,
    /// The command was told to stop because of its lease, or may have run past it.
    pub(super) was_aborted: bool,
    /// Processes that outlived the command and were terminated. All of them have exited.
    pub(super) terminated: Vec<Process>,
    /// The wrapper received a signal that asks it to stop.
    pub(super) was_asked_to_stop: bool,
    /// The whole process group received INT, as from Ctrl-C, and the command ended because of it.
    pub(super) was_interrupted: bool,
}

/// A running command.
pub(super) struct Supervised {
    pid: Pid,
    channel: AsyncChannel,
    helpers: Cell<Option<(Child, Option<Witness>)>>,
    lease: Cell<Option<Lease>>,
    /// Children that the wrapper inherited across `exec`, and its witness.
    unrelated: Vec<Pid>,
    is_job: bool,
}

impl Supervised {
    /// Starts the command with these additional variables. Returns `None` if the lease was too
    /// close to its end by then.
    pub(super) async fn start(
        program: &Program,
        variables: &[(&str, &OsStr)],
        role: Role<'_>,
    ) -> Result<Option<Supervised>, Problem> {
        match Supervised::try_start(program, variables, role).await {
            Ok(Ok(started)) => Ok(started),
            Ok(Err(error)) => Err(program.refused(&error)),
            Err(error) => Err(program.unsupervised(&error)),
        }
    }

    /// The inner error is that of the command, the outer one that of the helpers.
    async fn try_start(
        program: &Program,
        variables: &[(&str, &OsStr)],
        role: Role<'_>,
    ) -> io::Result<io::Result<Option<Supervised>>> {
        let (stdin, stdout) = (io::stdin(), io::stdout());
        let (policy, lease, descriptors) = match role {
            Role::Locked {
                lease,
                connection,
                keep_daemons,
            } => (
                Policy::Locked { keep_daemons },
                Some(lease),
                vec![stdin.as_fd(), stdout.as_fd(), connection],
            ),
            Role::Attached => (Policy::Attached, None, vec![stdin.as_fd(), stdout.as_fd()]),
            Role::Job {
                stdin,
                stdout,
                output,
            } => (Policy::Job, None, vec![stdin, stdout, output]),
        };
        let mut unrelated = Vec::new();
        if lease.is_some() {
            // If the guard is killed, its descendants become ours.
            set_child_subreaper(Some(getpid()))?;
            unrelated.extend(descendants::list(&[]).iter().map(Process::pid));
        }
        let (guard, stream) = spawn_helper(guard::NAME)?;
        let is_job = policy == Policy::Job;
        let witness = (!is_job).then(Witness::start).transpose()?;
        unrelated.extend(witness.as_ref().map(Witness::pid));
        let inherited = SignalState::at_start();
        let variable = |(name, value): &(&str, &OsStr)| (OsString::from(name), value.into());
        let start = Start {
            file: program.file.clone(),
            arguments: program.arguments.clone(),
            variables: variables.iter().map(variable).collect(),
            ignored_signals: inherited.ignored,
            blocked_signals: inherited.blocked,
            policy,
            lease,
        };
        channel::send(&stream, &start, &descriptors)?;
        let channel = AsyncChannel::new(stream)?;
        let pid = match channel.receive().await {
            Some(Report::Started { pid }) => Pid::from_raw(pid).ok_or(ErrorKind::InvalidData)?,
            Some(Report::Expired) => return Ok(Ok(None)),
            Some(Report::NotStarted { errno }) => {
                return Ok(Err(io::Error::from_raw_os_error(errno)));
            }
            Some(Report::Unkillable(_) | Report::Finished { .. }) | None => {
                if lease.is_some() {
                    kill_descendants(&unrelated).await;
                }
                return Err(io::Error::other("the guard process exited"));
            }
        };
        Ok(Ok(Some(Supervised {
            pid,
            channel,
            helpers: Cell::new(Some((guard, witness))),
            lease: Cell::new(lease),
            unrelated,
            is_job,
        })))
    }

    /// Extends the lease.
    pub(super) fn renew(&self, lease: Lease) {
        self.lease.set(Some(lease));
        self.channel.send(&Order::Renew(lease));
    }

    /// A function that hands a new connection of the lock to the guard, to keep it open.
    pub(super) fn connection_keeper(&self) -> impl Fn(BorrowedFd<'_>) -> io::Result<()> + use<> {
        let socket = self.channel.socket();
        move |connection| match channel::send(&socket, &Order::Reconnected, &[connection]) {
            // The command has exited, and `--min-hold` keeps the lock.
            Err(error) if error.kind() == ErrorKind::BrokenPipe => Ok(()),
            sent => sent,
        }
    }

    /// Terminates the command and its descendants: TERM now and KILL before the lease ends, or KILL
    /// now if there is no lease.
    pub(super) fn abort(&self) {
        self.channel.send(&Order::Abort);
    }

    /// Waits until the command has exited, and under a lock its descendants too. Forwards
    /// `signals` meanwhile. Call it once.
    pub(super) async fn wait(&self, signals: Option<&mut Signals>) -> Outcome {
        self.wait_with(signals, async {}).await
    }

    /// Like [`Supervised::wait`], but the first TERM is forwarded only after `before_term`, or when
    /// another signal asks to stop.
    pub(super) async fn wait_with(
        &self,
        signals: Option<&mut Signals>,
        before_term: impl Future<Output = ()>,
    ) -> Outcome {
        let mut before_term = Some(before_term);
        let (mut guard, mut witness) = self.helpers.take().expect("it is called once");
        let (mut was_asked_to_stop, mut got_group_interrupt) = (false, false);
        let forward = async {
            let (Some(signals), Some(witness)) = (signals, &mut witness) else {
                return pending().await;
            };
            loop {
                let signal = signals.next().await;
                was_asked_to_stop |= [Signal::TERM, Signal::INT].contains(&signal);
                let sent_to_group = witness.received(signal).await;
                got_group_interrupt |= sent_to_group && signal == Signal::INT;
                Timer::after(BROADCAST).await;
                // The sender may signal this process first and its group next, as `timeout` does.
                let sent_to_group = witness.received(signal).await || sent_to_group;
                signals.discard(signal);
                if let Some(first) = before_term.take_if(|_| signal == Signal::TERM) {
                    or(first, signals.until_asked_to_stop()).await;
                }
                let signal = signal.as_raw();
                self.channel.send(&Order::Signal {
                    signal,
                    sent_to_group,
                });
            }
        };
        let finished = or(self.report(), or(self.guard_is_late(), forward)).await;
        let mut outcome = match finished {
            Some(outcome) => outcome,
            None => self.replace_guard(&mut guard).await,
        };
        if let Some(mut witness) = witness {
            // A command that dies of Ctrl-C may be faster than the signal handler here.
            outcome.was_interrupted = outcome.end.code() == End::INTERRUPTED
                && (got_group_interrupt || witness.received(Signal::INT).await);
            was_asked_to_stop |= witness.received(Signal::TERM).await;
            witness.stop().await;
        }
        outcome.was_asked_to_stop = was_asked_to_stop;
        if !self.is_job {
            // Left as a zombie, it would burden an init that does not reap.
            let _ = guard.status().await;
        }
        outcome
    }

    /// The guard's final report; `None` if it exited without one.
    async fn report(&self) -> Option<Outcome> {
        loop {
            match self.channel.receive().await? {
                Report::Finished {
                    end,
                    was_aborted,
                    terminated,
                } => return Some(Outcome::new(end, was_aborted, terminated)),
                Report::Unkillable(processes) => report_unkillable(&processes),
                Report::Started { .. } | Report::Expired | Report::NotStarted { .. } => {}
            }
        }
    }

    /// Returns when the lease is about to end although the guard has not finished, as when the
    /// guard is stopped.
    async fn guard_is_late(&self) -> Option<Outcome> {
        while let Some(lease) = self.lease.get() {
            match lease.last_resort_at().checked_sub(since_boot()) {
                Some(left) => Timer::after(left).await,
                None => return None,
            };
        }
        pending().await
    }

    /// Kills what the guard was responsible for.
    async fn replace_guard(&self, guard: &mut Child) -> Outcome {
        let lease = self.lease.get();
        if !lease.is_some_and(|lease| lease.is_nearly_over()) {
            notice!("the command's guard process is gone; killing the command");
        }
        let _ = guard.kill();
        match lease {
            Some(_) => kill_descendants(&self.unrelated).await,
            None => drop(kill_process(self.pid, Signal::KILL)),
        }
        Outcome::new(End::KILLED, true, Vec::new())
    }
}

impl Outcome {
    fn new(end: End, was_aborted: bool, terminated: Vec<Process>) -> Outcome {
        Outcome {
            end,
            was_aborted,
            terminated,
            was_asked_to_stop: false,
            was_interrupted: false,
        }
    }
}

/// Starts this program under another name, with a socket as its standard input. The name keeps it
/// out of `pkill muster`, and its signals are blocked from its first instruction.
fn spawn_helper(name: &str) -> io::Result<(Child, UnixStream)> {
    let (ours, theirs) = UnixStream::pair()?;
    let mut helper = process::Command::new("/proc/self/exe");
    SignalState::ALL_BLOCKED.apply_to(helper.arg0(name));
    let mut helper = Command::from(helper);
    helper.stdin(OwnedFd::from(theirs)).stdout(Stdio::null());
    Ok((helper.spawn()?, ours))
}

/// Returns when no descendant of this process is left but the `unrelated` ones.
async fn kill_descendants(unrelated: &[Pid]) {
    let mut report_at = Some(since_boot() + UNKILLABLE);
    // A scan can miss a process that is being reparented, so one empty result proves nothing.
    let mut empty_scans = 0;
    while empty_scans < 2 {
        let alive = descendants::list(unrelated);
        empty_scans = if alive.is_empty() { empty_scans + 1 } else { 0 };
        for process in &alive {
            process.signal(Signal::KILL);
        }
        if !alive.is_empty() && report_at.take_if(|at| since_boot() >= *at).is_some() {
            report_unkillable(&alive);
        }
        Timer::after(report_at.map_or(RESCAN * 25, |_| RESCAN)).await;
    }
}

fn report_unkillable(processes: &[Process]) {
    notice!(
        "cannot kill {}, which may belong to another user or hang in the kernel; waiting for it to \
         exit",
        Process::listed(processes)
    );
}
