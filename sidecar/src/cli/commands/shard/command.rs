//! Keeps the command of one shard running until it fails or is ordered to stop.

use std::ffi::OsStr;
use std::net::Ipv4Addr;
use std::path::Path;
use std::time::{Duration, Instant};

use humantime::format_duration;
use muster_client::shapes::{Failure, ShardToken};
use rustix::process::Signal;
use smol::Timer;
use smol::channel::Receiver;
use smol::future::{or, pending};
use smol::lock::{Semaphore, SemaphoreGuard};

use super::Worker;
use super::backoff::Backoff;
use crate::cli::output::table::printable;
use crate::cli::output::{messages, notice};
use crate::cli::wrapper::health::{Monitor, Subject};
use crate::cli::wrapper::supervisor::{End, Outcome, Problem, Role, SharedLease, Supervised};
use crate::clock::since_boot;

/// The longest delay before a command is restarted.
const MAX_RESTART_DELAY: Duration = Duration::from_secs(30);

/// The same after a failure. The coordinator adds pauses of its own, and cannot tell a delay here
/// from the time that the work takes to fail.
const MAX_RETRY_DELAY: Duration = Duration::from_secs(3);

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

/// How one run of a command ended.
enum Run {
    /// It was ordered to stop.
    Stopped,
    /// It should simply run again. The text says what happened.
    Ended(String),
    Failed(Failure),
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

    /// Runs the command, and restarts it whenever it exits with status 0. Returns after a failure
    /// or an instruction to stop, when none of its processes is left.
    pub(super) async fn keep_running(
        &self,
        shard: ShardToken,
        session: &str,
        instructions: &Receiver<Instruction>,
    ) -> Option<Failure> {
        let name = format!("{}/{}", self.worker.group, shard.shard);
        loop {
            let stopped = async {
                while let Ok(Instruction::Forward(_)) = instructions.recv().await {}
                None
            };
            let due = self
                .worker
                .restarts
                .borrow()
                .get(&shard.shard)
                .map(|(_, at)| *at);
            let turn = async {
                Timer::at(due.unwrap_or_else(Instant::now)).await;
                Some(self.starts.acquire().await)
            };
            let permit = or(stopped, turn).await?;
            let since = Instant::now();
            let run = self
                .run((shard, &name), session, instructions, permit)
                .await;
            let pause = |most| format_duration(self.back_off(shard.shard, since.elapsed(), most));
            match run.unwrap_or_else(|problem| Run::Failed(Failure::error(problem.to_string()))) {
                Run::Stopped => return None,
                Run::Ended(event) => notice!(
                    "shard {name}: {event}; restarting it in {}",
                    pause(MAX_RESTART_DELAY)
                ),
                Run::Failed(failure) => {
                    let (event, pause) = (printable(&failure.detail), pause(MAX_RETRY_DELAY));
                    notice!("shard {name}: {event}; restarting it in {pause}, unless it moves");
                    return Some(failure);
                }
            }
        }
    }

    /// Delays the shard's next run on this worker, and returns the delay.
    fn back_off(&self, shard: u32, run: Duration, most: Duration) -> Duration {
        let mut restarts = self.worker.restarts.borrow_mut();
        let first = (Backoff::up_to(MAX_RESTART_DELAY), Instant::now());
        let (backoff, due) = restarts.entry(shard).or_insert(first);
        let delay = backoff.after_run_of(run).min(most);
        *due = Instant::now() + delay;
        delay
    }

    async fn run(
        &self,
        (shard, name): (ShardToken, &str),
        session: &str,
        instructions: &Receiver<Instruction>,
        permit: SemaphoreGuard<'_>,
    ) -> Result<Run, Problem> {
        let (args, program) = (self.worker.args, &self.worker.program);
        let monitor = self
            .worker
            .health
            .monitor()
            .map_err(|error| program.unsupervised(&error))?;
        let (number, token) = (shard.shard.to_string(), shard.token.to_string());
        let (count, watchdog) = (args.count.to_string(), monitor.variables());
        let own = [
            ("MUSTER_SOCKET", self.socket.as_os_str()),
            ("MUSTER_SHARD", OsStr::new(&number)),
            ("MUSTER_TOKEN", OsStr::new(&token)),
            ("MUSTER_SHARD_GROUP", OsStr::new(&args.group)),
            ("MUSTER_SHARD_COUNT", OsStr::new(&count)),
            ("MUSTER_SHARD_SESSION", OsStr::new(session)),
        ];
        let watchdog = watchdog.iter().map(|(name, value)| (*name, &**value));
        let variables: Vec<_> = own.into_iter().chain(watchdog).collect();
        let role = Role::Shard { lease: self.lease };
        let started = Supervised::start(program, &variables, role).await?;
        drop(permit);
        Ok(match started {
            Some(command) => supervise(&command, name, instructions, (&monitor, &own)).await,
            None => Run::Ended("the lease was nearly over before the command started".to_owned()),
        })
    }
}

/// Waits until all processes of the command have exited.
async fn supervise(
    command: &Supervised,
    name: &str,
    instructions: &Receiver<Instruction>,
    (monitor, variables): (&Monitor<'_>, &[(&str, &OsStr)]),
) -> Run {
    let (mut is_stopping, mut deadline, mut failure) = (false, Duration::MAX, None);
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
    let health = async {
        let subject = Subject {
            address: Ipv4Addr::LOCALHOST.into(),
            variables,
            is_stopping: &|| command.is_stopping(),
            on_passing: &|| (),
            speaks_for_unit: false,
        };
        let stop = async {
            failure = Some(monitor.next_failure().await);
            command.stop_as_failed();
            pending().await
        };
        or(monitor.run(&subject), stop).await
    };
    let outcome = or(or(obey, command.wait(None)), health).await;
    let was_killed = outcome.end == End::KILLED || !outcome.terminated.is_empty();
    if was_killed && since_boot() >= deadline {
        notice!("shard {name}: the command did not stop in time after TERM, and was killed");
    }
    match failure {
        Some(failure) => Run::Failed(failure),
        None if is_stopping => Run::Stopped,
        // It restarts only if the lease is still valid, as after the failure of its guard.
        None if outcome.was_aborted => {
            Run::Ended("stopped the command, because the lease was ending".to_owned())
        }
        None if outcome.end == End::Exited(0) => Run::Ended(describe(&outcome)),
        None => Run::Failed(Failure::error(describe(&outcome))),
    }
}

fn describe(outcome: &Outcome) -> String {
    let end = outcome.end;
    match &outcome.terminated[..] {
        [] => format!("the command {end}"),
        leftovers => format!(
            "the command {end}; terminated {}, which it left running",
            messages::processes(leftovers)
        ),
    }
}
