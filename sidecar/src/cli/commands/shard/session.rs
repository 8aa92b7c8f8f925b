//! One membership in the group: from the request to join until all its commands have exited.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use muster_client::shapes::{self, ShardLine, ShardToken};
use muster_client::{AsyncClient, AsyncShardLines, Error, operations};
use smol::channel::{Receiver, Sender, unbounded};
use smol::future::{or, pending, yield_now};
use smol::{LocalExecutor, Timer};

use super::command::{Instruction, Launcher};
use super::{Request, Worker};
use crate::cli::Failure;
use crate::cli::output::messages;
use crate::cli::output::table::printable;
use crate::cli::output::{notice, shard_list};
use crate::cli::wrapper::reports::report_loss;
use crate::cli::wrapper::supervisor::{Lease, SharedLease};
use crate::clock::since_boot;

/// The most time that is set aside for killing a command and releasing its shard.
const MAX_RELEASE_MARGIN: Duration = Duration::from_secs(2);

/// How long to wait for the `left` line after the last command has exited.
const LEAVE_TIMEOUT: Duration = Duration::from_secs(5);

/// The reasons of a `refused` line that another attempt would not change.
const FATAL_REASONS: [&str; 3] = ["shard-count", "full", "earlier-release"];

/// A shard, and the failure of its command if that is why it has stopped.
type Stopped = (ShardToken, Option<shapes::Failure>);

/// How a session ended.
pub(super) enum Ending {
    /// The worker was asked to stop.
    Left,
    /// The worker should join again.
    Lost,
    Refused(String),
}

#[allow(clippy::large_enum_variant, reason = "only one exists at a time")]
enum Event {
    Line(Result<Option<ShardLine>, Error>),
    Request(Request),
    /// No process of this shard is left.
    Stopped(Stopped),
    LeaveTimedOut,
}

/// Runs the commands of a worker that has joined. When this returns, none of their processes is
/// left, and the request is closed.
pub(super) async fn run(
    worker: &Worker<'_>,
    client: &AsyncClient,
    mut lines: AsyncShardLines,
) -> Result<Ending, Failure> {
    let lease = SharedLease::new(Lease::default(), lines.get_mut().connection());
    let lease = lease.map_err(|error| worker.program.unsupervised(&error))?;
    lines.get_mut().on_reconnect(lease.connection_keeper());
    let launcher = Launcher::new(worker, client.socket(), &lease);
    let executor = LocalExecutor::new();
    let session = Session {
        worker,
        lease: &lease,
        launcher: &launcher,
        executor: &executor,
        lines,
        id: None,
        commands: BTreeMap::new(),
        stopped: unbounded(),
        is_leaving: false,
        give_up_at: None,
        ending: None,
        late_renewal: None,
    };
    // One task at a time, so that the lines are read however many commands are busy.
    let tasks = async {
        loop {
            executor.tick().await;
            yield_now().await;
        }
    };
    Ok(or(session.run(client), tasks).await)
}

struct Session<'a, 'e> {
    worker: &'a Worker<'a>,
    lease: &'a SharedLease,
    launcher: &'a Launcher<'a>,
    executor: &'e LocalExecutor<'a>,
    lines: AsyncShardLines,
    /// The `session` of the `joined` line.
    id: Option<String>,
    /// The shards that may have running processes.
    commands: BTreeMap<ShardToken, Sender<Instruction>>,
    stopped: (Sender<Stopped>, Receiver<Stopped>),
    is_leaving: bool,
    /// When to stop waiting for the `left` line.
    give_up_at: Option<Instant>,
    /// Set after the last line.
    ending: Option<Ending>,
    /// A renewal that came too late, until that is reported.
    late_renewal: Option<Lease>,
}

impl Session<'_, '_> {
    async fn run(mut self, client: &AsyncClient) -> Ending {
        loop {
            if let Some((lease, id)) = self.late_renewal.take().zip(self.id.as_ref()) {
                let loss = operations::report_lost_shards(&self.worker.args.group, id);
                report_loss(client, loss, lease).await;
            }
            if self.commands.is_empty() {
                if let Some(ending) = self.ending.take() {
                    self.lines.get_mut().close();
                    return if self.is_leaving {
                        Ending::Left
                    } else {
                        ending
                    };
                }
                if self.is_leaving {
                    self.give_up_at
                        .get_or_insert(Instant::now() + LEAVE_TIMEOUT);
                }
            }
            match self.next_event().await {
                Event::Line(Ok(Some(line))) => self.on_line(&line),
                Event::Line(Ok(None)) => self.lose("the agent closed the request"),
                Event::Line(Err(error)) => self.lose(&messages::describe(&error)),
                Event::Request(request) => self.on_request(request),
                Event::Stopped((shard, failure)) => {
                    self.commands.remove(&shard);
                    match failure {
                        Some(failure) => self.lines.handle().fail(shard, failure),
                        None => self.lines.handle().release(&[shard]),
                    }
                }
                Event::LeaveTimedOut => {
                    notice!("the agent did not confirm the leave request; closing the connection");
                    self.ending = Some(Ending::Left);
                }
            }
        }
    }

    async fn next_event(&mut self) -> Event {
        let line = async {
            match self.ending {
                Some(_) => pending().await,
                None => Event::Line(self.lines.next().await),
            }
        };
        let request = async { Event::Request(receive(&self.worker.requests).await) };
        let stopped = async { Event::Stopped(receive(&self.stopped.1).await) };
        let timeout = async {
            self.give_up_at.map_or_else(Timer::never, Timer::at).await;
            Event::LeaveTimedOut
        };
        or(or(request, stopped), or(line, timeout)).await
    }

    fn on_line(&mut self, line: &ShardLine) {
        let group = &self.worker.group;
        let detail = line.detail.as_deref().or(line.reason.as_deref());
        let detail = printable(detail.unwrap_or_default());
        let shards = || shard_list(line.shards.iter().map(|shard| shard.shard));
        if line.until.is_some() {
            // The guards have begun to stop the commands, and the agent must learn of that.
            let is_renewal = !matches!(&*line.state, "lost" | "refused" | "left");
            if is_renewal && !self.commands.is_empty() && self.lease.get().is_nearly_over() {
                self.late_renewal = Some(Lease::of_shards(line, self.lines.get_mut()));
                return self.lose("the lease was renewed too late");
            }
            self.lease
                .renew(Lease::of_shards(line, self.lines.get_mut()));
        }
        match &*line.state {
            "joined" if self.id.is_none() => {
                self.id.clone_from(&line.session);
                let name = printable(line.worker.as_deref().unwrap_or_default());
                notice!("joined {group} as worker {name}");
            }
            "waiting" => notice!("waiting for shards of {group}: {detail}"),
            "acquired" if self.is_leaving => self.lines.handle().release(&line.shards),
            "acquired" => {
                notice!("acquired {} of {group}", shards());
                line.shards.iter().for_each(|shard| self.start(*shard));
            }
            "revoke" => {
                if !self.is_leaving {
                    notice!("releasing {} of {group}", shards());
                }
                let deadline = Duration::try_from_secs_f64(line.deadline.unwrap_or_default());
                let stop = self.stop_before(deadline.unwrap_or_default());
                for command in line.shards.iter().filter_map(|one| self.commands.get(one)) {
                    let _ = command.try_send(stop);
                }
            }
            "refused" if FATAL_REASONS.contains(&line.reason.as_deref().unwrap_or_default()) => {
                self.end(Ending::Refused(detail));
            }
            "lost" | "refused" => self.lose(&detail),
            "left" => self.end(Ending::Left),
            _ => {}
        }
    }

    fn on_request(&mut self, request: Request) {
        match request {
            Request::Leave => {
                notice!("leaving {}", self.worker.group);
                self.is_leaving = true;
                self.lines.handle().leave();
                // The agent may be away, so this does not wait for the `revoke` line.
                let deadline = since_boot() + self.worker.args.release_timeout();
                self.instruct_all(self.stop_before(deadline));
            }
            Request::Kill => self.instruct_all(Instruction::StopBy(since_boot())),
            Request::Forward(signal) => self.instruct_all(Instruction::Forward(signal)),
        }
    }

    fn start(&mut self, shard: ShardToken) {
        let (sender, instructions) = unbounded();
        self.commands.insert(shard, sender);
        let (launcher, stopped) = (self.launcher, self.stopped.0.clone());
        let session = self.id.clone().unwrap_or_default();
        let task = async move {
            let failure = launcher.keep_running(shard, &session, &instructions).await;
            let _ = stopped.try_send((shard, failure));
        };
        self.executor.spawn(task).detach();
    }

    /// An instruction to stop that leaves time to release the shard before `deadline`.
    fn stop_before(&self, deadline: Duration) -> Instruction {
        let margin = MAX_RELEASE_MARGIN.min(self.worker.args.release_timeout() / 3);
        Instruction::StopBy(deadline.saturating_sub(margin))
    }

    fn instruct_all(&self, instruction: Instruction) {
        for command in self.commands.values() {
            let _ = command.try_send(instruction);
        }
    }

    fn lose(&mut self, why: &str) {
        self.end(Ending::Lost);
        let group = &self.worker.group;
        if !self.commands.is_empty() {
            let shards = shard_list(self.commands.keys().map(|shard| shard.shard));
            notice!("lost {shards} of {group}: {why}; stopping all commands");
        } else if !self.is_leaving {
            notice!("no longer a worker of {group}: {why}; joining again");
        }
    }

    fn end(&mut self, ending: Ending) {
        self.ending = Some(ending);
        self.instruct_all(Instruction::Abort);
    }
}

async fn receive<T>(channel: &Receiver<T>) -> T {
    match channel.recv().await {
        Ok(message) => message,
        Err(_) => pending().await,
    }
}
