//! The queues into which the parts of a node put their results.

use std::collections::VecDeque;

use crate::runtime::{Action, Effect, Event};

#[derive(Debug, Default)]
pub(crate) struct Outputs {
    /// For other parts. It is empty whenever the node returns to its caller.
    pub(crate) effects: VecDeque<Effect>,
    pub(crate) actions: VecDeque<Action>,
    pub(crate) events: VecDeque<Event>,
}
