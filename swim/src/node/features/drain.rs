//! Draining a member, which concerns its services, shards and locks.

use crate::base::Time;
use crate::features::leases::LeaseContext;
use crate::features::locks::Locks;
use crate::features::shards::Shards;
use crate::node::Node;

/// A change of whether a member is drained.
///
/// ```
/// # use muster_swim::doctest::*;
/// # let (mut node, now) = founder()?;
/// node.set_drain(muster_swim::Drain::On, now);
/// assert!(node.services().is_draining() && !node.locks().is_draining());
/// # Ok::<(), Box<dyn std::error::Error>>(())
/// ```
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Drain {
    /// Ends any drain.
    Off,
    /// Unlists all present and future endpoints, and moves the workers' shards away. Locks stay as
    /// they are.
    On,
    /// Also moves the locks to the waiters on other members, and has its own waiters passed over.
    WithLocks,
}

impl Node {
    /// Drains this member, or ends that; see the example of [`Drain`].
    pub fn set_drain(&mut self, drain: Drain, now: Time) {
        self.enter(now);
        let is_draining = drain != Drain::Off;
        step!(self.membership.set_draining(is_draining));
        self.run_feature(|shards: &mut Shards, cx| {
            shards.set_drained(is_draining, &mut LeaseContext::new(cx));
        });
        if drain != Drain::On {
            self.run_feature(|locks: &mut Locks, cx| {
                locks
                    .holder
                    .set_drained(is_draining, &mut LeaseContext::new(cx));
            });
        }
    }
}
