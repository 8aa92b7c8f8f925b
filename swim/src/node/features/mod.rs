//! The public methods of calls, and of the features that are built on them.
//!
//! Each feature takes its requests as an enum, yields all its outputs through one poll, and has its
//! getters in one view. Only what opens something, and so returns its ID, is a method of its own.

mod calls;
mod drain;
mod latency;
mod ledgers;
mod locks;
mod records;
mod services;
mod shards;

pub use calls::{CallRequest, CallView};
pub use drain::Drain;
pub use ledgers::{LedgerRequest, LedgerView};
pub use locks::{LockRequest, LockView};
pub use records::RecordsRequest;
pub use services::{ServiceRequest, ServiceView};
pub use shards::{ShardRequest, ShardView};

use super::Node;
use crate::base::Time;
use crate::features::calls::{CallContext, Calls};
use crate::features::feature::{self, Feature};
use crate::features::leases::LeaseContext;

impl Node {
    fn on_calls<T>(
        &mut self,
        now: Time,
        command: impl FnOnce(&mut Calls, &mut CallContext<'_>) -> T,
    ) -> T {
        self.enter(now);
        step!(self.features.calls(command))
    }

    fn on_leases<F: Feature, T>(
        &mut self,
        now: Time,
        command: impl FnOnce(&mut F, &mut LeaseContext<'_>) -> T,
    ) -> T {
        self.on_feature(now, |of, cx| command(of, &mut LeaseContext::new(cx)))
    }

    fn on_feature<F: Feature, T>(
        &mut self,
        now: Time,
        command: impl FnOnce(&mut F, &mut feature::FeatureContext<'_>) -> T,
    ) -> T {
        self.enter(now);
        self.run_feature(command)
    }

    /// Continues a command that has already entered the node.
    fn run_feature<F: Feature, T>(
        &mut self,
        command: impl FnOnce(&mut F, &mut feature::FeatureContext<'_>) -> T,
    ) -> T {
        step!(self.features.command(command))
    }
}
