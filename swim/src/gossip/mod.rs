//! Gossip: the queue of updates that are passed on to other members.

mod queue;

#[cfg(test)]
mod tests;

pub(crate) use queue::{CROWD, Queue, Urgency, send_limit};
