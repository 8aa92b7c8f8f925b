//! The harness of all Rust tests and benchmarks that run real agents.
//!
//! [`Agent`] is an agent on loopback, which any user can start. A cluster with faults needs root:
//! [`Cluster`] owns a [`Network`] (a switch with one cable per host), the [`Host`]s, and their
//! agent processes, sockets and logs. Dropping it removes all of them, also during a panic.

mod agent;
mod agreement;
mod attached;
mod capture;
mod cluster;
mod command;
mod disk;
mod fault;
mod handover;
mod host;
mod http;
pub mod keys;
mod leader;
mod listener;
mod log;
pub mod loopback;
mod namespace;
mod network;
mod processes;
mod running;
mod services;
mod switch;
mod terminal;
mod test_dir;
mod view;
pub mod wait;

pub use agent::{Agent, SHORT_TOLERANCE};
pub use attached::Attached;
pub use capture::Capture;
pub use cluster::{Cluster, Family, Options, PORT};
pub use command::{attempt, compile, isolate, muster, muster_binary, output, stdout};
pub use fault::Cut;
pub use handover::Handover;
pub use host::{Exit, Footprint, Host, Release};
pub use http::{PendingRequest, epoch_at, members_at, wait_for_metrics};
pub use leader::{Candidate, Leaders, Term};
pub use listener::Listener;
pub use log::{Line, Mark};
pub use namespace::{Namespace, within};
pub use network::Network;
pub use processes::{
    children, family, is_alive, kill_family, named, parent, raise_file_limit, signal, signal_group,
};
pub use running::{Running, Text};
pub use terminal::Terminal;
pub use test_dir::TestDir;
pub use view::{Agreed, CoordinatorView, MemberView, View};
pub use wait::{DEADLINE, wait_for};
