//! Tasks that watch the agents of `muster dev`. They only report to the main loop.

use std::net::SocketAddr;
use std::os::fd::OwnedFd;
use std::path::PathBuf;
use std::rc::Rc;
use std::time::{Duration, SystemTime};

use muster_client::{AsyncClient, AsyncEvents, Message, News};
use rustix::process::{PidfdFlags, pidfd_open};
use smol::channel::Sender;
use smol::{Async, LocalExecutor, Task, Timer};

use super::super::watch::cursor_of;
use super::Input;
use super::children::{Child, as_pid};
use crate::shapes::{Cursor, Members};

/// The interval at which each agent's member list is polled, in a small cluster.
const POLL_INTERVAL: Duration = Duration::from_millis(250);

/// The interval per agent in a large cluster, which limits the total to 40 polls a second.
const POLL_INTERVAL_PER_AGENT: Duration = Duration::from_millis(25);

/// The request timeout. A local agent that takes longer is not healthy.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(1);

/// The interval between attempts to reach an agent that is starting.
const RETRY: Duration = Duration::from_millis(20);

/// The agent and the instance that a report is about.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Source {
    /// The index of the agent in the cluster.
    pub(super) child: usize,
    /// The agent's start count. Reports about earlier instances are stale.
    pub(super) start_count: u32,
}

/// An observation by a watcher.
#[derive(Debug)]
pub(super) enum Report {
    /// The process exited.
    Ended(SystemTime),
    /// The result of a poll, or `None` if the agent did not respond.
    Polled(Option<Box<Snapshot>>),
    /// A message from the agent's event stream.
    Event(Box<Message>),
}

/// One agent's view of the cluster.
#[derive(Debug)]
pub(super) struct Snapshot {
    /// The members, with the view and the epoch.
    pub(super) members: Members,
    /// The coordinator, if there is one.
    pub(super) coordinator: Option<String>,
    /// How many voters may fail.
    pub(super) fault_tolerance: u64,
    /// The address of its DNS listener.
    pub(super) dns: Option<SocketAddr>,
    /// The address of its web page.
    pub(super) http: Option<SocketAddr>,
}

/// Watches one instance of an agent until the returned tasks are dropped.
pub(super) fn watch(
    executor: &Rc<LocalExecutor<'static>>,
    source: Source,
    child: &Child,
    count: usize,
    inputs: &Sender<Input>,
) -> Vec<Task<()>> {
    let client = |timeout| AsyncClient::at(child.socket.clone()).with_timeout(timeout);
    let every =
        POLL_INTERVAL.max(POLL_INTERVAL_PER_AGENT * u32::try_from(count).unwrap_or(u32::MAX));
    vec![
        executor.spawn(await_end(source, child.pid(), inputs.clone())),
        executor.spawn(poll(source, client(REQUEST_TIMEOUT), every, inputs.clone())),
        executor.spawn(follow(source, child.socket.clone(), inputs.clone())),
    ]
}

async fn await_end(source: Source, pid: Option<u32>, inputs: Sender<Input>) {
    let pidfd = pid
        .and_then(as_pid)
        .and_then(|pid| pidfd_open(pid, PidfdFlags::NONBLOCK).ok());
    // On a kernel without pidfd, the periodic poll of all processes detects the exit.
    let Some(ended) = pidfd.and_then(|pidfd: OwnedFd| Async::new_nonblocking(pidfd).ok()) else {
        return;
    };
    if ended.readable().await.is_ok() {
        let _ = inputs
            .send(Input::Report(source, Report::Ended(SystemTime::now())))
            .await;
    }
}

async fn poll(source: Source, client: AsyncClient, every: Duration, inputs: Sender<Input>) {
    let mut answered = false;
    loop {
        let snapshot = fetch_snapshot(&client).await.map(Box::new);
        // Failures before the first response only mean that the agent is still starting.
        answered |= snapshot.is_some();
        if answered
            && inputs
                .send(Input::Report(source, Report::Polled(snapshot)))
                .await
                .is_err()
        {
            return;
        }
        Timer::after(if answered { every } else { RETRY }).await;
    }
}

async fn fetch_snapshot(client: &AsyncClient) -> Option<Snapshot> {
    let members = client.members(&[]).await.ok()?;
    let coordinator = client.coordinator(None).await;
    let status = client.status().await.ok()?;
    Some(Snapshot {
        members,
        coordinator: coordinator.ok().map(|coordinator| coordinator.name),
        fault_tolerance: status.fault_tolerance,
        dns: status.dns,
        http: status.http,
    })
}

async fn follow(source: Source, socket: PathBuf, inputs: Sender<Input>) {
    let client = AsyncClient::at(socket);
    let mut events = loop {
        if let Some(events) = watch_from_start(&client).await {
            break events;
        }
        Timer::after(RETRY).await;
    };
    loop {
        if let Ok(News::Event(message)) = events.news().await {
            let report = Report::Event(Box::new(message));
            if inputs.send(Input::Report(source, report)).await.is_err() {
                return;
            }
        }
    }
}

/// Opens the agent's event stream from its first event. Returns `None` if it does not respond yet.
async fn watch_from_start(client: &AsyncClient) -> Option<AsyncEvents> {
    let now: Cursor = cursor_of(client).await.ok()?.parse().ok()?;
    let first = Cursor { seq: 0, ..now };
    client.events(Some(&first.to_string()), &[]).await.ok()
}
