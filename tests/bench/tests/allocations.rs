//! Checks that the idle core does not allocate. This binary has only one test, because the counters
//! are process-wide.

use std::alloc::System;

use muster_benches::case::{Case, DatagramCase, Input};
use muster_benches::ours::Ours;
use muster_benches::pair::OurPair;
use stats_alloc::{INSTRUMENTED_SYSTEM, Region, StatsAlloc};

#[global_allocator]
static COUNTING: &StatsAlloc<System> = &INSTRUMENTED_SYSTEM;

/// Counts the allocations of several runs, after a warm-up run.
fn allocations(case: &mut dyn Case) -> usize {
    case.prepare();
    case.run();
    let mut count = 0;
    for _ in 0..10 {
        case.prepare();
        let region = Region::new(COUNTING);
        case.run();
        let change = region.change();
        count += change.allocations + change.reallocations;
    }
    case.check();
    count
}

/// An idle cluster must not use more memory or spend time in the allocator.
#[test]
fn a_ping_and_its_ack_allocate_nothing() {
    let mut answering = DatagramCase::<Ours>::new(Input::Ping, 100);
    assert_eq!(allocations(&mut answering), 0, "by a member that is pinged");
    let mut exchanging = OurPair::new();
    assert_eq!(
        allocations(&mut exchanging),
        0,
        "by both ends, with all their timers"
    );
}
