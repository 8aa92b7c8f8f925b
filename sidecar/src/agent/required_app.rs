//! Waits for the required app to attach, before the protocol starts.
//!
//! Meanwhile the API is served and apps can attach. The protocol sockets stay closed, so members
//! that probe the previous instance get a refusal.

use muster_swim::{Action, App, Node};
use smol::channel::Receiver;
use smol::future::or;

use super::End;
use super::features::Features;
use super::handle::Handle;
use super::jobs::{Job, JobQueue};
use super::process::Signal;
use super::report;
use crate::shapes;

/// How the wait ended.
pub(crate) enum AppWait {
    /// The app is attached. Carries the node's deferred actions, and a pending reload signal.
    Attached(Vec<Action>, Option<Signal>),
    /// The agent must exit. It has not joined, so it sends no leave message.
    Ended(End),
}

enum Input {
    Job(Job),
    Signal(Signal),
}

/// Whether the app is attached to this node and up.
pub(crate) fn is_up(node: &Node, app: &str) -> bool {
    node.apps().get(app).is_some_and(App::is_up)
}

/// Waits until `app` is attached.
pub(crate) async fn until_attached(
    app: &str,
    features: &Features,
    jobs: &mut JobQueue,
    signals: &Receiver<Signal>,
) -> AppWait {
    let handle = &features.handle;
    tracing::info!(app, "waiting-for-app");
    handle.wait_for(Some(app.to_owned()));
    let (mut actions, mut reload) = (Vec::new(), None);
    loop {
        drain(handle, &mut actions);
        if handle.read(|node| is_up(node, app)) {
            tracing::info!(app, "app-attached");
            handle.wait_for(None);
            return AppWait::Attached(actions, reload);
        }
        match next(jobs, signals).await {
            Input::Job(job) => {
                job(handle.clock().now());
                if features.control.take_leave_request() {
                    tracing::info!(reason = "command", "ended-before-app");
                    features.control.confirm_leave();
                    jobs.close();
                    return AppWait::Ended(End::Left);
                }
            }
            Input::Signal(Signal::Reload) => reload = Some(Signal::Reload),
            Input::Signal(signal @ (Signal::Terminate | Signal::Interrupt | Signal::Leave)) => {
                tracing::info!(reason = signal.as_str(), "ended-before-app");
                jobs.close();
                return AppWait::Ended(End::Stopped);
            }
        }
    }
}

async fn next(jobs: &mut JobQueue, signals: &Receiver<Signal>) -> Input {
    let signal = async {
        match signals.recv().await {
            Ok(signal) => Input::Signal(signal),
            // The channel is closed, so no signal can arrive.
            Err(_) => std::future::pending().await,
        }
    };
    or(signal, async { Input::Job(jobs.next().await) }).await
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
