//! Waits for the required app to attach, before the protocol starts.
//!
//! Meanwhile the API is served and apps can attach. The protocol sockets stay closed, so members
//! that probe the previous instance get a refusal.

use muster_swim::{Action, App, Node};
use smol::channel::{Receiver, Sender};
use smol::future::or;

use super::End;
use super::handle::Handle;
use super::process::Signal;
use super::report;
use super::trigger::JobId;
use crate::agent::command::{Command, CommandError, Outcome, Request};
use crate::shapes;

/// How the wait ended.
pub(crate) enum AppWait {
    /// The app is attached. Carries the node's deferred actions, and a pending reload signal.
    Attached(Vec<Action>, Option<Signal>),
    /// The agent must exit. It has not joined, so it sends no leave message.
    Ended(End),
}

enum Input {
    Request(Request),
    Job(JobId),
    Signal(Signal),
}

/// Whether the app is attached to this node and up.
pub(crate) fn is_up(node: &Node, app: &str) -> bool {
    node.apps().get(app).is_some_and(App::is_up)
}

/// Waits until `app` is attached.
pub(crate) async fn until_attached(
    app: &str,
    handle: &Handle,
    requests: &Receiver<Request>,
    signals: &Receiver<Signal>,
) -> AppWait {
    tracing::info!(app, "waiting-for-app");
    handle.wait_for(Some(app.to_owned()));
    let jobs = handle.due_jobs();
    let (mut actions, mut reload) = (Vec::new(), None);
    loop {
        drain(handle, &mut actions);
        if handle.read(|node| is_up(node, app)) {
            tracing::info!(app, "app-attached");
            handle.wait_for(None);
            return AppWait::Attached(actions, reload);
        }
        match next(requests, &jobs, signals).await {
            Input::Request(Request { command, answer }) => {
                let result = apply(command, app, handle);
                let ends = matches!(result, Ok(Ended::Yes));
                let result = result.map(|done| match done {
                    Ended::Yes => Outcome::Done,
                    Ended::No(outcome) => outcome,
                });
                // The client may have disconnected.
                let _ = answer.try_send(result);
                if ends {
                    tracing::info!(reason = "command", "ended-before-app");
                    return end(requests, End::Left);
                }
            }
            Input::Job(job) => handle.run_job(job, handle.clock().now()),
            Input::Signal(Signal::Reload) => reload = Some(Signal::Reload),
            Input::Signal(signal @ (Signal::Terminate | Signal::Interrupt | Signal::Leave)) => {
                tracing::info!(reason = signal.as_str(), "ended-before-app");
                return end(requests, End::Stopped);
            }
        }
    }
}

async fn next(
    requests: &Receiver<Request>,
    jobs: &Receiver<JobId>,
    signals: &Receiver<Signal>,
) -> Input {
    let request = async { received(requests).await.map(Input::Request) };
    let jobs = async { received(jobs).await.map(Input::Job) };
    let signal = async { received(signals).await.map(Input::Signal) };
    match or(signal, or(jobs, request)).await {
        Some(input) => input,
        None => std::future::pending().await,
    }
}

/// The next message. Never returns if the channel is closed.
async fn received<T>(channel: &Receiver<T>) -> Option<T> {
    match channel.recv().await {
        Ok(message) => Some(message),
        Err(_) => std::future::pending().await,
    }
}

enum Ended {
    Yes,
    No(Outcome),
}

fn apply(command: Command, app: &str, handle: &Handle) -> Result<Ended, CommandError> {
    match command {
        Command::App(command) => command.apply(handle, handle.clock().now()).map(Ended::No),
        Command::Leave => Ok(Ended::Yes),
        Command::SetTag { .. }
        | Command::RemoveTag { .. }
        | Command::Keys(_)
        | Command::Calls(_)
        | Command::Ledgers(_)
        | Command::Locks(_)
        | Command::Join { .. }
        | Command::ConfirmView
        | Command::Protocols
        | Command::Remove { .. }
        | Command::Recover { .. } => Err(CommandError::WaitsForApp(app.to_owned())),
    }
}

fn end(requests: &Receiver<Request>, end: End) -> AppWait {
    requests.close();
    while let Ok(request) = requests.try_recv() {
        refuse(&request.answer);
    }
    AppWait::Ended(end)
}

fn refuse(answer: &Sender<Result<Outcome, CommandError>>) {
    let _ = answer.try_send(Err(CommandError::Stopping));
}

/// Publishes events, defers actions, and discards datagrams: no other member is known yet.
fn drain(handle: &Handle, actions: &mut Vec<Action>) {
    let mut buffer = Vec::new();
    while handle
        .change(|node| node.poll_transmit(&mut buffer))
        .is_some()
    {}
    while let Some(action) = handle.change(|node| node.poll_action()) {
        actions.push(action);
    }
    while let Some(event) = handle.change(|node| node.poll_event()) {
        let event = shapes::event(&event, handle.clock());
        report::event(handle.log().borrow_mut().publish(event));
    }
    handle.wake_if_changed();
}
