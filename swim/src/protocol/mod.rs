//! The parts of a node: who is a member, who has failed, and how that spreads.

pub(crate) mod detection;
pub(crate) mod entrance;
pub(crate) mod gossip;
pub(crate) mod keys;
pub(crate) mod links;
pub(crate) mod membership;
pub(crate) mod participation;
pub(crate) mod replication;
pub(crate) mod sync;
