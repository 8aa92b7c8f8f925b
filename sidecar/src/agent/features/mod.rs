//! The agent's side of apps, calls, ledgers, locks, services and shards. Each is a
//! [`Feature`](super::handle::Feature) that keeps its own table of clients.
//!
//! A new feature needs only a module here. Its routes change the node through
//! `Handle::run_in_loop`, and clean up after a client through `Handle::on_drop`.

mod apps;
mod calls;
mod downgrade;
mod held_leases;
mod history;
mod latency;
mod ledgers;
mod lock_ledgers;
mod locks;
mod rejoining;
mod services;
mod shards;
mod tags;
mod tenures;
mod watchers;

use muster_swim::Time;

use super::command::{Command, Request, reply};
use super::handle::Handle;

pub(crate) use apps::AppSnapshot;
pub(crate) use calls::Delivery;
pub(crate) use history::{DismissError, RunOf};
pub(crate) use latency::Selection;
pub(super) use services::Runs;
pub(crate) use services::{
    Drain, SavedServices, ServiceFailure, Serving, Write, WriteError, WriteRequest,
    address_candidates, is_local, local_or_loopback,
};
pub(crate) use shards::{ShardFailure, Worker};
pub(crate) use tags::{TagFailure, TagState, TagStore};

/// How a request for a lock or for shards relates to a restart of the agent.
pub(crate) enum Resumption<S> {
    /// The client will resume after a restart.
    Later,
    /// The client had a lease before the restart, which lasts `until` then.
    Now { secret: S, until: Time },
}

impl<S> Resumption<S> {
    /// The end of the lease that is resumed now.
    pub(crate) fn until(&self) -> Option<Time> {
        match self {
            Resumption::Later => None,
            Resumption::Now { until, .. } => Some(*until),
        }
    }
}

impl Request {
    /// Executes the command of a feature, and returns any other request.
    pub(crate) fn offer_to_features(self, handle: &Handle, now: Time) -> Option<Request> {
        let Request { command, answer } = self;
        match command {
            Command::App(command) => reply(&answer, command.apply(handle, now)),
            Command::Calls(command) => handle
                .feature::<calls::Calls>()
                .execute(command, answer, handle, now),
            Command::Ledgers(command) => handle
                .feature::<ledgers::Ledgers>()
                .execute(command, answer, handle, now),
            Command::Locks(command) => handle
                .feature::<locks::Locks>()
                .execute(command, answer, handle, now),
            Command::SetTag { .. }
            | Command::RemoveTag { .. }
            | Command::Join { .. }
            | Command::Leave
            | Command::ConfirmView
            | Command::Remove { .. }
            | Command::Protocols
            | Command::Keys(_)
            | Command::Recover { .. } => return Some(Request { command, answer }),
        }
        None
    }
}
