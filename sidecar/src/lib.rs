//! The sidecar `muster`: the protocol of `muster_swim` on real sockets, a local API, a command
//! line.
//!
//! This is the only crate that touches sockets, files and the clock. It decides nothing about
//! members: that is the core's.
//!
//! | what you want | where it is |
//! |---|---|
//! | ask a sidecar, follow events, call members | the crate [`muster_client`] |
//! | a member inside of your own program | [`daemon`]; `sidecar/examples/embedded.rs` |
//! | the protocol alone, without any IO | the crate [`muster_swim`]; `swim/examples/two_nodes.rs` |

// These macros panic when the reader of the stream is gone.
#![deny(clippy::print_stdout, clippy::print_stderr)]

pub mod access;
pub mod agent;
pub mod api;
pub mod cli;
pub mod clock;
pub mod daemon;
#[cfg(feature = "fuzz")]
pub mod fuzz;
pub mod log;
mod proc_status;
pub mod settings;
pub mod shapes;
