//! Keeps the file of this host's locks and shards current.

use super::locks::Locks;
use super::shards::Shards;
use crate::agent::handle::Handle;

impl Handle {
    /// Call this after the features have delivered.
    pub(in crate::agent) fn review_leases(&self) {
        if self.recorder().review_leases() {
            let workers = self.feature::<Shards>().leases(self.clock());
            let locks = self.feature::<Locks>();
            let held = locks.tenures.leases(self.clock());
            self.recorder().write_leases(held.chain(workers));
        }
    }
}
