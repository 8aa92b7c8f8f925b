//! Decides how many shards each worker gives up or gains. It has no part in safety.

use std::cmp::Reverse;

/// An eligible worker.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Worker {
    /// The number of shards that it keeps so far.
    pub(super) load: usize,
    /// The most that it should have, which is at least its load.
    pub(super) limit: Option<usize>,
    /// Its quota in the last plan.
    pub(super) quota: Option<Quota>,
    /// The extra shards of other groups on its member.
    pub(super) extras: usize,
}

/// A worker's part of an even distribution.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Quota {
    share: usize,
    /// Whether it gets one shard of the remainder.
    pub(super) has_extra: bool,
}

/// What one worker does next. At most one of the numbers is not zero.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Step {
    pub(super) revoke: usize,
    pub(super) grant: usize,
    /// `None` if its limit keeps it below an even share.
    pub(super) quota: Option<Quota>,
}

impl Quota {
    fn size(self) -> usize {
        self.share + usize::from(self.has_extra)
    }
}

/// Plans the next step of each worker.
///
/// `free` shards can be granted now, and `moving` ones once their owners have released them. No
/// shard is promised to a worker, so nothing must be undone if one dies during a move.
pub(super) fn plan(workers: &[Worker], mut free: usize, moving: usize) -> Vec<Step> {
    let mut steps = vec![Step::default(); workers.len()];
    if workers.is_empty() {
        return steps;
    }
    let total = workers.iter().map(|of| of.load).sum::<usize>() + free + moving;
    let (mut even, total) = without_limited(workers, total);
    let (share, remainder) = (total / even.len(), total % even.len());
    let earlier = |at: &usize| workers[*at].quota.filter(|quota| quota.share == share);
    let earlier_total: Option<usize> = even.iter().map(|at| earlier(at).map(Quota::size)).sum();
    if earlier_total == Some(total) {
        even.sort_by_key(|at| Reverse(earlier(at).map(Quota::size)));
    } else {
        // The remainder goes to the workers that are above the share, which saves a move each.
        even.sort_by_key(|at| {
            let worker = &workers[*at];
            (worker.load <= share, worker.extras, Reverse(worker.load))
        });
    }
    for (rank, at) in even.into_iter().enumerate() {
        let has_extra = rank < remainder;
        steps[at].quota = Some(Quota { share, has_extra });
    }
    let mut order: Vec<usize> = (0..workers.len()).collect();
    order.sort_by_key(|at| (workers[*at].load, Reverse(*at)));
    for at in order {
        let (worker, step) = (&workers[at], &mut steps[at]);
        let quota = step.quota.map(Quota::size).or(worker.limit);
        let quota = quota.expect("a worker without a quota has a limit");
        step.grant = quota.saturating_sub(worker.load).min(free);
        step.revoke = worker.load.saturating_sub(quota);
        free -= step.grant;
    }
    steps
}

/// The workers that share shards evenly, and the number of those shards. Limits are ignored where
/// they would leave shards without a worker.
fn without_limited(workers: &[Worker], mut total: usize) -> (Vec<usize>, usize) {
    let mut even: Vec<usize> = (0..workers.len()).collect();
    loop {
        let share = total / even.len();
        let limit = |at: &usize| workers[*at].limit.filter(|limit| *limit <= share);
        let limits: Vec<usize> = even.iter().filter_map(limit).collect();
        if limits.is_empty() || limits.len() == even.len() {
            return (even, total);
        }
        total -= limits.iter().sum::<usize>();
        even.retain(|at| limit(at).is_none());
    }
}

#[cfg(test)]
mod tests;
