//! Keeps the command of one shard running until it is ordered to stop.

use std::ffi::OsStr;
use std::path::Path;
use std::time::{Duration, Instant};

use humantime::format_duration;
use muster_client::shapes::ShardToken;
use rustix::process::Signal;
use smol::Timer;
use smol::channel::Receiver;
use smol::future::{or, pending};
use smol::lock::Semaphore;

use super::Worker;
use super::backoff::Backoff;
use crate::cli::output::notice;
use crate::cli::supervisor::{End, Outcome, Problem, Process, Role, SharedLease, Supervised};
use crate::clock::since_boot;
use crate::shapes::signal_name;

/// The longest delay before a command is restarted.
const MAX_RESTART_DELAY: Duration = Duration::from_secs(30);

/// How many commands may be starting at the same time. Starting hundreds together could starve the
/// agent, and the renewals with it.
const CONCURRENT_STARTS: usize = 4;

/// An instruction for the command of a shard.
#[derive(Clone, Copy)]
pub(super) enum Instruction {
    /// Stop gracefully, and get KILL at this reading of `CLOCK_BOOTTIME`.
    StopBy(Duration),
    /// The lease is lost.
    Abort,
    Forward(Signal),
}

/// Starts and supervises the commands of one session.
pub(super) struct Launcher<'a> {
    worker: &'a Worker<'a>,
    socket: &'a Path,
    lease: &'a SharedLease,
    starts: Semaphore,
}

impl<'a> Launcher<'a> {
    pub(super) fn new(worker: &'a Worker<'a>, socket: &'a Path, lease: &'a SharedLease) -> Self {
        Launcher {
            worker,
            socket,
            lease,
            starts: Semaphore::new(CONCURRENT_STARTS),
        }
    }

    /// Runs the command, and restarts it whenever it exits. Returns after an instruction to stop,
    /// when none of its processes is left.
    pub(super) async fn keep_running(
        &self,
        shard: ShardToken,
        session: &str,
        instructions: &Receiver<Instruction>,
    ) {
        let name = format!("{}/{}", self.worker.group, shard.shard);
        let (mut backoff, mut delay) = (Backoff::up_to(MAX_RESTART_DELAY), Duration::ZERO);
        loop {
            let stopped = async {
                while let Ok(Instruction::Forward(_)) = instructions.recv().await {}
                None
            };
            let turn = async {
                Timer::after(delay).await;
                Some(self.starts.acquire().await)
            };
            let Some(permit) = or(stopped, turn).await else {
                return;
            };
            let started = self.start(shard, session).await;
            drop(permit);
            let since = Instant::now();
            let event = match started {
                Ok(Some(command)) => match supervise(&command, &name, instructions).await {
                    // It restarts only if a late renewal saves the lease.
                    Some(outcome) if outcome.was_aborted => {
                        notice!("shard {name}: stopped the command, because the lease was ending");
                        delay = backoff.after_run_of(since.elapsed());
                        continue;
                    }
                    Some(outcome) => describe(&outcome),
                    None => return,
                },
                Ok(None) => "the lease was nearly over before the command started".to_owned(),
                Err(problem) => problem.to_string(),
            };
            delay = backoff.after_run_of(since.elapsed());
            let pause = format_duration(delay);
            notice!("shard {name}: {event}; restarting it in {pause}");
        }
    }

    async fn start(&self, shard: ShardToken, session: &str) -> Result<Option<Supervised>, Problem> {
        let args = self.worker.args;
        let (number, token) = (shard.shard.to_string(), shard.token.to_string());
        let count = args.count.to_string();
        let variables = [
            ("MUSTER_SOCKET", self.socket.as_os_str()),
            ("MUSTER_SHARD", OsStr::new(&number)),
            ("MUSTER_TOKEN", OsStr::new(&token)),
            ("MUSTER_SHARD_GROUP", OsStr::new(&args.group)),
            ("MUSTER_SHARD_COUNT", OsStr::new(&count)),
            ("MUSTER_SHARD_SESSION", OsStr::new(session)),
        ];
        let role = Role::Shard { lease: self.lease };
        Supervised::start(&self.worker.program, &variables, role).await
    }
}

/// Waits until all processes of the command have exited. Returns `None` if it was ordered to stop.
async fn supervise(
    command: &Supervised,
    name: &str,
    instructions: &Receiver<Instruction>,
) -> Option<Outcome> {
    let (mut is_stopping, mut deadline) = (false, Duration::MAX);
    let obey = async {
        while let Ok(instruction) = instructions.recv().await {
            match instruction {
                Instruction::StopBy(kill_at) => {
                    (is_stopping, deadline) = (true, deadline.min(kill_at));
                    command.stop_by(kill_at);
                }
                Instruction::Abort => {
                    is_stopping = true;
                    command.abort();
                }
                Instruction::Forward(signal) => command.forward(signal),
            }
        }
        pending().await
    };
    let outcome = or(obey, command.wait(None)).await;
    let was_killed = outcome.end == End::KILLED || !outcome.terminated.is_empty();
    if was_killed && since_boot() >= deadline {
        notice!("shard {name}: the command did not stop in time after TERM, and was killed");
    }
    (!is_stopping).then_some(outcome)
}

fn describe(outcome: &Outcome) -> String {
    let end = match outcome.end {
        End::Exited(status) => format!("exited with status {status}"),
        End::Signalled(signal) => format!("was killed by signal {}", signal_name(signal)),
    };
    match &outcome.terminated[..] {
        [] => format!("the command {end}"),
        leftovers => format!(
            "the command {end}; terminated {}, which it left running",
            Process::listed(leftovers)
        ),
    }
}
