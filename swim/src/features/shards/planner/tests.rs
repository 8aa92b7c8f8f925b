//! Properties of the planner: it ends with even loads, after the least number of moves.

use proptest::prelude::*;
use proptest::test_runner::RngSeed;

use super::{Step, Worker};

fn worker(load: usize, limit: Option<usize>) -> Worker {
    Worker {
        load,
        limit,
        ..Worker::default()
    }
}

fn plan(loads: &[usize], free: usize, moving: usize) -> Vec<Step> {
    let workers: Vec<Worker> = loads.iter().map(|load| worker(*load, None)).collect();
    super::plan(&workers, free, moving)
}

/// The least number of shards that must be taken from their owners, by trying every even table.
fn least_revocations(loads: &[usize], total: usize) -> usize {
    let (share, larger) = (total / loads.len(), total % loads.len());
    let choices = (0..1_u32 << loads.len()).filter(|set| set.count_ones() as usize == larger);
    let revocations = choices.map(|set| {
        let quota = |worker: usize| share + (set >> worker & 1) as usize;
        let loads = loads.iter().enumerate();
        loads.map(|(at, load)| load.saturating_sub(quota(at))).sum()
    });
    revocations.min().unwrap()
}

proptest! {
    #![proptest_config(ProptestConfig { rng_seed: RngSeed::Fixed(47), ..Default::default() })]

    /// The owners release the revoked shards in batches of any size, with a new plan after each.
    #[test]
    fn the_loads_become_even_with_the_least_moves(
        start in prop::collection::vec(0..40_usize, 1..9),
        mut free in 0..60_usize,
        mut moving in 0..20_usize,
        batch in 1..30_usize,
    ) {
        let total = start.iter().sum::<usize>() + free + moving;
        let (mut loads, mut revoked) = (start.clone(), 0);
        loop {
            let steps = plan(&loads, free, moving);
            for (load, step) in loads.iter_mut().zip(steps) {
                prop_assert!(step.grant == 0 || step.revoke == 0);
                *load = *load + step.grant - step.revoke;
                free -= step.grant;
                moving += step.revoke;
                revoked += step.revoke;
            }
            prop_assert_eq!(free, 0, "no free shard waits for a slow worker");
            if moving == 0 {
                break;
            }
            free = batch.min(moving);
            moving -= free;
        }
        prop_assert!(loads.iter().max().unwrap() - loads.iter().min().unwrap() <= 1);
        prop_assert_eq!(loads.iter().sum::<usize>(), total);
        prop_assert_eq!(revoked, least_revocations(&start, total));
        prop_assert!(plan(&loads, 0, 0).iter().all(|step| step.grant + step.revoke == 0));
    }
}

#[test]
fn nothing_is_planned_without_workers() {
    assert_eq!(plan(&[], 5, 3), []);
}

#[test]
fn a_limit_holds_unless_shards_would_have_no_worker() {
    let grants = |workers: &[Worker]| -> Vec<usize> {
        super::plan(workers, 9, 0)
            .iter()
            .map(|step| step.grant)
            .collect()
    };
    assert_eq!(
        grants(&[worker(0, Some(1)), worker(0, None), worker(0, None)]),
        [1, 4, 4]
    );
    assert_eq!(grants(&[worker(0, Some(0)), worker(1, Some(1))]), [5, 4]);
}
