//! Decides how many shards each worker gives up or gains. It has no part in safety.

use std::cmp::Reverse;

/// What one worker does next. At most one of the numbers is not zero.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Step {
    pub(super) revoke: usize,
    pub(super) grant: usize,
}

/// Plans the next step of each eligible worker, given the number of shards that it keeps.
///
/// `free` shards can be granted now, and `moving` ones once their owners have released them. No
/// shard is promised to a worker, so nothing must be undone if one dies during a move.
pub(super) fn plan(loads: &[usize], mut free: usize, moving: usize) -> Vec<Step> {
    let mut steps = vec![Step::default(); loads.len()];
    let total = loads.iter().sum::<usize>() + free + moving;
    let Some(share) = total.checked_div(loads.len()) else {
        return steps;
    };
    // The remainder goes to the workers that have the most, which saves a move each.
    let mut order: Vec<usize> = (0..loads.len()).collect();
    order.sort_by_key(|worker| Reverse(loads[*worker]));
    for (rank, worker) in order.into_iter().enumerate().rev() {
        let quota = share + usize::from(rank < total % loads.len());
        let grant = quota.saturating_sub(loads[worker]).min(free);
        let revoke = loads[worker].saturating_sub(quota);
        steps[worker] = Step { revoke, grant };
        free -= grant;
    }
    steps
}

#[cfg(test)]
mod tests;
