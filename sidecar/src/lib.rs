//! The Muster agent: the protocol of `muster_swim` on real sockets, with a local API and the
//! `muster` command line.
//!
//! ```
//! let member = muster_sidecar::Member::builder()
//!     .name("embedded")
//!     .bind(([127, 0, 0, 1], 0))
//!     .start()?;
//! member.client().set_tag("role", "example")?;
//! member.leave()?;
//! # Ok::<(), Box<dyn std::error::Error>>(())
//! ```
//!
//! [`Member::builder`] runs a member in your program. With `default-features = false`, the
//! command line and the simulator are not compiled.
//!
//! | task | where to look |
//! |---|---|
//! | query an agent, follow events, call members | the crate [`muster_client`] |
//! | embed a member in your own program | `sidecar/examples/embedded.rs` |
//! | use the protocol without any I/O | the crate [`muster_swim`]; `swim/examples/two_nodes.rs` |

// These macros panic when the reader of the stream is gone.
#![deny(clippy::print_stdout, clippy::print_stderr)]
#![cfg_attr(
    not(feature = "cli"),
    allow(
        dead_code,
        unused_imports,
        reason = "the default build finds what the command line does not use either"
    )
)]

mod access;
mod agent;
mod api;
mod atomic_file;
mod catalog;
#[cfg(feature = "cli")]
mod cli;
mod clock;
mod connection;
mod daemon;
mod descendants;
mod dns;
#[cfg(feature = "fuzz")]
#[doc(hidden)]
pub mod fuzz;
mod history;
#[doc(hidden)]
pub mod internal;
mod listener_thread;
mod log;
mod probe;
mod problems;
mod proc_status;
mod service;
mod service_manager;
mod settings;
mod shapes;

pub use daemon::{Member, MemberBuilder, MemberError};
/// The client of an embedded [`Member`].
pub use muster_client;
pub use settings::Preset;
