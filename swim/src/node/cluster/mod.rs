//! The public methods about this member, the other members, and what they agreed.

mod agreed;
mod joining;
mod keys;
mod members;
mod releases;
mod this_member;

pub use members::RingPlace;
pub use releases::{ClusterVersion, UnsupportedPeer};
