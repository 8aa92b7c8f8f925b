//! A test harness for clusters of real agents in network namespaces, with fault injection.
//!
//! [`Cluster`] owns a [`Network`] (a switch with one cable per host), the [`Host`]s, and their
//! agent processes, sockets and logs. Dropping it removes all of them, also during a panic.

mod agreement;
mod attached;
mod binary;
mod capture;
mod cleanup;
mod cluster;
mod disk;
mod handover;
mod host;
mod http;
pub mod keys;
mod leader;
mod listener;
mod log;
mod loopback;
mod network;
mod view;
pub mod wait;

pub use attached::Attached;
pub use binary::muster_binary;
pub use capture::{Capture, inside, raise_file_limit, within};
pub use cluster::{Cluster, Family, Options, PORT};
pub use handover::Handover;
pub use host::{Exit, Footprint, Host, Release};
pub use http::{PendingRequest, epoch_at, members_at};
pub use leader::{Candidate, Leaders, Term};
pub use listener::Listener;
pub use log::{Line, Mark};
pub use loopback::Loopback;
pub use network::{Cut, Network};
pub use view::{Agreed, CoordinatorView, MemberView, View};
