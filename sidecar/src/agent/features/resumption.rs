//! What locks and shards need to outlast a restart of the agent.

use muster_swim::Time;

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
