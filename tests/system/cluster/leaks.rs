//! Checks for memory and descriptor leaks.

use std::collections::BTreeMap;

use muster_tests::{Cluster, Footprint, Options};

use crate::TIMEOUT;

/// Enough rounds to fill every buffer.
const WARM_UP: usize = 4;
const ROUNDS: usize = 8;

/// Allows for a few open connections. A leak would add at least one per round.
const SPARE_DESCRIPTORS: usize = 4;

/// Less than a leak of a kilobyte per round and member would add, in allocator pages.
const SPARE_KIB: u64 = 512;

#[test]
fn descriptors_and_memory_do_not_grow_while_members_come_and_go() {
    let mut cluster = Cluster::formed(Options {
        // Faster rounds, and an event buffer that fills early.
        arguments: ["--preset", "local", "--event-buffer", "32"]
            .map(str::to_owned)
            .to_vec(),
        // The members that crash and restart.
        expect: Some(6),
        non_voting: (11..=20).collect(),
        ..Options::of(20)
    });
    for round in 0..WARM_UP {
        churn(&mut cluster, round);
    }
    let before = footprints(&cluster);
    for round in WARM_UP..WARM_UP + ROUNDS {
        churn(&mut cluster, round);
    }
    let after = footprints(&cluster);
    for (name, after) in &after {
        let before = before[name];
        println!("{name}: {before:?} -> {after:?}");
        let descriptors = after.descriptors <= before.descriptors + SPARE_DESCRIPTORS;
        assert!(
            descriptors,
            "{name} leaks descriptors: {before:?}, later {after:?}"
        );
        let memory = after.resident_kib <= before.resident_kib + SPARE_KIB;
        assert!(memory, "{name} leaks memory: {before:?}, later {after:?}");
    }
}

/// Kills three members, waits for their removal, and restarts them. The victims rotate among hosts
/// 11 to 20.
fn churn(cluster: &mut Cluster, round: usize) {
    let victims: Vec<usize> = (0..3).map(|index| 11 + (round * 3 + index) % 10).collect();
    for &victim in &victims {
        cluster.host_mut(victim).kill();
    }
    cluster.wait(TIMEOUT, "the dead are removed", |cluster| {
        cluster.others_see(&victims, "dead")
    });
    for &victim in &victims {
        cluster.start(victim);
    }
    cluster.wait(TIMEOUT, "all see all again", Cluster::all_see_all);
    cluster.wait_all_agree();
}

fn footprints(cluster: &Cluster) -> BTreeMap<String, Footprint> {
    let stayers = (1..=10).map(|number| cluster.host(number));
    stayers
        .map(|host| (host.name().to_owned(), host.footprint()))
        .collect()
}
