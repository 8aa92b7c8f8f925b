//! A running cluster keeps trying the seeds at which it has no live member, retired or not. A seed
//! that returns without its data knows no other host, and forms a cluster of its own unless it is
//! reached first (design: Voters).

use std::net::SocketAddr;

use super::seeds::Seed;
use super::{Participation, Timer};
use crate::runtime::{Action, Context};

/// The most seeds that are tried at a time. They take turns.
const BATCH: usize = 4;

impl Participation {
    /// Any new view may have lost the member at a seed.
    pub(super) fn plan_search_for_seeds(&mut self, cx: &mut Context<'_>) {
        let has_others = self.seeds.named().any(|(_, seed)| !seed.own);
        if has_others && cx.config.parts.verdicts && !self.timers.is_set(&Timer::AbsentSeeds) {
            let pause = cx.search_interval();
            self.set_timer(Timer::AbsentSeeds, cx.now + cx.rng.around(pause));
        }
    }

    pub(super) fn try_absent_seeds(&mut self, cx: &mut Context<'_>) {
        // Its admission brings a new view.
        if !cx.is_admitted() || !self.lifecycle.stays() {
            return;
        }
        let view = cx.agreed.view();
        let is_doubtful = |seed: &Seed| !seed.own && seed.answered_in != Some(view);
        let doubtful = || self.seeds.named().filter(|(_, seed)| is_doubtful(seed));
        let addresses = doubtful().flat_map(|(_, seed)| &seed.listing.addresses);
        let live = cx.live_addresses(&addresses.copied().collect::<Vec<SocketAddr>>());
        let mut absent: Vec<_> = doubtful()
            .filter(|(_, seed)| seed.listing.addresses.is_disjoint(&live))
            .map(|(name, seed)| (seed.resolved, name.clone()))
            .collect();
        if absent.is_empty() {
            return;
        }
        absent.sort();
        // An attempt that still waits for its handshake would send its next SYN too late.
        let names = absent.into_iter().map(|(_, name)| name);
        for seed in names.filter(|name| !self.is_answering(name)).take(BATCH) {
            cx.act(Action::Resolve { seed });
        }
        self.plan_search_for_seeds(cx);
    }
}
